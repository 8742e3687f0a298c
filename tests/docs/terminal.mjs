// @ts-check
/** Runs the shell examples of the manual, on loopback and free ports. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { succeed } from '../compat/checks.mjs'
import { until } from '../support/local-cluster.mjs'
import { pickPort } from '../support/ports.mjs'
import { root, signalGroup } from '../../scripts/processes.mjs'

const OTHER_PORTS = [2479, 2579, 3001, 3002, 3003, 3004, 3005, 3006, 7001, 7002, 7003, 7101, 7102, 7103]

/** Returns a function that replaces the hosts and ports in an example. */
export async function localAddresses() {
  let [client, peer] = [0, 0]
  // Find two adjacent ports, because the start commands that balsactl prints put the client port just below the peer port.
  while (peer !== client + 1) peer = await pickPort((client = await pickPort()) + 1)
  const ports = new Map().set(2379, client).set(2380, peer)
  for (const port of OTHER_PORTS) ports.set(port, await pickPort())
  return (/** @type {string} */ code) =>
    code
      .replace(/\b10\.0\.(?=\d+\.\d+:)/g, '127.10.')
      .replace(/\bhost(?=\d:)/g, '127.0.0.')
      .replace(/(?<=[\w}]:|PORT=|ready )\d{4}\b/g, (port) => ports.get(Number(port)) ?? assert.fail(`add ${port} to OTHER_PORTS`))
}

/** @param {string} project an empty directory @param {string[]} packages */
export const install = (project, packages) =>
  succeed(['npm', 'install', '--prefix', project, '--no-audit', '--no-fund', '--prefer-offline', ...packages], { cwd: project })

/** The environment without this checkout's programs, npm's script variables and settings for a real cluster. */
function userEnvironment() {
  const kept = Object.entries(process.env).filter(([name]) => !/^(npm_|BALSA_|ETCD_|NODE_|FORCE_COLOR)/.test(name))
  const PATH = process.env['PATH']
    ?.split(':')
    .filter((folder) => !folder.startsWith(root))
    .join(':')
  return { ...Object.fromEntries(kept), PATH, NO_COLOR: '1', npm_config_offline: 'true', no_proxy: '*' }
}

/**
 * One bash session in an empty directory that has the project's packages, if any. The session and its jobs end with the test.
 * @param {import('node:test').TestContext} t @param {string} [project]
 */
export async function openTerminal(t, project) {
  const local = await localAddresses()
  const cwd = mkdtempSync(join(tmpdir(), 'balsa-manual-'))
  if (project !== undefined) symlinkSync(join(project, 'node_modules'), join(cwd, 'node_modules'))
  const bash = spawn('bash', ['-e'], { cwd, env: { ...userEnvironment(), BALSA_ENDPOINTS: local('127.0.0.1:2379') }, detached: true })
  const closed = once(bash, 'close')
  t.after(async () => {
    signalGroup(Number(bash.pid), 'SIGKILL')
    await closed
    rmSync(cwd, { recursive: true, force: true })
  })
  let screen = ''
  bash.stdout.on('data', (data) => (screen += data))
  // If the test is killed, bash reads end-of-file and this trap kills its jobs.
  bash.stdin.write(`exec 2>&1; trap 'kill -- -$$' EXIT\n`)

  const write = (/** @type {string} */ name, /** @type {string} */ text) => writeFileSync(join(cwd, name), local(text))
  /** Waits for a match in the output since the last `run` began. @param {RegExp} pattern */
  const shows = (pattern) =>
    until(() => pattern.exec(screen) ?? ((bash.exitCode ?? bash.signalCode) === null ? null : assert.fail('a command failed')), {
      what: String(pattern),
      timeoutMs: 120_000,
    }).catch((cause) => Promise.reject(new Error(`${readFileSync(join(cwd, '.step'), 'utf8')}\n--- printed:\n${screen}`, { cause })))
  /** Every command must succeed, and a line that ends in `# prints TEXT` must print exactly that. @param {string} code */
  async function run(code) {
    screen = ''
    write('.step', code.replace(/^(.*)# prints .*/gm, '{ $1; } >&3'))
    bash.stdin.write('source ./.step </dev/null 3>.printed; echo "<done>"\n')
    await shows(/<done>\n/)
    const expected = [...code.matchAll(/# prints (.*)/g)].map(([, text]) => `${text}\n`)
    assert.equal(readFileSync(join(cwd, '.printed'), 'utf8'), expected.join(''), screen)
    return screen.replace('<done>\n', '')
  }
  return { cwd, local, write, run, shows }
}

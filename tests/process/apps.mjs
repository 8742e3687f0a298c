// @ts-check
/** Runs applications that import `balsa` as processes, in a temporary directory that is removed when the test ends. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { until } from '../support/local-cluster.mjs'
import { root } from '../../scripts/processes.mjs'
import { pickPort } from '../support/ports.mjs'

/** @param {import('node:test').TestContext} context */
export async function appDirectory(context) {
  const directory = mkdtempSync(join(tmpdir(), 'balsa-app-'))
  symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'))
  writeFileSync(join(directory, 'package.json'), '{"type":"module"}')
  /** @type {ReturnType<typeof launch>[]} */
  const apps = []
  context.after(async () => {
    for (const { child } of apps) child.kill('SIGKILL')
    await Promise.all(apps.map(({ exited }) => exited))
    rmSync(directory, { recursive: true, force: true })
  })
  const [a, b, c, ...sparePorts] = await Promise.all(Array.from({ length: 6 }, () => pickPort()))
  return {
    directory,
    apps,
    sparePorts,
    members: { a: `127.0.0.1:${a}`, b: `127.0.0.1:${b}`, c: `127.0.0.1:${c}` },
    write: (/** @type {string} */ name, /** @type {string} */ text) => writeFileSync(join(directory, name), text),
    start: (/** @type {string[]} */ args, env = {}, program = process.execPath) => {
      const app = launch(directory, args, env, program)
      apps.push(app)
      return app
    },
  }
}

/** @param {string} cwd @param {string[]} args @param {Record<string, string>} env @param {string} program */
function launch(cwd, args, env, program) {
  const child = spawn(program, args, { cwd, env: { ...process.env, BALSA_SECRET: 's'.repeat(32), ...env } })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data))
  return {
    child,
    output: () => output,
    exited: once(child, 'close').then(([code]) => code),
    prints: (/** @type {RegExp} */ pattern) =>
      until(() => pattern.exec(output) ?? undefined, { what: String(pattern), timeoutMs: 60_000 }).catch((cause) => {
        throw new Error(output.slice(-3000), { cause })
      }),
  }
}

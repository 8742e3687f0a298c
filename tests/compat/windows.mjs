// @ts-check
/** Runs the README's commands and examples on Node.js for Windows, under Wine, in a checkout of Git's index with CRLF line ends. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { codeOf } from '../docs/blocks.mjs'
import { until } from '../support/local-cluster.mjs'
import { freePorts, pickPort } from '../support/ports.mjs'
import { root } from '../../scripts/processes.mjs'
import { packTarball } from '../support/tarball.mjs'
import { equal, includes, succeed } from './checks.mjs'
import { Wine } from './wine.mjs'

/** npm flags that make npm on Linux install the packages for Windows. */
const FOR_WINDOWS = ['--os=win32', '--cpu=x64', '--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline']
const BALSACTL = 'node_modules/balsa/packages/balsa/bin/balsactl.js'
const HOUR_MS = 3_600_000

export const size = 0

/** @param {string} directory */
export async function prepare(directory) {
  const [checkout, app] = [join(directory, 'checkout'), join(directory, 'app')]
  await succeed(['git', '-c', 'core.autocrlf=true', 'checkout-index', '--all', `--prefix=${checkout}/`], { cwd: root })
  await succeed(['npm', 'ci', ...FOR_WINDOWS], { cwd: checkout })
  mkdirSync(app)
  await succeed(['npm', 'install', '--prefix', app, ...FOR_WINDOWS, await packTarball(directory)], { cwd: app })
}

/** @param {{ checks: import('./checks.mjs').Checks, directory: string }} context */
export async function run({ checks, directory }) {
  const [wine, checkout, app] = [new Wine(directory), join(directory, 'checkout'), join(directory, 'app')]
  /** @param {string} what @param {() => Promise<unknown>} work */
  const check = async (what, work) => {
    await checks.check(what, work)
    await wine.stop()
  }
  await wine.install()
  await check("the README's store, as three instances", () => threeInstances(wine, app))
  await check("the README's counter", () => counter(wine, app))
  await check('a shared store, its takeovers and balsactl', () => sharedStore(wine, app))
  await check('balsactl dev, put and get', () => devCluster(wine, app))
  await check('npm run demo', async () => includes(await wine.node(['scripts/demo.ts'], checkout, HOUR_MS).succeeds(), 'no SIGSTOP'))
  await check('npm test', async () => process.stdout.write(await wine.node(['scripts/test.ts'], checkout, HOUR_MS).succeeds()))
}

/** @param {{ output(): string }} program @param {RegExp} pattern */
const printed = ({ output }, pattern) =>
  until(() => pattern.exec(output()), { what: String(pattern), timeoutMs: 120_000, intervalMs: 200 }).catch((cause) => {
    throw new Error(output(), { cause })
  })

/** @param {Wine} wine @param {string} app */
async function threeInstances(wine, app) {
  const ports = [...(await freePorts(3))]
  const code = codeOf('README.md', 'js', 0).replace(/\b710\d\b/g, () => String(ports.pop()))
  writeFileSync(join(app, 'store.mjs'), `process.env.BALSA_SECRET = 's'.repeat(32)\n${code}`)
  // Run twice: the second round must continue the count after the first round's processes were killed.
  for (const expected of ['123', '456']) {
    const instances = ['a', 'b', 'c'].map((id) => wine.node(['store.mjs', id], app))
    const numbers = await Promise.all(instances.map(async (instance) => Number((await printed(instance, /start number (\d)/))[1])))
    equal(numbers.sort((a, b) => a - b).join(''), expected)
    await wine.stop()
  }
}

/** @param {Wine} wine @param {string} app */
async function counter(wine, app) {
  writeFileSync(join(app, 'counter.mts'), codeOf('README.md', 'ts'))
  for (const n of [2, 4]) includes(await wine.node(['counter.mts'], app).succeeds(), `n is ${n}`)
}

/** @param {Wine} wine @param {string} app */
async function devCluster(wine, app) {
  const dev = wine.node([BALSACTL, 'dev', '--port', String(await pickPort()), '-o', 'json'], app)
  const { endpoints } = JSON.parse((await printed(dev, /^\{.*\}$/m))[0])
  const balsactl = (/** @type {string[]} */ ...args) => wine.node([BALSACTL, '--endpoints', endpoints.join(','), ...args], app).succeeds()
  await balsactl('put', 'greeting', 'hello')
  includes(await balsactl('get', 'greeting'), 'hello')
}

/** Counts and holds a lock, until a file tells it to end. */
const SHARING = `import { existsSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { openStore } from 'balsa'

const name = process.argv[2]
const store = await openStore({ dataDir: './shared', shared: true, deadlineMs: 120_000, openTimeoutMs: 120_000 })
const held = await store.lock(name, { ttlMs: 600_000 })
await store.backup(name + '.snapshot')
console.log('open')
for (let count = 1; !existsSync('end-' + name); count++) {
  if ((await store.increment(name)) !== count) throw new Error('an increment was lost or doubled')
  await sleep(20)
}
if (name === 'killed') process.kill(process.pid, 'SIGKILL')
await store.put('last', name, { fence: held.fence })
await held.release()
await store.close()
`

/** @param {Wine} wine @param {string} app */
async function sharedStore(wine, app) {
  writeFileSync(join(app, 'sharing.mjs'), SHARING)
  const start = async (/** @type {string} */ name) => {
    const program = wine.node(['sharing.mjs', name], app)
    await printed(program, /^open/m)
    return () => (writeFileSync(join(app, `end-${name}`), ''), program.succeeds())
  }
  const last = () => wine.node([BALSACTL, '--endpoints', '.\\shared', '--timeout', '2m', 'get', 'last'], app).succeeds()
  const [kill, endSurvivor, close] = [await start('killed'), await start('survivor'), await start('closed')]
  includes(await kill().catch(String), /ended with 1:\s+open\s*$/)
  await close()
  includes(await last(), 'closed')
  await endSurvivor()
  includes(await last(), 'survivor')
}

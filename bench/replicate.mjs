// @ts-check
/**
 * Measures `replicate()` on three processes with default settings. `--only rates` compares throughput with release 0.2.0.
 * `--only shift` compares a small command with commands on 100,000 items. `--only snapshots` measures event-loop delays and
 * elections while the members snapshot `--megabytes` of state.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { pickPort } from '../tests/support/ports.mjs'
import { root } from '../scripts/processes.mjs'
import { releasedBuild } from '../tests/release/released-build.mjs'
import { median, withRange } from './load/median.mjs'

const { values } = parseArgs({
  options: { only: { type: 'string' }, megabytes: { type: 'string', default: '100' }, rounds: { type: 'string', default: '9' } },
})
const TURN_MS = 400
const IDS = ['a', 'b', 'c']

/** @typedef {{ ask(task: object): Promise<any>, kill(): Promise<unknown>, again(): Promise<App> }} App */
/** @type {App[]} */
const started = []
// Keep the data in the checkout, because the system's temporary folder may be in memory, where fsync costs nothing.
const directory = await mkdtemp(join(root, '.bench-'))

/** @param {object} options @returns {Promise<App>} */
async function start(options) {
  const child = fork(join(root, 'bench/load/replicated-app.mjs'), [JSON.stringify(options)])
  const gone = new AbortController()
  const exited = once(child, 'exit').then(() => gone.abort())
  const response = async () => (await once(child, 'message', { signal: gone.signal }))[0]
  /** @type {App} */
  const app = {
    ask: (task) => {
      child.send(task)
      return response()
    },
    kill: () => {
      child.kill('SIGKILL')
      return exited
    },
    again: () => start(options),
  }
  started.push(app)
  await response()
  return app
}

const statuses = (/** @type {App[]} */ apps, reset = false) => Promise.all(apps.map((app) => app.ask({ type: 'status', reset })))

async function cluster(release = 'balsa') {
  const members = Object.fromEntries(await Promise.all(IDS.map(async (id) => [id, `127.0.0.1:${await pickPort()}`])))
  const clusterDirectory = await mkdtemp(join(directory, 'cluster-'))
  return Promise.all(IDS.map((id) => start({ release, id, members, dataDir: join(clusterDirectory, id) })))
}

/** @param {App[]} apps @param {string} where */
async function pick(apps, where) {
  const at = (await statuses(apps)).findIndex(({ role }) => role === where)
  return where === 'each member' ? apps : apps.slice(at, at + 1)
}

/** Commands per second. @param {App[]} apps @param {string} where @param {object} load */
async function rate(apps, where, load) {
  const each = await Promise.all((await pick(apps, where)).map((app) => app.ask({ type: 'load', command: 'add', ...load })))
  return each.reduce((sum, one) => sum + one)
}

/** @param {string} title @param {() => Promise<number>} first @param {() => Promise<number>} second */
async function compare(title, first, second) {
  const turns = []
  while (turns.length < Number(values.rounds)) turns.push({ a: await first(), b: await second() })
  const ratios = turns.map(({ a, b }) => a / b)
  const both = `${median(turns.map(({ a }) => a)).toFixed(0)}/s and ${median(turns.map(({ b }) => b)).toFixed(0)}/s`
  console.log(`  ${title}: ${both}, ratio ${withRange(ratios)}`)
}

async function rates() {
  console.log('small commands: this tree and 0.2.0')
  const [current, old] = await Promise.all([cluster(), cluster(pathToFileURL(releasedBuild('0.2.0').index).href)])
  for (const apps of [current, old]) await rate(apps, 'each member', { callers: 2, ms: 5000 })
  for (const callers of [1, 64]) {
    const load = { callers, ms: TURN_MS }
    for (const where of ['leader', 'follower', 'each member'])
      await compare(
        `${callers} on ${where}`,
        () => rate(current, where, load),
        () => rate(old, where, load),
      )
  }
}

async function shift() {
  console.log('one caller: a small command, and one on 100,000 items')
  const apps = await cluster()
  for (const command of ['enqueue', 'insert']) await rate(apps, 'leader', { command, times: 100 })
  for (const command of ['shift', 'rollback', 'find']) {
    await rate(apps, 'leader', { command, ms: 1500 })
    await compare(
      command,
      () => rate(apps, 'leader', { ms: TURN_MS }),
      () => rate(apps, 'leader', { command, ms: TURN_MS }),
    )
  }
}

async function snapshots() {
  const apps = await cluster()
  const [absent] = await pick(apps, 'follower')
  if (absent === undefined) throw new Error('the cluster has no follower')
  await absent.kill()
  const others = apps.filter((app) => app !== absent)
  await rate(others, 'leader', { command: 'insert', times: 5 * Number(values.megabytes) })
  const before = await statuses(others, true)
  /** @param {string} title @param {any[]} after @param {number} term */
  const report = (title, after, term) => {
    const each = after.map(({ role, blockMs, rss }) => `${role} ${blockMs.toFixed(0)} ms (${(rss / 2 ** 20).toFixed(0)} MiB resident)`)
    console.log(`  ${title}: ${after[0].term - term} elections; longest delay: ${each.join(', ')}`)
  }
  while ((await statuses(others)).some((now, at) => now.snapshots < before[at].snapshots + 2))
    await rate(others, 'leader', { command: 'write', ms: TURN_MS })
  const taken = await statuses(others, true)
  console.log(`snapshots of ${(taken[0].bytes / 1e6).toFixed(0)} MB`)
  report('taking, under load', taken, before[0].term)
  const [late] = await statuses([await absent.again()])
  report(`installing (${late.installs} on the last member)`, [...(await statuses(others)), late], taken[0].term)
}

const killAll = () => Promise.all(started.splice(0).map((app) => app.kill()))
const parts = Object.entries({ rates, shift, snapshots }).filter(([name]) => (values.only ?? name) === name)
try {
  if (parts.length === 0) throw new Error('--only takes rates, shift or snapshots')
  for (const [, run] of parts) {
    await run()
    await killAll()
  }
} finally {
  await killAll()
  await rm(directory, { recursive: true, force: true })
}

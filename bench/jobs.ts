/**
 * npm run bench -- jobs: compares no-op jobs on a single node, on three embedded members, and on BullMQ with one Valkey server
 * (`appendfsync always`). Needs valkey-server on PATH or in VALKEY_BIN. It installs BullMQ from npm. It also measures a long group,
 * and 500 schedules that are due at once.
 *
 *   --rounds N    measurements of each setup (default 3)
 *   --warm-up N   seconds of warm-up for each load and setup, in turns; a backlog counts as one turn (default 10)
 *   --beside DIR  compares with another built checkout of Balsa instead of BullMQ
 *   --only PART   rates, group or schedules
 */
import { execFileSync, fork, spawn, type ChildProcess as App } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync } from 'node:fs'
import { mkdtempDisposable } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { until } from '../tests/support/local-cluster.mjs'
import { HOST, pickPort } from '../tests/support/ports.mjs'
import { root } from '../scripts/processes.mjs'
import { readFlags, refuse, wholeNumber } from '../scripts/usage.ts'
import { median, withRange } from './load/median.ts'
import { VALKEY } from './load/valkey.ts'

const PACKAGES = ['bullmq@6.9.14', 'ioredis@6.2.0']
const TURN_MS = 1500
const SCHEDULES = 500
/** The time that the instances get to declare their schedules. */
const DECLARING_MS = 8000
const IDS = ['a', 'b', 'c']
/** The workloads. In the first two, each handler adds the next job. The third adds all jobs first, and times only their processing. */
const LOADS = [
  { name: 'one at a time', inFlight: 1, concurrency: 1 },
  { name: '64 in flight', inFlight: 64, concurrency: 64 },
  { name: 'a backlog of 5,000, 64 at a time', inFlight: 5000, concurrency: 64, steps: ['fill', 'drain'] },
]

const flags = readFlags(import.meta.filename, {
  rounds: { type: 'string', default: '3' },
  'warm-up': { type: 'string', default: '10' },
  beside: { type: 'string' },
  only: { type: 'string' },
})
const PARTS = { rates, group: longGroup, schedules }
if (flags.only !== undefined && !(flags.only in PARTS)) refuse(`--only must be one of ${Object.keys(PARTS).join(', ')}`)
const hasBullmq = flags.beside === undefined && (flags.only ?? 'rates') === 'rates'
const [rounds, warmUpMs] = [wholeNumber('rounds', flags.rounds, 1), 1000 * wholeNumber('warm-up', flags['warm-up'], 1)]
try {
  if (hasBullmq) console.log(execFileSync(VALKEY, ['--version'], { encoding: 'utf8' }).trim())
} catch {
  refuse(`cannot run ${VALKEY}: install it from Debian or conda-forge, or set VALKEY_BIN`)
}
const from = join(root, 'node_modules/.cache/balsa-bench-jobs')
if (hasBullmq && !existsSync(join(from, 'node_modules/bullmq'))) {
  mkdirSync(from, { recursive: true })
  execFileSync('npm', ['install', '--prefix', from, '--ignore-scripts', '--loglevel=error', ...PACKAGES], { stdio: 'inherit' })
}

// Keep the data in the checkout, because the system's temporary folder may be in memory, where fsync costs nothing.
await using scratch = await mkdtempDisposable(join(root, '.bench-'))
const directory = scratch.path
const failed = new AbortController()
const start = (app: object) =>
  fork(join(root, 'bench/load/job-app.ts'), [JSON.stringify(app)]).once('exit', (_, signal) => signal === 'SIGKILL' || failed.abort())
const reports = (apps: App[]) => Promise.all(apps.map(async (app) => Number((await once(app, 'message', { signal: failed.signal }))[0])))

/** Returns jobs per second. The applications share the `inFlight` initial jobs, and `round` rotates which ones get the remainder. */
async function measure(apps: App[], { inFlight = 1, concurrency = 1, steps = ['circulate'], ...more }, ms = TURN_MS, round = 0) {
  let total = 0
  for (const step of steps) {
    apps.forEach((app, at) =>
      app.send({ step, seeds: Math.floor((inFlight + ((at + round) % apps.length)) / apps.length), concurrency, ms, ...more }),
    )
    total = (await reports(apps)).reduce((sum, rate) => sum + rate, 0)
  }
  return total
}

async function rates() {
  for (const load of LOADS) {
    for (let round = 0; round * TURN_MS < warmUpMs; round++)
      for (const apps of Object.values(sides)) await measure(apps, load, TURN_MS, round)
    const turns: number[][] = []
    for (let round = 0; round < rounds; round++) {
      const turn = []
      for (const apps of Object.values(sides)) turn.push(await measure(apps, load, TURN_MS, round))
      turns.push(turn)
    }
    console.log(`  ${load.name}`)
    for (const [at, name] of Object.keys(sides).entries()) {
      const base = hasBullmq ? 0 : at % 2
      const ratios = turns.map((turn) => Number(turn[at]) / Number(turn[base]))
      const ratio = `, ratio ${withRange(ratios)}`
      console.log(`    ${name}: ${median(turns.map((turn) => Number(turn[at]))).toFixed(0)}/s${at === base ? '' : ratio}`)
    }
  }
}

async function longGroup() {
  console.log('  ms of CPU per job: in one group of 1,000; ungrouped, one at a time; ungrouped, 64 at a time')
  for (const [name, apps] of Object.entries(stores).filter(([, { length }]) => length === 1)) {
    const costs = []
    for (const load of [{ inFlight: 5000, concurrency: 64 }, { inFlight: 1000 }, { inFlight: 1000, group: 'g' }])
      costs.unshift((await measure(apps, { ...load, steps: ['fill', 'cost'] })) / load.inFlight)
    console.log(`    ${name}: ${costs.map((ms) => ms.toFixed(2)).join('; ')}`)
  }
}

/** Runs last, and ends each setup, because its schedules would disturb the next. */
async function schedules() {
  console.log(`  ${SCHEDULES} schedules that are due at once`)
  for (const [name, apps] of Object.entries(stores)) {
    const late: number[] = []
    await measure(apps, { inFlight: SCHEDULES * apps.length, steps: ['schedule'], atMs: Date.now() + DECLARING_MS })
    for (const app of apps) app.on('message', ({ lateMs }: { lateMs: number }) => late.push(lateMs))
    await until(() => late.length >= SCHEDULES, { what: 'the ticks', timeoutMs: DECLARING_MS + 20_000 }).catch(() => undefined)
    console.log(`    ${name}: ${late.length} started, the last after ${Math.max(0, ...late)} ms`)
    for (const app of apps) app.kill('SIGKILL')
  }
}

/** Returns a function that starts a single node and three members. */
async function planStores(label: string, module: string) {
  const members = Object.fromEntries(await Promise.all(IDS.map(async (id) => [id, `${HOST}:${await pickPort()}`])))
  const dataDir = (id: string) => join(directory, label + id)
  return () => ({
    [`${label}single node`]: [start({ module, options: { dataDir: dataDir('single') } })],
    [`${label}three members`]: IDS.map((id) => start({ module, options: { dataDir: dataDir(id), id, members, insecure: true } })),
  })
}

const port = await pickPort()
const durable = ['--appendonly', 'yes', '--appendfsync', 'always', '--save', '']
const other =
  flags.beside === undefined
    ? null
    : await planStores('other ', pathToFileURL(join(flags.beside, 'packages/balsa/dist/bundle/index.js')).href)
const own = await planStores('', 'balsa')
const stores = { ...other?.(), ...own() }
const valkey = hasBullmq
  ? [spawn(VALKEY, ['--bind', HOST, '--port', String(port), '--dir', directory, ...durable], { stdio: 'ignore' })]
  : []
const sides = { ...(hasBullmq ? { BullMQ: [start({ from, options: { host: HOST, port } })] } : {}), ...stores }
const children = [...valkey, ...Object.values(sides).flat()]
const exits = children.map((child) => once(child, 'exit'))
try {
  await reports(Object.values(sides).flat())
  console.log(`jobs: ${hasBullmq ? `${PACKAGES[0]}, ` : ''}100-byte payloads; rates are the median of ${rounds} turns of ${TURN_MS} ms`)
  for (const [name, part] of Object.entries(PARTS)) if ((flags.only ?? name) === name) await part()
} finally {
  for (const child of children) child.kill('SIGKILL')
  await Promise.all(exits)
}

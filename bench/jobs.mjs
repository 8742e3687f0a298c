// @ts-check
/**
 * npm run bench -- jobs: compares no-op jobs on a single node, on three embedded members, and on BullMQ with one Valkey server
 * (`appendfsync always`). Needs valkey-server on PATH or in VALKEY_BIN. It installs BullMQ from npm.
 *
 *   --rounds N    measurements of each setup (default 3)
 *   --warm-up N   seconds of warm-up for each setup (default 4)
 */
import { execFileSync, fork, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { HOST, pickPort } from '../tests/support/ports.mjs'
import { root } from '../scripts/processes.mjs'
import { readFlags, refuse, wholeNumber } from '../scripts/usage.mjs'
import { median } from './load/median.mjs'
import { VALKEY } from './load/valkey.mjs'

/** @typedef {import('node:child_process').ChildProcess} App */

const PACKAGES = ['bullmq@6.9.0', 'ioredis@6.2.0']
const TURN_MS = 1500
const IDS = ['a', 'b', 'c']
/** The workloads. In the first two, each handler adds the next job. The third adds all jobs first, and times only their processing. */
const LOADS = [
  { name: 'one at a time', inFlight: 1, concurrency: 1 },
  { name: '64 in flight', inFlight: 64, concurrency: 64 },
  { name: 'a backlog of 5,000, 64 at a time', inFlight: 5000, concurrency: 64, steps: ['fill', 'drain'] },
]

const flags = readFlags(import.meta.url, { rounds: { type: 'string', default: '3' }, 'warm-up': { type: 'string', default: '4' } })
const [rounds, warmUpMs] = [wholeNumber('rounds', flags.rounds, 1), 1000 * wholeNumber('warm-up', flags['warm-up'], 1)]
try {
  console.log(execFileSync(VALKEY, ['--version'], { encoding: 'utf8' }).trim())
} catch {
  refuse(`cannot run ${VALKEY}: install it from Debian or conda-forge, or set VALKEY_BIN`)
}
const from = join(root, 'node_modules/.cache/balsa-bench-jobs')
if (!existsSync(join(from, 'node_modules/bullmq'))) {
  mkdirSync(from, { recursive: true })
  execFileSync('npm', ['install', '--prefix', from, '--ignore-scripts', '--loglevel=error', ...PACKAGES], { stdio: 'inherit' })
}

// Keep the data in the checkout, because the system's temporary folder may be in memory, where fsync costs nothing.
const directory = await mkdtemp(join(root, '.bench-'))
const failed = new AbortController()
const start = (/** @type {object} */ app) =>
  fork(join(root, 'bench/load/job-app.mjs'), [JSON.stringify(app)]).once('exit', () => failed.abort())
const reports = (/** @type {App[]} */ apps) =>
  Promise.all(apps.map(async (app) => Number((await once(app, 'message', { signal: failed.signal }))[0])))

/** Returns jobs per second. The applications share the `inFlight` initial jobs, and `round` rotates which ones get the remainder. */
async function measure(/** @type {App[]} */ apps, { inFlight = 1, concurrency = 1, steps = ['circulate'] }, ms = TURN_MS, round = 0) {
  let total = 0
  for (const step of steps) {
    apps.forEach((app, at) =>
      app.send({ step, seeds: Math.floor((inFlight + ((at + round) % apps.length)) / apps.length), concurrency, ms }),
    )
    total = (await reports(apps)).reduce((sum, rate) => sum + rate, 0)
  }
  return total
}

const port = await pickPort()
const durable = ['--appendonly', 'yes', '--appendfsync', 'always', '--save', '']
const valkey = spawn(VALKEY, ['--bind', HOST, '--port', String(port), '--dir', directory, ...durable], { stdio: 'ignore' })
const members = Object.fromEntries(await Promise.all(IDS.map(async (id) => [id, `${HOST}:${await pickPort()}`])))
const sides = {
  BullMQ: [start({ from, options: { host: HOST, port } })],
  'single node': [start({ options: { dataDir: join(directory, 'single') } })],
  'three members': IDS.map((id) => start({ options: { dataDir: join(directory, id), id, members } })),
}
const children = [valkey, ...Object.values(sides).flat()]
const exits = children.map((child) => once(child, 'exit'))
try {
  await reports(Object.values(sides).flat())
  console.log(`jobs: ${PACKAGES[0]}, 100-byte payloads, median of ${rounds} turns of ${TURN_MS} ms`)
  for (const apps of Object.values(sides)) for (const load of LOADS.slice(1)) await measure(apps, load, warmUpMs)
  for (const load of LOADS) {
    /** @type {number[][]} */
    const turns = []
    for (let round = 0; round < rounds; round++) {
      const rates = []
      for (const apps of Object.values(sides)) rates.push(await measure(apps, load, TURN_MS, round))
      turns.push(rates)
    }
    console.log(`  ${load.name}`)
    for (const [at, name] of Object.keys(sides).entries()) {
      const ratios = turns.map((rates) => Number(rates[at]) / Number(rates[0]))
      const ratio = `, ratio ${median(ratios).toFixed(2)} (${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)})`
      console.log(`    ${name}: ${median(turns.map((rates) => Number(rates[at]))).toFixed(0)}/s${at === 0 ? '' : ratio}`)
    }
  }
} finally {
  for (const child of children) child.kill('SIGKILL')
  await Promise.all(exits)
  await rm(directory, { recursive: true, force: true })
}

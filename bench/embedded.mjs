// @ts-check
/**
 * Compares three applications that embed the store with three that `connect` to three `balsad` processes. The two setups are measured
 * alternately, and all three applications send the same load at once. Both use default settings on loopback without encryption.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { LocalCluster } from '../tests/support/local-cluster.mjs'
import { root } from '../scripts/processes.mjs'
import { median } from './load/median.mjs'
import { pickPort } from '../tests/support/ports.mjs'

const { values } = parseArgs({ options: { seconds: { type: 'string', default: '1' }, rounds: { type: 'string', default: '5' } } })
const [turnMs, rounds] = [1000 * Number(values.seconds), Number(values.rounds)]
const WARM_UP_MS = 5000
const IDS = ['a', 'b', 'c']

/** @typedef {import('node:child_process').ChildProcess} App */

const failed = new AbortController()
const start = (/** @type {object} */ options) =>
  fork(join(root, 'bench/load/app.mjs'), [JSON.stringify(options)]).once('exit', () => failed.abort())

/**
 * Runs `load` in every app process. Returns their combined operations per second and their mean resident memory in MiB. If `load` is
 * omitted, it waits for the report that each app sends on startup.
 * @param {App[]} apps @param {object} [load]
 */
async function measure(apps, load) {
  if (load !== undefined) for (const app of apps) app.send(load)
  const reports = await Promise.all(apps.map(async (app) => (await once(app, 'message', { signal: failed.signal }))[0]))
  const sum = (/** @type {string} */ field) => reports.reduce((total, report) => total + report[field], 0)
  return { rate: sum('perSecond'), mib: Math.round(sum('rss') / apps.length / 2 ** 20) }
}

/** @param {readonly string[]} endpoints */
async function serverMiB(endpoints) {
  const pages = await Promise.all(endpoints.map(async (endpoint) => (await fetch(`http://${endpoint}/metrics`)).text()))
  return Math.round(median(pages.map((page) => Number(/^process_resident_memory_bytes (\S+)/m.exec(page)?.[1]))) / 2 ** 20)
}

// Keep the data in the checkout, because the system's temporary folder may be in memory, where fsync costs nothing.
const directory = await mkdtemp(join(root, '.bench-'))
const cluster = await LocalCluster.start({ directory })
const ports = await Promise.all(IDS.map(() => pickPort()))
const members = Object.fromEntries(IDS.map((id, at) => [id, `127.0.0.1:${ports[at]}`]))
const embedded = IDS.map((id) => start({ dataDir: join(directory, `embedded-${id}`), id, members }))
const clients = IDS.map(() => start({ endpoints: cluster.endpoints }))
const exits = [...embedded, ...clients].map((app) => once(app, 'exit'))

/** @param {string} when @param {object} [load] */
async function printMemory(when, load) {
  const [own, remote] = await Promise.all([measure(embedded, load), measure(clients, load)])
  console.log(
    `  resident MiB ${when}: embedding app ${own.mib}; connecting app ${remote.mib} + balsad ${await serverMiB(cluster.endpoints)}`,
  )
}

try {
  console.log(`embedded: 28-byte keys, 256-byte values, linearizable gets, median of ${rounds} turns of ${turnMs} ms`)
  await printMemory('after the start')
  for (const operation of ['put', 'get']) {
    for (const apps of [embedded, clients]) await measure(apps, { operation, callers: 8, ms: WARM_UP_MS })
    for (const callers of [1, 64]) {
      const turns = []
      const load = { operation, callers, ms: turnMs }
      while (turns.length < rounds) turns.push({ own: (await measure(embedded, load)).rate, remote: (await measure(clients, load)).rate })
      const ratios = turns.map(({ own, remote }) => own / remote)
      const rates = `embedded ${median(turns.map(({ own }) => own)).toFixed(0)}/s, connect ${median(turns.map(({ remote }) => remote)).toFixed(0)}/s`
      const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`
      console.log(`  ${operation}, ${String(callers).padStart(2)} per app: ${rates}, ratio ${median(ratios).toFixed(2)} (${range})`)
    }
  }
  await printMemory('after the load', { operation: 'get', callers: 1, ms: 1 })
} finally {
  for (const app of [...embedded, ...clients]) app.kill('SIGKILL')
  await Promise.all(exits)
  await cluster.destroy()
}

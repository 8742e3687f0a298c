// @ts-check
/**
 * A micro-benchmark of etcd's API that compares three Balsa members with real etcd. etcd.mjs measures a realistic deployment instead.
 *
 * h2load (Debian nghttp2-client) sends 256-byte Puts and linearizable Ranges of one key to the leader. The clusters are measured
 * alternately, and each ratio is the median over pairs of consecutive measurements, because a shared machine's speed drifts. Without
 * `etcd` (Debian etcd-server) only Balsa is measured.
 *
 *   BENCH_SECONDS   seconds per measurement (3)
 *   BENCH_ROUNDS    repetitions of each measurement (3)
 *   BENCH_WARM_UP   seconds of unmeasured load before each call type, for the JIT compiler (30)
 *   --keys N        store N keys and pick one at random per call; uses http2-load.mjs, because h2load sends one fixed message
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { connect } from '../packages/balsa/dist/index.js'
import { execute } from '../tests/compat/checks.mjs'
import { LocalCluster, until } from '../tests/support/local-cluster.mjs'
import { callOften } from './load/http2-load.mjs'
import { median } from './load/median.mjs'
import { putAll } from './load/put-all.mjs'
import { startEtcd } from './load/servers.mjs'

const { values: flags } = parseArgs({ options: { keys: { type: 'string' } } })
/** The number of keys. h2load generates the load for one key, and http2-load.mjs for more. */
const KEYS = Number(flags.keys ?? 1)

const SECONDS = Number(process.env['BENCH_SECONDS'] ?? 3)
const ROUNDS = Number(process.env['BENCH_ROUNDS'] ?? 3)
/** The factor on ROUNDS for the load with one call in flight. It needs more rounds, as disk and CPU wake-up latencies drift for seconds. */
const SEQUENTIAL_ROUNDS = 3
const WARM_UP_SECONDS = Number(process.env['BENCH_WARM_UP'] ?? 30)
/** The concurrency levels to measure, as [connections, streams per connection]. */
const SHAPES = /** @type {const} */ ([[1, 1], [10, 1], [10, 10], [100, 10]]) // biome-ignore format: pairs
/** Gives Balsa the same timings as etcd's defaults. Automatic leadership transfer is off, because the load targets the leader. */
const FLAGS = ['--log-level', 'error', '--heartbeat-interval', '100', '--election-timeout', '1000', '--automatic-transfer=false']
const CALLS = { put: '/etcdserverpb.KV/Put', range: '/etcdserverpb.KV/Range' }
const VALUE = Buffer.alloc(256, 'v')
const keyOf = (/** @type {number} */ at) => `benchmark/one-of-the-keys/${String(at).padStart(9, '0')}`
const TRANSACTIONS_AT_ONCE = 16

/** @typedef {{ name: string, leader: () => Promise<string>, close: () => Promise<unknown> }} Contender */
/** @typedef {{ rate: number, p50: number, p99: number, failed: number }} Figures times in ms */

/** Encodes a length-delimited protobuf field. @param {number} number @param {Buffer} value */
const bytesField = (number, value) => {
  const length = value.length < 128 ? [value.length] : [(value.length & 0x7f) | 0x80, value.length >> 7]
  return Buffer.concat([Buffer.from([(number << 3) | 2, ...length]), value])
}

/** @param {Buffer} message */
function grpcFrame(message) {
  const head = Buffer.alloc(5)
  head.writeUInt32BE(message.length, 1)
  return Buffer.concat([head, message])
}

/** Encodes a request for a random key. @param {keyof typeof CALLS} call */
function messageOf(call) {
  const key = bytesField(1, Buffer.from(keyOf(Math.floor(Math.random() * KEYS))))
  return grpcFrame(call === 'put' ? Buffer.concat([key, bytesField(2, VALUE)]) : key)
}

/** @param {string} endpoint */
async function fill(endpoint) {
  const store = await connect({ endpoints: [endpoint], protocol: 'etcd', deadlineMs: 60_000 })
  await putAll(store, { keys: KEYS, keyOf, value: VALUE, atOnce: TRANSACTIONS_AT_ONCE })
  await store.close()
}

/** @param {string} directory @returns {Promise<Contender>} */
async function startBalsa(directory) {
  const cluster = await LocalCluster.start({ directory, flags: FLAGS })
  return {
    name: 'balsa',
    leader: async () => (await until(() => cluster.leader(), { what: 'a leader' })).endpoint,
    close: () => cluster.close(),
  }
}

/**
 * Reads the durations from h2load's log, whose columns are start, status and duration.
 * @param {string} file @param {'us' | 'ms'} unit
 * @returns {Promise<number[]>} sorted, in ms
 */
async function durations(file, unit) {
  const { out } = await execute('sh', ['-c', `cut -f3 ${file} | sort -n`])
  const lines = out.trim().split('\n')
  return lines.map((line) => Number(line) / (unit === 'us' ? 1000 : 1))
}

/**
 * @param {string} endpoint @param {keyof typeof CALLS} call @param {number} connections @param {number} streams @param {string} directory
 * @param {number} seconds
 */
async function measure(endpoint, call, connections, streams, directory, seconds = SECONDS) {
  if (KEYS > 1) {
    const message = () => messageOf(call)
    const span = { warmUpMs: 1000, forMs: 1000 * seconds }
    const times = await callOften({ endpoint, path: CALLS[call], connections, streams, message, ...span })
    return { rate: times.length / seconds, failed: 0, ...percentiles(times) }
  }
  const log = join(directory, 'h2load.log')
  await rm(log, { force: true })
  const args = ['-c', String(connections), '-m', String(streams), '-D', String(seconds), '--warm-up-time=1', '-d', join(directory, call)]
  const headers = ['-H', 'content-type: application/grpc', '-H', 'te: trailers', `--log-file=${log}`, '-t', '1']
  const { out, err } = await execute('h2load', [...args, ...headers, `http://${endpoint}${CALLS[call]}`], { timeoutMs: 120_000 })
  const rate = Number(/finished in [\d.]+s, ([\d.]+) req\/s/.exec(out)?.[1] ?? Number.NaN)
  const failed = Number(/(\d+) failed/.exec(out)?.[1] ?? Number.NaN)
  if (Number.isNaN(rate)) throw new Error(`h2load said:\n${out}${err}`)
  return { rate, failed, ...percentiles(await durations(log, 'us')) }
}

/** @param {readonly number[]} times sorted */
function percentiles(times) {
  const at = (/** @type {number} */ share) => times[Math.min(times.length - 1, Math.floor(times.length * share))] ?? Number.NaN
  return { p50: at(0.5), p99: at(0.99) }
}

/** @param {readonly Figures[]} rounds @returns {Figures} */
const middle = (rounds) => ({
  rate: median(rounds.map(({ rate }) => rate)),
  p50: median(rounds.map(({ p50 }) => p50)),
  p99: median(rounds.map(({ p99 }) => p99)),
  failed: rounds.reduce((sum, { failed }) => sum + failed, 0),
})

/**
 * Returns the median ratio over pairs of consecutive measurements, which cancels drift in the machine's speed.
 * @param {readonly Figures[]} own @param {readonly Figures[]} other from the same rounds @param {'rate' | 'p99'} figure
 */
const ratio = (own, other, figure) =>
  median(own.map((figures, round) => figures[figure] / (other[round]?.[figure] ?? Number.NaN))).toFixed(2)

/** @param {Figures} figures */
const shown = ({ rate, p50, p99, failed }) =>
  `${rate.toFixed(0).padStart(7)}/s  p50 ${p50.toFixed(2).padStart(6)}  p99 ${p99.toFixed(2).padStart(7)} ms${failed > 0 ? `  ${failed} FAILED` : ''}`

async function main() {
  if ((await execute('sh', ['-c', 'command -v h2load'])).code !== 0) {
    console.log('etcd: h2load is missing (Debian: apt-get install nghttp2-client etcd-server); nothing measured')
    return
  }
  const directory = await mkdtemp(join(tmpdir(), 'balsa-bench-etcd-'))
  for (const call of /** @type {const} */ (['put', 'range'])) await writeFile(join(directory, call), messageOf(call))
  /** @type {Contender[]} */
  const contenders = []
  // Stop the servers when interrupted.
  for (const signal of /** @type {const} */ (['SIGINT', 'SIGTERM']))
    process.once(signal, () => void Promise.all(contenders.map(({ close }) => close())).then(() => process.exit(130)))
  try {
    contenders.push(await startBalsa(join(directory, 'balsa')))
    const etcd = await startEtcd(join(directory, 'etcd'), 3)
    if (etcd !== null) contenders.push(etcd)
    console.log(
      `etcd's API, three members with ${KEYS === 1 ? 'one key, h2load' : `${KEYS.toLocaleString('en')} keys, chosen at random`} on the leader, ${SECONDS} s per cell after ${WARM_UP_SECONDS} s of warm-up, median of ${ROUNDS} rounds in turns`,
    )
    for (const { leader } of contenders) await fill(await leader())
    for (const call of /** @type {const} */ (['put', 'range'])) {
      if (WARM_UP_SECONDS > 0) for (const { leader } of contenders) await measure(await leader(), call, 100, 10, directory, WARM_UP_SECONDS)
      for (const [connections, streams] of SHAPES) {
        /** @type {Map<string, Figures[]>} */
        const figures = new Map(contenders.map(({ name }) => [name, []]))
        const rounds = connections * streams === 1 ? SEQUENTIAL_ROUNDS * ROUNDS : ROUNDS
        for (let round = 0; round < rounds; round++)
          for (const { name, leader } of contenders)
            figures.get(name)?.push(await measure(await leader(), call, connections, streams, directory))
        const rows = contenders.map(({ name }) => /** @type {const} */ ([name, middle(figures.get(name) ?? [])]))
        for (const [name, row] of rows)
          console.log(`${call.padEnd(6)} ${`${connections}x${streams}`.padEnd(7)} ${name.padEnd(6)} ${shown(row)}`)
        const [own, other] = [...figures.values()]
        if (own !== undefined && other !== undefined)
          console.log(`${' '.repeat(15)}ratio  ${ratio(own, other, 'rate')} x throughput, ${ratio(own, other, 'p99')} x p99`)
      }
    }
  } finally {
    for (const { close } of contenders) await close()
    await rm(directory, { recursive: true, force: true })
  }
}

await main()

// @ts-check
/**
 * npm run bench:store -- [options]
 *
 * Measures one on-disk member with 256-byte values: loading, reads, writes with compaction, a state transfer under writes, and a restart.
 *
 *   --keys N          keys to load (1000000, or BENCH_STORE_KEYS)
 *   --seconds N       duration of each write phase (20, or BENCH_STORE_SECONDS)
 *   --rate N          offer N puts per second evenly, instead of saturating the member
 *   --directory DIR   keep the loaded data there, and reuse it in the next run
 *   --only LIST       some of reads, popular, random, follower, restart
 *
 * Delays are those of the member's event loop, which also generates the commands. On Linux they are also given without the time spent
 * waiting for a core. The follower is a separate process at low priority (SCHED_IDLE with `chrt`, otherwise nice 10), so its delays are
 * mostly such waiting.
 */
import { fork, spawnSync } from 'node:child_process'
import {
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { createHistogram, monitorEventLoopDelay } from 'node:perf_hooks'
import { fileURLToPath } from 'node:url'
import { encodeCommand, PLAIN_RANGE } from '@balsa/kv'
import { asMemberId } from '@balsa/raft'
import { Member } from '@balsa/server'
import { tuneHeap } from '../packages/balsa/dist/daemon/heap.js'
import { until } from '../tests/support/local-cluster.mjs'
import { memberOptions } from '../tests/support/member-options.mjs'
import { HOST, pickPorts } from '../tests/support/ports.mjs'
import { root } from '../scripts/processes.mjs'
import { readFlags, refuse } from '../scripts/usage.mjs'

// Pass the source file for the help text, because in a bundle the first comment belongs to another module.
const flags = readFlags(new URL('../bench/store.mjs', import.meta.url).href, {
  keys: { type: 'string' },
  seconds: { type: 'string' },
  rate: { type: 'string' },
  directory: { type: 'string' },
  only: { type: 'string' },
})
const PARTS = ['reads', 'popular', 'random', 'follower', 'restart']
const parts = new Set(flags.only?.split(',') ?? PARTS)
if ([...parts].some((part) => !PARTS.includes(part))) refuse(`--only takes some of these, with commas between them: ${PARTS.join(', ')}`)
// Use balsad's heap settings.
tuneHeap()

const KEYS = Number(flags.keys ?? process.env.BENCH_STORE_KEYS ?? 1_000_000)
const SECONDS = Number(flags.seconds ?? process.env.BENCH_STORE_SECONDS ?? 20)
const VALUE_BYTES = 256
/** The number of concurrent puts. A higher number does not raise throughput, and only adds work for the garbage collector. */
const IN_FLIGHT = 512
const LOADING_COMMANDS_IN_FLIGHT = 40
/** Puts offered per second; 0 saturates the member. */
const RATE = Number(flags.rate ?? 0)
if (!(Number.isInteger(KEYS) && KEYS > 0 && SECONDS > 0 && RATE >= 0)) refuse('--keys, --seconds and --rate take positive numbers')
/** The wrapper command that lowers the follower's priority, and its name in the report. */
const FOLLOWER_PRIORITY =
  spawnSync('chrt', ['-i', '0', process.execPath, '--version']).status === 0
    ? { command: 'chrt', options: ['-i', '0'], name: 'SCHED_IDLE' }
    : process.platform === 'win32'
      ? null
      : { command: 'nice', options: ['-n', '10'], name: 'nice 10' }
const PUTS_PER_LOADING_COMMAND = 100
const MIB = 1024 * 1024

const count = (/** @type {number} */ number) => Math.round(number).toLocaleString('en')
const key = new TextEncoder().encode('key/000000000000')
const keyWords = new DataView(key.buffer)
const FOUR_DIGITS = Int32Array.from({ length: 10_000 }, (_, number) => Buffer.from(String(number).padStart(4, '0')).readInt32BE())
/** Returns the key in a shared buffer, valid until the next call. Allocating would add the benchmark's own cost to the result. */
const keyOf = (/** @type {number} */ at) => {
  for (let place = key.length - 4, rest = at; place > 0; place -= 4, rest = (rest / 10_000) | 0)
    keyWords.setInt32(place, /** @type {number} */ (FOUR_DIGITS[rest % 10_000]))
  return key
}
/** The values to put. They are preallocated, because a buffer per put would dominate garbage collection. */
const VALUES = Array.from({ length: 256 }, (_, seed) => new Uint8Array(VALUE_BYTES).fill(seed))
const valueOf = (/** @type {number} */ seed) => /** @type {Uint8Array} */ (VALUES[seed & 0xff])
/** The state of a linear congruential generator. */
let state = 1
const random = (/** @type {number} */ limit) => {
  state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
  return Math.floor((state / 2 ** 32) * limit)
}

const SKEW = 0.99
/**
 * Returns a generator of Zipf-distributed keys, with the popular ones scattered over the key space: YCSB's "scrambled zipfian" (Gray et
 * al., Quickly Generating Billion-Record Synthetic Databases, 1994).
 */
function skewedKeys() {
  let sum = 0
  for (let rank = 1; rank <= KEYS; rank++) sum += rank ** -SKEW
  const second = 0.5 ** SKEW
  const eta = (1 - (2 / KEYS) ** (1 - SKEW)) / (1 - (1 + second) / sum)
  const rankOf = (/** @type {number} */ share) => {
    if (share * sum < 1) return 0
    return share * sum < 1 + second ? 1 : Math.floor(KEYS * (eta * share - eta + 1) ** (1 / (1 - SKEW)))
  }
  return () => {
    const rank = rankOf(random(2 ** 32) / 2 ** 32)
    return Math.floor(((Math.imul(rank + 1, 2_654_435_761) >>> 0) / 2 ** 32) * KEYS)
  }
}

/**
 * Proposes commands while `shouldContinue` returns true, and returns how many were applied. `rate` is the target in commands per
 * second, or 0 for no limit. Commands that a stall delayed are sent afterwards.
 * @param {Member} member @param {(sent: number) => Uint8Array} command @param {() => boolean} shouldContinue
 */
async function keepProposing(member, command, shouldContinue, { rate = 0, inFlight = IN_FLIGHT } = {}) {
  let sent = 0
  let applied = 0
  let due = rate === 0 ? Number.POSITIVE_INFINITY : 0
  /** @type {(() => void)[]} */
  const early = []
  const began = performance.now()
  const pace = () => {
    due = (rate * (performance.now() - began)) / 1000
    for (const wake of early.splice(0, shouldContinue() ? Math.ceil(due - sent) : inFlight)) wake()
  }
  const timer = rate === 0 ? undefined : setInterval(pace, 1)
  const one = async () => {
    while (shouldContinue()) {
      if (sent >= due) await new Promise((resolve) => early.push(() => resolve(null)))
      else {
        await member.replica.propose(command(sent++))
        applied++
      }
    }
  }
  await Promise.all(Array.from({ length: inFlight }, one)).finally(() => clearInterval(timer))
  return applied
}

const putOf = (/** @type {number} */ at, /** @type {number} */ seed) =>
  encodeCommand({ type: 'put', stamp: null, key: keyOf(at), value: valueOf(seed) })

/**
 * Returns a function that reads this thread's total run-queue wait in ms, or null if the system does not report it.
 * @returns {(() => number) | null}
 */
function waitsForCore() {
  try {
    const file = openSync('/proc/thread-self/schedstat', 'r')
    process.once('exit', () => closeSync(file))
    const text = Buffer.alloc(128)
    return () => Number(text.toString('latin1', 0, readSync(file, text, 0, text.length, 0)).split(' ')[1]) / 1e6
  } catch {
    return null
  }
}
const waitedMs = waitsForCore()

/** Measures event-loop delay with a 1 ms timer, and subtracts the time that the thread spent waiting for a CPU. */
function watchWork() {
  const work = createHistogram()
  let waited = 0
  if (waitedMs === null) return { stop: () => '' }
  const beganMs = performance.now()
  const waitedBefore = waitedMs()
  let last = { atMs: beganMs, waitedMs: waitedBefore }
  const timer = setInterval(() => {
    const now = { atMs: performance.now(), waitedMs: waitedMs() }
    work.record(Math.max(1, Math.round(1000 * (now.atMs - last.atMs - (now.waitedMs - last.waitedMs)))))
    last = now
  }, 1)
  return {
    stop: () => {
      clearInterval(timer)
      waited = (100 * (waitedMs() - waitedBefore)) / (performance.now() - beganMs)
      return ` (it waited for a core ${waited.toFixed(0)} % of the time; without that p99 ${(work.percentile(99) / 1000).toFixed(1)}, max ${(work.max / 1000).toFixed(0)} ms)`
    },
  }
}

/** @template T @param {() => Promise<T>} work */
async function watched(work) {
  const delays = monitorEventLoopDelay({ resolution: 1 })
  const workAlone = watchWork()
  delays.enable()
  const began = performance.now()
  const cpu = process.cpuUsage()
  const result = await work()
  const { user, system } = process.cpuUsage(cpu)
  delays.disable()
  const alone = workAlone.stop()
  const ms = (/** @type {number} */ percentile) => (delays.percentile(percentile) / 1e6).toFixed(1)
  return {
    result,
    seconds: (performance.now() - began) / 1000,
    cpuUs: user + system,
    delays: `event loop delay p50 ${ms(50)}, p99 ${ms(99)}, max ${(delays.max / 1e6).toFixed(0)} ms${alone}`,
  }
}

const memory = () => {
  const { heapUsed, rss, external } = process.memoryUsage()
  return `heap ${count(heapUsed / MIB)} MiB, buffers ${count(external / MIB)} MiB, resident ${count(rss / MIB)} MiB (with the page cache that is mapped)`
}

/** Returns the allocated bytes, without the holes of sparse files. @param {string} directory @returns {number} */
const sizeOf = (directory) =>
  readdirSync(directory, { withFileTypes: true, recursive: true }).reduce(
    (sum, entry) => sum + (entry.isFile() ? statSync(join(entry.parentPath, entry.name)).blocks * 512 : 0),
    0,
  )

/** @param {Member} member */
async function load(member) {
  let next = 0
  const { seconds } = await watched(() =>
    keepProposing(
      member,
      () => {
        const from = next
        next = Math.min(KEYS, next + PUTS_PER_LOADING_COMMAND)
        const success = Array.from({ length: Math.max(0, next - from) }, (_, at) => ({
          type: /** @type {const} */ ('put'),
          key: keyOf(from + at).slice(),
          value: valueOf(from + at),
          lease: 0n,
          previous: false,
          keepValue: false,
          keepLease: false,
        }))
        return encodeCommand({ type: 'txn', stamp: null, txn: { compares: [], success, failure: [] } })
      },
      () => next < KEYS,
      { inFlight: LOADING_COMMANDS_IN_FLIGHT },
    ),
  )
  console.log(
    `  loaded   ${count(KEYS)} keys x ${VALUE_BYTES} B in ${seconds.toFixed(0)} s, ${count(KEYS / seconds)} keys/s (${PUTS_PER_LOADING_COMMAND} per command); ${memory()}`,
  )
}

/**
 * Loads the data files into the page cache, so that reads measure the store and not the disk. The system may have evicted them during
 * loading.
 * @param {string} directory
 */
function readIntoPageCache(directory) {
  for (const entry of readdirSync(directory, { withFileTypes: true, recursive: true })) {
    if (entry.name.endsWith('.seg')) spawnSync('cat', [join(entry.parentPath, entry.name)], { stdio: 'ignore' })
  }
}

/** Returns random reads per second. @param {number} seconds @param {(at: number) => void} readAt */
async function readRandomly(seconds, readAt) {
  let reads = 0
  const began = performance.now()
  while (performance.now() < began + 1000 * seconds) {
    for (let at = 0; at < 1000; at++) readAt(random(KEYS))
    reads += 1000
    await new Promise((resolve) => setImmediate(resolve))
  }
  return reads / ((performance.now() - began) / 1000)
}

/** @param {Member} member */
const keyAt = (member) => (/** @type {number} */ at) => {
  const answer = member.replica.query({ type: 'get', key: keyOf(at) })
  if (answer.type !== 'get' || answer.record === null) throw new Error('a key is missing')
}

const RANGE_KEYS = 10
const SHORT_RANGE = { ...PLAIN_RANGE, rangeEnd: Uint8Array.of(0), limit: RANGE_KEYS, counted: false }

/** @param {Member} member */
const rangeAt = (member) => (/** @type {number} */ at) => {
  const answer = member.replica.query({ type: 'range', request: { ...SHORT_RANGE, key: keyOf(at) }, maxBytes: MIB })
  if (answer.type !== 'range' || answer.result?.entries.length !== Math.min(RANGE_KEYS, KEYS - at)) throw new Error('keys are missing')
}

/** The number of major page faults so far. */
const pagesFromDisk = () => process.resourceUsage().majorPageFault
const MAX_WARMING_ROUNDS = 6
const FEW_PAGES = 500

/**
 * Warms the page cache until reads cause few page faults. It repeats, because the system may evict pages right after they were read.
 * @param {Member} member @param {string} directory
 */
async function warm(member, directory) {
  for (let round = 0; round < MAX_WARMING_ROUNDS; round++) {
    readIntoPageCache(directory)
    const before = pagesFromDisk()
    await readRandomly(5, keyAt(member))
    if (pagesFromDisk() - before < FEW_PAGES) return
  }
  console.log('  The data file does not stay in the page cache: the following figures are those of the disk.')
}

/** @param {Member} member @param {number} seconds */
async function read(member, seconds) {
  const keys = await readRandomly(seconds, keyAt(member))
  const ranges = await readRandomly(2, rangeAt(member))
  console.log(`  reads    ${count(keys)} random keys/s, ${count(ranges)} ranges of ${RANGE_KEYS} keys/s`)
}

/** @param {Member} member @param {string} which @param {() => number} draw */
async function write(member, which, draw) {
  let isOver = false
  setTimeout(() => (isOver = true), SECONDS * 1000)
  const command = (/** @type {number} */ sent) => putOf(draw(), sent)
  const shouldContinue = () => !isOver
  const { result, seconds, cpuUs, delays } = await watched(() => keepProposing(member, command, shouldContinue, { rate: RATE }))
  const rate = result / seconds
  console.log(
    `  writes   ${count(rate)} applied puts/s for ${SECONDS} s to ${which}, ${(cpuUs / result).toFixed(1)} us of CPU each in all threads; ${delays}; ${memory()}`,
  )
  return rate
}

/** @param {import('@balsa/server').MemberOptions} options */
async function restart(options) {
  const began = performance.now()
  const member = await Member.start(options)
  const answer = member.replica.query({ type: 'get', key: keyOf(random(KEYS)) })
  const firstMs = performance.now() - began
  if (answer.type !== 'get' || answer.record === null) throw new Error('a key is missing after the restart')
  await member.whenReady()
  console.log(
    `  restart  ${count(firstMs)} ms to the first read, ${count(performance.now() - began)} ms until it leads and has applied everything`,
  )
  return member
}

const CATCHING_UP_MS = 600_000

/** @param {Member} member @param {number} id */
async function caughtUp(member, id) {
  const began = performance.now()
  const lacks = () => {
    const { lastIndex, peers } = member.replica.status()
    return lastIndex - (peers.find((peer) => peer.id === id)?.matchIndex ?? 0)
  }
  const entries = lacks()
  await until(() => lacks() === 0, { what: 'the follower to catch up', timeoutMs: CATCHING_UP_MS })
  return { entries, seconds: (performance.now() - began) / 1000 }
}

/**
 * Measures a state transfer to a new follower under writes.
 * @param {Member} member @param {string} directory @param {{ peer: number, client: number }} ports
 * @param {number} alone Writes per second without the follower.
 */
async function follow(member, directory, ports, alone) {
  if (member.replica.status().firstIndex <= 1)
    return console.log('  follower not measured: the log is not compacted, so no state would be sent. Raise --keys or --seconds.')
  const own = await pickPorts()
  // Use a random member ID, because IDs cannot be reused, even by a later benchmark run on the same data.
  const id = asMemberId(2 + Math.floor(Math.random() * 2 ** 40))
  // Remove the leftovers of an interrupted run.
  rmSync(join(directory, 'follower'), { recursive: true, force: true })
  const child = fork(fileURLToPath(import.meta.url), {
    ...(FOLLOWER_PRIORITY === null
      ? {}
      : { execPath: FOLLOWER_PRIORITY.command, execArgv: [...FOLLOWER_PRIORITY.options, process.execPath] }),
    env: { ...process.env, BENCH_STORE_FOLLOWER: JSON.stringify({ directory, ports: own, join: `${HOST}:${ports.peer}`, id }) },
  })
  /** @type {Promise<{ sizeBytes: number, cpuMs: number, delays: string }>} */
  const restored = new Promise((resolve, reject) => {
    child.once('message', resolve)
    child.once('exit', (code) => reject(new Error(`the follower ended with ${code}`)))
  })
  const address = { address: `${HOST}:${own.peer}`, clientAddress: `${HOST}:${own.client}`, name: 'follower' }
  const tables = join(directory, 'leader', 'tables')
  const bytesBefore = sizeOf(tables)
  const began = performance.now()
  await member.replica.changeMembership([{ type: 'add', member: { id, ...address }, promote: false, witness: false }])
  let there = false
  const arrived = restored.then((message) => {
    there = true
    return { ...message, took: (performance.now() - began) / 1000 }
  })
  const { result, seconds, delays } = await watched(() =>
    keepProposing(
      member,
      (sent) => putOf(random(KEYS), sent),
      () => !there,
      { rate: RATE },
    ),
  )
  const { took, sizeBytes, cpuMs, delays: theirs } = await arrived
  const grownBytes = sizeOf(tables) - bytesBefore
  // Wait for the follower to get the entries written during the transfer. If the leader has compacted them, that takes another transfer.
  const behind = await caughtUp(member, id)
  const megabytes = sizeBytes / 1e6
  console.log(
    `  follower ${count(megabytes)} MB in ${took.toFixed(1)} s, ${count(megabytes / took)} MB/s from its admission to its restored state; meanwhile ` +
      `${count(result / seconds)} puts/s (${count((100 * result) / seconds / alone)} %); ${delays}; ` +
      `the leader's data file grew by ${count(grownBytes / 1e6)} MB; the follower had the ${count(behind.entries)} entries since then ${behind.seconds.toFixed(1)} s after the last put; ` +
      `on its side (${FOLLOWER_PRIORITY?.name ?? 'the same priority'}) ${(cpuMs / megabytes).toFixed(2)} ms of CPU per MB, ${theirs}`,
  )
  await member.replica.changeMembership([{ type: 'remove', id }])
  child.kill()
  await new Promise((resolve) => child.once('close', resolve))
  rmSync(join(directory, 'follower'), { recursive: true })
}

/** @param {{ directory: string, ports: { peer: number, client: number }, join: string, id: number }} given */
async function runFollower({ directory, ports, join: leader, id }) {
  const config = memberOptions(directory, ports, 'follower', [`--initial-cluster-state=existing`, `--join=${leader}`])
  const member = await Member.start({ ...config, memberId: asMemberId(id), clusterId: Number(process.env.BENCH_STORE_CLUSTER) })
  const { user, system } = process.cpuUsage()
  let sizeBytes = 0
  const { delays } = await watched(
    () =>
      new Promise((resolve) => {
        member.replica.on('restored', ({ meta }) => resolve((sizeBytes = meta.sizeBytes)))
      }),
  )
  const used = process.cpuUsage({ user, system })
  process.send?.({ sizeBytes, cpuMs: (used.user + used.system) / 1000, delays })
}

/** Returns the data directory and ports, and whether the keys are already loaded. @param {string | undefined} kept */
async function place(kept) {
  if (kept === undefined)
    return { directory: mkdtempSync(join(root, '.bench-')), ports: await pickPorts(), isLoaded: false, loaded: () => undefined }
  mkdirSync(kept, { recursive: true })
  const metadataFile = join(kept, 'bench.json')
  // Reuse the stored ports: the cluster ID derives from the initial member's address, so other ports would not match the data.
  const found = existsSync(metadataFile) ? JSON.parse(readFileSync(metadataFile, 'utf8')) : null
  if (found !== null && found.keys !== KEYS) throw new Error(`${kept} was loaded with ${found.keys} keys`)
  const ports = found?.ports ?? (await pickPorts())
  return {
    directory: kept,
    ports,
    isLoaded: found !== null,
    loaded: () => writeFileSync(metadataFile, JSON.stringify({ keys: KEYS, ports })),
  }
}

async function main() {
  // Run this first, because a virtual disk may stall after the other parts have written gigabytes.
  const { directory, ports, isLoaded, loaded } = await place(flags.directory)
  const options = memberOptions(directory, ports, 'leader', [`--initial-cluster=leader=${HOST}:${ports.peer}`])
  process.env.BENCH_STORE_CLUSTER = String(options.clusterId)
  console.log(`store: one member with ${count(KEYS)} keys`)
  try {
    const member = await Member.start(options)
    await member.whenReady()
    if (!isLoaded) await load(member)
    loaded()
    await warm(member, directory)
    if (parts.has('reads')) await read(member, 10)
    if (parts.has('popular')) await write(member, 'skewed keys (Zipf 0.99, as in YCSB)', skewedKeys())
    // The write rate without a follower, which is the baseline for the rate during the state transfer.
    const rate = parts.has('random') || parts.has('follower') ? await write(member, 'random keys', () => random(KEYS)) : 0
    // Measure reads again, while the engine is still reclaiming space after the writes.
    if (parts.has('reads') && rate > 0) await read(member, 2)
    console.log(`  on disk  ${count(sizeOf(directory) / MIB)} MiB with the log`)
    if (parts.has('follower')) await follow(member, directory, ports, rate)
    await member.close()
    if (parts.has('restart')) await (await restart(options)).close()
  } finally {
    if (flags.directory === undefined) rmSync(directory, { recursive: true, force: true })
  }
}

const follower = process.env.BENCH_STORE_FOLLOWER
await (follower === undefined ? main() : runFollower(JSON.parse(follower)))

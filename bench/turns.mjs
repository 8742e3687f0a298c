// @ts-check
/**
 * Measures the length of event-loop iterations during large operations. It uses this thread's CPU time on Linux, so that other programs do
 * not count, and wall time elsewhere. It applies one batch per iteration, as a lightly loaded member does. The cases are large values and
 * long keys on disk, then a million keys or old revisions on both backends.
 */
import { readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { LmdbBackend, NodeClock, NodeFileSystem } from '@balsa/host'
import { encodeCommand, KvStateMachine, MAX_HISTORY_REVISIONS, MemoryBackend, PLAIN_RANGE } from '@balsa/kv'
import { asIndex, asTerm } from '@balsa/raft'

const COUNT = Number(process.argv[2] ?? 1_000_000)
const BATCH = 128
const VALUE = new Uint8Array(100)
const LARGE_VALUES = [50_000, 1_000_000]
/** The total size of the large values. */
const LARGE_BYTES = 400_000_000
const REPLACED_BYTES = 50_000_000
const LONG_KEYS = 6000
const LONG_KEY_BYTES = 4000
const DELIVERY_BYTES = 1024 * 1024
const LEASE = 7n
/** The number of sessions to open, and of cached responses in each. */
const SESSIONS = 10_000
const ANSWERS = 40
const text = new TextEncoder()
const keyOf = (/** @type {number} */ at) => text.encode(`key/${String(at).padStart(9, '0')}`)
const ALL = { key: text.encode('key/'), rangeEnd: text.encode('key0') }
const immediate = () => new Promise((resolve) => setImmediate(resolve))

/** Returns this thread's CPU time in ms. */
function cpuMs() {
  try {
    return Number(readFileSync('/proc/thread-self/schedstat', 'utf8').split(' ')[0]) / 1e6
  } catch {
    return performance.now()
  }
}

/** Records the duration of every event-loop iteration until `report` is called. */
class Probe {
  /** @type {number[]} */
  turns = []
  #last = cpuMs()
  #running = true

  constructor() {
    const sample = () => {
      if (!this.#running) return
      const nowMs = cpuMs()
      this.turns.push(nowMs - this.#last)
      this.#last = nowMs
      setImmediate(sample)
    }
    setImmediate(sample)
  }

  /** @param {string} what */
  async report(what) {
    await immediate()
    await immediate()
    this.#running = false
    const busy = this.turns.filter((ms) => ms > 0.05).sort((a, b) => a - b)
    const at = (/** @type {number} */ share) => (busy[Math.min(busy.length - 1, Math.floor(busy.length * share))] ?? 0).toFixed(1)
    const long = busy.filter((ms) => ms > 10).length
    console.log(
      `  ${what.padEnd(64)} ${String(busy.length).padStart(7)} turns, p50 ${at(0.5)} p99 ${at(0.99)} longest ${at(1)} ms, ${long} above 10 ms`,
    )
  }
}

class Store {
  index = 0
  timeMs = 1000
  machine
  #backend

  /** @param {import('@balsa/kv').Backend} backend */
  constructor(backend) {
    this.machine = new KvStateMachine({ clock: new NodeClock(), backend })
    this.#backend = backend
  }

  /** @param {readonly import('@balsa/kv').Command[]} commands */
  async apply(commands) {
    const ready = this.machine.durable?.ready?.()
    if (ready) await ready
    const entries = commands.map((command) => ({
      index: asIndex(++this.index),
      term: asTerm(1),
      timeMs: this.timeMs,
      command: encodeCommand(command),
    }))
    const results = await this.machine.apply(entries)
    for (const result of results) if (result.type === 'refused') throw new Error(`a command was refused: ${result.code}`)
    // Mark the entries durable, because there is no log here.
    this.machine.durable?.logDurable?.(asIndex(this.index))
    await immediate()
    return results
  }

  async fill(lease = 0n) {
    for (let at = 0; at < COUNT; at += BATCH) {
      const success = Array.from({ length: Math.min(BATCH, COUNT - at) }, (_, step) => ({
        type: /** @type {const} */ ('put'),
        key: keyOf(at + step),
        value: VALUE,
        lease,
        previous: false,
      }))
      await this.apply([{ type: 'txn', stamp: null, txn: { compares: [], success, failure: [] } }])
    }
  }

  /** Scans all keys. @param {Partial<import('@balsa/kv').RangeRequest>} parts */
  async scan(parts) {
    const request = { ...PLAIN_RANGE, ...ALL, ...parts }
    const { refusal } = await this.machine.scan({ type: 'scan', request, maxBytes: Number.POSITIVE_INFINITY })
    if (refusal !== null) throw new Error(`a range was refused: ${refusal}`)
  }

  /** Measures `work`, including the flush to disk. @param {string} what @param {() => Promise<unknown>} work */
  async probed(what, work) {
    const probe = new Probe()
    await work()
    while (this.#backend.durableIndex < this.index) await this.#backend.flush()
    await probe.report(what)
  }

  /** Compacts to the newest revision, unless a large command has already caused that compaction. */
  async compact() {
    const { revision, compactedRevision } = this.machine.query({ type: 'stats' })
    if (compactedRevision < revision) await this.apply([{ type: 'compact', stamp: null, revision }])
    await this.maintain()
  }

  /** Applies `advance` commands while the state machine has maintenance left, as a leader does. */
  async maintain() {
    while (this.machine.advanceAtMs === 0) await this.apply([{ type: 'advance' }])
  }
}

/** Opens SESSIONS sessions, and fills each with cached responses. @param {Store} store */
async function openSessions(store) {
  const first = store.index
  for (let at = 0; at < SESSIONS; at += BATCH)
    await store.apply(
      Array.from({ length: Math.min(BATCH, SESSIONS - at) }, (_, step) => ({
        type: 'openSession',
        ttlMs: 60_000,
        clientNonce: text.encode(String(at + step).padStart(16, '0')),
      })),
    )
  for (let sequence = 1; sequence <= ANSWERS; sequence++)
    for (let at = 0; at < SESSIONS; at += BATCH)
      await store.apply(
        Array.from({ length: Math.min(BATCH, SESSIONS - at) }, (_, step) => ({
          type: 'put',
          stamp: { session: first + 1 + at + step, sequence, firstUnanswered: 1 },
          key: keyOf(at + step),
          value: VALUE,
        })),
      )
}

/** @param {string} name @param {import('@balsa/kv').Backend} backend */
async function measure(name, backend) {
  console.log(`${name}, ${COUNT} keys of 13 bytes, values of ${VALUE.length} bytes`)
  const store = new Store(backend)
  let probe = new Probe()
  await store.fill()
  await probe.report(`puts, in transactions of ${BATCH}`)

  probe = new Probe()
  const range = store.machine.scan({
    type: 'scan',
    request: { ...PLAIN_RANGE, ...ALL, countOnly: true },
    maxBytes: Number.POSITIVE_INFINITY,
  })
  const sorted = store.machine.scan({
    type: 'scan',
    request: { ...PLAIN_RANGE, ...ALL, sortTarget: 'modRevision', descending: true, limit: 10 },
    maxBytes: Number.POSITIVE_INFINITY,
  })
  let isOver = false
  void Promise.all([range, sorted]).then(() => (isOver = true))
  for (let at = 0; !isOver; at++) await store.apply([{ type: 'put', stamp: null, key: keyOf(at % COUNT), value: VALUE }])
  await probe.report('a count and a sorted range over all keys, with concurrent puts')

  probe = new Probe()
  const all = { ...PLAIN_RANGE, ...ALL, sortTarget: /** @type {const} */ ('value') }
  const { result } = await store.machine.scan({ type: 'scan', request: all, maxBytes: Number.POSITIVE_INFINITY })
  await probe.report(`all of them sorted by their values (${result?.entries.length} in the response)`)

  for (let at = 0; at < MAX_HISTORY_REVISIONS; at += BATCH)
    await store.apply(
      Array.from({ length: BATCH }, (_, step) => ({ type: 'put', stamp: null, key: keyOf((at + step) % COUNT), value: VALUE })),
    )
  probe = new Probe()
  await store.compact()
  await probe.report(`compaction of ${MAX_HISTORY_REVISIONS} revisions, the most that are kept`)

  probe = new Probe()
  await store.apply([
    { type: 'txn', stamp: null, txn: { compares: [], success: [{ type: 'delete', ...ALL, previous: false }], failure: [] } },
  ])
  await probe.report('a range of all keys deleted by one command')
  probe = new Probe()
  await store.compact()
  await probe.report('compaction of the deletion')

  await store.apply([{ type: 'leaseGrant', stamp: null, lease: LEASE, ttlMs: 1000 }])
  await store.fill(LEASE)
  await store.maintain()
  store.timeMs += 2000
  probe = new Probe()
  await store.apply([{ type: 'advance' }])
  await store.maintain()
  await probe.report('expiry of a lease with all keys')

  await openSessions(store)
  store.timeMs += 100_000
  probe = new Probe()
  await store.apply([{ type: 'advance' }])
  await probe.report(`expiry of ${SESSIONS} sessions with ${ANSWERS} results each`)
  console.log(`  left: ${store.machine.query({ type: 'stats' }).keys} keys`)
}

/** @param {Partial<import('@balsa/kv').Txn>} parts @returns {import('@balsa/kv').Command} */
const txnOf = (parts) => ({ type: 'txn', stamp: null, txn: { compares: [], success: [], failure: [], ...parts } })

/** Watches all keys until `events` events have arrived. @param {Store} store @param {number} startRevision @param {number} events */
function watchAll({ machine }, startRevision, events) {
  return new Promise((resolve) => {
    let left = events
    const pull = async () => {
      for (let delivery = watcher.pull(DELIVERY_BYTES); delivery !== null; delivery = watcher.pull(DELIVERY_BYTES)) {
        if (delivery.type === 'compacted') throw new Error('the history was compacted')
        left -= delivery.events.length
        await immediate()
      }
      if (left > 0) return
      watcher.close()
      resolve(null)
    }
    const watcher = machine.watches.open({ ...ALL, startRevision, previous: false, noPut: false, noDelete: false }, () => void pull())
    void pull()
  })
}

/** @param {number} valueBytes @param {import('@balsa/kv').Backend} backend */
async function measureLarge(valueBytes, backend) {
  const count = Math.floor(LARGE_BYTES / valueBytes)
  console.log(`disk, ${count} values of ${valueBytes} bytes`)
  const store = new Store(backend)
  const { machine } = store
  const value = new Uint8Array(valueBytes)
  const put = (/** @type {number} */ at, lease = 0n, bytes = value) =>
    /** @type {const} */ ({ type: 'put', key: keyOf(at), value: bytes, lease, previous: false })
  const fill = async (lease = 0n) => {
    for (let at = 0; at < count; at++) await store.apply([txnOf({ success: [put(at, lease)] })])
  }
  const exists = /** @type {const} */ ({ ...ALL, target: 'version', result: 'greater', operand: 0 })
  await store.probed('puts, one by one', fill)
  await store.probed('all keys without their values', () => store.scan({ keysOnly: true }))
  await store.probed('the newest of them', () => store.scan({ sortTarget: 'modRevision', descending: true, limit: 1 }))
  await store.probed('the lowest of these equal values', () => store.scan({ sortTarget: 'value', keysOnly: true, limit: 1 }))
  await store.probed('a snapshot, as for a backup', async () => {
    for await (const _ of machine.snapshot()) continue
  })
  await store.probed('a watch from the first revision', () => watchAll(store, 2, count))
  await store.probed('a condition on all of them', () => store.apply([txnOf({ compares: [exists], success: [put(0)] })]))
  // Limit the replaced values to REPLACED_BYTES, so that the history can retain them.
  const some = Array.from({ length: Math.min(BATCH, Math.floor(REPLACED_BYTES / valueBytes)) }, (_, at) => put(at, 0n, VALUE))
  const whole = machine.revision
  await store.probed(`a transaction that replaces ${some.length} with small ones`, () => store.apply([txnOf({ success: some })]))
  await store.probed('a count at the previous revision', () => store.scan({ revision: whole, countOnly: true }))
  await store.compact()
  const before = machine.revision
  await store.probed('a range of all keys deleted by one command', () =>
    store.apply([txnOf({ success: [{ type: 'delete', ...ALL, previous: false }] })]),
  )
  await store.probed('a watch of that transaction', () => watchAll(store, before + 1, count))
  await store.probed('compaction of the deletion', () => store.compact())
  await store.apply([{ type: 'leaseGrant', stamp: null, lease: LEASE, ttlMs: 1000 }])
  await fill(LEASE)
  await backend.flush()
  store.timeMs += 2000
  await store.probed('expiry of a lease with all keys', () => store.apply([{ type: 'advance' }]).then(() => store.maintain()))
  console.log(`  left: ${machine.query({ type: 'stats' }).keys} keys`)
}

/** @param {import('@balsa/kv').Backend} backend */
async function measureLong(backend) {
  console.log(`disk, ${LONG_KEYS} keys of ${LONG_KEY_BYTES} bytes`)
  const store = new Store(backend)
  await store.probed('puts, one by one', async () => {
    for (let at = 0; at < LONG_KEYS; at++)
      await store.apply([{ type: 'put', stamp: null, key: text.encode(`key/${at}`.padEnd(LONG_KEY_BYTES)), value: VALUE }])
  })
  await store.probed('a count of them', () => store.scan({ countOnly: true }))
  await store.probed('the newest of them', () => store.scan({ sortTarget: 'modRevision', descending: true, limit: 1 }))
  await store.probed('a range of all keys deleted by one command', () =>
    store.apply([txnOf({ success: [{ type: 'delete', ...ALL, previous: false }] })]),
  )
  await store.probed('compaction of the deletion', () => store.compact())
}

/** @param {(backend: LmdbBackend) => Promise<void>} run */
async function withLmdb(run) {
  const directory = await mkdtemp(join(tmpdir(), 'balsa-turns-'))
  const lmdb = await LmdbBackend.open({ fileSystem: new NodeFileSystem(), directory })
  await run(lmdb)
  await lmdb.close()
  await rm(directory, { recursive: true })
}

// Measure large values first: every 64 MiB of buffers triggers a full GC, and garbage from the other cases would slow it down.
for (const valueBytes of LARGE_VALUES) await withLmdb((lmdb) => measureLarge(valueBytes, lmdb))
await withLmdb(measureLong)
await measure('memory', new MemoryBackend())
await withLmdb((lmdb) => measure('disk', lmdb))

import { hasRule } from '@balsa/raft/internal'
import { isKeyLease } from '../model/lease-ids.js'
import { keyToString } from '../backend/byte-string.js'
import { Expiry } from '../mvcc/expiry.js'
import { decodeHead } from '../mvcc/record.js'
import type {
  GetAnswer,
  GetQuery,
  LeaseAnswer,
  LeaseQuery,
  ReadTime,
  QueryCaller,
  RangeAnswer,
  RangeQuery,
  ScanQuery,
  TxnQuery,
  TxnReading,
} from '../model/kv-queries.js'
import { pageOfLeaseKeys } from '../mvcc/lease-pages.js'
import { leaseOf } from '../mvcc/leases.js'
import { timeLeftMs } from '../mvcc/open-leases.js'
import type { MvccStore } from '../mvcc/mvcc-store.js'
import { PageCounts } from '../mvcc/page-counts.js'
import { RangeScan, revisionToScan, type ScanOptions } from '../mvcc/range.js'
import { boundsOf, type KeyRange, type RangeRequest } from '../model/key-range.js'
import { readTxn } from '../mvcc/read-txn.js'
import type { VersionReader } from '../mvcc/reader.js'
import { keyRefusal, type Txn, txnRefusal } from '../model/txn.js'
import type { Pacing } from '../scheduling/pacing.js'
import { readInSlices } from './sliced-reads.js'
import type { Steps } from '../scheduling/steps.js'
import { MAX_SORT_BYTES } from '../model/limits.js'
import type { KvStateMachineOptions } from './machine-options.js'

/** The number of keys that a scan reads between checks of the clock. */
const SCAN_STEP_KEYS = 512
/** A read that holds less memory than this is never refused, however much memory other reads hold. */
const SMALL_READ_BYTES = 8 * 1024 * 1024

/** Called with the memory that a read now holds. Returns false if the read must fail, because all reads together hold too much. */
type Hold = (memoryBytes: number) => boolean

/** Queries on the applied state. Each takes `timeMs`, the cluster time of the last command, and hides the keys expired by then. */
export class StoreReads {
  readonly #store: MvccStore
  readonly #pacing: Pacing
  readonly #maxSortBytes: number
  readonly #pageCounts = new PageCounts()
  #memoryBytesLeft: number

  constructor(store: MvccStore, pacing: Pacing, options: KvStateMachineOptions) {
    this.#store = store
    this.#pacing = pacing
    this.#maxSortBytes = options.maxSortBytes ?? MAX_SORT_BYTES
    this.#memoryBytesLeft = options.maxReadHeapBytes ?? Number.POSITIVE_INFINITY
  }

  async #inSlices<Result>(steps: (reader: VersionReader, hold: Hold) => Steps<Result>, caller?: QueryCaller): Promise<Result> {
    let held = 0
    const hold: Hold = (memoryBytes) => {
      this.#memoryBytesLeft -= memoryBytes - held
      held = memoryBytes
      return this.#memoryBytesLeft >= 0 || memoryBytes <= SMALL_READ_BYTES
    }
    try {
      return await readInSlices(this.#store.backend, this.#pacing, (reader) => steps(reader, hold), caller)
    } finally {
      hold(0)
    }
  }

  /** Returns the cluster time at which a read evaluates key expiry: `timeMs`, or the read's start if one of its keys may expire by then. */
  #timeFor(ranges: () => readonly KeyRange[], timeMs: number, time: ReadTime | undefined): number {
    if (time === undefined || time.startMs <= timeMs) return timeMs
    const { backend, counters } = this.#store
    const expiry = Expiry.at(backend, counters.cluster, timeMs)
    if (expiry?.hasExpiringKeys !== true) return timeMs
    const all = ranges()
    const expires = ({ key, rangeEnd }: KeyRange): boolean => {
      const stored = rangeEnd.length > 0 || keyRefusal(key) !== null ? undefined : backend.get('current', keyToString(key))
      return stored !== undefined && expiry.endsBy(decodeHead(stored).lease, time.startMs)
    }
    // Check exactly only if the read is for a single key. Otherwise use a conservative estimate, because this code cannot yield.
    const [only] = all
    const isUndecided = all.length === 1 && only?.rangeEnd.length === 0 ? expires(only) : expiry.expiresIn(all.map(boundsOf), time.startMs)
    return isUndecided ? decided(time) : timeMs
  }

  #hasExpired(lease: bigint, timeMs: number, time: ReadTime | undefined): boolean {
    const expiry = isKeyLease(lease) ? Expiry.at(this.#store.backend, this.#store.counters.cluster, timeMs) : null
    if (expiry === null) return false
    const endMs = expiry.endOf(lease)
    if (timeMs > endMs) return true
    if (time === undefined || time.startMs <= endMs) return false
    time.onUndecided()
    return true
  }

  get({ key, time }: GetQuery, timeMs: number): GetAnswer {
    const record = this.#store.get(key)
    const isAbsent = record === undefined || this.#hasExpired(record.lease, timeMs, time)
    if (!isAbsent && isKeyLease(record.lease) && time?.isBehind?.() === true) time.onUndecided()
    return { type: 'get', revision: this.#store.revision, record: isAbsent ? null : record }
  }

  range({ request, maxBytes, time, includesExpired = false }: RangeQuery, timeMs: number): RangeAnswer {
    const { revision, reader } = this.#store
    const refusal = this.#store.revisionRefusal(request.revision)
    if (refusal !== null) return { type: 'range', revision, refusal, result: null }
    const expiry = Expiry.at(
      reader.tables,
      this.#store.counters.cluster,
      this.#timeFor(() => [request], timeMs, time),
    )
    const scan = this.#scanOf(reader, request, maxBytes, { expiry: includesExpired ? null : expiry })
    while (!scan.step(SCAN_STEP_KEYS)) continue
    return rangeAnswer(revision, scan)
  }

  #scanOf(reader: VersionReader, request: RangeRequest, maxBytes: number, options: ScanOptions): RangeScan {
    const revision = revisionToScan(request.revision, this.#store.revision)
    return new RangeScan(reader, request, revision, maxBytes, this.#maxSortBytes, options)
  }

  /** Reads a range of any size in time slices, without blocking other work. */
  scan(query: ScanQuery, timeMs: number): Promise<RangeAnswer> {
    return this.#scan(
      query,
      this.#timeFor(() => [query.request], timeMs, query.time),
    )
  }

  async #scan({ request, maxBytes, visit, caller, includesExpired = false }: ScanQuery, timeMs: number): Promise<RangeAnswer> {
    const { revision } = this.#store
    const { cluster } = this.#store.counters
    const refusal = this.#store.revisionRefusal(request.revision)
    if (refusal !== null) return { type: 'range', revision, refusal, result: null }
    const at = request.revision === 0 ? revision : request.revision
    const knownCount = this.#pageCounts.find(at, request)
    const steps = (reader: VersionReader, hold: Hold) => {
      const expiry = includesExpired ? null : Expiry.at(reader.tables, cluster, timeMs)
      return scanToEnd(this.#scanOf(reader, request, maxBytes, { knownCount, expiry }), hold, visit)
    }
    const scan = await this.#inSlices(steps, caller)
    if (scan?.isTooLarge === false && !includesExpired) this.#pageCounts.record(at, request, scan)
    return rangeAnswer(revision, scan)
  }

  txn(query: TxnQuery, timeMs: number): Promise<TxnReading> {
    const refusal = txnRefusal(query.txn, this.#store.counters.cluster.version)
    if (refusal !== null) return Promise.resolve({ revision: this.#store.revision, refusal: refusal.code, outcome: null })
    return this.#txn(
      query,
      this.#timeFor(() => rangesIn(query.txn), timeMs, query.time),
    )
  }

  async #txn({ txn, found, caller }: TxnQuery, timeMs: number): Promise<TxnReading> {
    const { revision, compactedRevision } = this.#store
    const { cluster } = this.#store.counters
    const steps = (reader: VersionReader, hold: Hold) =>
      readTxn(
        reader,
        { revision, compactedRevision },
        txn,
        SCAN_STEP_KEYS,
        this.#maxSortBytes,
        found,
        hold,
        Expiry.at(reader.tables, cluster, timeMs),
      )
    const outcome = await this.#inSlices(steps, caller)
    return typeof outcome === 'string' ? { revision, refusal: outcome, outcome: null } : { revision, refusal: null, outcome }
  }

  /** `idleMs` is the local time that has passed since the last command. */
  lease({ lease: id, withKeys, keysFrom, time }: LeaseQuery, timeMs: number, idleMs: number): LeaseAnswer {
    const { backend, revision, counters } = this.#store
    const found = leaseOf(backend, id)
    // An overdue lease counts as missing at cluster version 1. From version 2, it is reported as existing until its keys are deleted.
    if (found === undefined || (!hasRule(counters.cluster.version, 'atomicLeaseExpiry') && timeMs > found.deadlineMs))
      return { type: 'lease', revision, lease: null }
    const page = withKeys && !this.#hasExpired(id, timeMs, time) ? pageOfLeaseKeys(backend, id, keysFrom) : { keys: [], more: false }
    const remainingMs = timeLeftMs(found, counters.cluster, timeMs + Math.floor(idleMs))
    return { type: 'lease', revision, lease: { ttlMs: found.ttlMs, remainingMs, ...page } }
  }
}

function decided(time: ReadTime): number {
  time.onUndecided()
  return time.startMs
}

const rangesIn = ({ compares, success, failure }: Txn): KeyRange[] => [
  ...compares,
  ...[...success, ...failure].flatMap((operation) => {
    if (operation.type === 'txn') return rangesIn(operation.txn)
    return operation.type === 'range' ? [operation.request] : []
  }),
]

function* scanToEnd(scan: RangeScan, hold: Hold, visit?: ScanQuery['visit']): Steps<RangeScan | null> {
  for (let isOver = false; !isOver;) {
    isOver = scan.step(SCAN_STEP_KEYS)
    visit?.(scan.takeFound())
    if (!hold(scan.memoryBytes)) return null
    if (!isOver) yield
  }
  return scan
}

const rangeAnswer = (revision: number, scan: RangeScan | null): RangeAnswer =>
  scan === null || scan.isTooLarge
    ? { type: 'range', revision, refusal: 'TOO_LARGE', result: null }
    : { type: 'range', revision, refusal: null, result: scan.result() }

import { hasRule } from '@balsa/raft/internal'
import type { LeaseAnswer, LeaseQuery, QueryCaller, RangeAnswer, RangeQuery, ScanQuery, TxnQuery, TxnReading } from '../model/kv-queries.js'
import { pageOfLeaseKeys } from '../mvcc/lease-pages.js'
import { expiryMs, leaseOf } from '../mvcc/leases.js'
import type { MvccStore } from '../mvcc/mvcc-store.js'
import { PageCounts } from '../mvcc/page-counts.js'
import { type RangeRequest, RangeScan, revisionToScan } from '../mvcc/range.js'
import { readTxn } from '../mvcc/read-txn.js'
import type { VersionReader } from '../mvcc/reader.js'
import { txnRefusal } from '../mvcc/txn.js'
import type { Pacing } from '../scheduling/pacing.js'
import { readInSlices } from './sliced-reads.js'
import type { Steps } from '../scheduling/steps.js'
import { MAX_SORT_BYTES } from '../model/limits.js'
import type { KvStateMachineOptions } from './machine-options.js'

/** Keys that a scan looks at before it asks how long it has been at it. */
const SCAN_STEP_KEYS = 512
/** A read that holds less is not refused because of others. */
const SMALL_READ_BYTES = 8 * 1024 * 1024

/** Reports the heap that a read holds now. False means that it must give up. */
type Hold = (heapBytes: number) => boolean

/** Range, transaction and lease queries on the applied state. */
export class StoreReads {
  readonly #store: MvccStore
  readonly #pacing: Pacing
  readonly #maxSortBytes: number
  readonly #pageCounts = new PageCounts()
  #heapBytesLeft: number

  constructor(store: MvccStore, pacing: Pacing, options: KvStateMachineOptions) {
    this.#store = store
    this.#pacing = pacing
    this.#maxSortBytes = options.maxSortBytes ?? MAX_SORT_BYTES
    this.#heapBytesLeft = options.maxReadHeapBytes ?? Number.POSITIVE_INFINITY
  }

  async #inSlices<Result>(steps: (reader: VersionReader, hold: Hold) => Steps<Result>, caller?: QueryCaller): Promise<Result> {
    let held = 0
    const hold: Hold = (heapBytes) => {
      this.#heapBytesLeft -= heapBytes - held
      held = heapBytes
      return this.#heapBytesLeft >= 0 || heapBytes <= SMALL_READ_BYTES
    }
    try {
      return await readInSlices(this.#store.backend, this.#pacing, (reader) => steps(reader, hold), caller)
    } finally {
      hold(0)
    }
  }

  range({ request, maxBytes }: RangeQuery): RangeAnswer {
    const { revision, reader } = this.#store
    const refusal = this.#store.revisionRefusal(request.revision)
    if (refusal !== null) return { type: 'range', revision, refusal, result: null }
    const scan = this.#scanOf(reader, request, maxBytes)
    while (!scan.step(SCAN_STEP_KEYS)) continue
    return rangeAnswer(revision, scan)
  }

  #scanOf(reader: VersionReader, request: RangeRequest, maxBytes: number, knownCount: number | null = null): RangeScan {
    const revision = revisionToScan(request.revision, this.#store.revision)
    return new RangeScan(reader, request, revision, maxBytes, this.#maxSortBytes, knownCount)
  }

  /** As the query, for ranges of any size: nobody else has to wait for it. */
  async scan({ request, maxBytes, visit, caller }: ScanQuery): Promise<RangeAnswer> {
    const { revision } = this.#store
    const refusal = this.#store.revisionRefusal(request.revision)
    if (refusal !== null) return { type: 'range', revision, refusal, result: null }
    const at = request.revision === 0 ? revision : request.revision
    const known = this.#pageCounts.find(at, request)
    const steps = (reader: VersionReader, hold: Hold) => toItsEnd(this.#scanOf(reader, request, maxBytes, known), hold, visit)
    const scan = await this.#inSlices(steps, caller)
    if (scan?.isTooLarge === false) this.#pageCounts.note(at, request, scan)
    return rangeAnswer(revision, scan)
  }

  async txn({ txn, found, caller }: TxnQuery): Promise<TxnReading> {
    const { revision, compactedRevision } = this.#store
    const refusal = txnRefusal(txn, this.#store.counters.cluster.version)
    if (refusal !== null) return { revision, refusal: refusal.code, outcome: null }
    const steps = (reader: VersionReader, hold: Hold) =>
      readTxn(reader, { revision, compactedRevision }, txn, SCAN_STEP_KEYS, this.#maxSortBytes, found, hold)
    const outcome = await this.#inSlices(steps, caller)
    return typeof outcome === 'string' ? { revision, refusal: outcome, outcome: null } : { revision, refusal: null, outcome }
  }

  /** `timeMs` is the cluster time of the last command, and `idleMs` the local time that has passed since. */
  lease({ lease: id, withKeys, keysFrom }: LeaseQuery, timeMs: number, idleMs: number): LeaseAnswer {
    const { backend, revision, counters } = this.#store
    const found = leaseOf(backend, id)
    // From cluster version 2, an overdue lease is reported until its keys are gone.
    if (found === undefined || (!hasRule(counters.cluster.version, 'atomicLeaseExpiry') && timeMs > found.deadlineMs))
      return { type: 'lease', revision, lease: null }
    const page = withKeys ? pageOfLeaseKeys(backend, id, keysFrom) : { keys: [], more: false }
    const remainingMs = Math.max(0, expiryMs(found, counters.cluster) - timeMs - Math.floor(idleMs))
    return { type: 'lease', revision, lease: { ttlMs: found.ttlMs, remainingMs, ...page } }
  }
}

function* toItsEnd(scan: RangeScan, hold: Hold, visit?: ScanQuery['visit']): Steps<RangeScan | null> {
  for (let isOver = false; !isOver; ) {
    isOver = scan.step(SCAN_STEP_KEYS)
    visit?.(scan.takeFound())
    if (!hold(scan.heapBytes)) return null
    if (!isOver) yield
  }
  return scan
}

const rangeAnswer = (revision: number, scan: RangeScan | null): RangeAnswer =>
  scan === null || scan.isTooLarge
    ? { type: 'range', revision, refusal: 'TOO_LARGE', result: null }
    : { type: 'range', revision, refusal: null, result: scan.result() }

/** What can be asked of the state machine, and what it answers. */
import type { ByteString } from '../backend/byte-string.js'
import type { RaisedAlarm } from './alarms.js'
import type { Txn, TxnOutcome } from './txn.js'
import type { RangeRequest, RangeResult } from './key-range.js'
import type { KeyEntry, KeyRecord } from './key-record.js'
import type { RefusalCode } from './result.js'

/** The state knows only the time of the last log entry. This tells a query that the present may be later. */
export interface ReadTime {
  /** The cluster time at which the read started, or an upper bound. */
  readonly startMs: number
  /** Called first if a key of the read may expire between the two times. If it does not throw, the read hides keys as of `startMs`. */
  onUndecided(): void
}

interface TimedQuery {
  /** Default: the time of the last log entry is the present. */
  readonly time?: ReadTime | undefined
}

export interface GetQuery extends TimedQuery {
  readonly type: 'get'
  readonly key: Uint8Array
}

export interface StatsQuery {
  readonly type: 'stats'
}

/** Who has asked. */
export interface QueryCaller {
  /** Set as soon as he waits no more: an answer in slices is given up then (ABORTED, refused). */
  readonly cancelled: object | null
  /** Told before each further slice of his answer. */
  working?(): void
}

export interface RangeQuery extends TimedQuery {
  readonly type: 'range'
  readonly request: RangeRequest
  /**
   * The answer is cut, with `more`, behind the entry that brings it to so many bytes; refused when it is sorted by something else than
   * keys, and longer.
   */
  readonly maxBytes: number
  readonly caller?: QueryCaller | undefined
}

/** As `range`, but answered in slices on the state of the moment when it is asked: for ranges of any size. */
export interface ScanQuery extends TimedQuery {
  readonly type: 'scan'
  readonly request: RangeRequest
  readonly maxBytes: number
  /**
   * Given the entries by and by, in the order of keys, instead of the answer having them: for whoever looks at very many, and keeps none.
   */
  readonly visit?: (entries: readonly KeyEntry[]) => void
  /** For a result that must depend on the revision alone, such as a hash that members compare. */
  readonly includesExpired?: boolean
  readonly caller?: QueryCaller | undefined
}

/** A transaction that writes nothing, on the state of the moment when it is asked; large ones are answered in slices. */
export interface TxnQuery extends TimedQuery {
  readonly type: 'txn'
  readonly txn: Txn
  /** Told by and by how many bytes more its answer takes. What it throws ends the work, and is the answer. */
  readonly found?: (bytes: number) => void
  readonly caller?: QueryCaller | undefined
}

export interface LeaseQuery extends TimedQuery {
  readonly type: 'lease'
  readonly lease: bigint
  readonly withKeys: boolean
  /** Keys from here on; empty = from the first one. */
  readonly keysFrom: ByteString
}

/** Ids from this one on, in the order of their unsigned bits; 0 = all. */
export interface LeasesQuery {
  readonly type: 'leases'
  readonly from: bigint
}

export interface RangeAnswer {
  readonly type: 'range'
  /** Revision of the store when it was read; the one of the request may be older. */
  readonly revision: number
  /** COMPACTED, FUTURE_REVISION, or TOO_LARGE when it is sorted by something else than keys: why there is no result. */
  readonly refusal: RefusalCode | null
  /** Values belong to the store: copy them before they leave the process or reach a user. */
  readonly result: RangeResult | null
}

export interface TxnAnswer {
  readonly type: 'txn'
  readonly answer: Promise<TxnReading>
}

export interface TxnReading {
  /** Revision of the store when it was read. */
  readonly revision: number
  /** Why there is no outcome. */
  readonly refusal: RefusalCode | null
  /** Values belong to the store. */
  readonly outcome: TxnOutcome | null
}

export interface ScanAnswer {
  readonly type: 'scan'
  readonly answer: Promise<RangeAnswer>
}

export interface LeaseAnswer {
  readonly type: 'lease'
  readonly revision: number
  /** Null = there is no such lease (any more). */
  readonly lease: {
    readonly ttlMs: number
    /** An estimate: the time left at the last applied command, minus the time that has passed on this member since. */
    readonly remainingMs: number
    /** Empty unless asked for. At most {@link MAX_LEASE_PAGE}, and about {@link MAX_PAGE_BYTES}. */
    readonly keys: readonly ByteString[]
    /** There are others behind them. */
    readonly more: boolean
  } | null
}

export interface LeasesAnswer {
  readonly type: 'leases'
  readonly revision: number
  /** At most {@link MAX_LEASE_PAGE}. */
  readonly leases: readonly bigint[]
  /** There are others behind them. */
  readonly more: boolean
}

export interface GetAnswer {
  readonly type: 'get'
  /** Revision of the store when the key was read. */
  readonly revision: number
  /** Null when the key is absent. The value belongs to the store: copy it before it leaves the process or reaches a user. */
  readonly record: KeyRecord | null
}

export interface KvStats {
  readonly type: 'stats'
  /** Log index of the newest applied command (not of no-ops and configurations). */
  readonly appliedIndex: number
  readonly revision: number
  readonly keys: number
  /** Bytes of all keys and values, without any overhead. */
  readonly dataBytes: number
  /** Revisions below it have been compacted; 0 = none has. */
  readonly compactedRevision: number
  /** Bytes of superseded versions and of events, roughly. */
  readonly historyBytes: number
  /** The quota is used up: what would add is refused with NO_SPACE, on every member. */
  readonly noSpace: boolean
  /** Raised by hand. */
  readonly alarms: readonly RaisedAlarm[]
  readonly sessions: number
  /** Answers kept for repeated requests, in all sessions. */
  readonly sessionResults: number
  /** Chain over all commands and results up to appliedIndex: equal on every member at an equal appliedIndex, or they have diverged. */
  readonly stateHash: string
}

export type KvQuery = GetQuery | StatsQuery | RangeQuery | ScanQuery | TxnQuery | LeaseQuery | LeasesQuery
export type KvAnswer = GetAnswer | KvStats | RangeAnswer | ScanAnswer | TxnAnswer | LeaseAnswer | LeasesAnswer
/** What a query is answered with. */
export type AnswerOf<Query extends KvQuery> = Extract<KvAnswer, { readonly type: Query['type'] }>

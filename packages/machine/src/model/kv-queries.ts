import type { ByteString } from '../backend/byte-string.js'
import type { RaisedAlarm } from './alarms.js'
import type { Txn, TxnOutcome } from './txn.js'
import type { RangeRequest, RangeResult } from './key-range.js'
import type { KeyEntry, KeyRecord } from './key-record.js'
import type { RefusalCode } from './result.js'

/** Tells a query the current cluster time, which may be later than the time of the last log entry, so that it can hide expired keys. */
export interface ReadTime {
  /** The cluster time at which the read started, or an upper bound. */
  readonly startMs: number
  /** Whether the last entry was applied late, so that this member overstates each time left. A get of an expiring key is then undecided. */
  readonly isBehind?: (() => boolean) | undefined
  /**
   * Called if a requested key may expire between the last entry and `startMs`. Unless it throws, the read evaluates expiry at `startMs`.
   */
  onUndecided(): void
}

interface TimedQuery {
  /** If absent, key expiry is evaluated at the time of the last log entry. */
  readonly time?: ReadTime | undefined
}

export interface GetQuery extends TimedQuery {
  readonly type: 'get'
  readonly key: Uint8Array
}

/** Reads several keys, and confirms the copies that the caller has from earlier responses on the same connection. */
export interface GetsQuery extends TimedQuery {
  readonly type: 'gets'
  readonly gets: readonly BatchedGet[]
}

export interface BatchedGet {
  readonly key: ByteString
  /** The number of the read that returned or confirmed the caller's copy, or 0 without a copy. */
  readonly read: number
  /** The cluster time up to which that copy cannot expire, as the member reported it. */
  readonly liveUntilMs: number
}

/** A `skipped` key needs a `get` of its own: it may have expired, or the query has used up its time or bytes. */
export type GetsOutcome = 'unchanged' | 'skipped' | { readonly record: KeyRecord | null; readonly liveUntilMs: number }

export interface GetsAnswer {
  readonly type: 'gets'
  readonly revision: number
  /** This read's number. */
  readonly read: number
  /** The member's estimate of the cluster time. */
  readonly nowMs: number
  readonly outcomes: readonly GetsOutcome[]
}

export interface StatsQuery {
  readonly type: 'stats'
}

/** Lets the caller of a long read cancel it and observe its progress. */
export interface QueryCaller {
  /** Set when the caller stops waiting. A sliced read then rejects with ABORTED. */
  readonly cancelled: object | null
  /** Called before each further time slice. */
  working?(): void
}

export interface RangeQuery extends TimedQuery {
  readonly type: 'range'
  readonly request: RangeRequest
  /** A result in key order is cut off, with `more` set, at the entry that reaches this size. In other orders a larger result is refused. */
  readonly maxBytes: number
  /** Includes expired keys that are not deleted yet. A count then does not have to read every key of its range. */
  readonly includesExpired?: boolean
  readonly caller?: QueryCaller | undefined
}

/** Like `range`, but for any size: it runs in time slices, on the state at the time of the query. */
export interface ScanQuery extends TimedQuery {
  readonly type: 'scan'
  readonly request: RangeRequest
  readonly maxBytes: number
  /** If set, receives the entries in batches, in key order, and the result omits them. For callers that stream very many entries. */
  readonly visit?: (entries: readonly KeyEntry[]) => void
  /** Includes expired keys that are not deleted yet, so that the result depends only on the revision, as a cross-member hash must. */
  readonly includesExpired?: boolean
  readonly caller?: QueryCaller | undefined
}

/** A read-only transaction on the state at the time of the query. A large one runs in time slices. */
export interface TxnQuery extends TimedQuery {
  readonly type: 'txn'
  readonly txn: Txn
  /** Called with each increase of the response's size. If it throws, the read stops and rejects with that error. */
  readonly found?: (bytes: number) => void
  readonly caller?: QueryCaller | undefined
}

export interface LeaseQuery extends TimedQuery {
  readonly type: 'lease'
  readonly lease: bigint
  readonly withKeys: boolean
  /** The key at which the page starts; empty for the first page. */
  readonly keysFrom: ByteString
}

/** Lists lease ids from `from` on, in unsigned order. Start with 0. */
export interface LeasesQuery {
  readonly type: 'leases'
  readonly from: bigint
}

/** Reads the remaining time of up to {@link MAX_TIMED_LEASES} leases. */
export interface LeaseTimesQuery {
  readonly type: 'leaseTimes'
  readonly leases: readonly bigint[]
}

export interface LeaseTimesAnswer {
  readonly type: 'leaseTimes'
  readonly revision: number
  /** For each lease of the query, the time as in {@link LeaseAnswer}, or null if the lease does not exist. */
  readonly remainingMs: readonly (number | null)[]
}

export interface RangeAnswer {
  readonly type: 'range'
  /** The store's revision at the time of the read, even if the request named an older one. */
  readonly revision: number
  /** Why there is no result: COMPACTED, FUTURE_REVISION, or TOO_LARGE for a range that is not sorted by key. */
  readonly refusal: RefusalCode | null
  /** Values belong to the store: copy them before they leave the process or reach a user. */
  readonly result: RangeResult | null
}

export interface TxnAnswer {
  readonly type: 'txn'
  readonly answer: Promise<TxnReading>
}

export interface TxnReading {
  readonly revision: number
  /** Why the transaction was refused, or null if it ran. */
  readonly refusal: RefusalCode | null
  /** Null after a refusal. Its values belong to the store: copy them before they reach a user. */
  readonly outcome: TxnOutcome | null
}

export interface ScanAnswer {
  readonly type: 'scan'
  readonly answer: Promise<RangeAnswer>
}

export interface LeaseAnswer {
  readonly type: 'lease'
  readonly revision: number
  /** Null if the lease does not exist. */
  readonly lease: {
    readonly ttlMs: number
    /** An estimate: the time left at the last applied command, minus the time that has passed on this member since. */
    readonly remainingMs: number
    /** A page of the lease's keys; empty without `withKeys`. At most {@link MAX_LEASE_PAGE} keys and about {@link MAX_PAGE_BYTES} bytes. */
    readonly keys: readonly ByteString[]
    readonly more: boolean
  } | null
}

export interface LeasesAnswer {
  readonly type: 'leases'
  readonly revision: number
  /** At most {@link MAX_LEASE_PAGE}. */
  readonly leases: readonly bigint[]
  readonly more: boolean
}

export interface GetAnswer {
  readonly type: 'get'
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
  /** Revisions below this one have been compacted. 0 if there has been no compaction. */
  readonly compactedRevision: number
  /** The approximate size of the superseded versions and events. */
  readonly historyBytes: number
  /** Whether the leader's quota is exceeded. Every member then refuses writes that add data with NO_SPACE. */
  readonly noSpace: boolean
  readonly alarms: readonly RaisedAlarm[]
  readonly sessions: number
  /** The number of results that all sessions keep for retries. */
  readonly sessionResults: number
  /** A running hash of all commands and results up to `appliedIndex`. Members that differ at the same index have diverged. */
  readonly stateHash: string
}

export type KvQuery = GetQuery | GetsQuery | StatsQuery | RangeQuery | ScanQuery | TxnQuery | LeaseQuery | LeasesQuery | LeaseTimesQuery
export type KvAnswer =
  GetAnswer | GetsAnswer | KvStats | RangeAnswer | ScanAnswer | TxnAnswer | LeaseAnswer | LeasesAnswer | LeaseTimesAnswer
export type AnswerOf<Query extends KvQuery> = Extract<KvAnswer, { readonly type: Query['type'] }>

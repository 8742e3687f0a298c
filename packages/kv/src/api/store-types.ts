/** The arguments and results of the store's calls. */
import { type Consistency, type KeyMetadata, type SortTarget } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'

/** Bytes, or a string that is stored as UTF-8. A string with a lone surrogate is rejected with INVALID. */
export type BytesLike = string | Uint8Array

/** Options that every call takes. */
export interface CallOptions {
  /** Cancels the call. It rejects with ABORTED, or with OUTCOME_UNKNOWN if a write may have been applied. */
  readonly signal?: AbortSignal
  /**
   * The time limit including retries; Infinity for none. The call then rejects with DEADLINE, or with OUTCOME_UNKNOWN if a write may
   * have been applied. Default: the store's `deadlineMs`, normally 10,000.
   */
  readonly deadlineMs?: number
}

/** One key, all keys with a prefix ('' for all keys), or the range from <= key < to (`to: null` for no upper bound). */
export type Selection = BytesLike | { readonly prefix: BytesLike } | { readonly from: BytesLike; readonly to: BytesLike | null }

/** Options of reads. */
export interface ReadOptions extends CallOptions {
  /** How fresh the result must be. Default `linearizable`. */
  readonly consistency?: Consistency
  /** For `stale` reads: the maximum age of the data. A member whose state may be older refuses with TOO_STALE. */
  readonly maxStaleMs?: number
}

/** Options of {@link KeyValueStore.get}. */
export interface GetOptions extends ReadOptions {
  /** Read at this revision. Rejects with COMPACTED or FUTURE_REVISION if it is not available. Default: the current one. */
  readonly revision?: number
}

/** The direction in which a range is sorted. */
export type SortOrder = 'ascending' | 'descending'

/** Filters and ordering for a range. */
export interface Cut {
  /** Read at this revision. Rejects with COMPACTED or FUTURE_REVISION if it is not available. Default: the current one. */
  readonly revision?: number
  /** The sort direction. Default `ascending`. */
  readonly order?: SortOrder
  /** Omit the values. etcd 3.7 and later also omit the leases. */
  readonly keysOnly?: boolean
  /** Return only keys whose `modRevision` is at least this. */
  readonly minModRevision?: number
  /** Return only keys whose `modRevision` is at most this. */
  readonly maxModRevision?: number
  /** Return only keys whose `createRevision` is at least this. */
  readonly minCreateRevision?: number
  /** Return only keys whose `createRevision` is at most this. */
  readonly maxCreateRevision?: number
}

/** Which entries a range returns, and in what order. */
export interface RangeSelection extends Cut {
  /** The maximum number of entries to return. It does not affect `count`. */
  readonly limit?: number
  /** The field to sort by. Default `key`. Ties are ordered by key. */
  readonly sortBy?: SortTarget
  /** Return only `count`. */
  readonly countOnly?: boolean
}

/** Options of {@link KeyValueStore.range}. */
export interface RangeOptions extends RangeSelection, ReadOptions {}

/** Options of {@link KeyValueStore.entries}. */
export interface EntriesOptions extends Cut, ReadOptions {
  /** The maximum number of entries to yield. Default: all. */
  readonly limit?: number
}

/** One page of a range. */
export interface RangePage {
  /** The entries, in the requested order. */
  readonly entries: readonly KeyValue[]
  /** True if `limit`, or the page size of about 1 MiB, left entries out. */
  readonly more: boolean
  /** The number of keys in the selection, ignoring `limit` and the revision bounds. */
  readonly count: number
  /** The store's revision at the time of the read. */
  readonly revision: number
}

/** Identifies one holder of a lock or leadership. A write with a fence rejects with FENCED once that holder has lost it. */
export interface Fence {
  /** The holder's key. */
  readonly key: Uint8Array
  /** The fencing token. It increases with every new holder. */
  readonly createRevision: number
}

/** Options of writes. */
export interface WriteOptions extends CallOptions {
  /** Write only while this lock or leadership is held; otherwise reject with FENCED. */
  readonly fence?: Fence
}

/** Options of {@link KeyValueStore.put}. */
export interface PutOptions extends WriteOptions {
  /** The key expires after this time; over the etcd API, after whole seconds. Downtime counts. The key gets a lease of its own. */
  readonly ttlMs?: number
  /** Attach the key to this lease. By default a put detaches the key from any lease. */
  readonly lease?: bigint
  /** Keep the key's current lease. Rejects with KEY_NOT_FOUND if the key does not exist. */
  readonly keepLease?: boolean
  /** Write only if the key does not exist; otherwise reject with COMPARE_FAILED. */
  readonly ifAbsent?: boolean
  /** Write only if the key has this `modRevision` (0 for a missing key); otherwise reject with COMPARE_FAILED. */
  readonly ifModRevision?: number
  /** Also return the previous value. */
  readonly previous?: boolean
}

/** Options of {@link KeyValueStore.delete}. */
export interface DeleteOptions extends WriteOptions {
  /** Also return the deleted entries. Rejects with TOO_LARGE if they exceed 1.5 MiB. */
  readonly previous?: boolean
}

/** The key's metadata after a write. */
export interface PutResult extends KeyMetadata {
  /** The revision of this write. Equal to `modRevision`. */
  readonly revision: number
  /** The key before the write; null when it was absent. */
  readonly previous: KeyMetadata | null
}

/** The result of a put with `previous: true`. */
export interface PutResultWithPrevious extends PutResult {
  readonly previous: KeyValue | null
}

/** The result of {@link KeyValueStore.append}. */
export interface AppendResult extends PutResult {
  /** Length of the whole value now, in bytes. */
  readonly valueBytes: number
}

/** The result of {@link KeyValueStore.delete}. */
export interface DeleteResult {
  /** False if no key matched. The revision does not increase then. */
  readonly deleted: boolean
  /** The number of deleted keys. */
  readonly count: number
  /** Revision of the store after the call. */
  readonly revision: number
  /** The deleted key's metadata. Null for a missing key and for ranges. */
  readonly previous: KeyMetadata | null
  /** The deleted entries, if `previous` was set. */
  readonly entries: readonly KeyValue[]
}

/** The result of {@link KeyValueStore.compareAndPut}. Check `succeeded` first. */
export type CompareAndPutResult = ComparedAndPut | CompareFailed

/** The comparison held, and the value was written. */
export interface ComparedAndPut extends PutResult {
  /** Distinguishes this result from {@link CompareFailed}. */
  readonly succeeded: true
}

/** The comparison failed, and nothing was written. */
export interface CompareFailed {
  /** Distinguishes this result from {@link ComparedAndPut}. */
  readonly succeeded: false
  /** Revision of the store when it was compared. */
  readonly revision: number
  /** The key's current metadata, or null if it does not exist. */
  readonly actual: KeyMetadata | null
}

/** The conditions of `compareAndPut`. Give at least one; all must hold. */
export interface CompareOptions {
  /** The revision of the key's last write, or 0 if the key must not exist. */
  readonly modRevision?: number
  /** The value that the key must have. A missing key never matches. */
  readonly value?: BytesLike
}

/** How a {@link Condition} compares the stored field with the given one. */
export type CompareOperator = '=' | '!=' | '<' | '>'

/**
 * A condition that must hold for every selected key. A missing key or empty range has version, revisions and lease 0, and matches no
 * value. So `{ key, createRevision: 0 }` requires that the key does not exist.
 */
export type Condition = { readonly key: Selection /** Default `=`. */; readonly is?: CompareOperator } & (
  | { readonly version: number }
  | { readonly createRevision: number }
  | { readonly modRevision: number }
  | { readonly lease: bigint }
  | { readonly value: BytesLike }
)

/** One step of a transaction: a range, put, append, delete or nested transaction. */
export type Operation =
  | ({ readonly type: 'range'; readonly key: Selection } & RangeSelection)
  /** `keep` leaves the value or lease unchanged, and rejects with KEY_NOT_FOUND if the key does not exist. */
  | {
      readonly type: 'put'
      readonly key: BytesLike
      readonly value: BytesLike | { readonly keep: true }
      readonly lease?: bigint | 'keep'
      /** See {@link PutOptions.ttlMs}. Cannot be combined with `lease`. */
      readonly ttlMs?: number
      readonly previous?: boolean
    }
  | { readonly type: 'append'; readonly key: BytesLike; readonly value: BytesLike }
  | { readonly type: 'delete'; readonly key: Selection; readonly previous?: boolean }
  | ({ readonly type: 'transaction' } & Transaction)

/**
 * If all conditions hold, `success` runs, otherwise `failure`: in order, atomically, at one revision. A branch may write each key once.
 */
export interface Transaction {
  /** The conditions. Without any, `success` runs. */
  readonly compare?: readonly Condition[]
  /** The operations to run if all conditions hold. */
  readonly success?: readonly Operation[]
  /** The operations to run otherwise. */
  readonly failure?: readonly Operation[]
}

/** The result of a nested transaction. */
export interface TransactionOutcome {
  /** Whether all conditions held. */
  readonly succeeded: boolean
  /** One result for each operation of the branch that ran. */
  readonly results: readonly OperationResult[]
}

/** The result of {@link KeyValueStore.transaction}. */
export interface TransactionResult extends TransactionOutcome {
  /** The store's revision after the transaction. */
  readonly revision: number
}

/** The result of one {@link Operation}. An append has the type `put`. */
export type OperationResult =
  | ({ readonly type: 'range' } & Omit<RangePage, 'revision'>)
  | ({ readonly type: 'put'; readonly lease: bigint; readonly valueBytes: number; readonly previous: KeyValue | null } & KeyMetadata)
  | { readonly type: 'delete'; readonly count: number; readonly entries: readonly KeyValue[] }
  | ({ readonly type: 'transaction' } & TransactionOutcome)

/** The result of {@link KeyValueStore.compact}. */
export interface CompactResult {
  /** The store's revision. Compaction does not change it. */
  readonly revision: number
}

/** Options of {@link KeyValueStore.grantLease}. */
export interface GrantOptions extends CallOptions {
  /** The lease id. Rejects with LEASE_EXISTS if it is in use. Default: the store chooses one. */
  readonly id?: bigint
}

/** A lease that was granted or renewed. */
export interface GrantedLease {
  /** The lease id. Pass it as the `lease` option of `put`. */
  readonly id: bigint
  /** The granted TTL in ms, at least 1000. */
  readonly ttlMs: number
  /** The store's revision at the time of the call. */
  readonly revision: number
}

/** The result of {@link KeyValueStore.revokeLease}. */
export interface RevokedLease {
  /** The number of deleted keys. At cluster version 1 this is at most 256, and later commands delete the rest. */
  readonly count: number
  /** The store's revision after the call. */
  readonly revision: number
}

/** Options of {@link KeyValueStore.leaseInfo}. */
export interface LeaseInfoOptions extends ReadOptions {
  /** Also list the attached keys. */
  readonly keys?: boolean
}

/** Describes a lease. */
export interface LeaseInfo {
  /** The lease id. */
  readonly id: bigint
  /** The granted TTL in ms. */
  readonly ttlMs: number
  /** The lease lasts at least this much longer. */
  readonly remainingMs: number
  /** The attached keys, if the `keys` option was set. */
  readonly keys: readonly Uint8Array[]
  /** The store's revision at the time of the read. */
  readonly revision: number
}

/** Options of {@link KeyValueStore.watch}. */
export interface WatchOptions {
  /**
   * The first revision to report, in the past or the future. Default: the next change, and at the latest this store's next write. To
   * miss nothing after a read, pass that read's revision plus one.
   */
  readonly fromRevision?: number
  /** Include each key's previous entry. */
  readonly previous?: boolean
  /** Report only puts or only deletes. Default: both. */
  readonly only?: 'puts' | 'deletes'
  /** Emit `progress` events while the keys do not change. */
  readonly progress?: boolean
  /** Cancels the watch with ABORTED. */
  readonly signal?: AbortSignal
}

/** Options of `startWatch`. */
export interface StartWatchOptions extends WatchOptions {
  /** The time limit for the start; Infinity for none. Default: the store's `deadlineMs`, normally 10,000. */
  readonly deadlineMs?: number
}

/** A watch or subscription that has started. Read it with `for await`. It ends when that loop exits, on `close`, or with its store. */
export interface Watch<Event> extends AsyncDisposable {
  /** Waits for the next event. */
  next(): Promise<IteratorResult<Event, undefined>>
  /** Ends the watch. `for await` calls this when the loop exits. */
  return(): Promise<IteratorResult<Event, undefined>>
  /** Ends the watch, and drops the events that have not been read. A loop over it ends without an error. Safe to call again. */
  close(): Promise<void>
  /** Returns this object: all loops share one stream of events. */
  [Symbol.asyncIterator](): Watch<Event>
}

/** A change to a watched key, or a `progress` event with the revision that the watch has reached. */
export type WatchEvent =
  | {
      readonly type: 'put'
      readonly key: Uint8Array
      readonly entry: KeyValue
      /** Null if the key did not exist, `previous` was not set, or the entry is compacted. */
      readonly previous: KeyValue | null
      readonly revision: number
      /** True if more events of the same revision, and so of the same transaction, follow. */
      readonly more: boolean
    }
  | {
      readonly type: 'delete'
      readonly key: Uint8Array
      readonly previous: KeyValue | null
      readonly revision: number
      readonly more: boolean
    }
  /** All events up to this revision have been delivered. */
  | { readonly type: 'progress'; readonly revision: number }

const textDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

function decode(bytes: Uint8Array, field: 'key' | 'value'): string {
  try {
    return textDecoder.decode(bytes)
  } catch (cause) {
    throw new BalsaError('INVALID', `the ${field} is not valid UTF-8`, { cause, hint: `Read the bytes from \`${field}\`.` })
  }
}

/**
 * Returns the key of an entry, a watch event or a lock as text.
 * @throws INVALID if the key is not UTF-8.
 * @example
 * for await (const event of store.watch({ prefix: 'jobs/' })) if (event.type === 'delete') console.log(keyText(event))
 */
export const keyText = ({ key }: { readonly key: Uint8Array }): string => decode(key, 'key')

function encodeForJson(bytes: Uint8Array): [string, 'utf8' | 'base64'] {
  try {
    return [textDecoder.decode(bytes), 'utf8']
  } catch {
    return [bytes.toBase64(), 'base64']
  }
}

/** An entry as `JSON.stringify` and `balsactl get -o json` write it. Bytes that are not UTF-8 become base64. */
export interface KeyValueJson extends KeyMetadata {
  /** The key, encoded as `keyEncoding` says. */
  readonly key: string
  /** `base64` if the key is not valid UTF-8. */
  readonly keyEncoding: 'utf8' | 'base64'
  /** The value, encoded as `valueEncoding` says. */
  readonly value: string
  /** `base64` if the value is not valid UTF-8. */
  readonly valueEncoding: 'utf8' | 'base64'
  /** The id of the attached lease as 16 hexadecimal digits, or null. */
  readonly lease: string | null
  /** The store's revision at the time of the read. */
  readonly revision: number
  /** See {@link KeyValue.ageMs}. */
  readonly ageMs: number | null
}

/** A key with its value and metadata. The caller owns the bytes. */
export class KeyValue implements KeyMetadata {
  /** The key's bytes. `keyText()` decodes them. */
  readonly key: Uint8Array
  /** The value's bytes. `text()` and `json()` decode them. */
  readonly value: Uint8Array
  readonly createRevision: number
  readonly modRevision: number
  readonly version: number
  /** The store's revision at the time of the read. */
  readonly revision: number
  /** For stale reads, an upper bound on the age of the data, or null if unknown. Otherwise 0. */
  readonly ageMs: number | null
  /** The id of the attached lease, or 0n. */
  readonly lease: bigint

  constructor(
    key: Uint8Array,
    value: Uint8Array,
    metadata: KeyMetadata & { readonly lease?: bigint },
    revision: number,
    ageMs: number | null = 0,
  ) {
    this.key = key
    this.value = value
    this.createRevision = metadata.createRevision
    this.modRevision = metadata.modRevision
    this.version = metadata.version
    this.revision = revision
    this.ageMs = ageMs
    this.lease = metadata.lease ?? 0n
  }

  /**
   * Returns the value as text.
   * @throws INVALID if the value is not UTF-8.
   */
  text(): string {
    return decode(this.value, 'value')
  }

  /**
   * Returns the key as text.
   * @throws INVALID if the key is not UTF-8.
   */
  keyText(): string {
    return keyText(this)
  }

  /** Called by `JSON.stringify`. */
  toJSON(): KeyValueJson {
    const [key, keyEncoding] = encodeForJson(this.key)
    const [value, valueEncoding] = encodeForJson(this.value)
    const { createRevision, modRevision, version, revision, ageMs } = this
    const lease = this.lease === 0n ? null : BigInt.asUintN(64, this.lease).toString(16).padStart(16, '0')
    return { key, keyEncoding, value, valueEncoding, createRevision, modRevision, version, lease, revision, ageMs }
  }

  /**
   * Parses the value as JSON, without checking its shape. `T` is a cast: pass `JsonOf<T>` for a type that has a `Date`.
   * @throws INVALID if the value is not JSON.
   */
  json<T = unknown>(): T {
    const text = this.text()
    try {
      return JSON.parse(text) as T
    } catch (cause) {
      throw new BalsaError('INVALID', `the value is not JSON: key ${JSON.stringify(encodeForJson(this.key)[0])}`, {
        cause,
        hint: 'Read the bytes from `value`.',
      })
    }
  }
}

const textOrBytes = (bytes: Uint8Array): BytesLike => {
  const [text, encoding] = encodeForJson(bytes)
  return encoding === 'utf8' ? text : bytes
}

// Makes `console.log` show UTF-8 as text. The hook is not declared in the class, so that it stays out of the public type.
Object.defineProperty(KeyValue.prototype, Symbol.for('nodejs.util.inspect.custom'), {
  value(this: KeyValue): object {
    return { ...this, key: textOrBytes(this.key), value: textOrBytes(this.value) }
  },
})

/** An event of `JsonStore.watch`, with a text key and a parsed value. */
export type JsonEvent<T> =
  | { readonly type: 'put'; readonly key: string; readonly value: T; readonly revision: number }
  | { readonly type: 'delete'; readonly key: string; readonly revision: number }

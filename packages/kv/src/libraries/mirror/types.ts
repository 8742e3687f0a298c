import type { IfJsonChanges, JsonOf } from '@balsa/machine/internal'
import type { BalsaError } from '@balsa/raft'
import type { BytesLike, CallOptions, JsonEvent, KeyValue } from '../../api/store-types.js'
import type { StandardSchema } from '../../api/views/parsers.js'

/** Options of `store.mirror`. `signal` and `deadlineMs` apply to the first load only, which by default goes on while it progresses. */
export interface MirrorOptions extends CallOptions {
  /** Reads throw TOO_STALE while `ageMs` exceeds this. Default: no limit, so reads continue during an outage. */
  readonly maxStaleMs?: number
  /**
   * The memory limit: the bytes of keys and values, plus 500 per key. If the selection outgrows it, the mirror closes with TOO_LARGE.
   * Default 64 MiB.
   */
  readonly maxBytes?: number
}

/** One change of a {@link Mirror}. An expiry is a `delete`. */
export type MirrorChange =
  | { readonly type: 'put'; readonly key: Uint8Array; readonly entry: KeyValue; readonly revision: number }
  | { readonly type: 'delete'; readonly key: Uint8Array; readonly revision: number }

/** What a {@link Mirror} and a {@link JsonMirror} have in common. */
export interface MirrorBase<Change> extends AsyncDisposable {
  /** The number of keys. Throws if the mirror is too stale or closed. */
  readonly size: number
  /** The store's revision that the mirror shows. It never decreases. */
  readonly revision: number
  /** An upper bound on the mirror's staleness: it holds every write that was acknowledged more than this many ms ago. */
  readonly ageMs: number
  /** Resolves when the mirror has closed: to null after `close()` of the mirror or its store, otherwise to the error. Never rejects. */
  readonly closed: Promise<BalsaError | null>
  /**
   * Resolves when the mirror holds every write that was acknowledged before this call, which makes the next read linearizable.
   * @throws DEADLINE without a quorum; ABORTED; the error that closed the mirror.
   */
  sync(options?: CallOptions): Promise<void>
  /**
   * Calls `listener` after each transaction, expiry or reload that changes the mirror, and returns a function that removes it. An error
   * that the listener throws becomes an unhandled rejection.
   */
  onChange(listener: (changes: readonly Change[]) => void): () => void
  /** Stops following the store and frees the memory. Reads then throw STOPPED. Safe to call again. */
  close(): Promise<void>
}

/**
 * A selection of keys in this process's memory, which follows the store one whole transaction at a time.
 *
 * Reads are synchronous. They throw TOO_STALE past `maxStaleMs`, and while the mirror lacks a write that its store has acknowledged. After
 * the mirror has closed they throw the reason. All readers get the same entries, so do not modify their bytes.
 */
export interface Mirror extends MirrorBase<MirrorChange> {
  /**
   * Returns the entry, or null if the key does not exist.
   * @throws INVALID if the key is outside the selection.
   */
  get(key: BytesLike): KeyValue | null
  /** Returns all entries in key order. */
  entries(): KeyValue[]
  /** The view for a `T` that JSON changes, such as one with a `Date`. Its reads return {@link JsonOf} `T`. */
  json<T = unknown>(this: IfJsonChanges<T>, parse?: undefined): JsonMirror<JsonOf<T>> & JsonMirror<T>
  /** Returns a view of this mirror whose values are the output of `schema`. Reading one that it rejects throws INVALID. */
  json<T>(schema: StandardSchema<unknown, T>): JsonMirror<T>
  /** Returns a view of this mirror with text keys and JSON values. `parse` validates each value; without it `T` is not checked. */
  json<T = unknown>(parse?: (value: unknown) => T): JsonMirror<T>
}

/**
 * A {@link Mirror} of JSON values. Each version of a value is parsed once and frozen. Reading a value throws if it is not JSON or if
 * `parse` rejects it. Accessing `value` on the change event for such a value also throws. The keys of locks, elections and jobs are not
 * listed, counted or reported.
 */
export interface JsonMirror<T> extends MirrorBase<JsonEvent<T>> {
  /**
   * Returns the value, or undefined if the key does not exist.
   * @throws INVALID if the key is outside the selection.
   */
  get(key: string): T | undefined
  /** Returns all `[key, value]` pairs in key order. */
  entries(): [string, T][]
}

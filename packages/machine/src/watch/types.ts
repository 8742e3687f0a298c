import type { StoreEvent } from '../model/key-record.js'
import type { RefusalCode } from '../model/result.js'

/** The keys and events to watch. `key` and `rangeEnd` form a {@link KeyRange}. */
export interface WatchRequest {
  readonly key: Uint8Array
  readonly rangeEnd: Uint8Array
  /** The first revision to report, in the past or the future; 0 for the next one. */
  readonly startRevision: number
  /** Include each key's previous version. */
  readonly previous: boolean
  readonly noPut: boolean
  readonly noDelete: boolean
}

export type WatchDelivery =
  | {
      readonly type: 'events'
      /** The store's revision, which is at least that of every event here. */
      readonly revision: number
      /** At least one event, ordered by revision and then by the order of the writes. */
      readonly events: readonly StoreEvent[]
      /** The size of the events, for flow control. */
      readonly bytes: number
      /** The work spent on old values and skipped events, in bytes. None of it is delivered. */
      readonly passedBytes: number
      /** Whether the events of the last revision here continue in the next delivery. */
      readonly more: boolean
    }
  /** The final delivery: the next events are compacted, and the watcher is closed. Watch again from `compactedRevision` or later. */
  | { readonly type: 'compacted'; readonly compactedRevision: number }

/**
 * One watch. Its owner pulls until it gets null: after opening, and after each `onReady`. If the owner stops pulling, only its position is
 * kept, and the events are read from the history when it resumes.
 */
export interface Watcher {
  /**
   * Returns the next events: as many whole revisions as fit in `maxBytes` (counting keys, values, and 64 bytes per event and previous
   * version). A revision is split into parts of at least one event if it exceeds `maxBytes`, or sometimes if it replaced large values.
   * After a pull returns null, `onReady` is called once when more events are available.
   */
  pull(maxBytes: number): WatchDelivery | null
  /** Every event up to this revision has been pulled, so a new watch from the next one would miss nothing. It never decreases. */
  readonly position: number
  /** Idempotent. `onReady` is not called afterwards. */
  close(): void
}

/** A {@link Watcher} whose permission can be refused or revoked. */
export interface GuardedWatcher extends Omit<Watcher, 'pull'> {
  /** Why the watch is refused, if it is. The watcher is then closed, and its position is 0. */
  readonly refusal?: RefusalCode | null
  /** `refused` is the final delivery, after which the watcher is closed. */
  pull(maxBytes: number): WatchDelivery | { readonly type: 'refused'; readonly code: RefusalCode } | null
}

export interface Watches {
  readonly revision: number
  /** Whether no watcher is searching the history, and each one with events to pull has been notified. */
  readonly areCaughtUp: boolean
  /**
   * Throws INVALID or OVERLOADED (refused). `onReady` is never called before this returns. `onCompaction` is called on a caught-up watcher
   * when a compaction may have passed a `position` that was read since the last such call.
   */
  open(request: WatchRequest, onReady: () => void, onCompaction?: () => void): GuardedWatcher
}

import type { StoreEvent } from '../model/key-record.js'
import type { RefusalCode } from '../model/result.js'

/** What is watched. Keys as {@link KeyRange} names them: `rangeEnd` empty = the single key, one zero byte = every key from `key` on. */
export interface WatchRequest {
  readonly key: Uint8Array
  readonly rangeEnd: Uint8Array
  /** First revision of interest, also one that is still to come; 0 = the next one. */
  readonly startRevision: number
  /** Events carry the key as it was before. */
  readonly previous: boolean
  readonly noPut: boolean
  readonly noDelete: boolean
}

export type WatchDelivery =
  | {
      readonly type: 'events'
      /** Revision of the store; at least that of every event here. */
      readonly revision: number
      /** At least one; ascending by revision, and in the order in which the writes of a revision were done. */
      readonly events: readonly StoreEvent[]
      /** What they were reckoned with. */
      readonly bytes: number
      /** Of old values, and for events of others, that had to be read to find them: work, though nothing of it is delivered. */
      readonly passedBytes: number
      /** The last revision here continues in the next delivery. */
      readonly more: boolean
    }
  /** The last delivery: what comes next cannot be read any more. The watcher is closed. Watch again from `compactedRevision` or later. */
  | { readonly type: 'compacted'; readonly compactedRevision: number }

/**
 * One watch. Its owner pulls: right after opening, and again whenever `onReady` was called, until null. Nothing is kept for an owner who
 * does not pull but its position; the events are read from the history when it pulls again.
 */
export interface Watcher {
  /**
   * The next events: whole revisions, as many as fit in `maxBytes` (keys, values and 64 bytes for each event and each previous version). A
   * revision that alone exceeds it comes in parts of at least one event, and so may one that has superseded large values. Null = nothing
   * now; `onReady` will be called once when there is.
   */
  pull(maxBytes: number): WatchDelivery | null
  /** Every event up to this revision has been pulled: a new watch from the next one on would miss nothing. Never goes down. */
  readonly position: number
  /** May be called again. `onReady` is not called afterwards. */
  close(): void
}

/** As {@link Watcher}, for somebody who may not watch everything, or for as long as he likes. */
export interface GuardedWatcher extends Omit<Watcher, 'pull'> {
  /** Why nothing can be pulled; null or absent: nothing is refused so far. From then on it is closed, and its position is 0. */
  readonly refusal?: RefusalCode | null
  /** Refused: the last delivery, the watcher is closed. */
  pull(maxBytes: number): WatchDelivery | { readonly type: 'refused'; readonly code: RefusalCode } | null
}

/** Where watches are opened. */
export interface Watches {
  /** Of the state that is watched. */
  readonly revision: number
  /** Nobody who watches looks for anything in the history: what has not been pulled has been told. */
  readonly areCaughtUp: boolean
  /** Throws INVALID or OVERLOADED (refused). `onReady` is never called before this returns. */
  open(request: WatchRequest, onReady: () => void): GuardedWatcher
}

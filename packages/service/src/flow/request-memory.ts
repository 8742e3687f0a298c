import type { Clock } from '@balsa/raft'

/** A request that holds memory until it is complete, or until its handler has finished. */
export interface RequestHolder {
  /** Called when the request's memory was given to another request. The request must fail. */
  evict(): void
}

/**
 * A fully received request of at most this size does not count toward the memory budget. Otherwise lock requests, which may wait for days,
 * would tie up the budget. The limit on concurrent calls still bounds the total size of such requests.
 */
export const UNCOUNTED_BYTES = 16 * 1024

/** A request may be evicted after holding memory for this long. A request that makes progress completes much sooner. */
const STALE_MS = 5000

/**
 * The memory budget shared by partly received requests. When it is exhausted, stale requests are evicted. Otherwise a client
 * that sends most of several requests and then stalls could lock out all others.
 */
export class RequestMemory {
  readonly #maxBytes: number
  readonly #clock: Pick<Clock, 'now'>
  /** The requests that hold memory, oldest first. */
  readonly #held = new Map<RequestHolder, { bytes: number; readonly sinceMs: number }>()
  #bytes = 0

  constructor(maxBytes: number, clock: Pick<Clock, 'now'>) {
    this.#maxBytes = maxBytes
    this.#clock = clock
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Sets the total bytes that `holder` holds. Returns false if they do not fit; the caller must then fail the request and set 0. */
  hold(holder: RequestHolder, bytes: number): boolean {
    const held = this.#held.get(holder)
    const more = bytes - (held?.bytes ?? 0)
    this.#bytes += more
    if (bytes === 0) this.#held.delete(holder)
    else if (held === undefined) this.#held.set(holder, { bytes, sinceMs: this.#clock.now() })
    else held.bytes = bytes
    return more <= 0 || this.#bytes <= this.#maxBytes || this.#evictFor(holder)
  }

  #evictFor(holder: RequestHolder): boolean {
    const nowMs = this.#clock.now()
    for (const [other, { sinceMs }] of this.#held) {
      if (nowMs - sinceMs < STALE_MS) return false
      if (other === holder) continue
      this.hold(other, 0)
      other.evict()
      if (this.#bytes <= this.#maxBytes) return true
    }
    return false
  }
}

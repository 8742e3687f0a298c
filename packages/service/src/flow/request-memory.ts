import type { Clock } from '@balsa/raft'

/** A request that keeps bytes in memory until it is whole, or until its handler is done with them. */
export interface RequestHolder {
  /** Its bytes are needed for another one, and count no more: it has to end. */
  evict(): void
}

/** A request that is whole, and no longer than this, counts no more: the limit of calls bounds those. It may wait for a lock for days. */
export const UNCOUNTED_BYTES = 16 * 1024

/** A request that moves is whole long before. */
const STALE_MS = 5000

/**
 * What all requests hold together: thousands of clients may each send one by and by. When there is no room, those give way that have held
 * theirs for long: or a stranger who sends most of some requests, and then nothing, would keep everybody else out for as long as he likes.
 */
export class RequestMemory {
  readonly #mostBytes: number
  readonly #clock: Pick<Clock, 'now'>
  /** The oldest first. */
  readonly #held = new Map<RequestHolder, { bytes: number; readonly sinceMs: number }>()
  #bytes = 0

  constructor(mostBytes: number, clock: Pick<Clock, 'now'>) {
    this.#mostBytes = mostBytes
    this.#clock = clock
  }

  get bytes(): number {
    return this.#bytes
  }

  /** `bytes`: all that it holds now. False: there is no room for that; it has to end, and to say 0 then. */
  hold(holder: RequestHolder, bytes: number): boolean {
    const held = this.#held.get(holder)
    const more = bytes - (held?.bytes ?? 0)
    this.#bytes += more
    if (bytes === 0) this.#held.delete(holder)
    else if (held === undefined) this.#held.set(holder, { bytes, sinceMs: this.#clock.now() })
    else held.bytes = bytes
    return more <= 0 || this.#bytes <= this.#mostBytes || this.#makeRoomFor(holder)
  }

  #makeRoomFor(holder: RequestHolder): boolean {
    const nowMs = this.#clock.now()
    for (const [other, { sinceMs }] of this.#held) {
      if (nowMs - sinceMs < STALE_MS) return false
      if (other === holder) continue
      this.hold(other, 0)
      other.evict()
      if (this.#bytes <= this.#mostBytes) return true
    }
    return false
  }
}

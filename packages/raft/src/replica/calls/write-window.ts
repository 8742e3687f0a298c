import type { Clock } from '../../ports/clock.js'
import type { TimedCall } from './pace.js'

/** The window never falls below this, so that light traffic does not notice it. */
const MIN_WRITES = 16
/** A write that takes more than this fraction of its deadline sets the window. */
const SLOW_FRACTION = 1 / 16
/** The window then holds what the cluster completes in this fraction of that deadline. */
const WINDOW_FRACTION = 1 / 3

export interface SentWrite extends TimedCall {
  /** `WriteWindow.responses` when the write was sent. */
  readonly responsesBefore: number
}

/**
 * Limits a caller's writes in flight to what the cluster completes within their deadlines. A write that has been sent takes its share of a
 * slow link or disk even after its caller has timed out, so a backlog must wait before the window, where it can be refused.
 */
export class WriteWindow {
  readonly #clock: Clock
  readonly #maxWrites: number
  #writes: number
  #responses = 0
  /** The fastest response since the caller was last idle. */
  #fastestMs = Number.POSITIVE_INFINITY

  constructor(clock: Clock, maxWrites: number) {
    this.#clock = clock
    this.#maxWrites = maxWrites
    this.#writes = maxWrites
  }

  /** How many writes may be in flight. */
  get size(): number {
    return this.#writes
  }

  /** How many writes have had a response. */
  get responses(): number {
    return this.#responses
  }

  /** Records the end of `writes` that were sent together, and timed out unless `hasResponse`. */
  ended({ begunMs, deadlineMs, responsesBefore }: SentWrite, hasResponse: boolean, writes = 1): void {
    const elapsedMs = this.#clock.now() - begunMs
    if (hasResponse) {
      this.#responses += writes
      this.#fastestMs = Math.min(this.#fastestMs, elapsedMs)
    }
    // A smaller window shortens only the time spent behind other writes, not the round trip.
    const isSlow = elapsedMs > 2 * this.#fastestMs && elapsedMs > SLOW_FRACTION * deadlineMs
    if (isSlow) this.#resize(((this.#responses - responsesBefore) / elapsedMs) * WINDOW_FRACTION * deadlineMs)
    else if (hasResponse) this.#resize(this.#writes + writes)
  }

  /** Forgets the measurements. Called when no write is pending. */
  reset(): void {
    this.#writes = this.#maxWrites
    this.#fastestMs = Number.POSITIVE_INFINITY
  }

  #resize(writes: number): void {
    this.#writes = Math.min(this.#maxWrites, Math.max(MIN_WRITES, Math.floor(writes)))
  }
}

import type { CallOptions } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'

const MAX_TIMER_MS = 2 ** 31 - 1

/** One deadline for a call's wait in an adapter and for its requests to the store. It starts when it is created, and may be infinite. */
export class Deadline {
  readonly #totalMs: number
  readonly #endMs: number

  constructor(totalMs: number) {
    this.#totalMs = totalMs
    this.#endMs = performance.now() + totalMs
  }

  /** The options for the next request. */
  get options(): CallOptions {
    return Number.isFinite(this.#endMs) ? { deadlineMs: Math.max(1, Math.ceil(this.#leftMs)) } : {}
  }

  get #leftMs(): number {
    return this.#endMs - performance.now()
  }

  /** Calls `onEnd` at the deadline, unless the returned function is called first. */
  watch(onEnd: () => void): () => void {
    const timer = this.#leftMs <= MAX_TIMER_MS ? setTimeout(onEnd, Math.max(1, Math.ceil(this.#leftMs))) : undefined
    return () => clearTimeout(timer)
  }

  notSent(): BalsaError {
    return new BalsaError('DEADLINE', `the call did not reach the store within ${this.#totalMs} ms`)
  }

  noResponse(): BalsaError {
    return new BalsaError('OUTCOME_UNKNOWN', `the store did not respond within ${this.#totalMs} ms`)
  }
}

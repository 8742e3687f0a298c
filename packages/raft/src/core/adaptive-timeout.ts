import { MILLISECONDS, TIMEOUTS } from './timers.js'

/**
 * How long a peer may be silent before it is presumed dead: one election timeout, or twice the longest gap between a live peer's messages
 * in the last minute. With a fixed timeout, packet loss, CPU overload or high latency would depose one leader after another.
 */
export class AdaptiveTimeout {
  readonly #minMs: number
  readonly maxMs: number
  #silenceMs = 0
  #expiresAtMs = -Infinity

  constructor(electionTimeoutMs: number) {
    this.#minMs = electionTimeoutMs
    this.maxMs = TIMEOUTS.maxAdaptive * electionTimeoutMs
  }

  /** Records a gap that ended with a message from the peer. */
  recordGap(silenceMs: number, nowMs: number): void {
    if (2 * silenceMs <= this.#minMs || silenceMs > this.maxMs) return
    this.#silenceMs = nowMs < this.#expiresAtMs ? Math.max(this.#silenceMs, silenceMs) : silenceMs
    this.#expiresAtMs = nowMs + MILLISECONDS.adaptiveMemory
  }

  /** Returns the current timeout. It is at least one election timeout, because leader stickiness and leases last that long. */
  ms(nowMs: number): number {
    return nowMs < this.#expiresAtMs ? Math.min(2 * this.#silenceMs, this.maxMs) : this.#minMs
  }
}

/** The longest adaptive timeout, in election timeouts. A longer gap between messages means that the peer was down, not slow. */
const MAX_TIMEOUTS = 4
const REMEMBERED_MS = 60_000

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
    this.maxMs = MAX_TIMEOUTS * electionTimeoutMs
  }

  /** Records a gap that ended with a message from the peer. */
  recordGap(silenceMs: number, nowMs: number): void {
    if (2 * silenceMs <= this.#minMs || silenceMs > this.maxMs) return
    this.#silenceMs = nowMs < this.#expiresAtMs ? Math.max(this.#silenceMs, silenceMs) : silenceMs
    this.#expiresAtMs = nowMs + REMEMBERED_MS
  }

  /** Returns the current timeout. It is at least one election timeout, because leader stickiness and leases last that long. */
  ms(nowMs: number): number {
    return nowMs < this.#expiresAtMs ? Math.min(2 * this.#silenceMs, this.maxMs) : this.#minMs
  }
}

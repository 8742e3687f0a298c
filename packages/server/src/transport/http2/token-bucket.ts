/** A rate limiter with a burst size and a refill rate per second. The caller supplies the time. */
export class TokenBucket {
  #tokens: number
  #filledMs: number
  readonly #burst: number
  readonly #perSecond: number

  constructor(burst: number, perSecond: number, nowMs: number) {
    this.#tokens = burst
    this.#burst = burst
    this.#perSecond = perSecond
    this.#filledMs = nowMs
  }

  /** Takes `count` tokens. Returns false, and takes none, if too few are left. */
  take(nowMs: number, count = 1): boolean {
    if (this.#tokens < count) this.#fill(nowMs)
    if (this.#tokens < count) return false
    this.#tokens -= count
    return true
  }

  /** Adds tokens, up to the burst size. */
  credit(count: number): void {
    this.#tokens = Math.min(this.#burst, this.#tokens + count)
  }

  #fill(nowMs: number): void {
    const elapsedMs = Math.max(0, nowMs - this.#filledMs)
    this.#filledMs = nowMs
    this.credit((elapsedMs * this.#perSecond) / 1000)
  }
}

/** So many at once, so many each second after that. Time is the caller's. */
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

  /** False when there are not so many left. */
  take(nowMs: number, count = 1): boolean {
    if (this.#tokens < count) this.#fill(nowMs)
    if (this.#tokens < count) return false
    this.#tokens -= count
    return true
  }

  /** Gives some back. */
  credit(count: number): void {
    this.#tokens = Math.min(this.#burst, this.#tokens + count)
  }

  #fill(nowMs: number): void {
    const elapsedMs = Math.max(0, nowMs - this.#filledMs)
    this.#filledMs = nowMs
    this.credit((elapsedMs * this.#perSecond) / 1000)
  }
}

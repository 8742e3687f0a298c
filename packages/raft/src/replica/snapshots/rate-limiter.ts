import type { Clock, Timer } from '../../ports/clock.js'

interface Waiter {
  readonly bytes: number
  readonly resolve: () => void
}

/** Unused allowance carries over for up to this long, so that late timers do not lower the rate. A longer pause resets it. */
const CATCH_UP_MS = 1000

/** Limits bytes per second, first in, first out. */
export class RateLimiter {
  readonly #clock: Clock
  readonly #bytesPerSecond: number
  #waiting: Waiter[] = []
  #freeAtMs = -Infinity
  #timer: Timer | null = null

  constructor(clock: Clock, bytesPerSecond: number) {
    this.#clock = clock
    this.#bytesPerSecond = bytesPerSecond
  }

  /** Resolves when `bytes` may be sent. After an idle period, the first call resolves immediately and delays the next call. */
  take(bytes: number): Promise<void> {
    if (this.#bytesPerSecond === Infinity) return Promise.resolve()
    return new Promise((resolve) => {
      this.#waiting.push({ bytes, resolve })
      if (this.#timer === null) this.#release()
    })
  }

  /** Releases all waiters, which must then check whether the replica has stopped. */
  stop(): void {
    this.#timer?.cancel()
    this.#timer = null
    for (const { resolve } of this.#waiting) resolve()
    this.#waiting = []
  }

  #release(): void {
    this.#timer = null
    const nowMs = this.#clock.now()
    while (this.#freeAtMs <= nowMs) {
      const next = this.#waiting.shift()
      if (next === undefined) return
      const fromMs = nowMs - this.#freeAtMs > CATCH_UP_MS ? nowMs : this.#freeAtMs
      this.#freeAtMs = fromMs + (next.bytes / this.#bytesPerSecond) * 1000
      next.resolve()
    }
    if (this.#waiting.length > 0) this.#timer = this.#clock.setTimer(this.#freeAtMs - nowMs, () => this.#release())
  }
}

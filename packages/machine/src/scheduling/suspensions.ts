import type { Clock, Timer } from '@balsa/raft'

/** Between two readings, the clocks differ by less than this through rounding and slewing. */
const MIN_JUMP_MS = 100
const CHECK_EVERY_MS = 250

/**
 * Measures the time for which the machine may have been suspended. The monotonic clock stops meanwhile, and the wall clock does not. A
 * forward step of the wall clock looks the same, so a suspension is a reason to ask the cluster, never a reason to give something up.
 */
export class Suspensions {
  readonly #clock: Clock
  readonly #listeners = new Set<() => void>()
  #offsetMs: number
  #totalMs = 0
  #timer: Timer | null = null

  constructor(clock: Clock) {
    this.#clock = clock
    this.#offsetMs = this.#readOffsetMs()
  }

  /** The length of all suspensions so far. It reads the clocks, so it is right before any timer has run. */
  get totalMs(): number {
    let offsetMs = this.#readOffsetMs()
    // Read again, in case the process was paused between its readings of the two clocks.
    if (Math.abs(offsetMs - this.#offsetMs) >= MIN_JUMP_MS) offsetMs = this.#readOffsetMs()
    const jumpMs = offsetMs - this.#offsetMs
    this.#offsetMs = offsetMs
    if (jumpMs >= MIN_JUMP_MS) {
      this.#totalMs += jumpMs
      this.#clock.defer(() => {
        for (const listener of [...this.#listeners]) listener()
      })
    }
    return this.#totalMs
  }

  /** Returns a clock whose `now` counts suspensions. Its timers do not. */
  countingClock(): Clock {
    const clock = this.#clock
    return {
      now: () => clock.now() + this.totalMs,
      setTimer: (delayMs, callback) => clock.setTimer(delayMs, callback),
      defer: (callback) => clock.defer(callback),
    }
  }

  /** Calls `listener` soon after each suspension, and returns a function that removes it. */
  onResume(listener: () => void): () => void {
    this.#listeners.add(listener)
    if (this.#timer === null && this.#clock.wallMs !== undefined) this.#checkLater()
    return () => {
      this.#listeners.delete(listener)
      if (this.#listeners.size > 0) return
      this.#timer?.cancel()
      this.#timer = null
    }
  }

  #checkLater(): void {
    this.#timer = this.#clock.setTimer(CHECK_EVERY_MS, () => {
      // oxlint-disable-next-line typescript/no-meaningless-void-operator -- the getter has an effect.
      void this.totalMs
      this.#checkLater()
    })
  }

  #readOffsetMs(): number {
    const wallMs = this.#clock.wallMs?.()
    return wallMs === undefined ? 0 : wallMs - this.#clock.now()
  }
}

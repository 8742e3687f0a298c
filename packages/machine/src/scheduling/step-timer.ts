import type { Clock } from '@balsa/raft'
import type { Steps } from './steps.js'

const STEP_MS = 2

/**
 * Limits one step of long work by time, which counts of keys and bytes cannot do, because any read may wait for the disk. The timer may
 * decide only where work yields, and must never affect results.
 */
export class StepTimer {
  readonly #clock: Pick<Clock, 'now'> | null
  #endMs = Number.POSITIVE_INFINITY

  /** Without a clock, time is never up. */
  constructor(clock: Pick<Clock, 'now'> | null) {
    this.#clock = clock
  }

  start(): void {
    if (this.#clock !== null) this.#endMs = this.#clock.now() + STEP_MS
  }

  /** Stays true until the next `start`. */
  readonly isUp = (): boolean => this.#clock !== null && this.#clock.now() >= this.#endMs
}

export const UNTIMED: StepTimer = new StepTimer(null)

/** Returns a function that restarts the timer and runs the next step. */
export const timedSteps =
  <Result>(steps: Steps<Result>, timer: StepTimer) =>
  (): IteratorResult<void, Result> => {
    timer.start()
    return steps.next()
  }

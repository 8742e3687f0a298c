/**
 * Measures how long a turn in a line takes. It measures in periods. A period ends when a call finishes that began within it, so it lasts at
 * least one turn.
 */
import type { Clock } from '../../ports/clock.js'

export interface TimedCall {
  readonly begunMs: number
  /** The call's whole time limit. */
  readonly deadlineMs: number
}

interface Period {
  /** The longest time from a call's beginning to its end. */
  turnMs: number
  hasServed: boolean
}

/** A measurement counts once three of the last five periods have reached it. An election or a pause slows two, and so costs no call. */
const PERIODS = 5
const AGREEING_PERIODS = 3
/** A call that timed out needed more time than it had: assume twice as much, and at least this fraction of its deadline. */
const TIMED_OUT_FRACTION = 1 / 4

export class Pace {
  /** How long a turn takes, or 0 if that is unknown. */
  turnMs = 0
  readonly #clock: Clock
  #periods: Period[] = []
  #current: Period = { turnMs: 0, hasServed: false }
  #currentStartMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records the end of a turn, which timed out unless `isServed`. */
  turnEnded({ begunMs, deadlineMs }: TimedCall, isServed: boolean): void {
    const nowMs = this.#clock.now()
    const current = this.#current
    const turnMs = isServed ? nowMs - begunMs : Math.max(2 * (nowMs - begunMs), TIMED_OUT_FRACTION * deadlineMs)
    current.turnMs = Math.max(current.turnMs, turnMs)
    current.hasServed ||= isServed
    if (begunMs < this.#currentStartMs) return
    // Ann's and Bob's calls time out during an outage, and Cy's then succeeds in 2 ms. Their periods say nothing about the load, so they
    // are dropped now. Had Cy's timed out too, they would stay, because the queue might be overloaded.
    this.#periods = [...this.#periods.filter(({ hasServed }) => hasServed || !current.hasServed), current].slice(-PERIODS)
    this.turnMs = this.#periods.map((period) => period.turnMs).sort((a, b) => b - a)[AGREEING_PERIODS - 1] ?? 0
    this.#current = { turnMs: 0, hasServed: false }
    this.#currentStartMs = nowMs
  }
}

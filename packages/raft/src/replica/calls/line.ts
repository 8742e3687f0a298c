/**
 * The line in which a caller's calls wait, first in, first out. Its owner decides what they wait for, and removes those that end.
 *
 * If calls arrive faster than they are served, the wait grows until the call whose turn comes has no time left. Every turn is then wasted,
 * and a write ends with an unknown outcome. So the line refuses a call whose turn has come, if that turn no longer fits into the time that
 * the call has left, but would fit for the newest call. Nothing is predicted from a call's place in the line, and calls that share a
 * deadline are never refused in favour of each other.
 */
import { BalsaError, CallMap } from '@balsa/util/internal'
import type { Clock } from '../../ports/clock.js'
import { Pace, type TimedCall } from './pace.js'
import type { PendingCall } from './pending-call.js'

/** In a line that loses calls anyway, a call needs time for this many turns, because turns vary. */
const SPARE_TURNS = 1.5

export class Line<Call extends PendingCall, Value = null> extends CallMap<Call, Value> {
  readonly #clock: Clock
  /** Measures the turns since the line was last empty. */
  #pace: Pace | null = null
  #losesCalls = false

  constructor(clock: Clock) {
    super()
    this.#clock = clock
  }

  /** Removes and returns the first call that `admits` lets begin. */
  take(): { readonly key: Call; readonly value: Value } | null {
    for (let next = this.first; next !== null; next = this.first) {
      const isAdmitted = this.admits(next.key)
      this.remove(next.key)
      if (isAdmitted) return next
    }
    return null
  }

  /** Returns true if the call may have its turn, of which `spentMs` have passed. Otherwise refuses the call. */
  admits(call: Call, spentMs = 0): boolean {
    const turnMs = this.#pace?.turnMs ?? 0
    const newest = this.last?.key
    if (turnMs === 0 || newest === undefined) return true
    const begunMs = this.#clock.now() - spentMs
    const fits = ({ madeMs, deadlineMs }: Call, turns: number): boolean => begunMs + turns * turnMs <= madeMs + deadlineMs
    const turns = this.#losesCalls && fits(newest, SPARE_TURNS) ? SPARE_TURNS : 1
    if (fits(call, turns) || !fits(newest, turns)) return true
    this.#losesCalls = true
    call.refuse(tooLate(call, turnMs))
    return false
  }

  /** Records the end of a turn, which timed out unless `isServed`. A line whose owner records none refuses no call. */
  turnEnded(turn: TimedCall, isServed: boolean): void {
    this.#pace = this.size === 0 ? null : (this.#pace ?? new Pace(this.#clock))
    this.#losesCalls = this.size > 0 && (this.#losesCalls || !isServed)
    this.#pace?.turnEnded(turn, isServed)
  }
}

const tooLate = ({ deadlineMs }: PendingCall, turnMs: number): BalsaError =>
  new BalsaError(
    'DEADLINE',
    `the call had no effect: it waited behind other calls until too little of its ${deadlineMs} ms was left, as one takes ${Math.ceil(turnMs)} ms`,
    { hint: 'Calls arrive faster than the store can serve them. Make fewer at a time, or retry later.' },
  )

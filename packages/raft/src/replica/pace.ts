/**
 * Keeps an overloaded line of calls productive. If calls arrive faster than they are served, the wait grows until the call whose turn comes
 * has no time left. Every turn is then wasted, and a write ends with an unknown outcome. `Pace` measures the line, and picks the waiting
 * calls that cannot finish in time, so that their owner refuses them before they are sent.
 *
 * It measures in periods. A period ends when a call finishes that began within it, so it lasts at least one turn.
 */
import { BalsaError } from '../base/errors.js'
import type { Clock } from '../ports/clock.js'

export interface Waiter {
  /** When the call was made. */
  readonly madeMs: number
  /** The call's time limit, counted from `madeMs`. */
  readonly deadlineMs: number
}

export interface Turn {
  readonly begunMs: number
  /** The call's whole time limit. */
  readonly deadlineMs: number
}

/** The calls that wait for a turn, oldest first. */
export interface WaitingLine<Call extends Waiter> {
  readonly first: { readonly key: Call } | null
  keys(): Call[]
}

interface Measurement {
  /** The longest time from a call's beginning to its end. */
  readonly turnMs: number
  /** The time by which one call delays those behind it, or 0 if unknown. */
  readonly perCallMs: number
  /** How many calls the period has served. */
  readonly served: number
}

/** A measurement counts once three of the last five periods have reached it. An election or a pause slows two, and so costs no call. */
const PERIODS = 5
const AGREEING_PERIODS = 3
/** In an overloaded line, a call stays only if it will have time for this many turns, because turns vary. */
const SPARE_TURNS = 1.5
/** A call that timed out needed more time than it had: assume twice as much, and at least this fraction of its deadline. */
const TIMED_OUT_FRACTION = 1 / 4
/** A line that serves this many times as many calls as in the period before has not reached its capacity. */
const GROWTH = 1.5
const NONE: readonly never[] = []

export class Pace {
  readonly #clock: Clock
  #periods: Measurement[] = []
  #periodStartMs: number
  #served = 0
  #longestMs = 0
  #hasTimeouts = false

  constructor(clock: Clock) {
    this.#clock = clock
    this.#periodStartMs = clock.now()
  }

  /** Records the end of a turn, which timed out unless `isServed`. Returns the calls in `line` that should be refused. */
  turnEnded<Call extends Waiter>({ begunMs, deadlineMs }: Turn, isServed: boolean, line: WaitingLine<Call>): readonly Call[] {
    const nowMs = this.#clock.now()
    const turnMs = isServed ? nowMs - begunMs : Math.max(2 * (nowMs - begunMs), TIMED_OUT_FRACTION * deadlineMs)
    this.#longestMs = Math.max(this.#longestMs, turnMs)
    if (isServed) this.#served += 1
    else this.#hasTimeouts = true
    if (begunMs < this.#periodStartMs) return NONE
    const hasTimeouts = this.#hasTimeouts
    this.#endPeriod(nowMs, line.first?.key)
    if (this.#periods.length < AGREEING_PERIODS) return NONE
    const pace = { turnMs: this.#agreed('turnMs'), perCallMs: this.#agreed('perCallMs') }
    const calls = line.keys()
    // Ask for spare time only in a line that loses calls anyway.
    return hasTimeouts || lateCalls(calls, nowMs, pace, 1).length > 0 ? lateCalls(calls, nowMs, pace, SPARE_TURNS) : NONE
  }

  #agreed(name: keyof Measurement): number {
    return this.#periods.map((period) => period[name]).sort((a, b) => b - a)[AGREEING_PERIODS - 1] ?? 0
  }

  #endPeriod(nowMs: number, oldest: Waiter | undefined): void {
    // Periods that served nothing may have met an outage, so they count only until one serves.
    const earlier = this.#periods.filter(({ served }) => served > 0 || this.#served === 0).slice(1 - PERIODS)
    this.#periods =
      oldest === undefined ? [] : [...earlier, { turnMs: this.#longestMs, perCallMs: this.#perCallMs(nowMs, oldest), served: this.#served }]
    this.#periodStartMs = nowMs
    this.#served = 0
    this.#longestMs = 0
    this.#hasTimeouts = false
  }

  #perCallMs(nowMs: number, oldest: Waiter): number {
    const last = this.#periods.at(-1)
    if (last === undefined || this.#served === 0 || this.#served > GROWTH * last.served + 1) return 0
    const observedMs = (nowMs - this.#periodStartMs) / this.#served
    // The period shows the line's capacity only if a call waited throughout. Otherwise it shows a lower bound.
    return oldest.madeMs <= this.#periodStartMs ? observedMs : Math.min(observedMs, last.perCallMs)
  }
}

/** Returns the calls that would have time for fewer than `turns` turns, once the remaining calls ahead of them have begun. */
function lateCalls<Call extends Waiter>(calls: readonly Call[], nowMs: number, pace: Omit<Measurement, 'served'>, turns: number): Call[] {
  const late: Call[] = []
  let endMs = nowMs + turns * pace.turnMs
  for (const call of calls) {
    if (call.madeMs + call.deadlineMs < endMs) late.push(call)
    else endMs += pace.perCallMs
  }
  return late
}

/** The error for a call that `Pace` has picked. */
export const cannotFinish = ({ deadlineMs }: Waiter): BalsaError =>
  new BalsaError('DEADLINE', `the call had no effect: too many calls wait ahead of it to finish within ${deadlineMs} ms`, {
    hint: 'Calls arrive faster than the store can serve them. Make fewer at a time, or retry later.',
  })

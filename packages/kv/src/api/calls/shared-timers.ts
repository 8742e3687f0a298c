/**
 * Lets the calls that are made together share the timers of their timeouts. Setting and cancelling a timer of the host for each would cost
 * as much as all the other work of queueing a call.
 */
import type { Clock, Timer } from '@balsa/raft'

/** A callback runs at most this much earlier than with a timer of its own. Hosts count time in whole milliseconds anyway. */
const SHARING_MS = 0.5
/** A call has two timeouts: its deadline, and that of its attempt. */
const OPEN_GROUPS = 2

export class SharedTimers implements Pick<Clock, 'now' | 'setTimer'> {
  readonly #clock: Clock
  /** The latest groups, which later timers may still join. */
  readonly #groups: TimerGroup[] = []
  #started = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  now(): number {
    return this.#clock.now()
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const nowMs = this.#clock.now()
    for (const group of this.#groups) if (group.accepts(delayMs, nowMs)) return group.add(callback)
    const group = new TimerGroup(this.#clock, delayMs, nowMs)
    this.#groups[this.#started++ % OPEN_GROUPS] = group
    return group.add(callback)
  }
}

/** One timer of the host, which is cancelled with the last of its callbacks. */
class TimerGroup {
  readonly #delayMs: number
  readonly #startMs: number
  readonly #timer: Timer
  readonly #callbacks: ((() => void) | undefined)[] = []
  #pending = 0
  #hasEnded = false

  constructor(clock: Clock, delayMs: number, startMs: number) {
    this.#delayMs = delayMs
    this.#startMs = startMs
    this.#timer = clock.setTimer(delayMs, () => this.#fire())
  }

  accepts(delayMs: number, nowMs: number): boolean {
    return delayMs === this.#delayMs && nowMs - this.#startMs < SHARING_MS && !this.#hasEnded
  }

  add(callback: () => void): Timer {
    this.#pending += 1
    return new SharedTimer(this, this.#callbacks.push(callback) - 1)
  }

  /** Returns the callback, unless it has run or been removed. */
  remove(at: number): (() => void) | undefined {
    const callback = this.#callbacks[at]
    if (callback === undefined) return undefined
    this.#callbacks[at] = undefined
    this.#pending -= 1
    if (this.#pending === 0) {
      this.#hasEnded = true
      this.#timer.cancel()
    }
    return callback
  }

  #fire(): void {
    this.#hasEnded = true
    for (let at = 0; at < this.#callbacks.length; at++) this.remove(at)?.()
  }
}

class SharedTimer implements Timer {
  readonly #group: TimerGroup
  readonly #at: number

  constructor(group: TimerGroup, at: number) {
    this.#group = group
    this.#at = at
  }

  cancel(): void {
    this.#group.remove(this.#at)
  }
}

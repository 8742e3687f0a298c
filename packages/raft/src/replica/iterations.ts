import type { Clock } from '../ports/clock.js'

/** The method of a host's clock that runs a callback before it delivers further input. A clock need not have it. */
export const BEFORE_INPUT: unique symbol = Symbol('before input')

type HostClock = Clock & { [BEFORE_INPUT]?(callback: () => void): void }

/** Schedules the driver's iterations, one at a time. No timeout may fire before the messages that arrived during a pause are delivered. */
export class Iterations {
  readonly #clock: HostClock
  readonly #core: { deadlineMs(): number }
  readonly #iterate: () => void
  #isScheduled = false
  #wasEarly = false

  constructor(clock: HostClock, core: { deadlineMs(): number }, iterate: () => void) {
    this.#clock = clock
    this.#core = core
    this.#iterate = iterate
  }

  /** The iteration runs after the input that has already arrived is delivered. */
  schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#clock.defer(this.#runDeferred)
  }

  /** The iteration runs before further input, unless a timeout is due. */
  scheduleEarly(): void {
    if (this.#isScheduled || this.#clock[BEFORE_INPUT] === undefined) return this.schedule()
    this.#isScheduled = true
    this.#clock[BEFORE_INPUT](this.#runEarly)
  }

  readonly #runEarly = (): void => {
    this.#wasEarly = true
    this.#run(true)
  }

  /** A caller that an early iteration has resumed may have blocked the process since the host last looked for input. */
  readonly #runDeferred = (): void => {
    const wasEarly = this.#wasEarly
    this.#wasEarly = false
    this.#run(wasEarly)
  }

  #run(mayHaveInput: boolean): void {
    if (mayHaveInput && this.#clock.now() >= this.#core.deadlineMs()) return this.#clock.defer(this.#runDeferred)
    this.#isScheduled = false
    this.#iterate()
  }
}

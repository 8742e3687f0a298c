import type { Clock } from '../../ports/clock.js'
import type { ConsensusCore } from '../consensus-core.js'

/** The method of a host's clock that runs a callback before it delivers further input. A clock need not have it. */
export const BEFORE_INPUT: unique symbol = Symbol('before input')

type HostClock = Clock & { [BEFORE_INPUT]?(callback: () => void): void }
type Core = Pick<ConsensusCore, 'deadlineMs' | 'role'>

/** Schedules the driver's iterations, one at a time. No timeout may fire before the messages that arrived during a pause are delivered. */
export class Iterations {
  readonly #clock: HostClock
  readonly #core: Core
  readonly #iterate: () => void
  #isScheduled = false
  /** Whether a caller that an early iteration resumed may have blocked the process since the host last looked for input. */
  #mayHaveInput = false
  #mayBeEarlyOnce = true

  constructor(clock: HostClock, core: Core, iterate: () => void) {
    this.#clock = clock
    this.#core = core
    this.#iterate = iterate
  }

  /** The iteration runs after the input that has already arrived is delivered. */
  schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    // The caller may be that of another replica. A leader does not wait for it: in a busy process, that would halve its rate of heartbeats.
    this.#mayHaveInput ||= this.#clock[BEFORE_INPUT] !== undefined && this.#core.role !== 'leader'
    this.#clock.defer(this.#runDeferred)
  }

  /** The iteration runs before further input, unless a timeout is due. */
  scheduleEarly(): void {
    if (this.#isScheduled || this.#clock[BEFORE_INPUT] === undefined) return this.schedule()
    this.#isScheduled = true
    this.#clock[BEFORE_INPUT](this.#runEarly)
  }

  /**
   * Like `scheduleEarly`, but at most once until the event loop has run. A caller that reads in a loop would otherwise block the process
   * if its reads need no I/O, as on a sole voter.
   */
  scheduleEarlyOnce(): void {
    if (this.#isScheduled || !this.#mayBeEarlyOnce || this.#clock[BEFORE_INPUT] === undefined) return this.schedule()
    this.#mayBeEarlyOnce = false
    this.#clock.defer(this.#allowEarlyOnce)
    this.scheduleEarly()
  }

  readonly #allowEarlyOnce = (): void => {
    this.#mayBeEarlyOnce = true
  }

  readonly #runEarly = (): void => {
    this.#mayHaveInput = true
    this.#run(true)
  }

  readonly #runDeferred = (): void => {
    const mayHaveInput = this.#mayHaveInput
    this.#mayHaveInput = false
    this.#run(mayHaveInput)
  }

  #run(mayHaveInput: boolean): void {
    if (mayHaveInput && this.#clock.now() >= this.#core.deadlineMs()) return this.#clock.defer(this.#runDeferred)
    this.#isScheduled = false
    this.#iterate()
  }
}

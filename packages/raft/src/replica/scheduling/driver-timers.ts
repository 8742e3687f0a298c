import type { Clock, Timer } from '../../ports/clock.js'
import type { ConsensusCore } from '../consensus-core.js'

/** The option that gives a replica its {@link Ticks}. It is a symbol so that it stays out of the public API. */
export const TICKS: unique symbol = Symbol('ticks')

/** A timer that the replicas of one process share, so that their heartbeats leave together. */
export interface Ticks {
  /** Returns the first tick at or after a deadline, or null if that deadline must not wait. */
  tickFor(deadlineMs: number, nowMs: number): number | null
  at(tickMs: number, callback: () => void): Timer
}

interface TimerHooks {
  readonly ticks: Ticks | null
  readonly schedule: () => void
  /** Reports how late the timer for the core's deadline has fired. */
  readonly fired: (lateMs: number) => void
}

/** Wakes the driver at the core's next deadline, and when a delayed batch is due. */
export class DriverTimers {
  readonly #clock: Clock
  readonly #core: ConsensusCore
  readonly #hooks: TimerHooks
  #timer: Timer | null = null
  #timerAtMs = Infinity
  #batchTimer: Timer | null = null

  constructor(clock: Clock, core: ConsensusCore, hooks: TimerHooks) {
    this.#clock = clock
    this.#core = core
    this.#hooks = hooks
  }

  armDeadline(): void {
    const exactMs = this.#core.deadlineMs()
    const { ticks } = this.#hooks
    const tickMs = ticks?.tickFor(exactMs, this.#clock.now()) ?? null
    const deadlineMs = tickMs ?? exactMs
    // Keep an earlier timer: letting it fire early is cheaper than resetting it for every message.
    if (this.#timerAtMs <= deadlineMs) return
    this.#timer?.cancel()
    this.#timerAtMs = deadlineMs
    if (ticks !== null && tickMs !== null) this.#timer = ticks.at(tickMs, this.#timerFired)
    else this.#timer = this.#clock.setTimer(Math.max(0, deadlineMs - this.#clock.now()), this.#timerFired)
  }

  /**
   * Ensures that a delayed batch is proposed even if no further input arrives. The timer is not cancelled when the batch leaves earlier,
   * because an empty iteration is cheaper than one timer per batch.
   */
  armBatch(untilMs: number): void {
    if (this.#batchTimer !== null || untilMs === Infinity) return
    this.#batchTimer = this.#clock.setTimer(Math.max(0, untilMs - this.#clock.now()), () => {
      this.#batchTimer = null
      this.#hooks.schedule()
    })
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#batchTimer?.cancel()
  }

  readonly #timerFired = (): void => {
    this.#hooks.fired(this.#clock.now() - this.#timerAtMs)
    this.#timer = null
    this.#timerAtMs = Infinity
    // Re-arm if the deadline has moved. Usually a message has postponed it since the timer was set.
    if (this.#clock.now() < this.#core.deadlineMs()) this.armDeadline()
    // Schedule the tick instead of running it, so that messages that arrived during a process pause are handled first.
    else this.#hooks.schedule()
  }
}

import type { Clock } from '../../ports/clock.js'
import type { CallOptions } from './calls.js'
import { HeldCall } from './pending-call.js'

/** A pending command. */
export interface PendingAttempt {
  previous: PendingAttempt | null
  next: PendingAttempt | null
  /** Whether the command waits for a retry, or for the command before it. */
  isHeld: boolean
  wake: (() => void) | null
}

/**
 * Sends and retries pending commands in call order. A receiver that enforces order refuses a command that arrives before its predecessor,
 * and retries on independent timers would keep arriving out of order.
 */
export class AttemptOrder {
  readonly #clock: Clock
  #last: PendingAttempt | null = null
  #held = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(): PendingAttempt {
    const turn: PendingAttempt = { previous: this.#last, next: null, isHeld: false, wake: null }
    if (this.#last !== null) this.#last.next = turn
    this.#last = turn
    return turn
  }

  remove(turn: PendingAttempt): void {
    const { previous, next } = turn
    this.#setHeld(turn, false)
    if (previous !== null) previous.next = next
    if (next === null) this.#last = previous
    else next.previous = previous
    if (previous?.isHeld !== true) next?.wake?.()
  }

  /** Calls `attempt` once the previous command has been sent, or once the deadline has passed or the signal has aborted. */
  async run<Value, Options extends CallOptions>(
    turn: PendingAttempt,
    options: Options,
    attempt: (options: Options) => Promise<Value>,
  ): Promise<Value> {
    // A new command waits while an earlier one waits for its retry, because the receiver would refuse it as out of order.
    const mustWait = turn.previous !== null && (turn.isHeld ? turn.previous.isHeld : this.#held > 0)
    const limited = mustWait ? await this.#wait(turn, options) : options
    this.#setHeld(turn, false)
    try {
      const attempting = attempt(limited)
      turn.next?.wake?.()
      return await attempting
    } catch (error) {
      this.#setHeld(turn, true)
      throw error
    }
  }

  async #wait<Options extends CallOptions>(turn: PendingAttempt, options: Options): Promise<Options> {
    const nowMs = this.#clock.now()
    const { signal } = options
    let untilMs = Math.min(options.untilMs ?? Infinity, nowMs + (options.timeoutMs ?? Infinity))
    this.#setHeld(turn, true)
    if (nowMs < untilMs && signal?.aborted !== true) {
      await new Promise<void>((resolve) => {
        const call = new HeldCall(this.#clock, { deadlineMs: untilMs - nowMs, signal }, resolve, () => {
          // A timer may fire early, and the command must not be sent out of turn in the time that is left.
          untilMs = Math.min(untilMs, this.#clock.now())
          resolve()
        })
        turn.wake = () => call.begin()
      })
    }
    turn.wake = null
    return { ...options, untilMs }
  }

  #setHeld(turn: PendingAttempt, isHeld: boolean): void {
    this.#held += Number(isHeld) - Number(turn.isHeld)
    turn.isHeld = isHeld
  }
}

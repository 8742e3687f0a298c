import type { Clock } from '../../ports/clock.js'
import type { CallOptions } from './calls.js'

/** How often a waiting command checks its abort signal. */
const POLL_MS = 50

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
    const clock = this.#clock
    const untilMs = Math.min(options.untilMs ?? Infinity, clock.now() + (options.timeoutMs ?? Infinity))
    this.#setHeld(turn, true)
    for (let isWoken = false; !isWoken && clock.now() < untilMs && options.signal?.aborted !== true;) {
      isWoken = await new Promise<boolean>((resolve) => {
        const timer = clock.setTimer(Math.min(POLL_MS, untilMs - clock.now()), () => resolve(turn.previous?.isHeld !== true))
        turn.wake = () => {
          timer.cancel()
          resolve(true)
        }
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

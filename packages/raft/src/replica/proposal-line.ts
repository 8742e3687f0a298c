import { offAbort, onAbort } from '../base/abort-listeners.js'
import type { BalsaError } from '../base/errors.js'
import type { Clock } from '../ports/clock.js'
import { type CallOptions, cancelled } from './calls.js'
import { cannotFinish, Pace, type Waiter, type WaitingLine } from './pace.js'
import { overloaded } from './proposals.js'
import { type SentWrite, WriteWindow } from './write-window.js'

/** How much too early a deadline's timer may fire. */
const EARLY_TIMER_MS = 2

interface HeldCommand extends Waiter {
  begin(): void
  refuse(error: BalsaError): void
}

/**
 * Holds back an application's commands while more are in flight than the cluster completes within their deadlines, and refuses those that
 * cannot finish. Commands begin in call order. Until a command with a deadline has been slow, each begins at once.
 */
export class ProposalLine {
  readonly #clock: Clock
  readonly #maxPending: number
  readonly #window: WriteWindow
  readonly #pace: Pace
  readonly #held = new Set<HeldCommand>()
  readonly #line = lineOf(this.#held)
  #inFlight = 0

  constructor(clock: Clock, maxPending: number) {
    this.#clock = clock
    this.#maxPending = maxPending
    this.#window = new WriteWindow(clock, Number.MAX_SAFE_INTEGER)
    this.#pace = new Pace(clock)
  }

  /** Calls `propose` when it is the command's turn. `propose` must enforce the options that it gets. */
  run<Result, Options extends CallOptions>(options: Options, propose: (options: Options) => Promise<Result>): Promise<Result> {
    const madeMs = this.#clock.now()
    const deadlineMs = Math.min(options?.timeoutMs ?? Infinity, (options?.untilMs ?? Infinity) - madeMs)
    if (this.#inFlight + this.#held.size === 0) this.#window.reset()
    const hasTurn = this.#held.size === 0 && this.#inFlight < this.#window.size
    // `propose` refuses a call that has already ended, or whose deadline is not a number.
    if (!(deadlineMs > 0) || options?.signal?.aborted === true) return propose(options)
    if (hasTurn) return this.#begin({ madeMs, deadlineMs }, propose(options))
    if (this.#inFlight + this.#held.size >= this.#maxPending) return Promise.reject(overloaded(`${this.#maxPending} commands are pending`))
    return this.#hold({ madeMs, deadlineMs }, options, () => propose({ ...options, untilMs: madeMs + deadlineMs }))
  }

  #hold<Result>(waiter: Waiter, options: CallOptions, propose: () => Promise<Result>): Promise<Result> {
    const signal = options?.signal
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        this.#held.delete(command)
        timer?.cancel()
        if (signal !== undefined) offAbort(signal, abort)
      }
      const command: HeldCommand = {
        ...waiter,
        begin: () => {
          leave()
          resolve(this.#begin(waiter, propose()))
        },
        refuse: (error) => {
          leave()
          reject(error)
        },
      }
      const abort = (): void => command.refuse(cancelled('ABORTED', signal?.reason))
      const expire = (): void => command.refuse(cancelled('DEADLINE', undefined))
      const timer = waiter.deadlineMs === Infinity ? null : this.#clock.setTimer(waiter.deadlineMs, expire)
      if (signal !== undefined) onAbort(signal, abort)
      this.#held.add(command)
    })
  }

  #begin<Result>({ madeMs, deadlineMs }: Waiter, proposed: Promise<Result>): Promise<Result> {
    const turn = { begunMs: this.#clock.now(), deadlineMs, responsesBefore: this.#window.responses }
    this.#inFlight += 1
    return proposed.then(
      (result) => {
        this.#measure(turn, true)
        this.#next()
        return result
      },
      (error: unknown) => {
        // A refusal or an abort says nothing about the load.
        if (this.#clock.now() >= madeMs + deadlineMs - EARLY_TIMER_MS) this.#measure(turn, false)
        this.#next()
        throw error
      },
    )
  }

  #measure(turn: SentWrite, isServed: boolean): void {
    this.#window.ended(turn, isServed)
    for (const late of this.#pace.turnEnded(turn, isServed, this.#line)) late.refuse(cannotFinish(late))
  }

  /** Frees a command's place, and begins the held commands that now fit. */
  #next(): void {
    this.#inFlight -= 1
    if (this.#held.size === 0) return
    for (const command of this.#held) {
      if (this.#inFlight >= this.#window.size) return
      command.begin()
    }
  }
}

const lineOf = (held: ReadonlySet<HeldCommand>): WaitingLine<HeldCommand> => ({
  get first() {
    const [key] = held
    return key === undefined ? null : { key }
  },
  keys: () => [...held],
})

import { BalsaError, type ErrorFamily } from '@balsa/util/internal'
import type { Clock } from '../../ports/clock.js'
import { copyOfCommand } from '../command-copies.js'
import { type CallOptions, isBytes } from './calls.js'
import { Line } from './line.js'
import type { PendingBytes } from './pending-bytes.js'
import { hasTimedOut, HeldCall } from './pending-call.js'
import { overloaded } from './proposals.js'
import { type SentWrite, WriteWindow } from './write-window.js'

/** How a command has ended. */
export type Outcome = 'ok' | ErrorFamily

export const outcomeOf = (error: unknown): Outcome => (error instanceof BalsaError ? error.family : 'unknown')

/**
 * Holds back an application's commands while more are in flight than the cluster completes within their deadlines. Commands begin in
 * call order. Until a command with a deadline has been slow, each begins at once, up to `maxInFlight`.
 */
export class ProposalLine {
  /** Called for each command that succeeds, with the time since its call. */
  onResult: ((durationMs: number) => void) | null = null
  /** Called for each command that ends. */
  onOutcome: ((outcome: Outcome) => void) | null = null
  readonly #clock: Clock
  readonly #maxPending: number
  readonly #window: WriteWindow
  readonly #held: Line<HeldCall>
  #inFlight = 0

  constructor(clock: Clock, maxPending: number, maxInFlight: number = Number.MAX_SAFE_INTEGER) {
    this.#clock = clock
    this.#maxPending = maxPending
    this.#window = new WriteWindow(clock, maxInFlight)
    this.#held = new Line(clock)
  }

  /** Calls `propose` when it is the command's turn. `propose` must enforce the options that it gets. */
  run<Result, Options extends CallOptions>(options: Options, propose: (options: Options) => Promise<Result>): Promise<Result> {
    const madeMs = this.#clock.now()
    const deadlineMs = Math.min(options?.timeoutMs ?? Infinity, (options?.untilMs ?? Infinity) - madeMs)
    if (this.#inFlight + this.#held.size === 0) this.#window.reset()
    // `propose` refuses a call that has already ended, or whose deadline is not a number.
    if (!(deadlineMs > 0) || options?.signal?.aborted === true) return propose(options).catch(this.#failed)
    if (this.#hasTurn) return this.#begin({ madeMs, deadlineMs }, propose(options))
    if (this.#inFlight + this.#held.size >= this.#maxPending) return this.#refuse(overloaded(`${this.#maxPending} commands are pending`))
    return new Promise((resolve, reject) => {
      const begin = (): void => resolve(this.#begin(call, propose({ ...options, untilMs: madeMs + deadlineMs })))
      const call: HeldCall = new HeldCall(this.#clock, { deadlineMs, signal: options?.signal }, begin, (error) => {
        this.#held.remove(call)
        this.onOutcome?.('refused')
        reject(error)
      })
      this.#held.add(call, null)
    })
  }

  /** Like `run`, for a command whose buffer the caller may reuse. If it must wait, it is copied, and counts toward `pendingBytes`. */
  runCommand<Result, Options extends CallOptions>(
    command: Uint8Array,
    options: Options,
    pendingBytes: PendingBytes,
    propose: (command: Uint8Array, options: Options) => Promise<Result>,
  ): Promise<Result> {
    if (this.#hasTurn || !isBytes(command)) return this.run(options, (limited) => propose(command, limited))
    const refusal = pendingBytes.refusal(command.length)
    return refusal === null ? this.#runCopy(copyOfCommand(command), options, pendingBytes, propose) : this.#refuse(refusal)
  }

  #runCopy<Result, Options extends CallOptions>(
    copy: Uint8Array,
    options: Options,
    pendingBytes: PendingBytes,
    propose: (command: Uint8Array, options: Options) => Promise<Result>,
  ): Promise<Result> {
    let heldBytes = copy.length
    const release = (): void => {
      pendingBytes.remove(heldBytes)
      heldBytes = 0
    }
    pendingBytes.add(heldBytes)
    // Once the command has begun, the replica counts it.
    const begin = (limited: Options): Promise<Result> => {
      release()
      return propose(copy, limited)
    }
    return this.run(options, begin).finally(release)
  }

  get #hasTurn(): boolean {
    return this.#held.size === 0 && this.#inFlight < this.#window.size
  }

  #begin<Result>(call: Pick<HeldCall, 'madeMs' | 'deadlineMs'>, proposed: Promise<Result>): Promise<Result> {
    const turn = { begunMs: this.#clock.now(), deadlineMs: call.deadlineMs, responsesBefore: this.#window.responses }
    this.#inFlight += 1
    return proposed.then(
      (result) => {
        this.onResult?.(this.#clock.now() - call.madeMs)
        this.onOutcome?.('ok')
        this.#measure(turn, true)
        this.#next()
        return result
      },
      (error: unknown) => {
        // A refusal or an abort says nothing about the load.
        if (hasTimedOut(call, this.#clock.now())) this.#measure(turn, false)
        this.#next()
        return this.#failed(error)
      },
    )
  }

  #refuse(error: BalsaError): Promise<never> {
    this.onOutcome?.('refused')
    return Promise.reject(error)
  }

  readonly #failed = (error: unknown): never => {
    this.onOutcome?.(outcomeOf(error))
    throw error
  }

  #measure(turn: SentWrite, isServed: boolean): void {
    this.#window.ended(turn, isServed)
    this.#held.turnEnded(turn, isServed)
  }

  /** Frees a command's place, and begins the held commands that now fit. */
  #next(): void {
    this.#inFlight -= 1
    while (this.#held.size > 0 && this.#inFlight < this.#window.size) this.#held.take()?.key.begin()
  }
}

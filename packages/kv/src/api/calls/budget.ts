import { BalsaError, type Clock, type ErrorCode, type Random } from '@balsa/raft'
import { type CallLimits, cancelled } from '@balsa/raft/internal'
import { IN_TURN, ordered } from '../order/order-option.js'
import { positive } from './selection.js'
import { Waiting } from './waiting.js'
import type { KeyValueStore } from '../key-value-store.js'
import type { CallOptions } from '../store-types.js'
import type { StoreBackend } from './backend.js'
import type { RawCommands } from './commands.js'

/** The dependencies of calls that take several requests. */
export interface MultiStepEnvironment {
  readonly store: KeyValueStore
  readonly commands: RawCommands
  readonly clock: Clock
  readonly random: Random
  readonly defaultDeadlineMs: number
  readonly backend?: Partial<StoreBackend>
}

type BudgetEnvironment = Pick<MultiStepEnvironment, 'clock' | 'random' | 'defaultDeadlineMs' | 'backend'>

const FIRST_BACKOFF_MS = 4
const BACKOFF_MS_PER_WRITE = 2
const MAX_BACKOFF_MS = 250

const LOST = 'it lost to other writers of its keys, or waited for them'
const LOST_HINT = 'Count with `increment`, or let every writer take a lock first.'

export const hasCode = (error: unknown, ...codes: readonly ErrorCode[]): boolean =>
  error instanceof BalsaError && codes.includes(error.code)

/** One deadline and one signal for all requests and pauses of a call. */
export class Budget {
  readonly totalMs: number
  readonly startMs: number
  readonly #environment: BudgetEnvironment
  readonly #call: string
  readonly #signal: AbortSignal | undefined
  #retries = 0
  #hasLost = false

  constructor(environment: BudgetEnvironment, call: string, { signal, deadlineMs = environment.defaultDeadlineMs }: CallOptions) {
    this.#environment = environment
    this.#call = call
    this.#signal = signal
    this.totalMs = positive(deadlineMs, 'deadlineMs')
    this.startMs = environment.clock.now()
  }

  get hasTime(): boolean {
    return this.leftMs > 0
  }

  get leftMs(): number {
    return Math.ceil(this.startMs + this.totalMs - this.#environment.clock.now())
  }

  /** The options for the next request. Throws DEADLINE if no time is left. */
  remaining(): CallOptions & { readonly deadlineMs: number } {
    const deadlineMs = this.leftMs
    if (deadlineMs <= 0) throw this.spent()
    return this.#signal === undefined ? { deadlineMs } : { deadlineMs, signal: this.#signal }
  }

  /** Like `remaining`, for a step of a call whose turn has come. */
  inTurn(): CallOptions {
    return ordered(this.remaining(), IN_TURN)
  }

  /** The limits of the next wait. Throws DEADLINE or ABORTED if the budget has ended. */
  limits(): CallLimits {
    if (this.#signal?.aborted === true) throw cancelled('ABORTED', this.#signal.reason)
    return this.remaining()
  }

  /** Records that an update has had to start again, or to wait, because of another writer. */
  lost(): void {
    // On etcd an increment is itself an update.
    this.#hasLost = this.#call !== 'increment'
  }

  /** Returns the error to report. The last step of a spent budget knows only its own few milliseconds, and not the conflicts. */
  explain(error: unknown): unknown {
    if (!(error instanceof BalsaError) || this.hasTime) return error
    if (error.code === 'DEADLINE') return this.spent()
    if (error.code !== 'OUTCOME_UNKNOWN' || !this.#hasLost) return error
    return new BalsaError('OUTCOME_UNKNOWN', `${this.spent().message}, and its last write got no response in time`, {
      cause: error,
      hint: `The write may have been applied, or may still be, even after a read. ${LOST_HINT}`,
    })
  }

  spent(): BalsaError {
    const obstacle = this.#environment.backend?.obstacle
    const detail = obstacle?.message ?? `${this.#retries} retries`
    const message = `${this.#call} did not finish within ${this.totalMs} ms (${detail})`
    if (this.#hasLost && obstacle === undefined) return new BalsaError('DEADLINE', `${message}: ${LOST}`, { hint: LOST_HINT })
    return new BalsaError('DEADLINE', message, {
      hint: obstacle?.hint ?? 'Raise deadlineMs, or reduce the number of clients that write this key.',
    })
  }

  /** Waits before a retry, using exponential backoff with full jitter. It waits longer after an attempt that wasted many log entries. */
  backOff(wastedWrites = 1, maxMs: number = MAX_BACKOFF_MS): Promise<void> {
    const firstMs = Math.max(FIRST_BACKOFF_MS, BACKOFF_MS_PER_WRITE * wastedWrites)
    const delayMs = Math.min(MAX_BACKOFF_MS, maxMs, firstMs * 2 ** this.#retries++) * this.#environment.random.next()
    return this.wait((waiting) => waiting.pause(delayMs))
  }

  /** Waits for work that sends no request. Rejects with DEADLINE or ABORTED if the budget ends first. */
  async wait<Result>(work: (waiting: Waiting) => Result | Promise<Result>): Promise<Result> {
    const waiting = new Waiting(this.#environment.clock, this.#call, this.remaining())
    try {
      if (waiting.isOver) throw waiting.error
      return await new Promise<Result>((resolve, reject) => {
        waiting.onEnd = () => reject(waiting.error)
        Promise.resolve(work(waiting)).then(resolve, reject)
      })
    } finally {
      waiting.close()
    }
  }
}

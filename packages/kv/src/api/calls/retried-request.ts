import { BalsaError, type Timer } from '@balsa/raft'
import type { Attempt, StoreAnswer, StoreRequest } from './backend.js'
import type { Call, CallEnvironment, Carrier } from './call.js'

/** Beyond this many pending attempts of one request, the oldest is cancelled. */
const MAX_OPEN_ATTEMPTS = 8

/** Unwraps the fatal error that stopped an in-process replica, so that callers see the cause instead of STOPPED. */
const endOf = (error: BalsaError): BalsaError =>
  error.code === 'STOPPED' && error.cause instanceof BalsaError && error.cause.family === 'fatal' ? error.cause : error

/** The attempts of one request. An attempt that has timed out stays open beside the next, because its response may still arrive. */
export abstract class RetriedRequest implements Carrier {
  lastError: BalsaError | null = null
  /** Whether an attempt has ended without being refused. It may have taken effect, or may do so later. */
  protected isInDoubt = false
  protected readonly environment: CallEnvironment
  /** Oldest first. */
  readonly #open: Attempt[] = []
  #newest: Attempt | null = null
  #timer: Timer | null = null

  constructor(environment: CallEnvironment) {
    this.environment = environment
  }

  abstract withdraw(call: Call): boolean
  protected abstract answered(answer: StoreAnswer): void
  /** Called instead of a retry. `mayRetry` is the backend's opinion. */
  protected abstract failed(error: BalsaError, mayRetry: boolean): void
  protected abstract retryDue(): void

  /** Returns the error that a response stands for, if the request must simply be sent again. */
  protected retryFor(_answer: StoreAnswer): BalsaError | null {
    return null
  }

  /** Whether sending the same request again is pointless, although the backend would. */
  protected isFinal(_error: BalsaError): boolean {
    return false
  }

  protected get mayTakeEffect(): boolean {
    return this.isInDoubt || this.#open.length > 0
  }

  protected attempt(request: StoreRequest): void {
    const attempt: Attempt = this.environment.backend.attempt(request, {
      onAnswer: (answer) => {
        const error = this.retryFor(answer)
        if (error !== null) this.#attemptFailed(attempt, error, 0)
        else if (this.#close(attempt)) this.answered(answer)
      },
      onError: (error, retryAfterMs) => this.#attemptFailed(attempt, error, retryAfterMs),
    })
    this.#newest = attempt
    if (this.#open.push(attempt) > MAX_OPEN_ATTEMPTS) this.#cancelOldest()
    if (Number.isFinite(this.environment.attemptTimeoutMs)) this.#listen(attempt)
  }

  protected retryIn(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.environment.clock.setTimer(delayMs, () => this.retryDue())
  }

  /** Cancels the attempts and the timer. */
  protected end(): void {
    this.#timer?.cancel()
    while (this.#open.length > 0) this.#cancelOldest()
  }

  #listen(attempt: Attempt): void {
    const { timers, attemptTimeoutMs } = this.environment
    this.#timer = timers.setTimer(attemptTimeoutMs, () => {
      const delayMs = attempt.silent()
      if (delayMs === null) this.#listen(attempt)
      else this.retryIn(delayMs)
    })
  }

  #cancelOldest(): void {
    if (this.#open.shift()?.cancel() === false) this.isInDoubt = true
  }

  /** Returns false if the attempt was not open. */
  #close(attempt: Attempt): boolean {
    const at = this.#open.indexOf(attempt)
    if (at !== -1) this.#open.splice(at, 1)
    return at !== -1
  }

  #attemptFailed(attempt: Attempt, error: BalsaError, retryAfterMs: number | null): void {
    if (!this.#close(attempt)) return
    if (error.family !== 'refused') this.isInDoubt = true
    this.lastError = error
    if (retryAfterMs === null || this.isFinal(error)) this.failed(endOf(error), retryAfterMs !== null)
    // A late failure of an older attempt schedules no retry: the newest attempt has its own timer.
    else if (attempt === this.#newest) this.retryIn(retryAfterMs)
  }
}

const sendAgain = (request: PlainRequest): void => request.send()

/** Sends one call's request outside the session, until it has a response. */
export class PlainRequest extends RetriedRequest {
  readonly #call: Call
  readonly #request: StoreRequest
  readonly #onRetryDue: (request: PlainRequest) => void

  constructor(environment: CallEnvironment, call: Call, request: StoreRequest, onRetryDue: (request: PlainRequest) => void = sendAgain) {
    super(environment)
    this.#call = call
    this.#request = request
    this.#onRetryDue = onRetryDue
  }

  send(): void {
    this.#call.carrier = this
    this.attempt(this.#request)
  }

  withdraw({ work }: Call): boolean {
    this.end()
    return this.isInDoubt && ('draft' in work || work.changes === true)
  }

  protected answered(answer: StoreAnswer): void {
    this.end()
    this.#call.answer(answer)
  }

  protected failed(error: BalsaError): void {
    this.#call.fail(error)
  }

  protected retryDue(): void {
    this.#onRetryDue(this)
  }
}

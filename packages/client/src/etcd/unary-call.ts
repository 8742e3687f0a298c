import { BalsaError, type Clock, type Timer } from '@balsa/raft'
import { offAbort, onAbort } from '@balsa/util/internal'
import type { GrpcChannel } from '../grpc/grpc-channel.js'
import { attemptUnary, type RpcMethod, type UnaryAttempt } from './unary.js'

/**
 * When a call may be retried. A `read` has no effect. A `repeatable` call is idempotent, and is retried even if its outcome is unknown. A
 * `once` call is retried only if it certainly had no effect.
 */
export type RepeatRule = 'read' | 'repeatable' | 'once'

export interface UnaryCallOptions {
  readonly rule: RepeatRule
  readonly deadlineMs: number
  readonly signal: AbortSignal | undefined
  readonly onFinished: (call: { stop(): void }) => void
}

/** A unary call with its retries, deadline and abort signal. */
export class UnaryCall<Request extends object, Response extends object> {
  readonly #channel: GrpcChannel
  readonly #clock: Clock
  readonly #method: RpcMethod<Request, Response>
  readonly #message: Uint8Array
  readonly #options: UnaryCallOptions
  readonly #resolve: (answer: Response) => void
  readonly #reject: (error: BalsaError) => void
  readonly #deadlineTimer: Timer | null
  readonly #onAbort = (): void => this.#giveUp(new BalsaError('ABORTED', 'the call was aborted', { cause: this.#options.signal?.reason }))
  #attempt: UnaryAttempt | null = null
  #retryTimer: Timer | null = null
  /** Whether a failed attempt may have taken effect. */
  #undecided = false
  #lastError: BalsaError | null = null
  #done = false

  constructor(
    channel: GrpcChannel,
    clock: Clock,
    method: RpcMethod<Request, Response>,
    request: Request,
    options: UnaryCallOptions,
    settle: { readonly resolve: (answer: Response) => void; readonly reject: (error: BalsaError) => void },
  ) {
    // Encode first, so that an invalid request leaves no timer or listener behind.
    this.#message = method.request.encode(request)
    this.#channel = channel
    this.#clock = clock
    this.#method = method
    this.#options = options
    this.#resolve = settle.resolve
    this.#reject = settle.reject
    const { deadlineMs, signal } = options
    this.#deadlineTimer = Number.isFinite(deadlineMs) ? clock.setTimer(deadlineMs, () => this.#expired()) : null
    if (signal !== undefined) onAbort(signal, this.#onAbort)
  }

  begin(): void {
    if (this.#options.signal?.aborted === true) this.#onAbort()
    else this.#try()
  }

  stop(): void {
    this.#giveUp(new BalsaError('STOPPED', 'the client was closed'))
  }

  #try(): void {
    if (this.#done) return
    this.#attempt = attemptUnary(this.#channel, this.#method, this.#message, this.#options.rule !== 'read', {
      onAnswer: (answer) => this.#settle(() => this.#resolve(answer)),
      onError: (error, retryAfterMs) => this.#failed(error, retryAfterMs),
    })
  }

  #failed(error: BalsaError, retryAfterMs: number | null): void {
    const endpoint = this.#attempt?.endpoint
    this.#attempt = null
    this.#lastError = error
    let delayMs = retryAfterMs
    if (error.family !== 'refused') {
      this.#undecided = true
      const isFinal = error.cause instanceof BalsaError && error.cause.code === 'NO_SPACE'
      if (this.#options.rule === 'repeatable' && !isFinal && endpoint !== undefined) delayMs = this.#channel.failed(endpoint)
    }
    if (delayMs === null) this.#giveUp(error)
    else this.#retryTimer = this.#clock.setTimer(delayMs, () => this.#try())
  }

  #expired(): void {
    const last = this.#lastError
    const text = `no answer within ${this.#options.deadlineMs} ms${last === null ? '' : `; last error: ${last.code}: ${last.message}`}`
    this.#giveUp(new BalsaError('DEADLINE', text, last === null ? {} : { cause: last }))
  }

  /** Rejects with `error`, or with OUTCOME_UNKNOWN if a write may have been applied. */
  #giveUp(error: BalsaError): void {
    const unsent = this.#attempt?.cancel() ?? true
    const certain = this.#options.rule === 'read' || (unsent && !this.#undecided) || error.family !== 'refused'
    const outcome = certain ? error : new BalsaError('OUTCOME_UNKNOWN', error.message, { cause: error })
    this.#settle(() => this.#reject(outcome))
  }

  #settle(outcome: () => void): void {
    if (this.#done) return
    this.#done = true
    this.#retryTimer?.cancel()
    this.#deadlineTimer?.cancel()
    const { signal } = this.#options
    if (signal !== undefined) offAbort(signal, this.#onAbort)
    this.#options.onFinished(this)
    outcome()
  }
}

import type { Attempt, AttemptHandlers, StoreAnswer } from '@balsa/kv/internal'
import { BalsaError } from '@balsa/raft'
import type { GrpcChannel } from '../grpc/grpc-channel.js'
import type { HeaderFields } from '../grpc/http2.js'
import { attemptUnary, type RpcMethod, type UnaryAttempt } from './unary.js'

/** Makes one RPC to etcd, and rejects with a BalsaError. `changes` marks a write, whose outcome can be unknown. */
export type Send = <Request extends object, Response extends object>(
  method: RpcMethod<Request, Response>,
  request: Request,
  changes?: boolean,
) => Promise<Response>

/** A retry delay beyond any deadline. A write is never resent, because etcd cannot deduplicate it. */
const NO_RETRY_MS = 24 * 3_600_000
/** Makes a member without a leader refuse at once, instead of waiting for one. */
const REQUIRE_LEADER: HeaderFields = { hasleader: 'true' }

export interface TaskKind {
  /** Whether a member may serve the task from its local state, without a leader. */
  readonly isLocal: boolean
  /** Whether one of the task's RPCs is a write. */
  readonly isWrite: boolean
}

/** One attempt of a request, which may take several RPCs. At most one of them has an effect. */
export class EtcdTask implements Attempt {
  readonly #channel: GrpcChannel
  readonly #metadata: HeaderFields
  readonly #isWrite: boolean
  #current: UnaryAttempt | null = null
  /** Whether the current RPC is a write. */
  #changing = false
  /** Whether any write RPC was started, and so may have been applied. */
  #touched = false
  #cancelled = false
  #ended = false
  #retryAfterMs: number | null = null

  constructor(channel: GrpcChannel, { isLocal, isWrite }: TaskKind, work: (send: Send) => Promise<StoreAnswer>, handlers: AttemptHandlers) {
    this.#channel = channel
    this.#metadata = isLocal ? {} : REQUIRE_LEADER
    this.#isWrite = isWrite
    work((method, request, changes = false) => this.#send(method, request, changes)).then(
      (answer) => {
        this.#ended = true
        if (!this.#cancelled) handlers.onAnswer(answer)
      },
      (error: unknown) => {
        this.#ended = true
        if (!this.#cancelled) handlers.onError(asBalsaError(error, this.#touched), this.#retryAfterMs)
      },
    )
  }

  get isOpen(): boolean {
    return !this.#ended && !this.#cancelled
  }

  /** Pings the server of the current RPC. The RPC ends if the server does not respond. */
  probe(): void {
    this.#current?.probe()
  }

  cancel(): boolean {
    this.#cancelled = true
    const unsent = this.#current?.cancel() ?? true
    return unsent || !this.#changing
  }

  /** Handles a timeout, and returns the delay before the next attempt. A write is never retried, because etcd could apply it twice. */
  silent(): number | null {
    const delayMs = this.#current === null ? 0 : this.#current.silent()
    return this.#isWrite ? NO_RETRY_MS : delayMs
  }

  #send<Request extends object, Response extends object>(
    method: RpcMethod<Request, Response>,
    request: Request,
    changes: boolean,
  ): Promise<Response> {
    return new Promise((resolve, reject) => {
      if (this.#cancelled) return
      const message = method.request.encode(request)
      this.#changing = changes
      this.#touched ||= changes
      this.#retryAfterMs = null
      this.#current = attemptUnary(
        this.#channel,
        method,
        message,
        changes,
        {
          onAnswer: (answer) => {
            this.#current = null
            this.#changing = false
            resolve(answer)
          },
          onError: (error, retryAfterMs) => {
            this.#current = null
            this.#retryAfterMs = retryAfterMs
            reject(error)
          },
        },
        { metadata: this.#metadata },
      )
    })
  }
}

/** Converts a task's error. An invalid response becomes OUTCOME_UNKNOWN if the task has started a write, and MALFORMED otherwise. */
function asBalsaError(cause: unknown, touched: boolean): BalsaError {
  if (cause instanceof BalsaError && (touched || cause.family === 'refused')) return cause
  const text = cause instanceof Error ? cause.message : 'cannot decode the response'
  return new BalsaError(touched ? 'OUTCOME_UNKNOWN' : 'MALFORMED', text, { cause })
}

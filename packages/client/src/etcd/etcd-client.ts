import { GrpcCode } from '@balsa/proto/grpc-code'
import { DEFAULT_DEADLINE_MS } from '@balsa/kv/internal'
import { BalsaError, type Clock } from '@balsa/raft'
import { offAbort, onAbort } from '@balsa/util/internal'
import type { GrpcCall } from '../grpc/grpc-call.js'
import { GrpcChannel, type GrpcChannelOptions } from '../grpc/grpc-channel.js'
import type { HeaderFields } from '../grpc/http2.js'
import { errorOfAnswer, errorOfStatus } from './errors.js'
import { UnaryCall } from './unary-call.js'
import type { RpcMethod } from './unary.js'

export interface EtcdClientOptions extends GrpcChannelOptions {
  /** The time limit of a call, including retries. Default 10,000 ms. */
  readonly deadlineMs?: number
}

/** Options of {@link EtcdClient.call}. */
export interface EtcdCallOptions {
  /** Cancels the call. It rejects with ABORTED, or with OUTCOME_UNKNOWN if a write may have been applied. */
  readonly signal?: AbortSignal
  /** The time limit including retries, in ms. Default: the client's `deadlineMs`. */
  readonly deadlineMs?: number
  /** Marks the request as idempotent, so that it is retried even if its outcome is unknown. Reads are always retried. */
  readonly repeatable?: boolean
}

/** Options of {@link EtcdClient.stream}. */
export interface EtcdStreamOptions {
  /** Cancels the stream. */
  readonly signal?: AbortSignal
  /** Additional gRPC metadata to send with the request. */
  readonly metadata?: HeaderFields
}

/** A stream stops reading from the server when this many messages wait for the consumer. */
const MAX_WAITING_MESSAGES = 4

const READS: ReadonlySet<string> = new Set([
  'Range',
  'MemberList',
  'Status',
  'Hash',
  'HashKV',
  'LeaseTimeToLive',
  'LeaseLeases',
  'LeaseKeepAlive',
  'AuthStatus',
  'UserGet',
  'UserList',
  'RoleGet',
  'RoleList',
  'Check',
])

/** Raw RPCs of the etcd v3 API, with the messages of `balsa/proto`. Fails over between endpoints and rejects with BalsaError. */
export class EtcdClient implements AsyncDisposable {
  /** The underlying gRPC connections. Applications should not need them. */
  readonly channel: GrpcChannel
  readonly #clock: Clock
  readonly #deadlineMs: number
  readonly #waiting = new Set<{ stop(): void }>()

  private constructor(channel: GrpcChannel, clock: Clock, deadlineMs: number) {
    this.channel = channel
    this.#clock = clock
    this.#deadlineMs = deadlineMs
  }

  /** Creates a client that connects on its first call. Throws INVALID without an endpoint. */
  static open(options: EtcdClientOptions): EtcdClient {
    return new EtcdClient(new GrpcChannel(options), options.clock, options.deadlineMs ?? DEFAULT_DEADLINE_MS)
  }

  /**
   * Makes a unary call.
   * @throws DEADLINE, ABORTED, OUTCOME_UNKNOWN, or the server's refusal.
   * @example
   * const { dbSize } = await store.client.call(MaintenanceService.methods.Status, {})
   */
  call<Request extends object, Response extends object>(
    method: RpcMethod<Request, Response>,
    request: Request,
    options: EtcdCallOptions = {},
  ): Promise<Response> {
    return new Promise((resolve, reject) => {
      if (this.channel.closed) throw new BalsaError('STOPPED', 'the client is closed')
      const { signal, deadlineMs = this.#deadlineMs } = options
      const rule = READS.has(method.name) ? 'read' : options.repeatable === true ? 'repeatable' : 'once'
      const onFinished = (finished: { stop(): void }): void => void this.#waiting.delete(finished)
      const given = { rule, deadlineMs, signal, onFinished } as const
      const call = new UnaryCall(this.channel, this.#clock, method, request, given, { resolve, reject })
      this.#waiting.add(call)
      call.begin()
    })
  }

  /**
   * Makes a server-streaming call, with back-pressure.
   * @throws UNAVAILABLE if the stream breaks; it is not resumed.
   */
  stream<Request extends object, Response extends object>(
    method: RpcMethod<Request, Response>,
    request: Request,
    options: EtcdStreamOptions = {},
  ): AsyncIterable<Response> {
    return { [Symbol.asyncIterator]: () => this.#iterate(method, request, options) }
  }

  async *#iterate<Request extends object, Response extends object>(
    method: RpcMethod<Request, Response>,
    request: Request,
    { signal, metadata }: EtcdStreamOptions,
  ): AsyncGenerator<Response, void, undefined> {
    const encoded = method.request.encode(request)
    const waiting: Uint8Array[] = []
    let ended: { readonly error: BalsaError | null } | null = null
    let wake = (): void => undefined
    const end = (error: BalsaError | null): void => {
      ended ??= { error }
      wake()
    }
    /** Discards the buffered messages and ends the stream. */
    const giveUp = (error: BalsaError): void => {
      waiting.length = 0
      end(error)
    }
    const abort = (): void => giveUp(new BalsaError('ABORTED', 'the stream was aborted', { cause: signal?.reason }))
    const waiter = { stop: (): void => giveUp(new BalsaError('STOPPED', 'the client was closed')) }
    const sent = this.channel.call(method.path, metadata === undefined ? {} : { metadata }, {
      onMessage: (message) => {
        // Drop messages once the stream has ended. Earlier messages may have been discarded, so a watch would silently skip revisions.
        if (ended !== null) return
        waiting.push(message)
        if (waiting.length >= MAX_WAITING_MESSAGES) call.pause()
        wake()
      },
      onEnd: (status) => {
        if (status.code === GrpcCode.OK) return end(null)
        const error = errorOfStatus(status, sent.endpoint, false)
        if (error.code === 'UNAVAILABLE' || error.code === 'NO_LEADER') this.channel.failed(sent.endpoint)
        end(error)
      },
    })
    const call: GrpcCall = sent.call
    call.send(encoded, !method.clientStreaming)
    if (signal !== undefined) onAbort(signal, abort)
    this.#waiting.add(waiter)
    try {
      if (signal?.aborted === true) abort()
      for (;;) {
        const message = waiting.shift()
        if (message !== undefined) {
          if (waiting.length === 0) call.resume()
          yield decoded(method, message, sent.endpoint)
          continue
        }
        const outcome = ended as { readonly error: BalsaError | null } | null
        if (outcome?.error === null) return
        if (outcome !== null) throw outcome.error
        await new Promise<void>((resolve) => {
          wake = resolve
        })
      }
    } finally {
      if (signal !== undefined) offAbort(signal, abort)
      this.#waiting.delete(waiter)
      call.cancel()
    }
  }

  /** Closes the client. Pending calls and streams reject with STOPPED or OUTCOME_UNKNOWN. Safe to call again. */
  async close(): Promise<void> {
    for (const waiter of [...this.#waiting]) waiter.stop()
    this.channel.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

function decoded<Response extends object>(method: RpcMethod<object, Response>, message: Uint8Array, endpoint: string): Response {
  try {
    return method.response.decode(message)
  } catch (error) {
    throw errorOfAnswer(error, endpoint, false)
  }
}

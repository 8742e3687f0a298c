import type { BalsaError } from '@balsa/raft'
import type { GrpcCallOptions } from '../grpc/grpc-call.js'
import type { GrpcChannel } from '../grpc/grpc-channel.js'
import { GrpcCode } from '@balsa/proto/grpc-code'
import { errorOfAnswer, errorOfStatus, isRetryable } from './errors.js'

/** A method in a service table from `@balsa/proto`. */
export interface RpcMethod<Request extends object, Response extends object> {
  readonly name: string
  readonly path: string
  readonly clientStreaming: boolean
  readonly request: { encode(message: Request): Uint8Array }
  readonly response: { decode(bytes: Uint8Array): Response }
}

export interface UnaryHandlers<Response> {
  onAnswer(answer: Response): void
  /** `retryAfterMs` is null if the request must not be retried. */
  onError(error: BalsaError, retryAfterMs: number | null): void
}

export interface UnaryAttempt {
  readonly endpoint: string
  /** Stops the handlers. Returns true if the request was not sent and never will be. */
  cancel(): boolean
  /** Reports a timeout. Returns the delay in ms before another attempt, or null if the response is arriving. */
  silent(): number | null
  probe(): void
}

/** Node.js may drop unread data when a connection closes. Treat a missing message as a lost connection, so that a read is retried. */
const NO_MESSAGE = { code: GrpcCode.UNAVAILABLE, message: 'the response has no message', unprocessed: false }

/**
 * Makes one attempt of a unary RPC with an encoded `request`. `changes` marks a write, whose outcome can be unknown. At most one handler is
 * called, once, and never before this function returns.
 */
export function attemptUnary<Request extends object, Response extends object>(
  channel: GrpcChannel,
  method: RpcMethod<Request, Response>,
  request: Uint8Array,
  changes: boolean,
  handlers: UnaryHandlers<Response>,
  options: GrpcCallOptions = {},
): UnaryAttempt {
  let answer: Uint8Array | null = null
  const fail = (error: BalsaError): void => {
    const retryAfterMs = retryAfter(channel, sent.endpoint, error)
    handlers.onError(channel.explain(error), retryAfterMs)
  }
  const sent = channel.call(method.path, options, {
    onMessage: (message) => {
      answer ??= message
    },
    onEnd: (status) => {
      if (status.code !== GrpcCode.OK) return fail(errorOfStatus(status, sent.endpoint, changes))
      let decoded: Response
      try {
        if (answer === null) return fail(errorOfStatus(NO_MESSAGE, sent.endpoint, changes))
        decoded = method.response.decode(answer)
      } catch (error) {
        return fail(errorOfAnswer(error, sent.endpoint, changes))
      }
      handlers.onAnswer(decoded)
    },
  })
  sent.call.send(request, true)
  const cancel = (): boolean => {
    sent.abandoned?.()
    return sent.call.cancel()
  }
  return { endpoint: sent.endpoint, cancel, silent: () => sent.silent(), probe: () => sent.probe() }
}

/** Returns the delay in ms before a retry, or null if the error is final. */
export function retryAfter(channel: GrpcChannel, endpoint: string, error: BalsaError): number | null {
  if (channel.closed) return null
  if (error.code === 'UNAUTHENTICATED' && channel.logInAgain(endpoint)) return 0
  if (!isRetryable(error)) return null
  return error.code === 'OVERLOADED' ? channel.later() : channel.failed(endpoint, error)
}

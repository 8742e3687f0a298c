import type { Remote } from '../http2/stream.js'
import type { RequestMetadata } from './metadata.js'
import type { GrpcError } from './status.js'

export interface ServerCall {
  /** `/package.Service/Method`. */
  readonly path: string
  readonly metadata: RequestMetadata
  readonly remote: Remote
  /** The call's deadline on the server's clock, or null if the client set none. */
  readonly deadlineMs: number | null
  /** Why the call was cancelled, such as CANCELLED or DEADLINE_EXCEEDED. Null if it has not been. */
  readonly cancelled: GrpcError | null
  /** Aborted when the call is cancelled or its deadline passes. */
  readonly signal: AbortSignal
  /**
   * Calls `callback` once if the call is cancelled, its deadline passes or its streaming handler fails, and at once if that has already
   * happened. Any other end of the call does not trigger it.
   */
  onCancelled(callback: (reason: GrpcError) => void): void
}

export interface StreamingCall extends ServerCall {
  /**
   * Sends a message, whole or as a non-empty list of parts. The bytes must not change afterwards. Returns false if data was queued: wait
   * for `writable`, or the call ends with RESOURCE_EXHAUSTED at the queue limit. Does nothing once the call has ended.
   */
  send(message: Uint8Array | readonly Uint8Array[]): boolean
  /** Resolves when the queue has drained. Rejects with `cancelled`. */
  writable(): Promise<void>
  readonly queuedBytes: number
}

/** A unary method whose response is encoded in the step that sends it, which saves one promise per call. */
export interface UnaryMessageMethod {
  readonly kind: 'unaryMessage'
  readonly handler: (request: Uint8Array, call: ServerCall) => object | Promise<object>
  /** Encodes the response. May return a large message as a non-empty list of parts. */
  readonly encode: (message: object) => Uint8Array | readonly Uint8Array[]
}

/**
 * A method's handler, which receives and returns bytes. It reports any status other than OK by throwing a GrpcError. Other errors become
 * UNKNOWN. Request messages are views of the receive buffer, so retaining one keeps up to 64 KiB alive.
 *
 * A streaming handler ends the call by settling. Requests support one reader, and reading slowly applies backpressure to the client.
 */
export type Method =
  | { readonly kind: 'unary'; readonly handler: (request: Uint8Array, call: ServerCall) => Uint8Array | Promise<Uint8Array> }
  | UnaryMessageMethod
  | { readonly kind: 'serverStreaming'; readonly handler: (request: Uint8Array, call: StreamingCall) => Promise<void> }
  | { readonly kind: 'clientStreaming'; readonly handler: (requests: AsyncIterable<Uint8Array>, call: ServerCall) => Promise<Uint8Array> }
  | { readonly kind: 'bidi'; readonly handler: (requests: AsyncIterable<Uint8Array>, call: StreamingCall) => Promise<void> }

export type MethodTable = ReadonlyMap<string, Method>

/** A transport-independent view of API calls. Handlers receive and return messages, whether they travel over gRPC or as JSON. */
import { MAX_REQUEST_FIELDS, type MessageType, type MethodType, Reader } from '@balsa/proto/internal'
import { BalsaError } from '@balsa/raft'
import type { Method, MethodTable, ServerCall, StreamingCall } from '../../transport/grpc/method.js'
import { GrpcCode, GrpcError } from '../../transport/grpc/status.js'
import { etcdError } from './errors.js'

export interface Caller {
  /** Aborted when the call is cancelled. */
  readonly signal: AbortSignal
  readonly cancelled: GrpcError | null
  onCancelled(callback: (reason: GrpcError) => void): void
  /** Returns a request header. Names are in lower case. */
  header(name: string): string | undefined
  /** The common name of the client's verified certificate, or empty if there is none. */
  readonly certificateName: string
  /** Whether the client has authenticated with the cluster's secret. */
  readonly hasSecret?: boolean
  /** The remote address of the connection: the client's, or its proxy's. */
  readonly address: string
}

export interface Sink<Init> extends Caller {
  /** Returns false if data is queued for the client. Wait for `writable` before sending more. */
  send(message: Init | EncodedAnswer): boolean
  /** Resolves when the queue has drained. Rejects if the client has disconnected. */
  writable(): Promise<void>
  readonly queuedBytes: number
}

/** A response that is already encoded. Large responses are encoded incrementally, so that they do not block the event loop. */
export class EncodedAnswer {
  /** The encoded message is the concatenation of these parts. */
  readonly parts: readonly Uint8Array[]
  /** The same response for JSON, as partial messages that each hold some of the fields. Large ones are decoded lazily. */
  readonly messages: Iterable<object>

  constructor(parts: readonly Uint8Array[], messages: Iterable<object>) {
    this.parts = parts
    this.messages = messages
  }
}

export interface UnaryEndpoint<Request = object, Init = object> {
  readonly kind: 'unary'
  /** The limit on protobuf fields or JSON values in a request. It overrides the default limits. */
  readonly maxFields?: number | undefined
  readonly method: MethodType
  readonly handle: (request: Request, caller: Caller) => Init | EncodedAnswer | Promise<Init | EncodedAnswer>
}

export interface ServerStreamEndpoint<Request = object, Init = object> {
  readonly kind: 'serverStreaming'
  readonly method: MethodType
  readonly handle: (request: Request, sink: Sink<Init>) => Promise<void>
}

export interface BidiEndpoint<Request = object, Init = object> {
  readonly kind: 'bidi'
  readonly method: MethodType
  readonly handle: (requests: AsyncIterable<Request>, sink: Sink<Init>) => Promise<void>
}

export type Endpoint = UnaryEndpoint | ServerStreamEndpoint | BidiEndpoint

interface TypedMethod<Request extends object, Init extends object> {
  readonly request: { decode(bytes: Uint8Array): Request }
  readonly response: { encode(message: Init): Uint8Array }
}

/** Creates a unary endpoint whose handler is type-checked against the method's messages. */
export const unary = <Request extends object, Init extends object>(
  method: TypedMethod<Request, Init>,
  handle: UnaryEndpoint<Request, Init>['handle'],
  maxFields?: number,
): Endpoint => ({ kind: 'unary', maxFields, method: method as unknown as MethodType, handle: handle as UnaryEndpoint['handle'] })

export const serverStream = <Request extends object, Init extends object>(
  method: TypedMethod<Request, Init>,
  handle: (request: Request, sink: Sink<Init>) => Promise<void>,
): Endpoint => ({ kind: 'serverStreaming', method: method as unknown as MethodType, handle: handle as ServerStreamEndpoint['handle'] })

export const bidi = <Request extends object, Init extends object>(
  method: TypedMethod<Request, Init>,
  handle: (requests: AsyncIterable<Request>, sink: Sink<Init>) => Promise<void>,
): Endpoint => ({ kind: 'bidi', method: method as unknown as MethodType, handle: handle as BidiEndpoint['handle'] })

function decode(type: MessageType, bytes: Uint8Array, maxFields = MAX_REQUEST_FIELDS): object {
  try {
    return type.read(new Reader(bytes, type.name, maxFields), type.create())
  } catch (error) {
    if (!(error instanceof BalsaError)) throw error
    if (error.code === 'TOO_LARGE') throw etcdError('requestTooLarge', `the limit is ${maxFields} protobuf fields`)
    throw new GrpcError(GrpcCode.INTERNAL, `grpc: error unmarshalling request: ${error.message}`)
  }
}

/**
 * The size limit for a streamed request. It is small because an idle stream keeps its last request, which no memory budget counts.
 * Such a request holds at most two keys.
 */
const MAX_STREAMED_REQUEST_BYTES = 32 * 1024

const streamedTooLarge = (): GrpcError =>
  new GrpcError(GrpcCode.RESOURCE_EXHAUSTED, `grpc: received message larger than max (${MAX_STREAMED_REQUEST_BYTES} in a stream)`)

async function* decoded(type: MessageType, requests: AsyncIterable<Uint8Array>): AsyncGenerator<object, void, undefined> {
  for await (const bytes of requests) {
    if (bytes.length > MAX_STREAMED_REQUEST_BYTES) throw streamedTooLarge()
    yield decode(type, bytes)
  }
}

class GrpcCaller implements Caller {
  readonly #call: ServerCall

  constructor(call: ServerCall) {
    this.#call = call
  }

  get signal(): AbortSignal {
    return this.#call.signal
  }

  get cancelled(): GrpcError | null {
    return this.#call.cancelled
  }

  onCancelled(callback: (reason: GrpcError) => void): void {
    this.#call.onCancelled(callback)
  }

  header(name: string): string | undefined {
    return this.#call.metadata.get(name)
  }

  get hasSecret(): boolean {
    return this.#call.remote.hasSecret === true
  }

  get certificateName(): string {
    return this.#call.remote.certificateName
  }

  get address(): string {
    return this.#call.remote.address
  }
}

class GrpcSink extends GrpcCaller implements Sink<object> {
  readonly #call: StreamingCall
  readonly #type: MessageType

  constructor(call: StreamingCall, type: MessageType) {
    super(call)
    this.#call = call
    this.#type = type
  }

  get queuedBytes(): number {
    return this.#call.queuedBytes
  }

  send(message: object): boolean {
    return this.#call.send(message instanceof EncodedAnswer ? message.parts : this.#type.encode(message))
  }

  writable(): Promise<void> {
    return this.#call.writable()
  }
}

/** Adapts an endpoint to the gRPC server. */
export function grpcMethod(endpoint: Endpoint): Method {
  const { request, response } = endpoint.method
  switch (endpoint.kind) {
    case 'unary':
      return {
        kind: 'unaryMessage',
        handler: (bytes, call) => endpoint.handle(decode(request, bytes, endpoint.maxFields), new GrpcCaller(call)),
        encode: (message) => (message instanceof EncodedAnswer ? message.parts : response.encode(message)),
      }
    case 'serverStreaming':
      return {
        kind: 'serverStreaming',
        handler: (bytes, call) => endpoint.handle(decode(request, bytes), new GrpcSink(call, response)),
      }
    case 'bidi':
      return {
        kind: 'bidi',
        handler: (messages, call) => endpoint.handle(decoded(request, messages), new GrpcSink(call, response)),
      }
  }
}

export const grpcMethods = (endpoints: readonly Endpoint[]): MethodTable =>
  new Map(endpoints.map((endpoint) => [endpoint.method.path, grpcMethod(endpoint)]))

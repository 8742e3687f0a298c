import type { Timer } from '@balsa/raft'
import { type RequestHolder, UNCOUNTED_BYTES } from '@balsa/service/internal'
import { Http2Code } from '../http2/errors.js'
import type { FlatFields } from '../http2/hpack/decoder.js'
import type { Remote, StreamConsumer } from '../http2/stream.js'
import type { MethodMetrics } from '../../base/metrics/grpc-metrics.js'
import { checkedLength, MESSAGE_PREFIX_BYTES, MessageReader } from './message-reader.js'
import { MessageQueue } from './message-queue.js'
import { type RequestMetadata, responseFields } from './metadata.js'
import type { Method, StreamingCall } from './method.js'
import type { CallHost } from './call-host.js'
import type { CallWire } from './call-wire.js'
import { CONTENT_TYPE, type RequestInfo, trailersOnly } from './request-info.js'
import { encodeGrpcMessage, GrpcCode, GrpcError } from './status.js'

const RESPONSE: FlatFields = [':status', '200', 'content-type', CONTENT_TYPE]
const OK: FlatFields = ['grpc-status', '0']
const NO_BYTES = new Uint8Array(0)

/** The message prefix buffer. All calls can share it, because the stream copies it when it sends. */
const prefix = new Uint8Array(MESSAGE_PREFIX_BYTES)

function prefixOf(length: number): Uint8Array {
  prefix[1] = length >>> 24
  prefix[2] = length >>> 16
  prefix[3] = length >>> 8
  prefix[4] = length
  return prefix
}

/** One shared error, because a connection may close with ten thousand calls, and each new error would capture a stack trace. */
const GONE = new GrpcError(GrpcCode.CANCELLED, 'the client is gone')
const OUT_OF_REQUEST_MEMORY = new GrpcError(GrpcCode.RESOURCE_EXHAUSTED, 'too many unfinished requests')
/** The status of an evicted call. It is not RESOURCE_EXHAUSTED, because the handler may already have applied the request. */
const EVICTED = new GrpcError(GrpcCode.UNAVAILABLE, 'request cancelled: the server needs the memory that it has held for over five seconds')

const cardinality = (text: string): GrpcError => new GrpcError(GrpcCode.INTERNAL, `grpc: cardinality violation: ${text}`)

/** One gRPC call. Delivers its requests to the handler and sends the responses and the status, over either HTTP/2 implementation. */
export class GrpcCall implements StreamingCall, StreamConsumer, RequestHolder {
  readonly #host: CallHost
  readonly #wire: CallWire
  readonly #info: RequestInfo
  readonly #method: Method
  readonly #startMs: number
  readonly #metrics: MethodMetrics | undefined
  cancelled: GrpcError | null = null
  #reader: MessageReader | null = null
  /** Whether this call counts towards the shared request memory. Most calls never do. */
  #holds = false
  /** The only request of unary and serverStreaming calls. */
  #request: Uint8Array | null = null
  #requests: MessageQueue | null = null
  /** Received bytes that have not been returned to the client's flow-control window. */
  #uncreditedBytes = 0
  #requestEnded = false
  #running = false
  /** Whether the host counts this call as open. */
  #isOpen = false
  #headersSent = false
  #done = false
  #deadline: Timer | null = null
  #listeners: ((reason: GrpcError) => void)[] | null = null
  #abort: AbortController | null = null
  #writable: PromiseWithResolvers<void> | null = null

  constructor(host: CallHost, wire: CallWire, info: RequestInfo, method: Method) {
    this.#host = host
    this.#wire = wire
    this.#info = info
    this.#method = method
    this.#startMs = host.nowMs()
    this.#metrics = host.metrics.start(info.path)
    if (method.kind === 'clientStreaming' || method.kind === 'bidi') this.#requests = new MessageQueue(() => this.#taken())
  }

  get path(): string {
    return this.#info.path
  }

  get metadata(): RequestMetadata {
    return this.#info.metadata
  }

  get remote(): Remote {
    return this.#wire.remote
  }

  get deadlineMs(): number | null {
    return this.#info.timeoutMs === null ? null : this.#startMs + this.#info.timeoutMs
  }

  get queuedBytes(): number {
    return this.#done ? 0 : this.#wire.queuedBytes
  }

  get signal(): AbortSignal {
    if (this.#abort === null) {
      const abort = new AbortController()
      this.#abort = abort
      this.onCancelled((reason) => abort.abort(reason))
    }
    return this.#abort.signal
  }

  onCancelled(callback: (reason: GrpcError) => void): void {
    if (this.cancelled !== null) callback(this.cancelled)
    else if (!this.#done) (this.#listeners ??= []).push(callback)
  }

  send(message: Uint8Array | readonly Uint8Array[]): boolean {
    if (this.#done) return true
    if (this.#wire.queuedBytes > this.#host.limits.maxQueuedBytes) {
      this.#giveUp(new GrpcError(GrpcCode.RESOURCE_EXHAUSTED, 'the client reads too slowly'))
      return true
    }
    this.#sendHeaders()
    return this.#sendMessage(message)
  }

  writable(): Promise<void> {
    if (this.cancelled !== null) return Promise.reject(this.cancelled)
    if (this.queuedBytes === 0) return Promise.resolve()
    this.#writable ??= Promise.withResolvers()
    return this.#writable.promise
  }

  /** Starts the call after its headers have arrived. `last` means that the request has no body. */
  begin(last: boolean): void {
    this.#isOpen = true
    this.#host.began(this.#wire.remote.address)
    if (last) this.onEnd()
    else if (this.#requests !== null) this.#run()
  }

  onData(bytes: Buffer, start: number, end: number, last: boolean): void {
    if (this.#done) return
    this.#host.metrics.receivedBytes += end - start
    try {
      if (last && this.#takeWhole(bytes, start, end)) return
      this.#reader ??= new MessageReader(
        this.#host.limits.maxMessageBytes,
        (message) => this.#onMessage(message),
        this.metadata.get('grpc-encoding') === 'gzip',
      )
      this.#reader.push(bytes, start, end)
      this.#countHeld()
    } catch (error) {
      if (error instanceof GrpcError) return this.#giveUp(error)
      throw error
    }
    if (last) return this.onEnd()
    this.#uncreditedBytes += end - start
    this.#returnCredit()
  }

  /** The fast path for a request that arrives in one frame. Returns false if the frame needs the general path. */
  #takeWhole(bytes: Buffer, start: number, end: number): boolean {
    const length = end - start - MESSAGE_PREFIX_BYTES
    if (this.#reader !== null || this.#requests !== null || length < 0 || bytes[start] !== 0) return false
    if (checkedLength(bytes, start, this.#host.limits.maxMessageBytes) !== length) return false
    this.#request = bytes.subarray(start + MESSAGE_PREFIX_BYTES, end)
    this.#requestEnded = true
    this.#run()
    return true
  }

  onEnd(): void {
    if (this.#done) return
    if (this.#reader?.isPartial === true) return this.#giveUp(new GrpcError(GrpcCode.INTERNAL, 'grpc: the request ended inside a message'))
    this.#requestEnded = true
    if (this.#requests === null) {
      if (this.#request === null) return this.#giveUp(cardinality('no request message'))
      return this.#run()
    }
    this.#requests.end()
    if (!this.#running) this.#run()
  }

  onWritable(): void {
    this.#writable?.resolve()
    this.#writable = null
  }

  onTick(nowMs: number): void {
    const { deadlineMs } = this
    if (deadlineMs !== null && nowMs >= deadlineMs) return this.#expire()
    if (this.#running) this.#armDeadline()
    const waits = this.#requests === null && !this.#requestEnded
    if (waits && nowMs - this.#startMs >= this.#host.limits.requestTimeoutMs)
      this.#giveUp(new GrpcError(GrpcCode.DEADLINE_EXCEEDED, 'the request did not arrive in time'))
  }

  onClosed(): void {
    if (!this.#done) this.#cancel(GONE)
  }

  evict(): void {
    this.#giveUp(this.#running ? EVICTED : OUT_OF_REQUEST_MEMORY)
  }

  #onMessage(message: Uint8Array): void {
    if (this.#requests !== null) return this.#requests.push(message)
    if (this.#request !== null) throw cardinality('more than one request message')
    this.#request = message
  }

  /** Reports this call's request memory. Throws GrpcError if the shared limit is exceeded. */
  #countHeld(): void {
    const bytes = (this.#reader?.heldBytes ?? 0) + (this.#request?.length ?? 0) + (this.#requests?.bytes ?? 0)
    this.#holds = bytes > 0
    if (!this.#host.requests.hold(this, bytes)) throw OUT_OF_REQUEST_MEMORY
  }

  #taken(): void {
    if (this.#done) return
    this.#countHeld()
    this.#returnCredit()
  }

  #returnCredit(): void {
    if (this.#done || this.#uncreditedBytes === 0 || (this.#requests?.bytes ?? 0) > this.#host.limits.maxUnreadBytes) return
    this.#wire.consumed(this.#uncreditedBytes)
    this.#uncreditedBytes = 0
  }

  #run(): void {
    const method = this.#method
    const host = this.#host
    const { deadlineMs } = this
    if (deadlineMs !== null && host.nowMs() >= deadlineMs) return this.#expire()
    this.#running = true
    let result: object | Promise<object | void>
    const request = this.#request as Uint8Array
    this.#request = null
    if (this.#holds && this.#requests === null && request.length <= UNCOUNTED_BYTES) this.#countHeld()
    try {
      if (method.kind === 'unaryMessage' || method.kind === 'unary') result = method.handler(request, this)
      else if (method.kind === 'serverStreaming') result = method.handler(request, this)
      else result = method.handler(this.#requests as MessageQueue, this)
    } catch (error) {
      this.#settled()
      return this.#failed(error)
    }
    if (!(result instanceof Promise)) {
      this.#settled()
      return this.#succeeded(result)
    }
    this.#armDeadline()
    result.then(
      (response) => {
        this.#settled()
        this.#succeeded(response)
      },
      (error: unknown) => {
        this.#settled()
        this.#failed(error)
      },
    )
  }

  #settled(): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    this.#host.settled(this.#wire.remote.address)
  }

  /** Leaves a distant deadline to a later sweep. Most calls have ended by then, and never need a timer. */
  #armDeadline(): void {
    const { deadlineMs } = this
    if (deadlineMs === null || this.#done || this.#deadline !== null) return
    const { clock, limits } = this.#host
    const leftMs = Math.max(0, deadlineMs - clock.now())
    if (leftMs <= 2 * limits.sweepIntervalMs) this.#deadline = clock.setTimer(leftMs, () => this.#expire())
  }

  #expire(): void {
    if (!this.#done) this.#giveUp(new GrpcError(GrpcCode.DEADLINE_EXCEEDED, 'context deadline exceeded'))
  }

  #sendHeaders(): void {
    if (this.#headersSent) return
    this.#headersSent = true
    this.#wire.respond(RESPONSE, true, false)
  }

  /** Ends the call with OK. `answer` is the response, or undefined at the end of a stream. */
  #succeeded(answer: object | void): void {
    if (this.#done) return
    let response: object | void = answer
    if (this.#method.kind === 'unaryMessage') {
      try {
        response = this.#method.encode(answer as object)
      } catch (error) {
        return this.#failed(error)
      }
    }
    this.#sendHeaders()
    if (response instanceof Uint8Array || Array.isArray(response)) this.#sendMessage(response)
    this.#close(GrpcCode.OK)
    this.#wire.end(OK, true)
  }

  /** Sends the parts one by one, because concatenating a large message would block the event loop. */
  #sendMessage(message: Uint8Array | readonly Uint8Array[]): boolean {
    if (message instanceof Uint8Array) return this.#sendPart(prefixOf(message.length), message)
    let head = prefixOf(message.reduce((sum, { length }) => sum + length, 0))
    let isTaken = true
    for (const part of message) {
      isTaken = this.#sendPart(head, part)
      head = NO_BYTES
    }
    return isTaken
  }

  #sendPart(head: Uint8Array, part: Uint8Array): boolean {
    this.#host.metrics.sentBytes += head.length + part.length
    const isTaken = this.#wire.send(head, part)
    if (!isTaken) this.#host.onQueued(part.length)
    return isTaken
  }

  #failed(error: unknown): void {
    if (this.#done) return
    const status = error instanceof GrpcError ? error : this.#host.statusOf(error, this.path)
    this.#answer(status)
    // Cancel a failed stream. Otherwise its handler's background work could keep reading requests, whose memory is no longer counted.
    if (this.#method.kind !== 'unary' && this.#method.kind !== 'unaryMessage') this.#cancel(status)
  }

  #answer(error: GrpcError): void {
    this.#close(error.code)
    const trailers = responseFields(error.trailers)
    if (!this.#headersSent) return this.#wire.respond(trailersOnly(error.code, error.message, trailers), false, true)
    this.#wire.end(['grpc-status', String(error.code), 'grpc-message', encodeGrpcMessage(error.message), ...trailers], false)
  }

  /** Ends the call regardless of its handler. If responses are queued, resets the stream, because a status would wait behind them. */
  #giveUp(error: GrpcError): void {
    if (this.#done) return
    const stuck = this.#wire.queuedBytes > 0
    if (stuck) this.#wire.reset(error.code === GrpcCode.RESOURCE_EXHAUSTED ? Http2Code.ENHANCE_YOUR_CALM : Http2Code.CANCEL)
    else this.#answer(error)
    this.#cancel(error)
  }

  #cancel(reason: GrpcError): void {
    this.cancelled = reason
    this.#close(reason.code)
    this.#requests?.fail(reason)
    const listeners = this.#listeners
    this.#listeners = null
    this.#writable?.promise.catch(() => {})
    this.#writable?.reject(reason)
    if (listeners === null) return
    for (const listener of listeners) {
      try {
        listener(reason)
      } catch (error) {
        this.#host.statusOf(error, this.path)
      }
    }
  }

  #close(code: GrpcCode): void {
    if (!this.#done) this.#metrics?.finish(code, this.#host.nowMs() - this.#startMs)
    this.#done = true
    if (!this.#running) this.#settled()
    this.#deadline?.cancel()
    this.#deadline = null
    if (this.#holds) this.#host.requests.hold(this, 0)
    this.#reader = null
  }
}

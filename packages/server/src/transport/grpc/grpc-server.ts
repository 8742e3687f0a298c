import type { Duplex } from 'node:stream'
import type { Socket } from 'node:net'
import type { Clock, Timer } from '@balsa/raft'
import { sweepEvery } from '@balsa/service/internal'
import { Http2Connection, type Http2Handler } from '../http2/connection.js'
import { Http2Code } from '../http2/errors.js'
import type { HeaderBlock } from '../http2/header-block.js'
import type { Http2Stream } from '../http2/stream.js'
import { Http2Transport, type TransportEvents } from '../http2/transport.js'
import { Http1Bridge } from '../http2/http1-bridge.js'
import type { GrpcMetrics } from '../../base/metrics/grpc-metrics.js'
import { remoteOf } from '../../base/remote.js'
import { GrpcCall } from './call.js'
import { CallHost } from './call-host.js'
import { DEFAULT_GRPC_LIMITS, type GrpcLimits } from './limits.js'
import type { MethodTable } from './method.js'
import { refuse } from './refusal.js'
import { isGrpc, readRequest, type RequestInfo, trailersOnly } from './request-info.js'
import { GrpcCode, type GrpcError } from './status.js'

export interface GrpcServerOptions {
  readonly methods: MethodTable
  readonly clock: Clock
  readonly limits?: Partial<GrpcLimits>
  readonly metrics?: GrpcMetrics
  /** Receives each non-gRPC request, converted to an HTTP/1.1 connection. Default: such requests are refused. */
  readonly serveHttp?: ((connection: Duplex) => void) | undefined
  /** Called when a handler throws something other than a GrpcError. May return a status. Default: UNKNOWN, without the error's text. */
  readonly onError?: (error: unknown, path: string) => GrpcError | undefined
  /** Registers a listener for when the member is unhealthy. The server then sends GOAWAY, so that clients reconnect elsewhere. */
  readonly onUnhealthy?: (listener: () => void) => (() => void) | undefined
  /** Called when a connection has ended, with its HTTP/2 error code (0 for a normal end) and a description. */
  readonly onConnectionEnd?: (end: { readonly code: number; readonly reason: string; readonly remoteAddress: string }) => void
}

export interface GrpcServer {
  readonly connections: number
  /** Calls whose request has not arrived, or whose handler has not settled. */
  readonly openCalls: number
  /** Takes over a connected socket, plain or TLS, whose first bytes may have been read already. The socket must not have other readers. */
  attach(socket: Socket, firstBytes?: Uint8Array): void
  /** Sends GOAWAY to every client and refuses new calls. Resolves when all connections have ended, or after `timeoutMs`. */
  drain(timeoutMs: number): Promise<void>
  /** Ends every connection now. Resolves when no socket is left. */
  close(): Promise<void>
}

/** Creates a gRPC server on Balsa's own HTTP/2 implementation. */
export function createGrpcServer(options: GrpcServerOptions): GrpcServer {
  return new OwnGrpcServer(options)
}

const TOO_MANY_CALLS = trailersOnly(GrpcCode.RESOURCE_EXHAUSTED, 'too many calls')
/** The limit on streams with a queued response. They no longer count as open calls, but each takes about 1 KiB of heap. */
const MAX_WAITING_STREAMS = 2 ** 17
/** The limit on open non-gRPC requests. Each costs about as much as two HTTP/1.1 connections. */
const MAX_HTTP_REQUESTS = 4096

class OwnGrpcServer implements GrpcServer, Http2Handler, TransportEvents {
  readonly #options: GrpcServerOptions
  readonly #limits: GrpcLimits
  readonly #clock: Clock
  readonly #host: CallHost
  readonly #transports = new Set<Http2Transport>()
  #dirty: Http2Transport[] = []
  #unsubscribe: (() => void) | undefined
  #sweeper: Timer | null = null
  #draining = false
  #httpRequests = 0
  /** The response bytes queued since the total was last checked. */
  #newlyQueuedBytes = 0
  #whenEmpty: (() => void)[] = []

  constructor(options: GrpcServerOptions) {
    this.#options = options
    this.#limits = { ...DEFAULT_GRPC_LIMITS, ...options.limits }
    this.#clock = options.clock
    this.#host = new CallHost(options.clock, this.#limits, options.onError ?? (() => undefined))
    this.#host.onQueued = (bytes) => this.#queued(bytes)
    if (options.metrics !== undefined) this.#host.metrics = options.metrics
  }

  get connections(): number {
    return this.#transports.size
  }

  get openCalls(): number {
    return this.#host.openCalls
  }

  attach(socket: Socket, firstBytes?: Uint8Array): void {
    socket.setNoDelay(true)
    const connection = new Http2Connection({
      limits: this.#limits,
      handler: this,
      nowMs: this.#clock.now(),
      remote: remoteOf(socket),
      onOutput: () => transport.touch(),
    })
    const transport = new Http2Transport(socket, connection, this.#clock, this.#limits, this)
    this.#transports.add(transport)
    if (this.#transports.size === 1) {
      this.#sweeper = sweepEvery(this.#clock, this.#limits.sweepIntervalMs, () => this.#sweep())
      this.#unsubscribe = this.#options.onUnhealthy?.(() => this.#sendGoaway())
    }
    if (this.#draining) connection.drain()
    if (firstBytes !== undefined) transport.receive(Buffer.from(firstBytes.buffer, firstBytes.byteOffset, firstBytes.length))
    transport.touch()
  }

  onRequest(stream: Http2Stream, head: HeaderBlock, last: boolean): void {
    const info = this.#read(head)
    if (info.method === null) return this.#onOtherRequest(stream, head, last, info)
    if (!this.#host.canAccept(stream.remote.address)) return stream.respond(TOO_MANY_CALLS, true, true)
    const call = new GrpcCall(this.#host, stream, info, info.method)
    stream.consumer = call
    call.begin(last)
  }

  #onOtherRequest(stream: Http2Stream, head: HeaderBlock, last: boolean, { metadata, refusal }: RequestInfo): void {
    const { serveHttp, methods } = this.#options
    if (serveHttp === undefined || isGrpc(metadata) || methods.has(head.path) || head.method === 'CONNECT')
      return refuse(stream, refusal ?? TOO_MANY_CALLS, this.#clock.now())
    if (this.#httpRequests >= MAX_HTTP_REQUESTS) return refuse(stream, [':status', '429'], this.#clock.now())
    this.#httpRequests++
    new Http1Bridge(stream, () => this.#httpRequests--).start(head, last, serveHttp)
  }

  needsFlush(transport: Http2Transport): void {
    this.#dirty.push(transport)
    // Flush after the pending work of this tick, so that responses that settle together are sent in one write.
    if (this.#dirty.length === 1) process.nextTick(() => this.#flush())
  }

  closed(transport: Http2Transport): void {
    this.#transports.delete(transport)
    const { end, remote } = transport.connection
    if (end !== null) this.#options.onConnectionEnd?.({ ...end, remoteAddress: remote.address })
    if (this.#transports.size > 0) return
    this.#sweeper?.cancel()
    this.#unsubscribe?.()
    for (const resolve of this.#whenEmpty.splice(0)) resolve()
  }

  async drain(timeoutMs: number): Promise<void> {
    this.#draining = true
    this.#sendGoaway()
    let timer: Timer | null = null
    await Promise.race([this.#empty(), new Promise<void>((resolve) => (timer = this.#clock.setTimer(timeoutMs, resolve)))])
    ;(timer as Timer | null)?.cancel()
  }

  async close(): Promise<void> {
    this.#draining = true
    for (const transport of this.#transports) {
      transport.connection.close(Http2Code.NO_ERROR, 'the server stops')
      transport.touch()
    }
    await this.#empty()
  }

  #sendGoaway(): void {
    for (const transport of this.#transports) {
      transport.connection.drain()
      transport.touch()
    }
  }

  #empty(): Promise<void> {
    return this.#transports.size === 0 ? Promise.resolve() : new Promise((resolve) => void this.#whenEmpty.push(resolve))
  }

  /** Parses a request's headers. The result is cached on the header block, which the decoder reuses for identical requests. */
  #read(head: HeaderBlock): RequestInfo {
    head.derived ??= readRequest(head.fields ?? [], head.method, head.path, this.#options.methods)
    return head.derived as RequestInfo
  }

  #flush(): void {
    const dirty = this.#dirty
    this.#dirty = []
    for (const transport of dirty) transport.flush()
  }

  #sweep(): void {
    const nowMs = this.#clock.now()
    for (const transport of this.#transports) transport.tick(nowMs)
    this.#endSlowest()
  }

  /** How many response bytes may be queued between two checks of `maxAllQueuedBytes`. */
  get #slackBytes(): number {
    return this.#limits.maxAllQueuedBytes / 16
  }

  get #streamBytes(): number {
    return this.#limits.maxAllQueuedBytes / MAX_WAITING_STREAMS
  }

  #weightOf({ queuedBytes, openStreams }: Http2Connection): number {
    return queuedBytes === 0 ? 0 : queuedBytes + openStreams * this.#streamBytes
  }

  /** Counts newly queued bytes. Also checks the total between sweeps, because clients can request gigabytes in one sweep interval. */
  #queued(bytes: number): void {
    this.#newlyQueuedBytes += bytes + this.#streamBytes
    if (this.#newlyQueuedBytes < this.#slackBytes) return
    this.#newlyQueuedBytes = 0
    // Defer the check, because it may close the current call's connection.
    process.nextTick(() => this.#endSlowest())
  }

  /** Closes the connections with the most queued bytes until the total is within the limit. */
  #endSlowest(): void {
    let queued = 0
    for (const { connection } of this.#transports) queued += this.#weightOf(connection)
    if (queued <= this.#limits.maxAllQueuedBytes) return
    for (const transport of [...this.#transports].sort((a, b) => this.#weightOf(b.connection) - this.#weightOf(a.connection))) {
      const { connection } = transport
      // Allow one oversized response if the other connections have little queued. Requiring zero would fail: they always have a few bytes.
      const isOneAnswer = connection.openStreams === 1 && queued - this.#weightOf(connection) < this.#slackBytes
      if (queued <= this.#limits.maxAllQueuedBytes || isOneAnswer) return
      queued -= this.#weightOf(connection)
      connection.close(Http2Code.ENHANCE_YOUR_CALM, 'too many unread responses')
      transport.touch()
    }
  }
}

import type { Server as HttpServer } from 'node:http'
import { createServer, type Server, type Socket } from 'node:net'
import {
  createTlsServer,
  formatAddress,
  isLocalListener,
  listenAt,
  type Listener,
  onHandshakeFailure,
  SOCKET_OPTIONS,
  type TlsSource,
} from '@balsa/host/internal'
import { BalsaError, type Clock, type Timer } from '@balsa/raft'
import type { Logger } from '@balsa/raft/internal'
import { type ClientLimits, type ClientStream, type NativeServer, type RequestHandler, sweepEvery } from '@balsa/service/internal'
import type { GrpcServer } from '../transport/grpc/grpc-server.js'
import { PREFACE } from '../transport/http2/frames.js'
import type { MemberMetrics } from '../base/metrics/member-metrics.js'
import { restrictToProbes } from './http.js'
import { createWebSocketServer, isWebSocketRequest } from './websocket.js'
import { addressOf, hasSecret, markHasSecret, remoteOf } from '../base/remote.js'

export interface ClientTls {
  readonly source: TlsSource
  readonly demandCertificate: boolean
}

export interface ClientListener extends Listener {
  /** Restricts the listener: `http` excludes gRPC and the native protocol, and `metrics` allows only health checks and metrics. */
  readonly serves?: 'http' | 'metrics'
  /** Whether a `plain` listener also accepts TLS on the same port. */
  readonly alsoTls?: boolean
}

export interface ClientPortOptions {
  readonly listen: ClientListener
  /** More listeners, which share the limits of the first. */
  readonly alsoListen?: readonly ClientListener[] | undefined
  readonly tls?: ClientTls | null
  readonly insecure: boolean
  /** Offer only HTTP/1.1 in the TLS handshake. */
  readonly http1Only?: boolean
  readonly clock: Clock
  readonly metrics: MemberMetrics
  readonly logger: Logger
  /** Serves native protocol connections, and supplies the limits. Closed with the port. */
  readonly native: Pick<NativeServer, 'limits' | 'inFlight' | 'accept' | 'drain' | 'close'>
  /** Handles the native requests of the connections that `adopt` gets. */
  readonly secretHandler?: RequestHandler
  /** Serves connections that start with the HTTP/2 preface. Closed with the port. */
  readonly grpc: Pick<GrpcServer, 'attach' | 'drain' | 'close'>
  /** Serves all other connections. Closed with the port. */
  readonly http: HttpServer
  /** The number of `http` requests that `drain` waits for. */
  readonly httpInFlight: () => number
}

/** The first bytes of a native protocol connection. The next two bytes are its version. */
const MAGIC_PREFIX = Buffer.from('BALSAC', 'latin1')
/** No HTTP/1.1 request starts with these bytes. */
const HTTP2_START = Buffer.from(PREFACE).subarray(0, 'PRI * HTTP/2.0'.length)
const TLS_HANDSHAKE_RECORD = 0x16
/** How long a closing connection may take to flush its last responses before it is destroyed. */
const LINGER_MS = 1000
const TLS_WARNING_INTERVAL_MS = 60_000
/** Metrics listeners may exceed the connection limits by this many connections, so that a busy member still passes its liveness probe. */
const PROBE_CONNECTIONS = 8

type Kind = 'new' | 'balsa' | 'grpc' | 'http'

interface Client {
  readonly socket: Socket
  readonly sinceMs: number
  kind: Kind
}

/** Detects the protocol from the first bytes. Returns `new` if there are too few. */
function kindOf(head: Buffer): Kind {
  for (const [kind, start] of [
    ['balsa', MAGIC_PREFIX],
    ['grpc', HTTP2_START],
  ] as const) {
    const length = Math.min(head.length, start.length)
    if (head.subarray(0, length).equals(start.subarray(0, length))) return length < start.length ? 'new' : kind
  }
  return 'http'
}

/**
 * The client listeners. The first bytes of a connection select the native protocol, HTTP/2 or HTTP/1.1. The limits bound what any client
 * can cost, whether it floods or stalls.
 */
export class ClientPort {
  readonly clock: Clock
  readonly limits: ClientLimits
  readonly metrics: MemberMetrics
  draining = false
  readonly #options: ClientPortOptions
  readonly #webSockets: HttpServer
  readonly #servers: readonly { readonly listener: ClientListener; readonly server: Server }[]
  /** All connections, including those still in their TLS handshake. */
  readonly #sockets = new Set<Socket>()
  readonly #clients = new Set<Client>()
  readonly #byAddress = new Map<string, number>()
  #lastTlsWarningMs = Number.NEGATIVE_INFINITY
  #sweeper: Timer | null = null
  #closing: Promise<void> | null = null

  constructor(options: ClientPortOptions) {
    this.#options = options
    this.clock = options.clock
    this.limits = options.native.limits
    this.metrics = options.metrics
    this.#webSockets = createWebSocketServer(options.http)
    this.#servers = [options.listen, ...(options.alsoListen ?? [])].map((listener) => {
      const server = options.tls && listener.plain !== true ? this.#tlsServer(options.tls, listener) : this.#plainServer(listener)
      // Check the limits before TLS starts, so that a refused connection costs no handshake.
      server.prependListener('connection', (socket: Socket) => this.#admit(socket, listener))
      return { listener, server }
    })
  }

  #plainServer(listener: ClientListener): Server {
    const { tls } = this.#options
    const secure = tls && listener.alsoTls === true ? this.#tlsServer(tls, listener) : undefined
    return createServer({ allowHalfOpen: true, ...SOCKET_OPTIONS }, (socket) => this.#accept(socket, listener, secure))
  }

  #tlsServer({ source, demandCertificate }: ClientTls, listener: ClientListener): Server {
    const { handshakeTimeoutMs } = this.limits
    // Prefer h2, because a proxy offers both protocols and can carry gRPC only over h2.
    const protocols = listener.serves === undefined && this.#options.http1Only !== true ? ['h2', 'http/1.1'] : ['http/1.1']
    const options = { demandCertificate, allowHalfOpen: true, handshakeTimeoutMs, protocols }
    const server = createTlsServer(source, options, (socket) => this.#accept(socket, listener))
    onHandshakeFailure(server, (detail, socket, connection) => {
      this.metrics.connectionsCut.increment({ reason: 'tls' })
      this.#logTlsFailure(addressOf(connection), detail)
      socket.destroy()
    })
    return server
  }

  /** Warns at most once a minute, so that a client's expired certificate is visible but attackers cannot flood the log. */
  #logTlsFailure(remote: string, detail: string): void {
    const nowMs = this.clock.now()
    const level = nowMs - this.#lastTlsWarningMs < TLS_WARNING_INTERVAL_MS ? 'debug' : 'warn'
    if (level === 'warn') this.#lastTlsWarningMs = nowMs
    this.#options.logger[level]({ remote, reason: 'tls', detail }, 'TLS handshake with a client failed (logged once a minute)')
  }

  /** Opens all listeners. Throws CONFIG for an unauthenticated non-loopback address without `insecure`, or if listening fails. */
  async listen(): Promise<void> {
    const { insecure, tls } = this.#options
    for (const { listener, server } of this.#servers) {
      const isAuthenticated = tls?.demandCertificate === true && listener.plain !== true
      if (!insecure && !isAuthenticated && listener.serves !== 'metrics' && !isLocalListener(listener)) {
        const message = `cannot listen for clients at ${formatAddress(listener)}: it is not loopback and has no authentication`
        const hint = 'Listen on 127.0.0.1, require client certificates, or allow it with --insecure (option insecure).'
        throw new BalsaError('CONFIG', message, { hint })
      }
      await listenAt(server, listener, 'clients')
      server.on('error', (error) => this.#options.logger.error({ error: error.message }, 'the client listener failed'))
    }
    this.#startSweeping()
  }

  /** Serves a connection that the peer port has authenticated with the cluster's secret. It works without `listen`. */
  adopt(socket: Socket): void {
    if (socket.destroyed) return
    markHasSecret(socket)
    this.#admit(socket, {})
    this.#accept(socket, {})
    this.#startSweeping()
  }

  #startSweeping(): void {
    if (!this.draining) this.#sweeper ??= sweepEvery(this.clock, this.limits.sweepIntervalMs, () => this.#sweep())
  }

  /** The bound `host:port`, or null before `listen` and after `close`. */
  get address(): string | null {
    const bound = this.#servers[0]?.server.address() ?? null
    return bound === null || typeof bound === 'string' ? bound : formatAddress({ host: bound.address, port: bound.port })
  }

  connections(kind: Kind): number {
    let count = 0
    for (const client of this.#clients) if (client.kind === kind) count++
    return count
  }

  /** Refuses new connections and requests, and waits up to `timeoutMs` for those in flight. */
  async drain(timeoutMs: number): Promise<void> {
    this.draining = true
    for (const { server } of this.#servers) server.close()
    const untilMs = this.clock.now() + timeoutMs
    this.#options.native.drain()
    const grpc = this.#options.grpc.drain(timeoutMs)
    const waiting = (): number => this.#options.native.inFlight + this.#options.httpInFlight()
    while (waiting() > 0 && this.clock.now() < untilMs) await new Promise<void>((resolve) => void this.clock.setTimer(5, resolve))
    await grpc
  }

  /** Ends every connection. Resolves when the port is free and no socket is left. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    this.draining = true
    this.#sweeper?.cancel()
    const listeners = this.#servers.map(({ server }) => new Promise((resolve) => server.close(resolve)))
    this.#options.native.close()
    const sockets = [...this.#clients].map(({ socket, kind }) => {
      const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()))
      if (kind === 'new' || kind === 'http') socket.destroy()
      this.#linger(socket)
      return closed
    })
    await this.#options.grpc.close()
    this.#options.http.closeAllConnections()
    this.#options.http.close()
    await Promise.all(sockets)
    // The remaining sockets have not completed their TLS handshake.
    for (const socket of this.#sockets) socket.destroy()
    await Promise.all(listeners)
  }

  /** Counts a new connection, or closes it at once if it exceeds a limit. */
  #admit(socket: Socket, { serves }: Pick<ClientListener, 'serves'>): void {
    const remote = addressOf(socket)
    this.#logErrors(socket)
    const refused = this.#refusal(remote, serves === 'metrics' ? PROBE_CONNECTIONS : 0)
    if (refused !== null) {
      this.metrics.connectionsRefused.increment({ limit: refused })
      socket.destroy()
      return
    }
    this.metrics.connections.increment({})
    this.#sockets.add(socket)
    this.#byAddress.set(remote, (this.#byAddress.get(remote) ?? 0) + 1)
    socket.once('close', () => this.#untrack(socket, remote))
  }

  /** Starts to serve a connection. With TLS, `socket` wraps the TCP socket that `#admit` counted. */
  #accept(socket: Socket, { serves }: Pick<ClientListener, 'serves'>, secure?: Server): void {
    if (socket.destroyed) return
    if ('encrypted' in socket) this.#logErrors(socket)
    if (serves === 'metrics') restrictToProbes(socket)
    const client: Client = { socket, sinceMs: this.clock.now(), kind: 'new' }
    this.#clients.add(client)
    socket.once('close', () => this.#clients.delete(client))
    this.#sniff(client, serves, secure)
  }

  /** Logs socket errors, which would otherwise crash the process. The socket then emits its close event. */
  #logErrors(socket: Socket): void {
    const remote = addressOf(socket)
    socket.on('error', (error) => this.#options.logger.debug({ remote, error: error.message }, 'client connection failed'))
  }

  #refusal(remote: string, extra: number): 'total' | 'perAddress' | 'closing' | null {
    if (this.draining) return 'closing'
    if (this.#sockets.size >= this.limits.maxConnections + extra) return 'total'
    return (this.#byAddress.get(remote) ?? 0) >= this.limits.maxConnectionsPerAddress + extra ? 'perAddress' : null
  }

  #untrack(socket: Socket, remote: string): void {
    this.#sockets.delete(socket)
    const left = (this.#byAddress.get(remote) ?? 1) - 1
    if (left === 0) this.#byAddress.delete(remote)
    else this.#byAddress.set(remote, left)
  }

  #sniff(client: Client, serves: ClientListener['serves'], secure?: Server): void {
    const { socket } = client
    let head: Buffer = Buffer.alloc(0)
    const onEnd = (): void => void socket.destroy()
    const onData = (data: Buffer): void => {
      head = head.length === 0 ? data : Buffer.concat([head, data])
      const kind = serves === undefined ? kindOf(head) : 'http'
      if (kind === 'new') return
      socket.removeListener('data', onData)
      socket.removeListener('end', onEnd)
      client.kind = kind
      if (secure !== undefined && head[0] === TLS_HANDSHAKE_RECORD) {
        this.#clients.delete(client)
        socket.pause().unshift(head)
        secure.emit('connection', socket)
      } else if (kind === 'balsa') this.#openSession(client, head)
      else if (kind === 'grpc') this.#options.grpc.attach(socket, head)
      else this.#handToHttp(client, head, serves !== 'metrics' && isWebSocketRequest(head) ? this.#webSockets : this.#options.http)
    }
    socket.on('end', onEnd)
    socket.on('data', onData)
  }

  #openSession({ socket, sinceMs }: Client, head: Uint8Array): void {
    const stream: ClientStream = {
      write: (bytes) => socket.write(bytes),
      get bufferedBytes() {
        return socket.writableLength
      },
      pause: () => socket.pause(),
      resume: () => socket.resume(),
      destroy: () => socket.destroy(),
      close: () => {
        socket.destroySoon()
        this.#linger(socket, this.limits.slowReaderTimeoutMs)
      },
    }
    const { native, secretHandler } = this.#options
    const session = native.accept(stream, { ...remoteOf(socket), openedMs: sinceMs }, hasSecret(socket) ? secretHandler : undefined)
    socket.on('data', (data: Uint8Array) => session.onData(data))
    socket.on('drain', () => session.onDrain())
    socket.on('end', () => session.onEnd())
    socket.on('close', () => session.onClose('closed'))
    session.onData(head)
  }

  #handToHttp(client: Client, head: Buffer, server: HttpServer): void {
    client.socket.pause()
    client.socket.unshift(head)
    server.emit('connection', client.socket)
    client.socket.resume()
  }

  #sweep(): void {
    const nowMs = this.clock.now()
    for (const client of this.#clients) {
      if (client.kind === 'new' && !client.socket.destroyed && nowMs - client.sinceMs >= this.limits.handshakeTimeoutMs) {
        this.metrics.connectionsCut.increment({ reason: 'handshakeTimeout' })
        client.socket.destroy()
      }
    }
  }

  /** Destroys an ended socket after a timeout. It would otherwise stay open forever if the client stopped reading. */
  #linger(socket: Socket, timeoutMs = LINGER_MS): void {
    const timer = this.clock.setTimer(timeoutMs, () => socket.destroy())
    socket.once('close', () => timer.cancel())
  }
}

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
} from '@balsa/host'
import { BalsaError, type Clock, type Timer } from '@balsa/raft'
import { type ClientLimits, type ClientStream, type NativeServer, sweepEvery } from '@balsa/service'
import type { GrpcServer } from '../transport/grpc/grpc-server.js'
import { PREFACE } from '../transport/http2/frames.js'
import type { Logger } from '../base/logger.js'
import type { MemberMetrics } from '../base/metrics/member-metrics.js'
import { restrictToProbes } from './http.js'
import { createWebSocketServer, isWebSocketRequest } from './websocket.js'
import { addressOf, remoteOf } from '../base/remote.js'

/** How clients and a member prove to each other who they are. */
export interface ClientTls {
  readonly source: TlsSource
  /** Only clients with a certificate of a trusted authority get in. */
  readonly demandCertificate: boolean
}

export interface ClientListener extends Listener {
  /** `http`: no gRPC or native protocol. `metrics`: health checks and metrics only. Default: everything. */
  readonly serves?: 'http' | 'metrics'
  /** With `plain`: also accepts TLS on the same port. */
  readonly alsoTls?: boolean
}

export interface ClientPortOptions {
  readonly listen: ClientListener
  /** More listeners, which share the limits of the first. */
  readonly alsoListen?: readonly ClientListener[] | undefined
  /** Default: everything goes in the clear (null). */
  readonly tls?: ClientTls | null
  /** Allows an address beyond loopback although anybody who reaches it gets in. */
  readonly insecure: boolean
  /** Offer only HTTP/1.1 in the TLS handshake. */
  readonly http1Only?: boolean
  readonly clock: Clock
  readonly metrics: MemberMetrics
  readonly logger: Logger
  /** Gets every connection of the native protocol, and has the limits. Closed with the port. */
  readonly native: Pick<NativeServer, 'limits' | 'inFlight' | 'accept' | 'drain' | 'close'>
  /** Gets every connection that begins as HTTP/2 does. Closed with the port. */
  readonly grpc: Pick<GrpcServer, 'attach' | 'drain' | 'close'>
  /** Gets every connection that is neither that nor begins with the letters of the Balsa protocol. Closed with the port. */
  readonly http: HttpServer
  /** Requests on `http` that are worth waiting for. */
  readonly httpInFlight: () => number
}

/** What a connection of the Balsa protocol begins with; the two bytes behind it are its version. */
const LETTERS = Buffer.from('BALSAC', 'latin1')
/** No method of HTTP/1.1 is called so. */
const HTTP2_START = Buffer.from(PREFACE).subarray(0, 'PRI * HTTP/2.0'.length)
const TLS_HANDSHAKE_RECORD = 0x16
/** How long a connection may take to take over the last answers before it is destroyed. */
const LINGER_MS = 1000
const REFUSED_TOLD_EVERY_MS = 60_000
/** Metrics listeners may exceed the connection limits by this much, so that a busy member still passes its liveness probe. */
const PROBE_CONNECTIONS = 8

type Kind = 'new' | 'balsa' | 'grpc' | 'http'

interface Client {
  readonly socket: Socket
  readonly sinceMs: number
  kind: Kind
}

/** `new`: too few bytes to tell. */
function kindOf(head: Buffer): Kind {
  for (const [kind, start] of [
    ['balsa', LETTERS],
    ['grpc', HTTP2_START],
  ] as const) {
    const length = Math.min(head.length, start.length)
    if (head.subarray(0, length).equals(start.subarray(0, length))) return length < start.length ? 'new' : kind
  }
  return 'http'
}

/**
 * One TCP port for clients and operators: the first bytes of a connection tell the Balsa protocol, HTTP/2 and HTTP/1.1 from each other.
 * Nothing that a client does, sends or leaves undone may cost more than its limits.
 */
export class ClientPort {
  readonly clock: Clock
  readonly limits: ClientLimits
  readonly metrics: MemberMetrics
  draining = false
  readonly #options: ClientPortOptions
  readonly #webSockets: HttpServer
  readonly #servers: readonly { readonly listener: ClientListener; readonly server: Server }[]
  /** All connections, also those whose TLS handshake has not ended. */
  readonly #sockets = new Set<Socket>()
  readonly #clients = new Set<Client>()
  readonly #byAddress = new Map<string, number>()
  #toldOfRefusedMs = Number.NEGATIVE_INFINITY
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
      // Before anything that TLS does: a connection too many costs no handshake.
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
    // A proxy offers both protocols, and can carry gRPC only if it gets h2.
    const protocols = listener.serves === undefined && this.#options.http1Only !== true ? ['h2', 'http/1.1'] : ['http/1.1']
    const options = { demandCertificate, allowHalfOpen: true, handshakeTimeoutMs, protocols }
    const server = createTlsServer(source, options, (socket) => this.#accept(socket, listener))
    onHandshakeFailure(server, (detail, socket, connection) => {
      this.metrics.connectionsCut.increment({ reason: 'tls' })
      this.#tellOfRefused(addressOf(connection), detail)
      socket.destroy()
    })
    return server
  }

  /** An expired certificate of an application has to be found here, too; but strangers must not fill the log. */
  #tellOfRefused(remote: string, detail: string): void {
    const nowMs = this.clock.now()
    const level = nowMs - this.#toldOfRefusedMs < REFUSED_TOLD_EVERY_MS ? 'debug' : 'warn'
    if (level === 'warn') this.#toldOfRefusedMs = nowMs
    this.#options.logger[level]({ remote, reason: 'tls', detail }, 'TLS handshake with a client failed (logged once a minute)')
  }

  /** Throws CONFIG (fatal): not loopback and not insecure, or the address cannot be listened on. */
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
    this.#sweeper = sweepEvery(this.clock, this.limits.sweepIntervalMs, () => this.#sweep())
  }

  /** `host:port` that is listened on; null before `listen` and after `close`. */
  get address(): string | null {
    const bound = this.#servers[0]?.server.address() ?? null
    return bound === null || typeof bound === 'string' ? bound : formatAddress({ host: bound.address, port: bound.port })
  }

  connections(kind: Kind): number {
    let count = 0
    for (const client of this.#clients) if (client.kind === kind) count++
    return count
  }

  /** Takes no connections and no requests any more, and waits until those under way are answered, or for `timeoutMs`. */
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
    // What is left has not got through its TLS handshake.
    for (const socket of this.#sockets) socket.destroy()
    await Promise.all(listeners)
  }

  /** Counts a connection, or closes it at once. */
  #admit(socket: Socket, { serves }: ClientListener): void {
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
    socket.once('close', () => this.#forget(socket, remote))
  }

  /** From here on bytes may be sent. With TLS it is another socket than the one that was admitted. */
  #accept(socket: Socket, { serves }: ClientListener, secure?: Server): void {
    if (socket.destroyed) return
    if ('encrypted' in socket) this.#logErrors(socket)
    if (serves === 'metrics') restrictToProbes(socket)
    const client: Client = { socket, sinceMs: this.clock.now(), kind: 'new' }
    this.#clients.add(client)
    socket.once('close', () => this.#clients.delete(client))
    this.#sniff(client, serves, secure)
  }

  /** What happens to a connection is no reason to end the process; the close event follows. */
  #logErrors(socket: Socket): void {
    const remote = addressOf(socket)
    socket.on('error', (error) => this.#options.logger.debug({ remote, error: error.message }, 'client connection failed'))
  }

  #refusal(remote: string, extra: number): 'total' | 'perAddress' | 'closing' | null {
    if (this.draining) return 'closing'
    if (this.#sockets.size >= this.limits.maxConnections + extra) return 'total'
    return (this.#byAddress.get(remote) ?? 0) >= this.limits.maxConnectionsPerAddress + extra ? 'perAddress' : null
  }

  #forget(socket: Socket, remote: string): void {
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
    const session = this.#options.native.accept(stream, { ...remoteOf(socket), openedMs: sinceMs })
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

  /** A socket that was ended but whose peer takes nothing would stay for ever. */
  #linger(socket: Socket, timeoutMs = LINGER_MS): void {
    const timer = this.clock.setTimer(timeoutMs, () => socket.destroy())
    socket.once('close', () => timer.cancel())
  }
}

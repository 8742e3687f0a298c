/**
 * The peer listeners of a server, and how it dials its peers.
 *
 * A cluster moves to TLS in two rolling restarts. In the first, each member gets certificates but keeps its plain listener: that listener
 * then accepts TLS as well, and the member dials with TLS first and without it second. In the second, each member drops the plain
 * listener. From then on it never dials without TLS, so a network attacker cannot downgrade it.
 *
 * The port also answers `GET /members`, behind the same TLS, because a joining member knows only peer URLs. A host's port also takes
 * HTTP upgrades there, for its operator.
 */
import { createServer as createHttpServer, get, type IncomingMessage } from 'node:http'
import type { Server, Socket } from 'node:net'
import type { Clock, Timer } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { readText } from '../fs/text-input.js'
import { formatAddress, isLocalListener, type Listener, parseAddress } from './address.js'
import { DEFAULT_LIMITS } from './peer-context.js'
import { type PeerSockets, PLAIN_SOCKETS } from './peer-sockets.js'
import { socketFailure } from './socket-failure.js'
import type { Connect } from './sockets.js'

export interface PeerPortOptions {
  readonly listeners: readonly Listener[]
  /** TLS with certificates or a shared secret, or null for none. */
  readonly secure: PeerSockets | null
  /** Allows the fallback to plain TCP beyond loopback. */
  readonly insecure: boolean
  readonly clock: Clock
  /** Returns the body of `GET /members`. The status is 503 if it returns null or an object with the field `starting`. */
  readonly members?: () => object | null
  /** Takes over a connection that asks for an HTTP upgrade. Default: the request is answered like any other. Must not throw. */
  readonly onUpgrade?: ((upgrade: Upgrade) => void) | undefined
}

export interface Upgrade {
  /** The value of the header `Upgrade`. */
  readonly protocol: string
  readonly socket: Socket
  /** Whether the caller has authenticated as `host`, by the rule for a peer there. */
  readonly isFor: (host: string) => boolean
  /** Protects the connection from eviction, like a peer's. Call it only for a caller that could be a peer. */
  readonly trust: () => void
}

interface Handlers {
  readonly onPeer: (socket: Socket) => void
  readonly onClient: ((socket: Socket) => void) | undefined
  readonly onOperator: ((socket: Socket) => void) | undefined
}

const TLS_HANDSHAKE_RECORD = 0x16
const HTTP_GET = 'G'.charCodeAt(0)
const MAX_MEMBERS_BYTES = 1024 * 1024

export class PeerPort {
  readonly #options: PeerPortOptions
  /** Peers whose last TLS handshake failed. */
  readonly #withoutTls = new Set<string>()
  /** The connections that have sent an HTTP request, with their time limits. */
  readonly #requests = new WeakMap<object, { readonly timer: Timer; readonly handlers: Handlers }>()
  readonly #http = createHttpServer(({ url }, response) => {
    const members = url === '/members' ? this.#options.members?.() : undefined
    const status = members === undefined ? 404 : members === null || 'starting' in members ? 503 : 200
    response.writeHead(status, { 'Content-Type': 'application/json', Connection: 'close' }).end(JSON.stringify(members ?? {}))
  })

  constructor(options: PeerPortOptions) {
    this.#options = options
    this.#http.maxRequestsPerSocket = 1
    const { onUpgrade } = options
    if (onUpgrade === undefined) return
    this.#http.on('upgrade', ({ headers, socket }, stream, head) => {
      // A caller sends nothing more until it has the response.
      if (stream !== socket || head.length > 0) return void socket.destroy()
      const request = this.#requests.get(socket)
      request?.timer.cancel()
      const trust = (): void => request?.handlers.onOperator?.(socket)
      onUpgrade({ protocol: headers.upgrade ?? '', socket, isFor: (host) => this.#isFor(socket, host), trust })
    })
  }

  /** Returns sockets that serve `listener` and dial peers. */
  socketsFor(listener: Listener): PeerSockets {
    return {
      connect: this.#connect,
      createServer: (onPeer, onClient, onOperator) => this.#createServer(listener, { onPeer, onClient, onOperator }),
      isFor: (socket, host) => this.#isFor(socket, host),
    }
  }

  /** Skips the host check for an unencrypted socket, which can only have come from a plain listener. */
  #isFor(socket: Socket, host: string): boolean {
    const { secure } = this.#options
    return secure === null || !('encrypted' in socket) || secure.isFor(socket, host)
  }

  /** Requests the member list from the peer port at `address`. Rejects with the reason for a failure. */
  async getMembers(address: string, timeoutMs: number): Promise<{ readonly code: number; readonly body: string }> {
    const { host, port } = parseAddress(address)
    const signal = AbortSignal.timeout(timeoutMs)
    try {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        const socket = this.#connect({ host, port, name: host }, () => {
          get({ host, port, path: '/members', createConnection: () => socket }, resolve).on('error', reject)
        })
        socket.on('error', reject)
        signal.addEventListener('abort', () => socket.destroy(new Error(`no response within ${timeoutMs} ms`)))
      })
      return { code: response.statusCode ?? 0, body: await readText(response, address, MAX_MEMBERS_BYTES) }
    } catch (cause) {
      throw new Error(cause instanceof Error ? socketFailure(cause) : messageOf(cause), { cause })
    }
  }

  readonly #connect: Connect = (given, onReady) => {
    const { listeners, secure, insecure } = this.#options
    const peer = formatAddress({ host: given.name, port: given.port })
    const target = listeners.every(({ path }) => path !== undefined) ? { ...given, path: peer } : given
    if (secure === null) return PLAIN_SOCKETS.connect(target, onReady)
    const isLocal = isLocalListener(target)
    const mayFallBack = listeners.some((listener) => listener.plain === true && (isLocal || (insecure && !isLocalListener(listener))))
    if (!mayFallBack) return secure.connect(target, onReady)
    if (this.#withoutTls.has(peer)) return PLAIN_SOCKETS.connect(target, onReady).once('close', () => this.#withoutTls.delete(peer))
    const fallBack = (): void => void this.#withoutTls.add(peer)
    const socket = secure.connect(target, () => {
      socket.off('close', fallBack)
      onReady()
    })
    return socket.once('connect', () => socket.prependOnceListener('close', fallBack))
  }

  #createServer({ plain }: Listener, handlers: Handlers): Server {
    const tls = this.#options.secure?.createServer((socket) => this.#route(socket, handlers), handlers.onClient)
    if (tls !== undefined && plain !== true) return tls
    const server = PLAIN_SOCKETS.createServer((socket) => this.#route(socket, handlers, tls))
    tls?.on('tlsClientError', (error: Error, socket: Socket) => {
      server.emit('tlsClientError', error, socket)
      socket.destroy()
    })
    return server
  }

  /** Routes a connection to TLS, HTTP or the peer protocol by its first byte. */
  #route(socket: Socket, handlers: Handlers, tls?: Server): void {
    if (socket.destroyed) return
    const timer = this.#options.clock.setTimer(DEFAULT_LIMITS.handshakeTimeoutMs, () => socket.destroy())
    socket.on('error', () => undefined).once('close', () => timer.cancel())
    socket.once('data', (head: Buffer) => {
      socket.pause().unshift(head)
      if (head[0] === HTTP_GET) this.#requests.set(socket, { timer, handlers })
      else timer.cancel()
      if (head[0] === TLS_HANDSHAKE_RECORD && tls !== undefined) return void tls.emit('connection', socket)
      if (head[0] === HTTP_GET) this.#http.emit('connection', socket)
      else handlers.onPeer(socket)
      socket.resume()
    })
  }
}

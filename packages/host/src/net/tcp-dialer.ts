import type { Socket } from 'node:net'
import { BalsaError, type Clock, type Timer } from '@balsa/raft'
import type { Connection, ConnectionHandlers, Dialer } from '@balsa/raft/internal'
import { formatAddress, type HostPort, parseAddress } from './address.js'
import { Resolver } from './resolver.js'
import { observeRejection, socketFailure } from './socket-failure.js'
import { type Connect, connectPlain } from './sockets.js'

export interface TcpDialerOptions {
  readonly clock: Clock
  /** The time limit for name resolution and connecting together. Default 5000. */
  readonly connectTimeoutMs?: number
  readonly resolver?: Resolver
  /** Creates the sockets, for example with TLS. Default: plain TCP. */
  readonly connect?: Connect
}

/** How long `close` waits for the other side to read what was written. */
const LINGER_MS = 1000
/** How long one of a name's addresses may stay silent before the next one is tried. */
const ADDRESS_TIMEOUT_MS = 750

/** Dials `host:port` or `http://host:port`. */
export class TcpDialer implements Dialer {
  readonly #clock: Clock
  readonly #connectTimeoutMs: number
  readonly #resolver: Resolver
  readonly #connect: Connect
  /** For each name, the index of the address to try first, so that an address that drops packets is not always tried first. */
  readonly #first = new Map<string, number>()

  constructor(options: TcpDialerOptions) {
    this.#clock = options.clock
    this.#connectTimeoutMs = options.connectTimeoutMs ?? 5000
    this.#resolver = options.resolver ?? new Resolver(options.clock)
    this.#connect = options.connect ?? connectPlain
  }

  dial(endpoint: string, handlers: ConnectionHandlers): Connection {
    const connection = new TcpConnection(this.#clock, handlers)
    connection.limitConnecting(this.#connectTimeoutMs)
    let target: HostPort
    try {
      target = parseAddress(endpoint)
    } catch (error) {
      if (!(error instanceof BalsaError)) throw error
      connection.fail(error.message)
      return connection
    }
    this.#resolver.resolve(target.host, (result) => {
      if (connection.closed) return
      if ('failure' in result) connection.fail(result.failure)
      else this.#try(connection, target, result.addresses, this.#first.get(formatAddress(target)) ?? 0)
    })
    return connection
  }

  #try(connection: TcpConnection, target: HostPort, addresses: readonly string[], from: number, tried = 0): void {
    const at = (from + tried) % addresses.length
    const host = addresses[at]
    if (host === undefined) return connection.fail(`the name ${target.host} has no address`)
    const beginAt = (first: number): unknown => addresses.length > 1 && this.#first.set(formatAddress(target), first)
    beginAt(at + 1)
    const socket = this.#connect({ host, port: target.port, name: target.host }, () => {
      beginAt(at)
      connection.skipAddress = () => {
        // Skip the address only if a newer connection has not already done so.
        if (this.#first.get(formatAddress(target)) === at) beginAt(at + 1)
        return addresses.length > 1
      }
      connection.ready()
    })
    const next = (): void => this.#try(connection, target, addresses, from, tried + 1)
    connection.attach(socket, tried + 1 < addresses.length ? next : null)
  }
}

class TcpConnection implements Connection {
  readonly #clock: Clock
  readonly #handlers: ConnectionHandlers
  #socket: Socket | null = null
  #timer: Timer | null = null
  /** Data waiting for the next flush, or for the connection to open. */
  #pending: Uint8Array[] = []
  #pendingBytes = 0
  #open = false
  #flushScheduled = false
  #reported = false
  closed = false
  skipAddress = (): boolean => false

  constructor(clock: Clock, handlers: ConnectionHandlers) {
    this.#clock = clock
    this.#handlers = handlers
  }

  get bufferedBytes(): number {
    return this.#pendingBytes + (this.#socket?.writableLength ?? 0)
  }

  write(bytes: Uint8Array): void {
    if (this.closed || bytes.length === 0) return
    this.#pending.push(bytes)
    this.#pendingBytes += bytes.length
    if (!this.#open || this.#flushScheduled) return
    this.#flushScheduled = true
    queueMicrotask(() => this.#flush())
  }

  close(): void {
    if (this.closed) return
    const socket = this.#socket
    if (!this.#open || socket === null) return this.fail('closed by this side')
    this.#flush()
    this.closed = true
    socket.end()
    this.#timer = this.#clock.setTimer(LINGER_MS, () => socket.destroy())
    this.#report('closed by this side')
  }

  limitConnecting(timeoutMs: number): void {
    this.#timer = this.#clock.setTimer(timeoutMs, () => this.fail(`no connection within ${timeoutMs} ms`))
  }

  /** Uses this socket. Calls `otherwise` if TCP fails to connect. A later failure, such as a refused handshake, is reported instead. */
  attach(socket: Socket, otherwise: (() => void) | null): void {
    this.#socket = socket
    let isReached = false
    const timeout = otherwise === null ? null : this.#clock.setTimer(ADDRESS_TIMEOUT_MS, () => socket.destroy())
    socket.once('connect', () => {
      isReached = true
      timeout?.cancel()
    })
    const isRejected = observeRejection(socket)
    let hasData = false
    let reason = 'closed by the other side'
    socket.on('error', (error) => (reason = socketFailure(error)))
    socket.on('data', (data: Uint8Array) => {
      hasData = true
      if (!this.closed) this.#handlers.onData(data)
    })
    socket.on('close', () => {
      timeout?.cancel()
      if (!isReached && !this.closed && otherwise !== null) return otherwise()
      this.#timer?.cancel()
      this.closed = true
      this.#report(reason, !hasData && isRejected())
    })
  }

  ready(): void {
    if (this.closed) return
    this.#timer?.cancel()
    this.#timer = null
    this.#open = true
    this.#handlers.onOpen()
    this.#flush()
  }

  fail(reason: string): void {
    this.closed = true
    this.#timer?.cancel()
    this.#pending = []
    this.#pendingBytes = 0
    this.#socket?.destroy()
    this.#report(reason)
  }

  /** Reports the close once. It is deferred, so that `onClose` never runs inside a call on this connection. */
  #report(reason: string, isRejected = false): void {
    if (this.#reported) return
    this.#reported = true
    this.#clock.defer(() => this.#handlers.onClose(reason, isRejected))
  }

  #flush(): void {
    this.#flushScheduled = false
    const socket = this.#socket
    if (socket === null || this.closed) return
    const pending = this.#pending
    this.#pending = []
    this.#pendingBytes = 0
    socket.cork()
    for (const bytes of pending) socket.write(bytes)
    socket.uncork()
  }
}

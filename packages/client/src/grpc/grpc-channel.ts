import type { Clock, Random } from '@balsa/raft'
import { BalsaError } from '@balsa/raft'
import { AbandonedCalls } from '../abandoned-calls.js'
import { type Login, LoginMemory } from '../login.js'
import { ConnectionPool } from '../connection-pool.js'
import { LeaderFinder } from '../leader-finder.js'
import type { GrpcCall, GrpcCallHandlers, GrpcCallOptions } from './grpc-call.js'
import { type CallFilter, GrpcConnection } from './grpc-connection.js'
import { GrpcCode } from '@balsa/proto/grpc-code'
import type { Http2Dialer } from './http2.js'

export interface GrpcChannelOptions {
  /** `host:port`, `http://host:port` or `https://host:port` of one or more servers that answer alike. */
  readonly endpoints: readonly string[]
  /** Who this client is, where servers ask for it. Default: it does not say (null). */
  readonly login?: Login | null
  readonly dialer: Http2Dialer
  readonly clock: Clock
  readonly random: Random
  /** Longer messages are refused by the client. Default 64 MiB. */
  readonly maxMessageBytes?: number
}

/** An answer that has begun is waited for as long as something comes this often. */
const ARRIVING_MS = 1000
/** A server is left once abandoned calls have waited this long for it in all. */
const ABANDONED_MS = 1000
const DEFAULT_MAX_MESSAGE_BYTES = 64 * 1024 * 1024

/** A call, and where it went. */
export interface ChannelCall {
  readonly call: GrpcCall
  readonly endpoint: string
  /**
   * No answer came for a while: should another server be asked? Answers the ms after which; null = the answer is arriving. The call stays
   * valid.
   */
  silent(): number | null
  /** For who waits on: the call ends if its server gives no sign of life. */
  probe(): void
  /** The caller has given up without a response. Enough of that makes the channel try another server. */
  abandoned?(): void
}

/**
 * Calls to one of several servers: the one that answered last, until it fails. Retries are the caller's, who knows what may be repeated.
 */
export class GrpcChannel {
  readonly #options: GrpcChannelOptions
  readonly #finder: LeaderFinder
  readonly #connections: ConnectionPool<GrpcConnection>
  readonly #abandoned = new AbandonedCalls(ABANDONED_MS)
  readonly #login: LoginMemory
  #filterFor: ((connection: GrpcConnection) => CallFilter) | null = null
  #closed = false

  /** Throws INVALID (refused) without an endpoint. */
  constructor(options: GrpcChannelOptions) {
    this.#options = options
    this.#login = new LoginMemory(options.login ?? null)
    this.#connections = new ConnectionPool((endpoint, onClosed) => this.#open(endpoint, onClosed))
    this.#finder = new LeaderFinder(options.endpoints, options.random)
  }

  get endpoints(): readonly string[] {
    return this.#finder.known
  }

  get closed(): boolean {
    return this.#closed
  }

  /** Gives every connection that is opened from now on a filter. */
  filterCalls(filterFor: (connection: GrpcConnection) => CallFilter): void {
    this.#filterFor = filterFor
  }

  /** The connection to one server, opened if necessary. */
  connectionTo(endpoint: string): GrpcConnection {
    if (this.#closed) throw new BalsaError('STOPPED', 'the channel is closed')
    return this.#connections.to(endpoint)
  }

  /** One attempt. No handler is called before this returns. */
  call(path: string, options: GrpcCallOptions, handlers: GrpcCallHandlers): ChannelCall {
    const endpoint = this.#finder.target
    const connection = this.connectionTo(endpoint)
    const call = connection.call(path, options, {
      onMessage: (message) => handlers.onMessage(message),
      onEnd: (status) => {
        if (status.code === GrpcCode.OK) this.succeeded(endpoint)
        handlers.onEnd(status)
      },
    })
    // Not before the call has begun: that itself counts as progress when nothing else was under way.
    const beganMs = this.#options.clock.now()
    const silent = (): number | null => this.#silent(connection, call, beganMs)
    const abandoned = (): void => {
      if (this.#abandoned.add(endpoint, beganMs, this.#options.clock.now())) silent()
    }
    return { call, endpoint, silent, abandoned, probe: () => connection.probe() }
  }

  /** What a server does that serves. */
  succeeded(endpoint: string): void {
    this.#abandoned.answered(endpoint)
    this.#finder.succeeded(endpoint)
  }

  /** Another one is asked from now on. Answers the ms to wait before that. */
  failed(endpoint: string): number {
    return this.#finder.failed(endpoint, undefined, this.#options.clock.now())
  }

  /** A server does not know who calls. True: with another connection it may. */
  logInAgain(endpoint: string): boolean {
    return this.#connections.to(endpoint).leaveToLogIn()
  }

  /** The ms to wait before the same server is asked again: it has too much to do. */
  later(): number {
    return this.#finder.later()
  }

  /** Ends all calls. May be called again. */
  close(): void {
    this.#closed = true
    this.#connections.close('the client was closed')
  }

  #silent(connection: GrpcConnection, call: GrpcCall, beganMs: number): number | null {
    // Over a thin line a repetition would be in its own way.
    if (call.hasBegun && !connection.closed && this.#options.clock.now() - connection.lastProgressMs < ARRIVING_MS) return null
    // Others are answered there: only this one takes long.
    if (connection.lastProgressMs > beganMs && !connection.closed) return 0
    connection.probe()
    return this.failed(connection.endpoint)
  }

  #open(endpoint: string, onClosed: () => void): GrpcConnection {
    const { dialer, clock } = this.#options
    const { maxMessageBytes = DEFAULT_MAX_MESSAGE_BYTES } = this.#options
    const connection = new GrpcConnection({ endpoint, dialer, clock, maxMessageBytes, login: this.#login, onClosed })
    connection.filter = this.#filterFor?.(connection) ?? null
    return connection
  }
}

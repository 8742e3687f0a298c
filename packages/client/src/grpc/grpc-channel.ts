import { StallWarning } from '@balsa/kv/internal'
import type { Clock, Random } from '@balsa/raft'
import { BalsaError } from '@balsa/raft'
import { type Login, LoginMemory } from '../login.js'
import { ConnectionPool } from '../connection-pool.js'
import { LeaderFinder } from '../leader-finder.js'
import { WaitClock } from '../wait-clock.js'
import type { GrpcCall, GrpcCallHandlers, GrpcCallOptions } from './grpc-call.js'
import { type CallFilter, GrpcConnection } from './grpc-connection.js'
import { GrpcCode } from '@balsa/proto/grpc-code'
import type { Http2Dialer } from './http2.js'

export interface GrpcChannelOptions {
  /** One or more interchangeable servers, each as `host:port`, `http://host:port` or `https://host:port`. */
  readonly endpoints: readonly string[]
  /** Credentials for a cluster with authentication. Default: none. */
  readonly login?: Login | null
  readonly dialer: Http2Dialer
  readonly clock: Clock
  readonly random: Random
  /** The maximum size of a received message in bytes. Default 64 MiB. */
  readonly maxMessageBytes?: number
  /** Called once when attempts have failed for ten seconds, with each member's reason. Default: no warning. */
  readonly warn?: ((message: string) => void) | undefined
}

/** The client keeps waiting for a partly received response as long as data arrives at least this often. */
const MAX_RECEIVE_GAP_MS = 1000
/** The channel tries another server once calls that their callers gave up on have waited this long in total for the current one. */
const ABANDONED_MS = 1000
const DEFAULT_MAX_MESSAGE_BYTES = 64 * 1024 * 1024

/** A call and the endpoint that it was sent to. */
export interface ChannelCall {
  readonly call: GrpcCall
  readonly endpoint: string
  /**
   * Reports that the call has had no response for a while. Returns the delay in ms before another attempt, or null if the response is
   * arriving. The call stays open.
   */
  silent(): number | null
  /** Pings the server. The call ends if the server does not respond. */
  probe(): void
  /** Reports that the caller gave up without a response. Once such waits add up to ABANDONED_MS, the channel tries another server. */
  abandoned?(): void
}

/**
 * Sends calls to one of several servers, and stays with that server until it fails. Retrying is left to the caller, because only the caller
 * knows which calls are idempotent.
 */
export class GrpcChannel {
  readonly #options: GrpcChannelOptions
  readonly #finder: LeaderFinder
  readonly #connections: ConnectionPool<GrpcConnection>
  readonly #waits = new WaitClock<string>()
  readonly #login: LoginMemory
  readonly #stall: StallWarning
  #filterFor: ((connection: GrpcConnection) => CallFilter) | null = null
  #closed = false

  /** Throws INVALID if `endpoints` is empty. */
  constructor(options: GrpcChannelOptions) {
    this.#options = options
    this.#stall = new StallWarning(options.clock, options.warn)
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

  /** Sets the factory that creates a call filter for each connection opened from now on. */
  filterCalls(filterFor: (connection: GrpcConnection) => CallFilter): void {
    this.#filterFor = filterFor
  }

  /** The connection to one server, opened if necessary. */
  connectionTo(endpoint: string): GrpcConnection {
    if (this.#closed) throw new BalsaError('STOPPED', 'the channel is closed')
    return this.#connections.to(endpoint)
  }

  /** Makes one attempt. No handler is called before this method returns. */
  call(path: string, options: GrpcCallOptions, handlers: GrpcCallHandlers): ChannelCall {
    const endpoint = this.#finder.target
    const connection = this.connectionTo(endpoint)
    const call = connection.call(path, options, {
      onMessage: (message) => handlers.onMessage(message),
      onEnd: (status) => {
        if (status.code === GrpcCode.OK) this.succeeded(endpoint, options.metadata?.['hasleader'] !== undefined)
        handlers.onEnd(status)
      },
    })
    // Read the clock after sending. A `lastProgressMs` later than `beganMs` means that the member has responded, but sending on an idle
    // connection also sets `lastProgressMs` to the current time.
    const beganMs = this.#options.clock.now()
    const silent = (): number | null => this.#silent(connection, call, beganMs)
    const abandoned = (): void => {
      const nowMs = this.#options.clock.now()
      if (this.#waits.add(endpoint, beganMs, nowMs) < ABANDONED_MS) return
      this.#waits.reset(endpoint, nowMs)
      silent()
    }
    return { call, endpoint, silent, abandoned, probe: () => connection.probe() }
  }

  /** Records a successful response, which resets the backoff. */
  succeeded(endpoint: string, showsQuorum = true): void {
    this.#stall.responded(showsQuorum)
    this.#waits.reset(endpoint, this.#options.clock.now())
    this.#finder.succeeded(endpoint)
  }

  /** Moves on to another server. Returns the delay in ms before the next attempt. `error` is null if there was no response. */
  failed(endpoint: string, error: BalsaError | null = null): number {
    this.#stall.failed(endpoint, error)
    return this.#finder.failed(endpoint, undefined, this.#options.clock.now())
  }

  /** Returns the error to report for a failed attempt: another server's rejection of the credentials, if this one is only down. */
  explain(error: BalsaError): BalsaError {
    return this.#stall.explain(error)
  }

  /** Handles UNAUTHENTICATED. Returns true if a new connection will log in, so that a retry may succeed. */
  logInAgain(endpoint: string): boolean {
    return this.#connections.to(endpoint).leaveToLogIn()
  }

  /** Returns the delay in ms before retrying on an overloaded server. */
  later(): number {
    return this.#finder.later()
  }

  /** Ends all calls. May be called again. */
  close(): void {
    this.#closed = true
    this.#connections.close('the client was closed')
  }

  #silent(connection: GrpcConnection, call: GrpcCall, beganMs: number): number | null {
    // Keep waiting while the response is arriving: on a slow link, a retry would compete with the original for bandwidth.
    if (call.hasBegun && !connection.closed && this.#options.clock.now() - connection.lastProgressMs < MAX_RECEIVE_GAP_MS) return null
    // The server responds to other calls, so retry at once without failing over.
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

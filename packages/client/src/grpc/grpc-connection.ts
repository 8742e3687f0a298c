import type { BalsaError, Clock, Timer } from '@balsa/raft'
import { AuthService } from '@balsa/proto/etcdserverpb'
import { GrpcCode } from '@balsa/proto/grpc-code'
import { CERTIFICATE_HINT } from '../close-error.js'
import type { LoginMemory } from '../login.js'
import { GrpcCall, type GrpcCallHandlers, type GrpcCallOptions } from './grpc-call.js'
import type { GrpcStatus } from './grpc-status.js'
import type { HeaderFields, Http2Dialer, Http2Session } from './http2.js'

/** Decides, after the login, when each call of a connection starts. */
export interface CallFilter {
  /** Returns true to start the call, or false to hold it until {@link GrpcConnection.release}. */
  admit(options: GrpcCallOptions): boolean
  /** Called when the connection has ended. */
  close(): void
}

export interface GrpcConnectionOptions {
  readonly endpoint: string
  readonly dialer: Http2Dialer
  readonly clock: Clock
  /** Longer messages end their call with RESOURCE_EXHAUSTED. */
  readonly maxMessageBytes: number
  /** The credentials and token, shared by all of the client's connections. */
  readonly login: LoginMemory
  /** Called once, after all calls have been ended. */
  readonly onClosed: () => void
}

const CONNECT_TIMEOUT_MS = 2000
/** A connection with open calls pings the server after this much silence. etcd allows at most one ping in 5 s. */
const KEEP_ALIVE_MS = 10_000
/** The connection closes if a ping gets no response within this time. */
const PING_TIMEOUT_MS = 3000
/** A connection that has been idle this long gets no more calls. Proxies commonly forget one after a minute. */
const MAX_IDLE_MS = 30_000

/** A connection to one gRPC server. Calls wait until it opens, and fail when it closes. */
export class GrpcConnection {
  readonly endpoint: string
  filter: CallFilter | null = null
  readonly #options: GrpcConnectionOptions
  readonly #session: Http2Session
  readonly #calls = new Set<GrpcCall>()
  /** Calls that have not started. */
  readonly #held = new Map<GrpcCall, GrpcCallOptions>()
  /** The watches that have started. */
  readonly #watches = new Set<GrpcCall>()
  #open = false
  /** The authentication token sent with every call. Empty without a login. */
  #token = ''
  #closed = false
  #leaving = false
  #connectTimer: Timer | null
  #keepAliveTimer: Timer | null = null
  #pingTimer: Timer | null = null
  #pingedMs = Number.NEGATIVE_INFINITY
  #lastProgressMs: number

  constructor(options: GrpcConnectionOptions) {
    const { clock, dialer, endpoint } = options
    this.#options = options
    this.endpoint = endpoint
    this.#lastProgressMs = clock.now()
    this.#connectTimer = clock.setTimer(CONNECT_TIMEOUT_MS, () => this.close(`no connection within ${CONNECT_TIMEOUT_MS} ms`))
    this.#session = dialer.dial(endpoint, {
      onOpen: () => this.#opened(),
      onGoAway: () => this.#goAway(),
      onClose: (reason, isRejected) => this.#ended(reason, isRejected === true ? CERTIFICATE_HINT : undefined),
    })
  }

  /** Whether the connection accepts new calls. */
  get usable(): boolean {
    return !this.#closed && !this.#leaving
  }

  get closed(): boolean {
    return this.#closed
  }

  /** When data last arrived, or when the idle connection got a new call. */
  get lastProgressMs(): number {
    return this.#lastProgressMs
  }

  /** Starts a call. The connection must be usable. No handler is called before this method returns. */
  call(path: string, options: GrpcCallOptions, handlers: GrpcCallHandlers): GrpcCall {
    const call = this.#newCall(path, options, handlers)
    this.#held.set(call, options)
    this.#offer(call, options)
    this.#scheduleKeepAlive()
    return call
  }

  /** Offers the held calls to the filter again. If `error` is set, first fails the calls that `isAffected` selects, as unsent. */
  release(error: BalsaError | null, isAffected: (options: GrpcCallOptions) => boolean): void {
    for (const [call, options] of [...this.#held]) {
      if (error !== null && isAffected(options)) call.connectionLost(error.message)
      else this.#offer(call, options)
    }
  }

  #offer(call: GrpcCall, options: GrpcCallOptions): void {
    if (!this.#open || this.#closed || this.filter?.admit(options) === false) return
    this.#held.delete(call)
    if (options.isWatch === true) this.#startWatch(call)
    else call.start(this.#session, this.#proof)
  }

  /** Retires the connection when watches have half of its streams. If they had all, every later call would wait for one of them to end. */
  #startWatch(call: GrpcCall): void {
    const limit = Math.max(1, (this.#session.maxStreams ?? Infinity) / 2)
    if (this.#watches.size >= limit)
      return this.#options.clock.defer(() => call.connectionLost('the connection has no stream for the watch'))
    this.#watches.add(call)
    call.start(this.#session, this.#proof)
    if (this.#watches.size >= limit) this.#goAway()
  }

  /**
   * Handles UNAUTHENTICATED by retiring this connection, so that new calls use one that logs in again. Returns false if there are no
   * credentials, or the server has rejected them.
   */
  leaveToLogIn(): boolean {
    const { login } = this.#options
    if (login.credentials() === null || login.refused) return false
    // Retire only an open connection. A connection that is still opening is already the replacement.
    if (this.#open) {
      login.forget(this.#token)
      this.#goAway()
    }
    return true
  }

  get #proof(): HeaderFields {
    return this.#token === '' ? {} : { token: this.#token }
  }

  #newCall(path: string, options: GrpcCallOptions, handlers: GrpcCallHandlers): GrpcCall {
    const { endpoint, clock, maxMessageBytes } = this.#options
    if (this.#calls.size === 0) this.#lastProgressMs = clock.now()
    const call = new GrpcCall(path, options, handlers, {
      authority: endpoint.replace(/^https?:\/\//, ''),
      scheme: endpoint.startsWith('https://') ? 'https' : 'http',
      maxMessageBytes,
      onProgress: () => this.#heard(),
      onFinished: (finished) => this.#finished(finished),
    })
    this.#calls.add(call)
    return call
  }

  /** Pings the server, and closes the connection if no response arrives in time. */
  probe(): void {
    const { clock } = this.#options
    if (!this.#open || this.#closed || this.#pingTimer !== null || clock.now() - this.#pingedMs < KEEP_ALIVE_MS) return
    this.#pingedMs = clock.now()
    this.#pingTimer = clock.setTimer(PING_TIMEOUT_MS, () => this.close(`${this.endpoint} did not respond to a ping`))
    this.#session.ping(() => this.#heard())
  }

  /** Closes a long idle connection. If a proxy had silently forgotten it, the next write would have an unknown outcome. */
  closeIfStale(): void {
    if (this.#calls.size === 0 && this.#options.clock.now() - this.#lastProgressMs >= MAX_IDLE_MS) this.close('the connection was idle')
  }

  close(reason: string): void {
    if (this.#closed) return
    this.#ended(reason)
    this.#session.close()
  }

  #opened(): void {
    if (this.#closed) return
    this.#connectTimer?.cancel()
    this.#lastProgressMs = this.#options.clock.now()
    const credentials = this.#options.login.credentials()
    if (credentials === null || credentials.token !== '') return this.#begin(credentials?.token ?? '')
    this.#logIn(credentials.user, credentials.password)
  }

  #begin(token: string): void {
    this.#token = token
    this.#open = true
    for (const [call, options] of [...this.#held]) this.#offer(call, options)
  }

  /** Logs in with a password. All other calls wait until the login completes. */
  #logIn(name: string, password: string): void {
    const { Authenticate } = AuthService.methods
    let token = ''
    const login = this.#newCall(
      Authenticate.path,
      {},
      {
        onMessage: (message) => (token = Authenticate.response.decode(message).token),
        onEnd: (status) => {
          if (this.#closed) return
          // The server cannot check the password now. The waiting calls were not sent, so they can go to another server.
          if (status.code === GrpcCode.UNAVAILABLE) return this.close(status.message)
          const isOpenToAll = status.message === 'etcdserver: authentication is not enabled'
          if (status.code !== GrpcCode.OK && !isOpenToAll) return this.#refuse(status)
          this.#options.login.learn(token)
          this.#begin(token)
        },
      },
    )
    login.start(this.#session, {})
    login.send(Authenticate.request.encode({ name, password }), true)
  }

  #refuse(status: GrpcStatus): void {
    this.#options.login.refuse()
    for (const call of [...this.#calls]) call.refused(status)
    this.close('authentication failed')
  }

  #goAway(): void {
    this.#leaving = true
    this.#closeWhenIdle()
  }

  #heard(): void {
    this.#lastProgressMs = this.#options.clock.now()
    this.#pingTimer?.cancel()
    this.#pingTimer = null
  }

  #finished(call: GrpcCall): void {
    this.#calls.delete(call)
    this.#watches.delete(call)
    this.#held.delete(call)
    this.#closeWhenIdle()
  }

  #closeWhenIdle(): void {
    if (this.#leaving && this.#calls.size === 0) this.close('the server accepts no more calls on this connection')
  }

  #scheduleKeepAlive(): void {
    if (this.#keepAliveTimer !== null || this.#closed) return
    const { clock } = this.#options
    this.#keepAliveTimer = clock.setTimer(KEEP_ALIVE_MS, () => {
      this.#keepAliveTimer = null
      if (this.#calls.size === 0) return
      if (clock.now() - this.#lastProgressMs >= KEEP_ALIVE_MS) this.probe()
      this.#scheduleKeepAlive()
    })
  }

  #ended(reason: string, hint?: string): void {
    if (this.#closed) return
    this.#closed = true
    this.#connectTimer?.cancel()
    this.#keepAliveTimer?.cancel()
    this.#pingTimer?.cancel()
    this.filter?.close()
    const calls = [...this.#calls]
    this.#calls.clear()
    this.#options.clock.defer(() => {
      for (const call of calls) call.connectionLost(reason, hint)
      this.#options.onClosed()
    })
  }
}

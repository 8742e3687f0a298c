import { Scheduler } from '@balsa/machine/internal'
import { BalsaError, type Clock, type Crc32, type Timer } from '@balsa/raft'
import type { Logger } from '@balsa/raft/internal'
import { RequestMemory } from '../flow/request-memory.js'
import { sweepEvery } from '../flow/sweeper.js'
import type { ClientStream, ClientStreamHandlers } from '../ports/client-stream.js'
import type { ServiceMetrics } from '../ports/metrics.js'
import { type ClientLimits, DEFAULT_CLIENT_LIMITS } from './client-limits.js'
import { type ClientInfo, ClientSession, type SessionHost } from './client-session.js'
import type { RequestHandler } from './handler.js'

export interface NativeServerOptions extends Pick<SessionHost, 'clock' | 'crc32' | 'metrics' | 'logger'> {
  readonly limits?: Partial<ClientLimits>
  /** The handler for a connection that has not authenticated yet. */
  readonly handler: RequestHandler
}

/** After this long without a leader the member may be partitioned, so it ends its watches and clients resume them elsewhere. */
const LEADERLESS_MS = 3000

/** All connections of a member that speak the native protocol, and the limits that they share. */
export class NativeServer implements SessionHost {
  readonly clock: Clock
  readonly crc32: Crc32
  readonly limits: ClientLimits
  readonly metrics: ServiceMetrics
  readonly logger: Logger
  readonly scheduler: Scheduler
  readonly partialFrames: RequestMemory
  inFlight = 0
  draining = false
  readonly #handler: RequestHandler
  readonly #sessions = new Set<ClientSession>()
  #unflushed: ClientSession[] = []
  #leaderSeenMs = 0
  /** The timer that checks connection timeouts. It runs only while there are sessions. */
  #sweeper: Timer | null = null
  #unsubscribe: (() => void) | undefined

  constructor(options: NativeServerOptions) {
    this.clock = options.clock
    this.crc32 = options.crc32
    this.limits = { ...DEFAULT_CLIENT_LIMITS, ...options.limits }
    this.metrics = options.metrics
    this.logger = options.logger
    this.scheduler = Scheduler.of(options.clock)
    this.partialFrames = new RequestMemory(this.limits.maxPartialBytes, options.clock)
    this.#handler = options.handler
  }

  /** Serves a connection. The transport reports the connection's events to the returned handlers. */
  accept(stream: ClientStream, client: ClientInfo = {}, handler: RequestHandler = this.#handler): ClientStreamHandlers {
    const session = new ClientSession(stream, this, handler, client)
    if (this.#sessions.size === 0) {
      this.#leaderSeenMs = this.clock.now()
      this.#sweeper = sweepEvery(this.clock, this.limits.sweepIntervalMs, () => this.#sweep())
      this.#unsubscribe = this.#handler.watching.onBehind?.((error) => this.#endWatches(error))
    }
    this.#sessions.add(session)
    return session
  }

  needsFlush(session: ClientSession): void {
    if (this.#unflushed.push(session) === 1) this.scheduler.afterMicrotasks(this.#flush)
  }

  closed(session: ClientSession): void {
    this.#sessions.delete(session)
    if (this.#sessions.size === 0) this.#stopTimers()
  }

  /** Ends the connections whose credentials an authentication change has invalidated. */
  recheck(): void {
    for (const session of this.#sessions) session.recheck()
  }

  /** Refuses new requests and ends all watches. Requests in flight are still answered. */
  drain(): void {
    this.draining = true
    this.#endWatches(new BalsaError('STOPPED', 'this member is stopping', { hint: 'Watch another member.' }))
  }

  close(): void {
    this.draining = true
    this.#stopTimers()
    for (const session of this.#sessions) session.end()
  }

  #stopTimers(): void {
    this.#sweeper?.cancel()
    this.#unsubscribe?.()
  }

  readonly #flush = (): void => {
    const sessions = this.#unflushed
    this.#unflushed = []
    for (const session of sessions) session.flush()
  }

  #sweep(): void {
    const nowMs = this.clock.now()
    if (this.#handler.watching.hasLeader()) this.#leaderSeenMs = nowMs
    if (nowMs - this.#leaderSeenMs >= LEADERLESS_MS) {
      this.#leaderSeenMs = nowMs
      const message = `watch ended: this member has had no leader for ${LEADERLESS_MS} ms`
      this.#endWatches(new BalsaError('NO_LEADER', message, { hint: 'Watch another member.' }))
    }
    for (const session of this.#sessions) session.sweep(nowMs)
  }

  #endWatches(error: BalsaError): void {
    for (const session of this.#sessions) session.endWatches(error)
  }
}

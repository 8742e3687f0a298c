import { BalsaError, type Clock, type Crc32, type Dialer, type ErrorCode, formatId, type Random } from '@balsa/raft'
import type {
  Attempt,
  AttemptHandlers,
  StoreAnswer,
  StoreBackend,
  StoreRequest,
  WatchAttempt,
  WatchHandlers,
  WatchRequest,
  Welcome,
} from '@balsa/kv'
import { changes } from './admin.js'
import { ConnectionPool } from './connection-pool.js'
import { commandBytes, ServerConnection, type Unnumbered } from './connection.js'
import { LeaderFinder } from './leader-finder.js'
import type { LoginMemory } from './login.js'

export interface ClusterBackendOptions {
  readonly endpoints: readonly string[]
  readonly login: LoginMemory
  readonly dialer: Dialer
  readonly clock: Clock
  readonly random: Random
  readonly crc32: Crc32
  readonly connectTimeoutMs: number
  readonly attemptTimeoutMs: number
}

/** Refusals that every member would repeat for ever. */
const FINAL: ReadonlySet<ErrorCode> = new Set([
  'INVALID',
  'TOO_LARGE',
  'TOO_MANY_OPERATIONS',
  'LEASES_OFF',
  'COMPACTED',
  'PERMISSION_DENIED',
  'UNAUTHENTICATED',
])
/** The member is the right one to ask, only not now. */
const LATER: ReadonlySet<ErrorCode> = new Set(['OVERLOADED', 'MEMBERSHIP_PENDING'])
/** What the leader says of a change, and would say again. */
const FINAL_FOR_CHANGES: ReadonlySet<ErrorCode> = new Set([
  'MEMBER_EXISTS',
  'MEMBER_UNKNOWN',
  'MEMBER_REMOVED',
  'QUORUM_AT_RISK',
  'TRANSFER_FAILED',
])
/** Bytes that may wait to be sent on one connection. */
const MAX_BUFFERED_BYTES = 16 * 1024 * 1024
/** Longer than any call waits: a change is asked for once, because asked for again it would be another one. */
const NEVER_AGAIN_MS = 24 * 3_600_000
/** A connection without any progress for so many attempt time-outs, while answers are awaited, is given up: its other end may be gone. */
const DEAD_AFTER_TIMEOUTS = 3
/** A member answers every request within five seconds, if only that its time is over: at the default this is a little longer. */
const LOST_AFTER_TIMEOUTS = 12
/** A thin line takes so much of a command: it is not repeated earlier, nor given up. 4 Mbit/s. */
const LEAST_BYTES_PER_MS = 512
/** A client in use asks so often who the members are. */
const LEARN_EVERY_MS = 30_000

/** A cluster over the network: a connection to each member that is needed, and the search for the leader. */
export class ClusterBackend implements StoreBackend {
  readonly #options: ClusterBackendOptions
  readonly #finder: LeaderFinder
  readonly #connections: ConnectionPool<ServerConnection>
  /** Cluster that the first welcome named; members of another one are refused, so that no write ever lands in the wrong place. */
  #clusterId: number | null = null
  #closed = false
  /** When a member last said who the others are, or was asked. */
  #learnedMs: number

  constructor(options: ClusterBackendOptions) {
    this.#options = options
    this.#learnedMs = options.clock.now()
    this.#connections = new ConnectionPool((endpoint, onClosed) => this.#open(endpoint, onClosed))
    this.#finder = new LeaderFinder(options.endpoints, options.random)
  }

  /** Configured members and those that hints have named. */
  get endpoints(): readonly string[] {
    return this.#finder.known
  }

  attempt(request: StoreRequest, handlers: AttemptHandlers): Attempt {
    const pinned = request.type === 'status' ? request.endpoint : null
    const endpoint = pinned ?? this.#finder.target
    const connection = this.#connections.to(endpoint)
    // A stale read succeeds anywhere: it says nothing about who leads.
    const provesLeader = request.type === 'write' || request.type === 'admin' || (isRead(request) && request.consistency !== 'stale')
    const isChange = request.type === 'admin' && changes(request.admin)
    const sent = connection.request(unnumbered(request), {
      onAnswer: (answer) => {
        if (provesLeader) this.#finder.succeeded(endpoint)
        this.#learn(answer)
        handlers.onAnswer(answer)
        if (provesLeader) this.#refresh(connection)
      },
      onError: (error) => handlers.onError(error, this.#retryAfterMs(endpoint, error, pinned !== null, isChange)),
    })
    // Not before the request was handed over: that itself counts as progress when nothing else was under way.
    const beganMs = this.#options.clock.now()
    const leaving = { own: commandBytes(request), all: connection.commandBytes }
    const silent = (): number | null => {
      if (isChange) return NEVER_AGAIN_MS
      const isWorkedOn = this.#options.clock.now() - sent.workingMs() < this.#options.attemptTimeoutMs
      return isWorkedOn ? null : this.#silent(connection, Math.max(beganMs, sent.workingMs()), leaving)
    }
    return { cancel: () => sent.cancel(), silent }
  }

  /** What a member says of the others: a client outlives the members that it was told of. */
  #learn(answer: StoreAnswer): void {
    if (answer.type === 'status') this.#finder.learn(answer.status.members.map(({ clientAddress }) => clientAddress))
    else if (answer.type === 'admin' && answer.admin.type === 'members') {
      this.#finder.learn(answer.admin.view.members.map(({ clientAddress }) => clientAddress))
    } else return
    this.#learnedMs = this.#options.clock.now()
  }

  /** Clusters change while they serve. Asked only by clients that are in use, and seldom. */
  #refresh(connection: ServerConnection): void {
    const nowMs = this.#options.clock.now()
    if (this.#closed || nowMs - this.#learnedMs < LEARN_EVERY_MS) return
    this.#learnedMs = nowMs
    connection.request({ type: 'status' }, { onAnswer: (answer) => this.#learn(answer), onError: () => undefined })
  }

  watch(request: WatchRequest, credit: number, handlers: WatchHandlers): WatchAttempt {
    const endpoint = this.#finder.target
    const connection = this.#connections.to(endpoint)
    const { clock } = this.#options
    let heardMs = clock.now()
    const sent = connection.watch(request, credit, {
      onEvents: (watched) => {
        heardMs = clock.now()
        handlers.onEvents(watched)
      },
      onError: (error) => handlers.onError(error, this.#retryAfterMs(endpoint, error, false, false)),
    })
    const silent = (): number => {
      // A watch is silent for long: that others were answered in the first moments of it says nothing.
      const sinceMs = Math.max(heardMs, clock.now() - this.#options.attemptTimeoutMs)
      return this.#silent(connection, sinceMs, { own: 0, all: 0 }) ?? 0
    }
    return { ...sent, silent }
  }

  async close(): Promise<void> {
    this.#closed = true
    this.#connections.close('the client was closed')
  }

  #open(endpoint: string, onClosed: () => void): ServerConnection {
    const { dialer, clock, crc32, connectTimeoutMs, login } = this.#options
    const onWelcome = (welcome: Welcome): void => this.#check(endpoint, welcome)
    return new ServerConnection({
      endpoint,
      dialer,
      clock,
      crc32,
      connectTimeoutMs,
      maxBufferedBytes: MAX_BUFFERED_BYTES,
      onWelcome,
      onClosed,
      credentials: (challenge) => login.credentials(endpoint, challenge),
      onLogin: (token) => login.learn(token),
      onVoid: (token) => login.forget(token),
    })
  }

  #check(endpoint: string, welcome: Welcome): void {
    this.#clusterId ??= welcome.clusterId
    if (welcome.clusterId === this.#clusterId) {
      this.#finder.heard(endpoint, welcome.leaderAddress)
      return
    }
    throw new BalsaError(
      'CLUSTER_MISMATCH',
      `${endpoint} belongs to cluster ${formatId(welcome.clusterId)}, this client talks to ${formatId(this.#clusterId)}`,
      {
        hint: 'Remove this endpoint from the client’s list.',
      },
    )
  }

  #retryAfterMs(endpoint: string, error: BalsaError, pinned: boolean, isChange: boolean): number | null {
    if (this.#closed || FINAL.has(error.code)) return null
    // A change whose outcome is unknown is not repeated: the second attempt could not be told from another change.
    if (isChange && (error.family !== 'refused' || FINAL_FOR_CHANGES.has(error.code))) return null
    const nowMs = this.#options.clock.now()
    if (error.code === 'TRANSFER_IN_PROGRESS' && !pinned) return this.#finder.transferring(nowMs)
    if (pinned || LATER.has(error.code)) return this.#finder.later()
    return this.#finder.failed(endpoint, error.leaderAddress, nowMs)
  }

  /** `leaving`: bytes of the request, and of all that had to leave by then. */
  #silent(connection: ServerConnection, beganMs: number, leaving: { readonly own: number; readonly all: number }): number | null {
    const { clock, attemptTimeoutMs } = this.#options
    const nowMs = clock.now()
    if (connection.isPasswordChecked) return null
    const unheardMs = nowMs - connection.lastProgressMs
    // Over a thin line a repetition would be in its own way.
    const isAnswering = unheardMs < attemptTimeoutMs
    const leavesForMs = (isAnswering ? leaving.all : leaving.own) / LEAST_BYTES_PER_MS
    if (!connection.closed && ((isAnswering && connection.isReceiving) || nowMs - beganMs < leavesForMs)) return null
    // Others are answered there, so this one stands in a line. Repetitions would make that longer, and so more of them, without an end.
    if (isAnswering && connection.lastProgressMs > beganMs && !connection.closed)
      return connection.endpoint === this.#finder.target && nowMs - beganMs < LOST_AFTER_TIMEOUTS * attemptTimeoutMs ? null : 0
    const deadAfterMs = DEAD_AFTER_TIMEOUTS * attemptTimeoutMs + connection.commandBytes / LEAST_BYTES_PER_MS
    if (unheardMs >= deadAfterMs) connection.close('nothing was answered for too long')
    return this.#finder.failed(connection.endpoint, undefined, nowMs)
  }
}

const isRead = (request: StoreRequest): request is StoreRequest & { readonly type: 'get' | 'query' } =>
  request.type === 'get' || request.type === 'query'

function unnumbered(request: StoreRequest): Unnumbered {
  return request.type === 'status' ? { type: 'status' } : request
}

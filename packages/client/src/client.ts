import type { CallOptions, MemberStatus } from '@balsa/kv'
import { SessionStore, type SessionStoreOptions } from '@balsa/kv/internal'
import { BalsaError, type Clock, type Crc32, type Random } from '@balsa/raft'
import { type Dialer, guardedBy } from '@balsa/raft/internal'
import { Admin, changes } from './admin.js'
import { clientMetrics, STATUS_DEADLINE_MS } from './client-metrics.js'
import { ClusterBackend, type ClusterBackendOptions } from './cluster-backend.js'
import { type Login, LoginMemory } from './login.js'

export interface ClientOptions extends SessionStoreOptions {
  /** Client addresses of one or more members, for example `127.0.0.1:2379`. The client discovers the other members. */
  readonly endpoints: readonly string[]
  /** Credentials for a cluster with authentication. Default: none. */
  readonly login?: Login | null
  /** Whether the endpoints are peer ports, at which `dialer` authenticates with the cluster's secret. Default false. */
  readonly atPeerPorts?: boolean
  readonly dialer: Dialer
  readonly clock: Clock
  readonly random: Random
  readonly crc32: Crc32
  /** A call that gets no response for this long is also sent to another member. Default 500 ms. */
  readonly attemptTimeoutMs?: number
  /** The time limit for connecting, including the handshake. Default 5000 ms. */
  readonly connectTimeoutMs?: number
  /** Called once when attempts have failed for ten seconds, with each member's reason. Default: no warning. */
  readonly warn?: ((message: string) => void) | undefined
}

/** Options of {@link Client.status}. */
export interface StatusOptions extends CallOptions {
  /** The address of the member to query. Default: the member that the client currently uses. */
  readonly endpoint?: string
}

/** The default attempt timeout is a little longer than the cluster needs to replace a dead leader. */
const DEFAULT_ATTEMPT_TIMEOUT_MS = 500
/** As long as a member waits. Clients arrive in bursts, and one that gives up sooner only adds a handshake to the member's queue. */
const DEFAULT_CONNECT_TIMEOUT_MS = 5000

/** Applies the defaults. Throws INVALID. */
export function backendOptions(options: ClientOptions): ClusterBackendOptions {
  const attemptTimeoutMs = options.attemptTimeoutMs ?? DEFAULT_ATTEMPT_TIMEOUT_MS
  const connectTimeoutMs = options.connectTimeoutMs ?? DEFAULT_CONNECT_TIMEOUT_MS
  if (!(attemptTimeoutMs > 0 && connectTimeoutMs > 0))
    throw new BalsaError('INVALID', 'attemptTimeoutMs and connectTimeoutMs must be greater than 0')
  return { ...options, login: new LoginMemory(options.login ?? null), connectTimeoutMs, attemptTimeoutMs }
}

/** A store on a remote cluster. It finds the leader, fails over and retries by itself. Create one with `connect`. */
export class Client extends SessionStore {
  /** Membership, leadership transfer and alarms. */
  readonly admin: Admin
  readonly #backend: ClusterBackend

  private constructor(backend: ClusterBackend, options: ClientOptions) {
    super(backend, { ...options, attemptTimeoutMs: options.attemptTimeoutMs ?? DEFAULT_ATTEMPT_TIMEOUT_MS })
    this.#backend = backend
    this.admin = new Admin((admin, call) => this.ask({ type: 'admin', admin }, call, changes(admin)))
  }

  /**
   * Creates a client that connects on its first call.
   * @throws INVALID for bad options.
   */
  static open(options: ClientOptions): Client {
    return guardedBy(options.clock, new Client(new ClusterBackend(backendOptions(options)), options))
  }

  /** The configured endpoints, followed by those learned from members. */
  get endpoints(): readonly string[] {
    return this.#backend.endpoints
  }

  /**
   * Returns one member's view of itself and the cluster. It needs no quorum and may be out of date.
   * @throws DEADLINE if the member does not respond; CLUSTER_MISMATCH if it belongs to another cluster.
   * @example
   * const { role, version, clusterVersion } = await client.status()
   */
  async status(options: StatusOptions = {}): Promise<MemberStatus> {
    const answer = await this.ask({ type: 'status', endpoint: options.endpoint ?? null }, options)
    if (answer.type !== 'status') throw new BalsaError('MALFORMED', `status was answered with ${answer.type}`)
    return answer.status
  }

  /** Returns whether this client reaches a member and a leader, in the Prometheus text format. Never rejects. */
  async metrics(): Promise<string> {
    return clientMetrics(await this.status({ deadlineMs: STATUS_DEADLINE_MS }).catch(() => null))
  }
}

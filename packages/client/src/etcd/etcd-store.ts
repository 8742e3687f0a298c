import type { CallOptions } from '@balsa/kv'
import { SessionStore, type SessionStoreOptions } from '@balsa/kv/internal'
import { guardedBy } from '@balsa/raft/internal'
import type { GrpcChannelOptions } from '../grpc/grpc-channel.js'
import { EtcdBackend } from './etcd-backend.js'
import { EtcdClient } from './etcd-client.js'

export interface EtcdStoreOptions extends Omit<SessionStoreOptions, 'sessionTtlMs'>, GrpcChannelOptions {}

/** A read that gets no response for this long is also sent to another member. */
const DEFAULT_ATTEMPT_TIMEOUT_MS = 1000

/**
 * A store over the etcd v3 API, on etcd or Balsa. It differs from the native client in these ways:
 * - A write whose response is lost is not retried, and rejects with OUTCOME_UNKNOWN.
 * - `maxStaleMs` rejects with UNSUPPORTED, and lease reads with LEASES_OFF.
 * - `append` and `increment` are compare-and-swap loops.
 * - `revokeLease` counts the keys just before it revokes the lease.
 */
export class EtcdStore extends SessionStore {
  /** Raw etcd RPCs over the same connections. */
  readonly client: EtcdClient

  private constructor(client: EtcdClient, options: EtcdStoreOptions) {
    const attemptTimeoutMs = options.attemptTimeoutMs ?? DEFAULT_ATTEMPT_TIMEOUT_MS
    super(new EtcdBackend(client, options.clock), { ...options, attemptTimeoutMs })
    this.client = client
  }

  /**
   * Creates a store that connects on its first call.
   * @throws INVALID for bad options.
   */
  static open(options: EtcdStoreOptions): EtcdStore {
    return guardedBy(options.clock, new EtcdStore(EtcdClient.open(options), options))
  }

  /** The endpoints that the store connects to. */
  get endpoints(): readonly string[] {
    return this.client.channel.endpoints
  }

  /**
   * Resolves when a member has responded.
   * @throws DEADLINE, ABORTED, UNAUTHENTICATED.
   */
  async reached(options: CallOptions = {}): Promise<void> {
    await this.ask({ type: 'status', endpoint: null }, options)
  }
}

import { NodeClock, NodeRandom } from '@balsa/host'
import type { MemberDetail } from '@balsa/kv'
import {
  DEFAULT_DEADLINE_MS,
  CachingBackend,
  LocalBackend,
  type LocalMember,
  SessionStore,
  type SessionStoreOptions,
  type StoreBackend,
} from '@balsa/kv/internal'
import { DEFAULT_TXN_OPERATIONS, drawIncarnationToken, Incarnation, type LockLedger } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { NODE_JOB_PORTS } from '../jobs/job-ports.js'
import type { ManagementRequest } from './management.js'
import type { BackupInfo, ManagementOptions, MembershipCalls, StoreStatus } from './management-types.js'
import { backupRequest, membershipCalls } from './membership-calls.js'
import type { OpenStoreOptions } from './store-options.js'

/** The member behind a store, on this thread or another. */
export interface MemberHandle extends Required<LocalMember> {
  /** Default: the member's only opening. */
  readonly incarnation?: Incarnation
  /** Set for a single node on disk. */
  readonly lockLedger?: LockLedger
  /** Set for a shared store. Says what its requests are waiting for. */
  obstacle?(): BalsaError | undefined
  manage(request: ManagementRequest): Promise<unknown>
}

/** The cluster behind the store of an instance that is not a member. */
interface ClusterHandle extends Pick<MemberHandle, 'stopped' | 'manage'> {
  readonly backend: StoreBackend
}

function backendOf(
  member: MemberHandle,
  { members }: Partial<OpenStoreOptions>,
  ports: ConstructorParameters<typeof LocalBackend>[1],
): StoreBackend {
  if (member.obstacle === undefined) return members === undefined ? new LocalBackend(member, ports) : new CachingBackend(member, ports)
  return Object.defineProperty(new CachingBackend(member, ports), 'obstacle', { get: () => member.obstacle?.() })
}

/** The store that `openStore` returns: the key/value API, plus calls to manage this instance's cluster. */
export class ManagedStore extends SessionStore implements MembershipCalls {
  /** Resolves when this instance has stopped: to null after `close()`, otherwise to the fatal error. Never rejects. */
  readonly stopped: Promise<BalsaError | null>
  /** Whether `clientIfUnlisted` has made this instance a client instead of a member. */
  readonly isClient: boolean
  readonly #member: MemberHandle | ClusterHandle
  readonly #deadlineMs: number
  readonly #membership: MembershipCalls
  #end: BalsaError | null = null

  /** @internal */
  constructor(
    member: MemberHandle | ClusterHandle,
    options: Partial<OpenStoreOptions>,
    session: Pick<SessionStoreOptions, 'clock' | 'mirrorClock' | 'sessionTtlMs' | 'jobs'> = { clock: new NodeClock() },
    warn?: (message: string) => void,
  ) {
    const { deadlineMs = DEFAULT_DEADLINE_MS, maxTxnOperations = DEFAULT_TXN_OPERATIONS } = options
    const ports = { ...session, random: new NodeRandom() }
    const name = options.id ?? ''
    const own: Partial<MemberHandle> = member
    const { incarnation = new Incarnation(drawIncarnationToken(ports.random), name), lockLedger } = own
    super('backend' in member ? member.backend : backendOf(member, options, { ...ports, warn }), {
      jobs: { ...NODE_JOB_PORTS, member: name, incarnation },
      lockLedger,
      ...ports,
      deadlineMs,
      strictOrder: options.strictOrder ?? false,
      maxTxnOperations,
    })
    this.isClient = 'backend' in member
    this.#member = member
    this.#deadlineMs = deadlineMs
    this.#membership = membershipCalls({ deadlineMs, isClustered: options.members !== undefined }, (request) => this.#manage(request))
    this.stopped = member.stopped
    void member.stopped.then((error) => (this.#end = error ?? new BalsaError('STOPPED', 'the store is closed')))
  }

  /**
   * Returns this instance's view of the cluster. Needs no quorum.
   * @example
   * const { ready, leader, members } = await store.status()
   */
  status(): Promise<StoreStatus> {
    return this.#manage({ type: 'status', timeoutMs: this.#deadlineMs })
  }

  /** Returns this instance's metrics in the Prometheus text format. Needs no quorum and no client port. */
  metrics(): Promise<string> {
    return this.#manage({ type: 'metrics', timeoutMs: this.#deadlineMs })
  }

  members(options: ManagementOptions = {}): Promise<readonly MemberDetail[]> {
    return this.#membership.members(options)
  }

  addMember(name: string, address: string, options: ManagementOptions & { readonly learner?: boolean } = {}): Promise<void> {
    return this.#membership.addMember(name, address, options)
  }

  promoteMember(name: string, options: ManagementOptions = {}): Promise<void> {
    return this.#membership.promoteMember(name, options)
  }

  removeMember(name: string, options: ManagementOptions & { readonly force?: boolean } = {}): Promise<void> {
    return this.#membership.removeMember(name, options)
  }

  replaceMember(name: string, options: ManagementOptions & { readonly address?: string } = {}): Promise<void> {
    return this.#membership.replaceMember(name, options)
  }

  transferLeadership(name?: string, options: ManagementOptions = {}): Promise<void> {
    return this.#membership.transferLeadership(name, options)
  }

  /**
   * Writes a backup for `balsactl snapshot restore` while the store keeps serving. It holds every write acknowledged before the
   * call. With `stale` it holds what this instance has, and needs no quorum. An existing file is replaced atomically.
   * @throws BalsaError DEADLINE without a quorum, UNAVAILABLE if the file cannot be written, or CORRUPT.
   * @example
   * const { revision } = await store.backup('./balsa.snapshot')
   */
  async backup(path: string, options: ManagementOptions & { readonly stale?: boolean } = {}): Promise<BackupInfo> {
    return this.#manage(backupRequest(path, options, this.#deadlineMs))
  }

  async #manage<Result>(request: ManagementRequest): Promise<Result> {
    if (this.#end !== null) throw this.#end
    return (await this.#member.manage(request)) as Result
  }
}

import { NodeClock, NodeRandom } from '@balsa/host'
import {
  DEFAULT_TXN_OPERATIONS,
  LocalBackend,
  type LocalMember,
  type MemberDetail,
  type MemberStatus,
  type MemberSummary,
  SessionStore,
  type SessionStoreOptions,
} from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import { NODE_JOB_PORTS } from '../jobs/job-ports.js'
import type { ManagementRequest } from './management.js'
import { backupRequest, type MembershipCalls, membershipCalls } from './membership-calls.js'
import type { OpenStoreOptions } from './store-options.js'

/** One instance's view of itself and the cluster. */
export interface StoreStatus extends MemberStatus {
  /** Whether the instance knows a leader and has caught up. */
  readonly ready: boolean
  /** One line that explains `ready`. */
  readonly reason: string
  /** The name of the Raft leader; null while there is none. */
  readonly leader: string | null
  readonly clusterVersion: number
  readonly maxClusterVersion: number
  /** Every member of the cluster, and whether this instance is connected to it. */
  readonly members: readonly (MemberSummary & { readonly connected: boolean })[]
}

/** Describes a backup file that was written. */
export interface BackupInfo {
  /** The path of the file. */
  readonly path: string
  /** The backup holds every write up to this revision. */
  readonly revision: number
  /** The size of the file. */
  readonly bytes: number
  /** The checksum that `balsactl snapshot status` prints, in hexadecimal. */
  readonly sha256: string
}

/** Options of the calls that manage the cluster. */
export interface ManagementOptions {
  /** How long to wait for the leader, in ms. Default: the store's `deadlineMs`. */
  readonly deadlineMs?: number
}

/** The member behind a store, on this thread or another. */
export interface MemberHandle extends Required<LocalMember> {
  manage(request: ManagementRequest): Promise<unknown>
}

const DEFAULT_DEADLINE_MS = 10_000

/** What `openStore` returns: the key/value store, and the management of the cluster that this instance is a member of. */
export class ManagedStore extends SessionStore {
  /** Resolves when this instance's member has stopped: to null after `close()`, otherwise to the fatal error. Never rejects. */
  readonly stopped: Promise<BalsaError | null>
  readonly #member: MemberHandle
  readonly #deadlineMs: number
  readonly #membership: MembershipCalls
  #end: BalsaError | null = null

  /** @internal */
  constructor(
    member: MemberHandle,
    options: Partial<OpenStoreOptions>,
    session: Pick<SessionStoreOptions, 'clock' | 'mirrorClock' | 'sessionTtlMs' | 'jobs'> = { clock: new NodeClock() },
  ) {
    const { deadlineMs = DEFAULT_DEADLINE_MS, maxTxnOperations = DEFAULT_TXN_OPERATIONS } = options
    const ports = { ...session, random: new NodeRandom() }
    super(new LocalBackend(member, ports), { jobs: NODE_JOB_PORTS, ...ports, deadlineMs, maxTxnOperations })
    this.#member = member
    this.#deadlineMs = deadlineMs
    this.#membership = membershipCalls({ deadlineMs, isClustered: options.members !== undefined }, (request) => this.#manage(request))
    this.stopped = member.stopped
    void member.stopped.then((error) => (this.#end = error ?? new BalsaError('STOPPED', 'the store is closed')))
  }

  /**
   * This instance's own view. Needs no quorum.
   * @example
   * const { ready, leader, members } = await store.status()
   */
  status(): Promise<StoreStatus> {
    return this.#manage({ type: 'status', timeoutMs: this.#deadlineMs })
  }

  /**
   * All members as the leader sees them, with health and replication lag.
   * @throws BalsaError NO_LEADER or UNAVAILABLE without a quorum.
   */
  members(options: ManagementOptions = {}): Promise<readonly MemberDetail[]> {
    return this.#membership.members(options)
  }

  /**
   * Adds a member with the peer address `host:port`. It becomes a voter once it runs and has caught up, unless `learner` is set.
   * @throws BalsaError MEMBER_EXISTS, INVALID or NO_LEADER. After OUTCOME_UNKNOWN, `members()` shows what happened.
   * @example
   * await store.addMember('d', 'host4:7001') // then open the store on host4, with d listed in members
   */
  addMember(name: string, address: string, options: ManagementOptions & { readonly learner?: boolean } = {}): Promise<void> {
    return this.#membership.addMember(name, address, options)
  }

  /**
   * Makes a learner a voter.
   * @throws BalsaError MEMBER_UNKNOWN, or UNAVAILABLE while the learner lags.
   */
  promoteMember(name: string, options: ManagementOptions = {}): Promise<void> {
    return this.#membership.promoteMember(name, options)
  }

  /**
   * Removes a member. If it is running, its store stops with REMOVED.
   * @throws BalsaError MEMBER_UNKNOWN, or QUORUM_AT_RISK (unless `force` is set) if too few of the remaining voters are alive.
   */
  removeMember(name: string, options: ManagementOptions & { readonly force?: boolean } = {}): Promise<void> {
    return this.#membership.removeMember(name, options)
  }

  /**
   * Lets a member that has lost its data return under the same name with an empty directory, optionally at another `address`.
   * @throws BalsaError MEMBER_UNKNOWN, or INVALID for a learner.
   */
  replaceMember(name: string, options: ManagementOptions & { readonly address?: string } = {}): Promise<void> {
    return this.#membership.replaceMember(name, options)
  }

  /**
   * Moves the Raft leadership to the named voter, or to the most up-to-date one. It does not affect `lead` or locks.
   * @throws BalsaError MEMBER_UNKNOWN, INVALID (not a voter) or TRANSFER_FAILED.
   */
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

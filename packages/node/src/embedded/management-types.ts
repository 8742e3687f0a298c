import type { MemberDetail, MemberStatus, MemberSummary } from '@balsa/kv'

/** One instance's view of itself and the cluster. */
export interface StoreStatus extends MemberStatus {
  /** Whether the instance knows a leader and has caught up. */
  readonly ready: boolean
  /** A one-line explanation of why the instance is or is not ready. */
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

/** The membership calls that `openStore`, `replicate` and `Replica.open` share. */
export interface MembershipCalls {
  /**
   * All members as the leader sees them, with health and replication lag.
   * @throws BalsaError NO_LEADER or UNAVAILABLE without a quorum.
   */
  members(options?: ManagementOptions): Promise<readonly MemberDetail[]>

  /**
   * Adds a member with the peer address `host:port`. It becomes a voter once it runs and has caught up, unless `learner` is set.
   * @throws BalsaError MEMBER_EXISTS, INVALID or NO_LEADER. After OUTCOME_UNKNOWN, `members()` shows what happened.
   * @example
   * await store.addMember('d', 'host4:7001') // then open the store on host4, with d listed in members
   */
  addMember(name: string, address: string, options?: ManagementOptions & { readonly learner?: boolean }): Promise<void>

  /**
   * Makes a learner a voter.
   * @throws BalsaError MEMBER_UNKNOWN, or UNAVAILABLE while the learner lags.
   */
  promoteMember(name: string, options?: ManagementOptions): Promise<void>

  /**
   * Removes a member. If it is running, its store stops with REMOVED.
   * @throws BalsaError MEMBER_UNKNOWN, or QUORUM_AT_RISK (unless `force` is set) if too few of the remaining voters are alive.
   */
  removeMember(name: string, options?: ManagementOptions & { readonly force?: boolean }): Promise<void>

  /**
   * Lets a member that has lost its data return under the same name with an empty directory, optionally at another `address`.
   * @throws BalsaError MEMBER_UNKNOWN.
   */
  replaceMember(name: string, options?: ManagementOptions & { readonly address?: string }): Promise<void>

  /**
   * Moves the Raft leadership to the named voter, or to the most up-to-date one. It does not affect `lead` or locks.
   * @throws BalsaError MEMBER_UNKNOWN, INVALID (not a voter) or TRANSFER_FAILED.
   */
  transferLeadership(name?: string, options?: ManagementOptions): Promise<void>
}

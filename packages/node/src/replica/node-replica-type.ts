import type {
  AgedAnswer,
  CallOptions,
  ChangeOptions,
  LogIndex,
  MemberId,
  MembershipChange,
  MembershipChanged,
  Proposed,
  ProposeOptions,
  ReadOptions,
  Replica,
  WaitCondition,
} from '@balsa/raft'
import type { BackupInfo } from '../embedded/management-types.js'
import type { OperatingCalls } from './operating-options.js'

/** A call's time limit, under either name. */
interface TimeLimit {
  /** How long the call may wait, in ms. */
  readonly timeoutMs?: number
  /** An alias of `timeoutMs`. */
  readonly deadlineMs?: number
}

/** The replica that `Replica.open` returns: the portable one, with membership calls by name, backups and metrics. */
export interface NodeReplica<Result = unknown, Query = unknown, Answer = unknown> extends Replica<Result, Query, Answer>, OperatingCalls {
  /**
   * Writes the state machine's snapshot to a file for `balsactl snapshot restore`, while the member keeps serving. It holds every write
   * that was acknowledged before the call. With `stale` it holds what this member has applied, and needs no majority. The time limit,
   * 10 s by default, covers only the wait before the copy.
   * @throws DEADLINE without a majority, TOO_STALE, UNAVAILABLE if the file or the snapshot fails, INVALID, STOPPED.
   */
  backup(path: string, options?: TimeLimit & { readonly stale?: boolean }): Promise<BackupInfo>
  /** Transfers leadership to the voter with this name, on any member, and returns its id. */
  transferLeadership(name: string, options?: TimeLimit): Promise<MemberId>
  /** Transfers leadership to `target`, or to the most up-to-date voter, and returns the new leader. Only the leader accepts this form. */
  transferLeadership(target?: MemberId | null, options?: CallOptions & TimeLimit): Promise<MemberId>
  /**
   * The current id of the member with this name, in this member's configuration. During a replacement, that of the new member.
   * @throws MEMBER_UNKNOWN.
   */
  idOf(name: string): MemberId
  /** Calls the handler that another member has registered with `handlePeerCalls`. `to` is that member's name or id. */
  callPeer(to: MemberId | string, method: string, request: Uint8Array, options?: CallOptions & TimeLimit): Promise<Uint8Array>

  // The remaining calls are inherited with their documentation, and only gain the other name of their time limit.
  /** @inheritDoc */
  propose(command: Uint8Array, options?: ProposeOptions & TimeLimit): Promise<Proposed<Result>>
  /** @inheritDoc */
  read(query: Query, options?: ReadOptions & TimeLimit): Promise<Answer>
  /** @inheritDoc */
  readWithAge(query: Query, options?: ReadOptions & TimeLimit): Promise<AgedAnswer<Answer>>
  /** @inheritDoc */
  readIndex(options?: CallOptions & TimeLimit): Promise<LogIndex>
  /** @inheritDoc */
  waitFor(condition: WaitCondition, options?: CallOptions & TimeLimit): Promise<void>
  /** @inheritDoc */
  changeMembership(changes: readonly MembershipChange[], options?: ChangeOptions & TimeLimit): Promise<MembershipChanged>
  /** @inheritDoc */
  members(options?: TimeLimit): ReturnType<OperatingCalls['members']>
  /** @inheritDoc */
  addMember(name: string, address: string, options?: TimeLimit & { readonly learner?: boolean }): Promise<void>
  /** @inheritDoc */
  promoteMember(name: string, options?: TimeLimit): Promise<void>
  /** @inheritDoc */
  removeMember(name: string, options?: TimeLimit & { readonly force?: boolean }): Promise<void>
  /** @inheritDoc */
  replaceMember(name: string, options?: TimeLimit & { readonly address?: string }): Promise<void>
}

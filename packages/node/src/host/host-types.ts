import type { MemberDetail } from '@balsa/kv'
import type { BalsaError } from '@balsa/raft'
import type { GroupEvent, GroupInfo } from '@balsa/raft/internal'
import type { OpenReplicaOptions } from '../node-replica.js'
import type { NodeReplica } from '../replica/node-replica-type.js'
import type { MachineFactory } from '../replica/user-machine.js'
import type { GroupClient, GroupClientOptions } from './client-types.js'
import type { ClusterReport } from './report/report-types.js'

export type { GroupEvent, GroupInfo }

/** What a host passes to `stateMachine`. */
export interface GroupContext {
  /** The name of the group. It may be any text, so do not use it as a path. */
  readonly name: string
  /** A directory for this state machine's files. It exists, and the host deletes it when the group is deleted or moved away. */
  readonly directory: string
}

/** Options of `Host.open`. Those that it shares with `Replica.open` apply to the host's port and directory, or to each of its groups. */
export interface HostOptions<Result = unknown, Query = unknown, Answer = unknown>
  extends Omit<OpenReplicaOptions<Result, Query, Answer>, 'stateMachine' | 'members'> {
  /** The initial hosts, as a map from name to `host:port`, the same on each of them. With `joinAs`, any current hosts will do. */
  readonly hosts: Readonly<Record<string, string>>
  /**
   * The most groups that may be placed on this host. Default 2,000, or fewer if the process lacks four file descriptors and 1 MiB of heap
   * for each. Groups that it has already still open.
   */
  readonly maxGroups?: number
  /**
   * How many members a group gets that is created on this host without `hosts`. They go to the least loaded hosts that are up, in
   * different zones. Default: one on every host.
   */
  readonly replicas?: number
  /** The name of this host's rack or availability zone. The hosts spread each group that they place over as many zones as they can. */
  readonly zone?: string
  /** Creates the state machine of one group, and may be async. If it throws, only that group fails. */
  readonly stateMachine: (group: GroupContext) => ReturnType<MachineFactory<Result, Query, Answer>>
}

/** One of the hosts. */
export interface HostDetail extends MemberDetail {
  /** The zone that the host has declared. */
  readonly zone: string | null
  /** Whether `drain` has closed it to new groups. */
  readonly isDrained: boolean
}

/** The time limit of a call of a {@link Host}. */
export interface HostCallOptions {
  /** How long the call may wait, in ms. Default 30,000. */
  readonly timeoutMs?: number
}

/**
 * Runs many Raft groups on one port and in one directory. Calls that change groups work on any host, and need a majority of the hosts.
 * After OUTCOME_UNKNOWN, a change that was recorded still finishes.
 */
export interface Host<Result = unknown, Query = unknown, Answer = unknown> extends AsyncDisposable {
  /** Resolves when the host has released everything: with null after `close`, or with the error that stopped it. */
  readonly closed: Promise<BalsaError | null>
  /**
   * Resolves once this host has a current list, and each group in which it votes has opened, has failed or has no majority. After a
   * lost disk, it waits until each new copy votes, unless most of that group's hosts are down. Later calls resolve at once, until the
   * host closes.
   * @throws DEADLINE, STOPPED.
   */
  ready(options?: HostCallOptions): Promise<void>
  /**
   * Calls `listener` for each such event of a group on this host, until the result is disposed. Add it right after `Host.open` to miss
   * none. A former leader may learn late that it has lost the lead, so two hosts can both believe that they have it.
   * @throws INVALID.
   */
  on<Type extends GroupEvent['type']>(type: Type, listener: (event: Extract<GroupEvent, { readonly type: Type }>) => void): Disposable
  /**
   * Creates a group with a member on each of `hosts`, by default on `replicas` hosts, or on every host that has joined. If this host is
   * one, it resolves when the group serves.
   * @throws GROUP_EXISTS, MEMBER_UNKNOWN, NO_SPACE (a host has `maxGroups` or is drained, or there are too few), INVALID, DEADLINE,
   * STOPPED, OUTCOME_UNKNOWN.
   */
  create(name: string, options?: HostCallOptions & { readonly hosts?: readonly string[] }): Promise<void>
  /**
   * Returns this host's member of a group. Call it for each request, because a move or a restore closes the earlier member.
   * It waits while a new member copies the group. Unlike those of a lone replica, its linearizable reads wait for a leader.
   * @throws GROUP_UNKNOWN, GROUP_ELSEWHERE, DEADLINE, or STOPPED with the error that stopped the member as its `cause`.
   */
  group(name: string, options?: HostCallOptions): Promise<NodeReplica<Result, Query, Answer>>
  /**
   * Returns the calls of a group, which work whether or not this host has a member of it. You can keep it for as long as the group exists.
   * @throws INVALID.
   */
  client(name: string, versions?: GroupClientOptions): GroupClient<Result, Query, Answer>
  /** Lists all groups by name, with their state on this host. With `stale` it needs no majority, and may lack recent changes. */
  list(options?: HostCallOptions & { readonly stale?: boolean }): Promise<GroupInfo[]>
  /**
   * Asks every host about its members, and returns each group's state, leader, lag and size, or only those of `group`. It needs no
   * majority. A host that does not respond within 5 s, or half of the time limit, is reported as `unreachable`.
   * @throws GROUP_UNKNOWN, DEADLINE (no majority confirms that `group` is unknown), INVALID, STOPPED.
   */
  report(options?: HostCallOptions & { readonly group?: string }): Promise<ClusterReport>
  /**
   * Replaces the group's member on `from`, which may be down, with a new one on `to`, which may be the same host. The group keeps serving.
   * If `to` has a member already and the group has four, six or so on, it only removes the one on `from`.
   * @throws ABORTED, with the `cause` if the new member has failed. GROUP_UNKNOWN, MEMBER_UNKNOWN, MEMBER_EXISTS, MEMBERSHIP_PENDING,
   * NO_SPACE, DEADLINE, STOPPED, OUTCOME_UNKNOWN.
   */
  move(name: string, options: HostCallOptions & { readonly from: string; readonly to: string }): Promise<void>
  /**
   * Adds or removes members until the group has `replicas`. The hosts choose which, and the group keeps serving.
   * @throws ABORTED, with the `cause` if a new member has failed. GROUP_UNKNOWN, MEMBERSHIP_PENDING, NO_SPACE, INVALID,
   * FEATURE_UNAVAILABLE, DEADLINE, STOPPED, OUTCOME_UNKNOWN.
   */
  resize(name: string, options: HostCallOptions & { readonly replicas: number }): Promise<void>
  /**
   * Closes a host to new groups, and moves its groups to others, four at a time. The host may be down. If a target fails or goes down,
   * the group goes to another. The drain continues after OUTCOME_UNKNOWN, and you can call it again to wait.
   * @throws ABORTED if no other host can take some groups, which then stay. MEMBER_UNKNOWN, FEATURE_UNAVAILABLE, DEADLINE, STOPPED,
   * OUTCOME_UNKNOWN.
   */
  drain(name: string, options?: HostCallOptions): Promise<void>
  /** Ends a drain, and lets the host take groups again. Moves that have begun still end, and no group moves back before `rebalance`. */
  undrain(name: string, options?: HostCallOptions): Promise<void>
  /**
   * Moves groups, four at a time, until each is spread over the zones and the hosts that are up have about as many. It also moves groups
   * that were created with `hosts`. It continues after OUTCOME_UNKNOWN, and you can call it again to wait.
   * @throws ABORTED if a group has failed on a host, which then got no more. FEATURE_UNAVAILABLE, DEADLINE, STOPPED, OUTCOME_UNKNOWN.
   */
  rebalance(options?: HostCallOptions): Promise<void>
  /**
   * Creates the group from a file of `backup`, and deletes any group of that name once a state machine has read the file. To replace a
   * group with another group's backup, name that one in `from`. `hosts` must include this host, and defaults to the hosts of the replaced
   * group, or as for `create`. The time limit does not cover reading the file.
   * @throws INVALID, GROUP_ELSEWHERE, MEMBER_UNKNOWN, NO_SPACE, DISK_FULL, IO_ERROR, DEADLINE, STOPPED, OUTCOME_UNKNOWN.
   */
  restore(
    name: string,
    path: string,
    options?: HostCallOptions & { readonly hosts?: readonly string[]; readonly from?: string },
  ): Promise<void>
  /**
   * Deletes a group and its files on all hosts. A host that is down does so when it returns. The name is free at once.
   * @throws GROUP_UNKNOWN, DEADLINE, STOPPED, OUTCOME_UNKNOWN.
   */
  delete(name: string, options?: HostCallOptions): Promise<void>
  /** Lists the hosts, as `members` does for a replica. */
  hosts(options?: HostCallOptions): Promise<readonly HostDetail[]>
  /** Admits a host, which then opens with `joinAs`. It gets no group until one is created there or moved there. */
  addHost(name: string, address: string, options?: HostCallOptions): Promise<void>
  /** Removes a host, which then stops with REMOVED. Throws INVALID while a group has a member there. */
  removeHost(name: string, options?: HostCallOptions): Promise<void>
  /**
   * The metrics of all groups in the Prometheus text format, with the label `group`. The series of the list of groups have no label, nor
   * has the count of the proposals through `client`.
   */
  metrics(): Promise<string>
  /**
   * Hands over the leadership of each group, and closes everything. It logs and leaves a state machine that is still busy after 10 s,
   * but waits for one that is opening.
   */
  close(): Promise<void>
}

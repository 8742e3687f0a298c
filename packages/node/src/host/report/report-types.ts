import type { ErrorCode } from '@balsa/raft'
import type { GroupInfo } from '@balsa/raft/internal'

/** A `BalsaError` of another host, as plain data. */
export interface ReportedError {
  /** The error's code. */
  readonly code: ErrorCode
  /** What has happened. */
  readonly message: string
  /** What to do about it. */
  readonly hint: string | null
}

/** One member of a group, as its own host reports it. A number is null if the member does not run, or its host has not responded. */
export interface MemberReport {
  /** The name of its host. */
  readonly host: string
  /**
   * As in `list`, or one of these:
   *
   * - `stalled`: its disk hangs, or it takes over a second to apply what it knows to be committed.
   * - `behind`: it knows a leader, but after two seconds still lacks entries that another member has reported as committed.
   * - `disk-full`, `no-descriptors`: its storage waits for disk space, or for a file descriptor.
   * - `unreachable`, `too-old`: its host has sent no report.
   */
  readonly state:
    | 'opening'
    | 'running'
    | 'stalled'
    | 'behind'
    | 'disk-full'
    | 'no-descriptors'
    | 'no-majority'
    | 'closed'
    | 'failed'
    | 'unreachable'
    | 'too-old'
  /** Whether a move or a resize is adding or removing it. */
  readonly change: 'joining' | 'leaving' | null
  /** The host that leads, if this member knows it. */
  readonly leader: string | null
  /** Its Raft term. */
  readonly term: number | null
  /** The highest log index that its state machine has applied. */
  readonly appliedIndex: number | null
  /** How many entries another member has reported as committed beyond `appliedIndex`. */
  readonly lag: number | null
  /** The size of the files in `directory`. */
  readonly bytes: number | null
  /** Its directory on its host. The log is in `raft`, and the state machine's files are in `machine`. */
  readonly directory: string | null
  /** Why it has failed, what it lacks, whom it needs for a majority, or why its host has sent no report. */
  readonly error: ReportedError | null
}

/** A group, as its members report it. */
export interface GroupReport extends Pick<GroupInfo, 'name' | 'id' | 'hosts'> {
  /**
   * - `healthy`: every member runs, and follows the leader.
   * - `changing`: the same, apart from members that a move or a resize is opening or closing.
   * - `degraded`: it has a leader, but a member does not work.
   * - `unavailable`: no member knows a leader.
   * - `unknown`: the answer depends on a host that is `too-old`.
   */
  readonly state: 'healthy' | 'changing' | 'degraded' | 'unavailable' | 'unknown'
  /** The host that leads, according to the member with the highest term that knows one. */
  readonly leader: string | null
  /** The highest `lag` of a member. */
  readonly lag: number | null
  /** The size of the largest copy. */
  readonly bytes: number | null
  /** Its members, including those that are joining or leaving. */
  readonly members: readonly MemberReport[]
}

/** One of the hosts. */
export interface HostReport {
  /** The host's name. */
  readonly name: string
  /** The `host:port` at which the others reach it. */
  readonly address: string
  /** `too-old` means that it runs a release before 0.12.0, which sends no reports. */
  readonly state: 'up' | 'unreachable' | 'too-old'
  /** False from `addHost` until it has run and caught up. */
  readonly hasJoined: boolean
  /** The zone that it has declared. */
  readonly zone: string | null
  /** Whether `drain` has closed it to new groups. */
  readonly isDrained: boolean
  /** The free space on its disk, if it is known. */
  readonly freeBytes: number | null
  /** Why it is not `up`. */
  readonly error: ReportedError | null
}

/** What `report` returns. It is plain data. */
export interface ClusterReport {
  /** The host that has asked the others. */
  readonly reportedBy: string
  /** False if the hosts have no majority. The list of hosts and groups may then lack recent changes. */
  readonly isCurrent: boolean
  /** The hosts, by name. */
  readonly hosts: readonly HostReport[]
  /** The groups, by name. */
  readonly groups: readonly GroupReport[]
}

import type { Role } from '../core/effects.js'
import type { Configuration, LogIndex, MemberId, Term } from '../base/types.js'
import type { ConsensusCore, PeerProgress } from './consensus-core.js'

/** The leader's view of replication to one peer. */
export interface PeerReplication extends PeerProgress {
  /** The number of entries that this peer is not known to have on disk. */
  readonly lag: number
  /** Present while the peer reports that its disk is stalled. */
  readonly stalled?: true
}

/** A point-in-time view of this member and its cluster. */
export interface ReplicaStatus {
  /** Whether the replica runs, or how it stopped. */
  readonly state: 'running' | 'closing' | 'closed' | 'failed'
  /** This member's id. */
  readonly id: MemberId
  /** This member's Raft role. A leader that has stopped is a `follower`. */
  readonly role: Role
  /** This member's Raft term. */
  readonly term: Term
  /** The leader's id, or null if this member knows no leader. */
  readonly leaderId: MemberId | null
  /** The highest log index that this member knows to be committed. */
  readonly commitIndex: LogIndex
  /** The highest log index that the state machine has applied. */
  readonly appliedIndex: LogIndex
  /** Present above 1: the `machineVersion` that this member's applied state requires. */
  readonly machineVersion?: number
  /** The index of the first entry in the log. */
  readonly firstIndex: LogIndex
  /** The index of the last entry in the log. */
  readonly lastIndex: LogIndex
  /** The last log index that the newest snapshot covers, or 0 without one. */
  readonly snapshotIndex: LogIndex
  /** The active membership. */
  readonly configuration: Configuration
  /** The replication progress of each peer. Empty unless this member leads. */
  readonly peers: readonly PeerReplication[]
  /** Bytes of log that a snapshot taken now would free. */
  readonly logBytes: number
  /** The number of commands that wait for their result. */
  readonly pendingProposals: number
  /** The number of reads that wait. */
  readonly pendingReads: number
  /** The number of malformed or misaddressed peer messages since startup. */
  readonly droppedMessages: number
  /** Present from the first stored chunk of a snapshot until it is restored: how many of its bytes this member has. */
  readonly receivedBytes?: number
  /** Present if this member knows which members an election is waiting for: their names, and why. */
  readonly noLeaderReason?: string
  /** Present while this member's disk is stalled. */
  readonly stalled?: true
  /** Present if this member has stepped down because its entries did not reach the others, until its network works again: the cause. */
  readonly networkFault?: string
}

export function explainNoLeader({ awaitedVoters = [], configuration }: ConsensusCore): Pick<ReplicaStatus, 'noLeaderReason'> {
  const names = configuration.members.filter(({ id }) => awaitedVoters.includes(id)).map(({ name, address }) => `${name} (${address})`)
  const why = 'a witness has entries that this member lacks, or still follows a leader there'
  return names.length === 0 ? {} : { noLeaderReason: `waiting for ${names.join(' or ')}, because ${why}` }
}

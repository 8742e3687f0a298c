import type { Role } from '../core/effects.js'
import type { Configuration, LogIndex, MemberId, Term } from '../types.js'
import type { PeerProgress } from './consensus-core.js'

export interface PeerReplication extends PeerProgress {
  /** Entries that this peer is not known to have on disk. */
  readonly lag: number
  /** Present while the peer reports that its disk is stalled. */
  readonly stalled?: true
}

/** How this member sees itself and the cluster, at one moment. */
export interface ReplicaStatus {
  readonly state: 'running' | 'closing' | 'closed' | 'failed'
  readonly id: MemberId
  readonly role: Role
  readonly term: Term
  readonly leaderId: MemberId | null
  readonly commitIndex: LogIndex
  /** Everything up to here is in the state machine. */
  readonly appliedIndex: LogIndex
  readonly firstIndex: LogIndex
  readonly lastIndex: LogIndex
  /** 0 when there is no snapshot. */
  readonly snapshotIndex: LogIndex
  readonly configuration: Configuration
  /** Empty unless this member leads. */
  readonly peers: readonly PeerReplication[]
  /** Bytes of log that a snapshot taken now would free. */
  readonly logBytes: number
  readonly pendingProposals: number
  readonly pendingReads: number
  /** Messages of peers that were malformed or not for this member, since the start. */
  readonly droppedMessages: number
  /** Present while this member's disk is stalled. */
  readonly stalled?: true
}

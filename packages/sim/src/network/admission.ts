import type { IncarnationTable } from '@balsa/raft/internal'

/** Why a peer refuses a member: it was removed, or its disk has changed since the peer first connected to it. */
export type PeerRejection = 'REMOVED' | 'DISK_REPLACED'

/** One incarnation's end of the simulated peer handshake. The host package's peer-acceptor.ts is the TCP equivalent. */
export interface Admission {
  readonly incarnation: number
  /** This member's cluster id. Messages between different clusters are refused. */
  readonly clusterId?: number
  /** Called when this member refuses a member of another cluster. */
  foreign?(from: number, clusterId: number): void
  readonly peerIncarnations: IncarnationTable
  /** Called when this member accepts a peer with this disk incarnation. */
  accepted(from: number, incarnation: number): void
  /** Called when a peer refuses this member. */
  refused(why: PeerRejection): void
}

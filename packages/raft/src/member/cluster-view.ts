/** A member's response to the probe of a starting peer. */
import type { IncarnationTable } from '../log/incarnation-table.js'
import type { ReplicaStatus } from '../replica/replica.js'
import type { Configuration, Member, MemberId } from '../base/types.js'

export interface ListedMember extends Member {
  /** `voter`, `learner` or `witness`. */
  readonly role: string
  /** Whether the responder has seen a data directory of this member. A client port does not say. */
  readonly met?: boolean | undefined
}

/** What the responder also says in its hellos. */
interface ResponderIds {
  /** A hash of the cluster token that the responder states. Omitted if it states none. */
  readonly tokenId?: number | undefined
  /** The random id of the responder's process. */
  readonly processId?: number | undefined
}

export interface ClusterView extends ResponderIds {
  readonly clusterId: number
  /** The responder. */
  readonly memberId: MemberId
  /** A `StateKind`, possibly of a later release. */
  readonly kind: string
  /** Whether the responder has seen an election. Until then, its member list may be a mistake that is about to be corrected. */
  readonly established: boolean
  readonly members: readonly ListedMember[]
  /** Whether the responder stops if it finds another cluster for its member list. */
  readonly yields?: boolean
  /** The entries (see `entryOf`) that the responder does not dial, because its cluster may be a copy. Omitted if there are none. */
  readonly former?: readonly string[] | undefined
}

/** Whether both sides state a cluster token, and not the same one. */
export const areOtherTokens = (ours: number | undefined, theirs: number | undefined): boolean =>
  ours !== undefined && theirs !== undefined && ours !== theirs

export const entryOf = ({ id, address }: Pick<Member, 'id' | 'address'>): string => `${id} ${address}`

export type PeerState =
  /** `isUnresolved`: the host name has no address, perhaps not yet. */
  | { readonly type: 'unreachable'; readonly reason: string; readonly isUnresolved?: true }
  /** The responder is opening a directory (`hasData` true), waiting to join (false) or being repaired. */
  | ({ readonly type: 'starting'; readonly hasData?: boolean } & ResponderIds)
  /** The responder's directory is empty, and it would bootstrap this cluster. */
  | { readonly type: 'undecided'; readonly clusterId: number }
  | ({ readonly type: 'running' } & ClusterView)

/** Whether the probed address leads to the member with this id. */
export const respondsAs = ({ id, state }: { readonly id: MemberId; readonly state: PeerState | null }): boolean =>
  state?.type === 'running' && state.memberId === id

export const describePeer = ({ name, address }: Pick<Member, 'name' | 'address'>): string =>
  name === '' ? address : `${name} (${address})`

export function roleOf({ witnesses, learners }: Configuration, id: MemberId): 'voter' | 'learner' | 'witness' {
  if (witnesses.includes(id)) return 'witness'
  return learners.includes(id) ? 'learner' : 'voter'
}

export function viewOf(clusterId: number, kind: string, { id, term, configuration }: ReplicaStatus, peers: IncarnationTable): ClusterView {
  const members = configuration.members.map((member) => ({
    ...member,
    role: roleOf(configuration, member.id),
    met: peers.known(member.id) !== null,
  }))
  return { clusterId, memberId: id, kind, established: term > 0, members }
}

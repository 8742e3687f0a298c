import type { MembershipRole, MemberStatus, MemberSummary } from '@balsa/kv'
import type { KvStats } from '@balsa/machine/internal'
import { type Configuration, formatId, type MemberId, type ReplicaStatus } from '@balsa/raft'
import { roleOf, type Divergence } from '@balsa/raft/internal'
import type { Readiness } from './readiness.js'

export interface StatusParts {
  readonly clusterId: number
  readonly name: string
  readonly version: string
  /** This member's advertised client address. */
  readonly clientAddress: string
  /** The client address that another member has announced; empty if none. Null also hides the one in the configuration. */
  readonly peerClientAddress: (id: MemberId) => string | null
  readonly replica: ReplicaStatus
  readonly store: KvStats
}

/** Returns a member's client address. The announced address wins, because the bootstrap configuration is older and often has none. */
const clientAddressOf = (configuration: Configuration, id: MemberId, parts: StatusParts): string => {
  if (id === parts.replica.id) return parts.clientAddress
  const announced = parts.peerClientAddress(id)
  if (announced === null) return ''
  return announced || (configuration.members.find((member) => member.id === id)?.clientAddress ?? '')
}

/** Returns a member's role. A witness that is still catching up counts as a witness, and a voter being removed counts as a voter. */
export const kindOf: (configuration: Configuration, id: MemberId) => MembershipRole = roleOf

export function memberStatus(parts: StatusParts): MemberStatus {
  const { replica, store } = parts
  const { configuration } = replica
  const members = configuration.members.map(
    (member): MemberSummary => ({
      id: member.id,
      name: member.name,
      address: member.address,
      clientAddress: clientAddressOf(configuration, member.id, parts),
      role: kindOf(configuration, member.id),
    }),
  )
  return {
    clusterId: parts.clusterId,
    memberId: replica.id,
    // Prefer the name in the configuration, because a member can be renamed while it runs.
    name: members.find(({ id }) => id === replica.id)?.name || parts.name,
    version: parts.version,
    role: replica.role,
    term: replica.term,
    leaderId: replica.leaderId,
    leaderAddress: replica.leaderId === null ? '' : clientAddressOf(configuration, replica.leaderId, parts),
    commitIndex: replica.commitIndex,
    appliedIndex: replica.appliedIndex,
    firstIndex: replica.firstIndex,
    lastIndex: replica.lastIndex,
    snapshotIndex: replica.snapshotIndex,
    logBytes: replica.logBytes,
    revision: store.revision,
    keys: store.keys,
    dataBytes: store.dataBytes,
    sessions: store.sessions,
    stateHash: store.stateHash,
    stateHashIndex: store.appliedIndex,
    members,
  }
}

/** The body of `/status`: ids in hexadecimal, plus details of this member. */
export function statusJson(
  status: MemberStatus,
  readiness: Readiness,
  replica: ReplicaStatus,
  uptimeMs: number,
  divergence: Divergence | null = null,
): object {
  return {
    ...status,
    clusterId: formatId(status.clusterId),
    memberId: formatId(status.memberId),
    leaderId: status.leaderId === null ? null : formatId(status.leaderId),
    members: status.members.map((member) => ({ ...member, id: formatId(member.id) })),
    ready: readiness.ready,
    reason: readiness.reason,
    divergence: divergence === null ? null : { ...divergence, members: divergence.members.map(formatId) },
    uptimeMs: Math.round(uptimeMs),
    pendingProposals: replica.pendingProposals,
    pendingReads: replica.pendingReads,
    peers: replica.peers.map((peer) => ({ ...peer, id: formatId(peer.id) })),
  }
}

/**
 * Decides which of two clusters with the same member list stops. Two clusters arise when empty members bootstrap without having heard from
 * a node that has data, or when two nodes have data.
 *
 * - A cluster is provisional while its voters are not a majority of the list. Each listed member is in only one cluster, so at least one
 *   of the two is provisional. Its members stop when they find the other cluster.
 * - If neither is provisional, as after a removal, a cluster stops if the other lists its member as a learner that it has never met.
 * - A member that was recovered after a lost quorum has removed the others, so it is not provisional. It stops if it finds a cluster that
 *   has never seen its directory, but not if it finds the cluster that it was recovered from.
 *
 * Only a response from a listed address counts. The other cluster must also list this member by name and address, so that an unrelated
 * cluster cannot stop it. That last check is skipped for a single node that is growing into a cluster.
 */
import type { Configuration, Identity, MemberId } from '../base/types.js'
import type { Peer } from './bootstrap-decision.js'
import type { ClusterView, ListedMember } from './cluster-view.js'
import { growthChanges } from './growth.js'
import type { Discovery, ListedPeer, MemberPorts } from './options.js'

export type RivalPorts = Pick<MemberPorts, 'identity' | 'name' | 'members' | 'growth'> & {
  readonly discovery: Pick<Discovery, 'peers' | 'addresses' | 'sameAddress'>
}

export interface OwnCluster {
  readonly configuration: Configuration
  /** Whether this member has seen an election. */
  readonly established: boolean
  hasMet(id: MemberId): boolean
}

export type RivalVerdict =
  /** `peers` are the listed members that are known to be in the other cluster. */
  | { readonly type: 'rival'; readonly peers: readonly ListedPeer[] }
  /** This member has seen no election yet, and the cluster of `peer` expects it to join under `id`. */
  | { readonly type: 'invited'; readonly peer: ListedPeer; readonly id: MemberId }

type Running = ListedPeer & { readonly state: ClusterView }

const namesOf = (peers: readonly ListedPeer[]): ReadonlySet<string> => new Set(peers.map(({ name }) => name))

/** Whether this cluster's voters are at most half of the configured member list. Always false after a removal, which outdates the list. */
export function isProvisional({ identity, discovery }: RivalPorts, { members, voters, removed }: Configuration): boolean {
  const listed = namesOf(discovery.peers)
  const voting = members.filter(({ id, name }) => voters.includes(id) && (id === identity.memberId || listed.has(name)))
  return voters.length > 0 && removed.length === 0 && 2 * voting.length <= listed.size + 1
}

/** Whether this member is the only voter and other members were removed, as after the `recover` command. */
export const isLastVoter = ({ identity }: RivalPorts, { voters, removed }: Configuration): boolean =>
  removed.length > 0 && voters.length === 1 && voters.includes(identity.memberId)

/** Whether this member is a single node that no listed member has joined as a voter yet. */
export const isGrowing = (ports: RivalPorts, configuration: Configuration): boolean =>
  ports.growth !== undefined && isProvisional(ports, configuration) && configuration.voters.every((id) => id === ports.identity.memberId)

/** The listed peers that may be in another cluster. None, once the cluster is complete. */
export function peersToProbe(ports: RivalPorts, ownCluster: OwnCluster): readonly ListedPeer[] {
  const { configuration, established } = ownCluster
  const { peers } = ports.discovery
  if (!established || isProvisional(ports, configuration) || isLastVoter(ports, configuration)) return peers
  const unmet = configuration.members.filter(({ id }) => configuration.voters.includes(id) && !ownCluster.hasMet(id))
  return peers.filter(({ name }) => unmet.some((member) => member.name === name))
}

/** Whether `view` comes from a different single node. All single nodes share a cluster id and member id, so only the names differ. */
export const isOtherSingleNode = ({ memberId }: Identity, name: string, view: ClusterView): boolean =>
  view.members.some((member) => member.id === memberId && member.name !== name)

function isOtherCluster(ports: RivalPorts, configuration: Configuration, view: ClusterView): boolean {
  if (view.clusterId !== ports.identity.clusterId) return true
  if (growthChanges(ports, configuration).length > 0) return isOtherSingleNode(ports.identity, ports.name, view)
  // Compare only listed names: a lagging learner still has the single node's former name, which is not in the list.
  const listed = new Set([ports.name, ...namesOf(ports.discovery.peers)])
  const ours = configuration.members.filter(({ name }) => listed.has(name))
  return view.members.some(({ id, name }) => listed.has(name) && ours.some((own) => own.id === id && own.name !== name))
}

function entryIn({ name, discovery: { addresses, sameAddress = Object.is } }: RivalPorts, view: ClusterView): ListedMember | undefined {
  return view.members.findLast((member) => member.name === name && addresses.some((own) => sameAddress(own, member.address)))
}

export function verdictOf(ports: RivalPorts, ownCluster: OwnCluster, peers: readonly Peer[]): RivalVerdict | null {
  const { configuration } = ownCluster
  const others = peers.flatMap(({ state, ...peer }) =>
    state?.type === 'running' && isOtherCluster(ports, configuration, state) ? [{ ...peer, state }] : [],
  )
  const established = others.filter(({ state }) => state.established)
  if (isGrowing(ports, configuration)) {
    // Members that have held no election can still join this cluster, so they are rivals only if they are a majority.
    const isMajority = 2 * namesOf(others).size > namesOf(ports.discovery.peers).size + 1
    return rivalVerdict(ports, isMajority ? others : established)
  }
  const expecting = established.flatMap((peer) => {
    const entry = entryIn(ports, peer.state)
    // Skip a cluster that has seen this member's directory (`met`): the member was recovered from it.
    return entry?.met === false ? [{ ...peer, entry }] : []
  })
  const inviting = expecting.filter(({ entry }) => entry.role === 'learner')
  if (!ownCluster.established) return inviting[0] === undefined ? null : { type: 'invited', peer: inviting[0], id: inviting[0].entry.id }
  if (isLastVoter(ports, configuration)) return rivalVerdict(ports, expecting)
  return rivalVerdict(ports, isProvisional(ports, configuration) ? expecting : inviting.filter(({ state }) => state.yields !== true))
}

function rivalVerdict({ discovery }: RivalPorts, rivals: readonly Running[]): RivalVerdict | null {
  if (rivals.length === 0) return null
  const met = rivals.flatMap(({ state }) => state.members.filter((member) => member.met === true))
  const isRival = ({ name, address }: ListedPeer): boolean =>
    [...rivals, ...met].some((other) => other.name === name && other.address === address)
  return { type: 'rival', peers: discovery.peers.filter(isRival) }
}

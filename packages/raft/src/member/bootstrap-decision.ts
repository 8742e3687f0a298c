/** Decides from the responses of its peers whether a member without data bootstraps a cluster, joins one, waits or gives up. */
import { BalsaError } from '@balsa/util/internal'
import { formatId, type Identity, type Member, type MemberId } from '../base/types.js'
import { diskReplaced, removed } from './advice.js'
import { areOtherTokens, type ClusterView, describePeer, entryOf, type ListedMember, type PeerState } from './cluster-view.js'
import { describeKind, type StateKind } from './directory-kind.js'

export interface StartingPoint extends Identity {
  /** The initial configuration; empty for a member that joins. */
  readonly members: readonly Member[]
}

export interface StartPlan {
  readonly kind: StateKind
  readonly directory: string
  readonly name: string
  /** This member's peer addresses, the advertised one first. */
  readonly addresses: readonly string[]
  /** Whether two strings name the same address. Default: string equality. */
  readonly sameAddress?: (a: string, b: string) => boolean
  /** The starting point derived from the options alone. If it has no members, this member expects to be added under its id. */
  readonly initial: StartingPoint
  /** A hash of the cluster token that this member states, if any. */
  readonly tokenId?: number | undefined
  /** If true, the member only joins an existing cluster and never bootstraps one. */
  readonly joins: boolean
  /**
   * How long to wait for a majority before starting from `initial` anyway; Infinity for never. Starting is harmless: a minority elects no
   * leader, and until the directory has seen an election, every startup makes this decision again.
   */
  readonly aloneAfterMs: number
  /** How long a majority waits for the remaining members before it bootstraps, in case one has data. Default: Infinity. */
  readonly waitForAllMs?: number
  /**
   * Set for `replaceLostDisk`: an unused id, under which the member starts if it may have run before. Such a member bootstraps only with
   * all its peers, whatever the waits above, because a silent peer may hold the only copy of the data.
   */
  readonly replacementId?: MemberId | undefined
}

export interface Peer extends Pick<Member, 'name' | 'address'> {
  /** The result of the latest probe. Null until the first probe has finished. */
  readonly state: PeerState | null
}

/** The caller acts on `outcome` only once it has been unchanged for `afterMs`, as a peer may soon start or see a membership change. */
export interface Decision {
  readonly outcome: StartingPoint | BalsaError
  readonly afterMs: number
  /** A longer wait than `afterMs`, for the members in `unheard`. It can be deferred. */
  readonly waitForAllMs?: number
  /** Describes what the member is waiting for, for logs and errors. */
  readonly reason: string
  /** The members that are missing if a new cluster is bootstrapped now. */
  readonly unheard?: readonly Peer[]
  /** Set if the member starts before the wait for all members is over. It must stay silent until `decideDeferred` ends that wait. */
  readonly isDeferred?: true
}

export const SETTLE_MS = 3000

type Running = Peer & { readonly state: ClusterView }

const runningAmong = (peers: readonly Peer[]): readonly Running[] =>
  peers.flatMap(({ state, ...peer }) => (state?.type === 'running' ? [{ ...peer, state }] : []))

export function decide(given: StartPlan, peers: readonly Peer[]): Decision {
  const plan = given.replacementId === undefined ? given : { ...given, aloneAfterMs: Infinity, waitForAllMs: Infinity }
  if (peers.some(({ state }) => state === null)) return { ...withoutCluster(plan, peers), afterMs: Infinity }
  const running = runningAmong(peers)
  const refusal = refusalOfStrangers(plan, running)
  if (refusal !== null) return refusal
  const configured = running.filter(({ state }) => state.members.length > 0)
  const established = configured.filter(({ state }) => state.established)
  // An established cluster takes precedence over a bootstrap that has held no election.
  const informed = established.length > 0 ? established : configured.filter(({ state }) => state.clusterId === plan.initial.clusterId)
  const replacement = asReplacement(plan, peers, established)
  if (replacement !== null) return replacement
  const decision = informed[0] === undefined ? withoutCluster(plan, peers) : (asListed(plan, informed) ?? asUnlisted(plan, informed[0]))
  const bootstraps = !plan.joins && decision.outcome === plan.initial && established.length === 0
  return bootstraps ? waitingForAll(plan, peers, decision) : decision
}

/** Like `decide`, but defers the wait for all members: their program or script may be starting them in turn. */
export function decideOrDefer(plan: StartPlan, peers: readonly Peer[]): Decision {
  const decision = decide(plan, peers)
  const { outcome, afterMs, waitForAllMs, reason } = decision
  return waitForAllMs === undefined ? decision : { outcome, afterMs, reason, isDeferred: true }
}

/** Decides when a deferred wait for all members is over. */
export function decideDeferred(plan: StartPlan, peers: readonly Peer[]): Decision {
  const { initial: outcome } = plan
  // A member that may only join has said that it has no data, and waits for this one to run.
  const isHeard = (state: PeerState | null): boolean =>
    state?.type === 'starting' ? state.hasData === false : state !== null && 'clusterId' in state && state.clusterId === outcome.clusterId
  const unheard = peers.filter(({ state }) => !isHeard(state))
  const reason = waitsForAll(unheard)
  const established = runningAmong(peers).filter(({ state }) => state.established)
  if (unheard.length === 0 || established.some(({ state }) => state.clusterId === outcome.clusterId)) return { outcome, afterMs: 0, reason }
  const refusal = established.length > 0 ? decide(plan, peers) : null
  return refusal?.outcome instanceof BalsaError ? { ...refusal, reason } : { outcome, afterMs: Infinity, reason }
}

/** Refuses a list with the address of another kind of program, or of a cluster that states another token. */
function refusalOfStrangers({ kind, tokenId }: StartPlan, running: readonly Running[]): Decision | null {
  const otherKind = running.find(({ state }) => state.kind !== kind)
  if (otherKind !== undefined) {
    const reason = `${describePeer(otherKind)} runs ${describeKind(otherKind.state.kind)}, not ${describeKind(kind)}`
    return { outcome: new BalsaError('CONFIG', reason, { hint: 'Give each of them peer ports of its own.' }), afterMs: 0, reason }
  }
  // Until its first election, a peer's token may be a mistake that is about to be corrected.
  const otherToken = running.find(({ state }) => state.established && areOtherTokens(tokenId, state.tokenId))
  if (otherToken === undefined) return null
  const reason = `${describePeer(otherToken)} belongs to a cluster with another token`
  const hint = 'Correct that address in the member list, or give this member the same cluster token as the others.'
  return { outcome: new BalsaError('CONFIG', reason, { hint }), afterMs: 0, reason }
}

/** Delays a bootstrap while some members are missing. A running peer that has held no election counts as part of the same bootstrap. */
function waitingForAll(
  { initial, aloneAfterMs, waitForAllMs = Infinity, replacementId }: StartPlan,
  peers: readonly Peer[],
  decision: Decision,
): Decision {
  const agreeing = peers.filter(({ state }) => state !== null && 'clusterId' in state && state.clusterId === initial.clusterId)
  // Count names, because a member may be listed with several addresses.
  const present = new Set(agreeing.map(({ name }) => name))
  const unheard = peers.filter(({ name }) => !present.has(name))
  const opening = unheard.find(({ state }) => state?.type === 'starting' && state.hasData === true)
  if (opening !== undefined) return { ...decision, afterMs: Infinity, reason: `${describePeer(opening)} is opening its data directory` }
  if (unheard.length === 0) return decision
  if (replacementId !== undefined) return { ...decision, afterMs: Infinity, reason: waitsForAll(unheard) }
  const isMajority = present.size + 1 > new Set(unheard.map(({ name }) => name)).size
  // If no member may start alone, a running peer has already done the waiting. Waiting again could make it time out without a quorum.
  const hasPeerWaited = aloneAfterMs === Infinity && agreeing.some(({ state }) => state?.type === 'running')
  // Under the default a minority waits too: two minorities that have not heard each other could later connect, and elect a leader.
  if (waitForAllMs !== Infinity && (!isMajority || hasPeerWaited || waitForAllMs === 0)) return decision
  return { ...decision, waitForAllMs, reason: waitsForAll(unheard), unheard }
}

const waitsForAll = (unheard: readonly Peer[]): string =>
  `a new cluster waits for all members, in case one of them has data; missing ${listMissing(unheard, false)}`

type OwnPlace = Pick<StartPlan, 'name' | 'addresses' | 'sameAddress'>

const isOwnAddress = ({ addresses, sameAddress = Object.is }: OwnPlace, address: string): boolean =>
  addresses.some((own) => sameAddress(own, address))

/** Finds the entry with this member's name, or an unnamed one at its address. During a same-name replacement, returns the new entry. */
export function ownEntry(plan: StartPlan, { members }: ClusterView): ListedMember | undefined {
  const { name } = plan
  const isHere = ({ address }: Member): boolean => isOwnAddress(plan, address)
  const named = members.filter((member) => member.name === name)
  // A replacement is listed last and is not a voter yet. The role alone cannot identify it: an old and a new witness have the same role.
  const fresh = named.filter(({ role }) => role !== 'voter')
  // Fall back to the address, because etcd's API adds members without a name.
  return fresh.findLast(isHere) ?? fresh.at(-1) ?? named.at(-1) ?? members.find((member) => member.name === '' && isHere(member))
}

/** Whether the member responds at one of the listed addresses. */
const responds = (member: Member, { clusterId }: ClusterView, running: readonly Running[]): boolean =>
  running.some(({ state }) => state.clusterId === clusterId && state.memberId === member.id)

/**
 * Whether a majority of the view's voters responds at the listed addresses. Otherwise the view may come from one wrong address. Voters that
 * the list does not name, such as those added later, count only if they respond. `name` is the member without data.
 */
export function hasListedMajority(name: string, view: ClusterView, peers: readonly Peer[]): boolean {
  const running = runningAmong(peers)
  const isListed = (member: Member): boolean => peers.some((peer) => peer.name === member.name) || responds(member, view, running)
  const voters = view.members.filter((member) => member.role !== 'learner' && (member.name === name || isListed(member)))
  // Count names, because a witness and its replacement have the same role.
  const count = (members: readonly Member[]): number => new Set(members.map((member) => member.name)).size
  return 2 * count(voters.filter((member) => member.name !== name && responds(member, view, running))) > count(voters)
}

/**
 * Returns the voters that were added or moved after the list was written, which a member without data may need for a majority. Only a
 * cluster that has this member at its own address is followed, so one wrong address in the list still leads to no majority.
 */
export function votersBeyondList(own: OwnPlace, listed: readonly Peer[]): readonly Member[] {
  const { name, sameAddress = Object.is } = own
  const views = runningAmong(listed)
    .map(({ state }) => state)
    .filter(({ established, members }) => established && members.some((one) => one.name === name && isOwnAddress(own, one.address)))
  const isBeyond = (member: ListedMember): boolean =>
    member.role !== 'learner' &&
    member.name !== name &&
    !listed.some(({ address }) => sameAddress(address, member.address)) &&
    !views.some(({ former }) => former?.includes(entryOf(member)))
  const voters = views.flatMap(({ members }) => members).filter(isBeyond)
  return [...new Map(voters.map((member) => [entryOf(member), member])).values()]
}

/** Says why a member without data waits while `hasListedMajority` is false. */
export function needsMajority(name: string, { clusterId }: ClusterView, peers: readonly Peer[]): string {
  const present = runningAmong(peers).filter(({ state }) => state.clusterId === clusterId)
  const missing = listMissing(
    peers.filter((peer) => present.every((other) => other.name !== peer.name)),
    true,
  )
  return (
    `${name} has no data, and can replace itself only while a majority runs with its data at the listed addresses` +
    `${missing && `; missing ${missing}`}. Check the member list. ` +
    'If a majority has lost its data, keep the remaining directories and run balsactl recover'
  )
}

/** Decides for a member with `replaceLostDisk` that a cluster lists. Null if it has certainly never run under the listed id. */
function asReplacement(plan: StartPlan, peers: readonly Peer[], established: readonly Running[]): Decision | null {
  const { name, replacementId } = plan
  if (replacementId === undefined) return null
  // A list with a new address gives another cluster id, so recognize the cluster by its names.
  const views = established.flatMap(({ name: responder, state }) => {
    const own = ownEntry(plan, state)
    const isOurs = state.clusterId === plan.initial.clusterId || state.members.some((member) => member.name === responder)
    return own !== undefined && isOurs ? [{ ...state, own }] : []
  })
  const hasRun = views.some(({ own }) => own.met !== false)
  // A voter that has run and does not respond may be the only one that has met this member.
  const hasSilentVoter = (view: ClusterView): boolean =>
    view.members.some((one) => one.name !== name && one.met === true && one.role !== 'learner' && !responds(one, view, established))
  if (views[0] === undefined || !(hasRun || views.some(hasSilentVoter))) return null
  const confirmed = views.find((view) => hasListedMajority(name, view, peers))
  const outcome = { clusterId: (confirmed ?? views[0]).clusterId, memberId: replacementId, members: [] }
  if (confirmed === undefined) return { outcome, afterMs: Infinity, reason: needsMajority(name, views[0], peers) }
  return { outcome, afterMs: hasRun ? 0 : SETTLE_MS, reason: `${name} may have run before, with another data directory` }
}

function asListed(plan: StartPlan, running: readonly Running[]): Decision | null {
  const { initial } = plan
  const entries = running.flatMap(({ state }) => {
    const entry = ownEntry(plan, state)
    if (entry === undefined) return []
    // A voter that has never run is an initial member, not an added one. It needs the initial configuration, which no log entry holds.
    const isAdded = entry.role !== 'voter' || entry.met === true
    const isHere = entry.id === initial.memberId || isOwnAddress(plan, entry.address)
    const isOwn = plan.joins || state.clusterId === initial.clusterId || (isAdded && isHere)
    return isOwn ? [{ ...entry, clusterId: state.clusterId }] : []
  })
  const own = entries.find(({ role }) => role !== 'voter') ?? entries[0]
  if (own === undefined) return null
  const reason = `the cluster knows ${plan.name} with another data directory`
  if (entries.some(({ id, met }) => id === own.id && met === true))
    return {
      outcome: diskReplaced({ ...plan, id: own.id }, false),
      afterMs: plan.replacementId === undefined ? SETTLE_MS : Infinity,
      reason,
    }
  const isInitial = own.clusterId === initial.clusterId && own.id === initial.memberId
  const outcome = isInitial ? initial : { clusterId: own.clusterId, memberId: own.id, members: [] }
  // A joining member that is listed as a voter has probably lost its data. Wait, in case its replacement is about to be listed.
  return { outcome, afterMs: plan.joins && own.role === 'voter' && own.met === undefined ? SETTLE_MS : 0, reason }
}

function asUnlisted(plan: StartPlan, peer: Running): Decision {
  const { name, initial, joins, aloneAfterMs, addresses } = plan
  const { clusterId, members } = peer.state
  const listed = members.map(describePeer).join(', ')
  const cluster = `cluster ${formatId(clusterId)} of ${describePeer(peer)}`
  if (ownEntry(plan, peer.state) !== undefined) {
    const reason = `${cluster} was bootstrapped with other members or another token; it has ${listed}`
    const hint = 'Give this member the same member list and cluster token as the others.'
    return { outcome: new BalsaError('CONFIG', reason, { hint }), afterMs: SETTLE_MS, reason }
  }
  const reason = `${cluster} has no member ${name} yet, only ${listed}`
  const values = `('${name}', '${addresses[0]}')`
  const step =
    plan.kind === 'host'
      ? `call addHost${values} there, or run balsactl host add`
      : `call addMember${values} there, or run balsactl member add`
  const waiting = `${reason}; unless it is growing from a single node, ${step}`
  if (joins) return { outcome: { ...initial, clusterId, members: [] }, afterMs: aloneAfterMs, reason: waiting }
  const calls = plan.kind === 'host' ? 'addHost, or balsactl host add' : 'addMember, or balsactl member add'
  const hint = `Add this member to that cluster first (${calls}), or correct the member list.`
  const outcome = clusterId === initial.clusterId ? removed({ ...plan, id: initial.memberId }) : new BalsaError('CONFIG', reason, { hint })
  return { outcome, afterMs: Math.max(SETTLE_MS, aloneAfterMs), reason: waiting }
}

function listMissing(missing: readonly Peer[], joins: boolean): string {
  const why = (state: PeerState | null): string => {
    if (state === null || state.type === 'unreachable') return state?.reason ?? 'no response yet'
    if (state.type === 'running' && joins && state.established) return 'it is part of another cluster'
    return state.type === 'starting' || joins ? 'it is not part of a cluster yet' : 'it has other members or another clusterToken'
  }
  return missing.map((peer) => `${describePeer(peer)}: ${why(peer.state)}`).join('; ')
}

function withoutCluster({ initial: outcome, joins, aloneAfterMs }: StartPlan, peers: readonly Peer[]): Decision {
  const missing = peers.filter(({ state }) => joins || state?.type !== 'undecided' || state.clusterId !== outcome.clusterId)
  const isAlone = joins && peers.length === 0
  const cause = isAlone ? 'this member has no data, and no other member is listed' : `missing ${listMissing(missing, joins)}`
  const reason = `${joins ? 'no running cluster to join' : 'no quorum'}; ${cause}`
  if (joins) return { outcome, afterMs: aloneAfterMs, reason }
  if (missing.length === 0) return { outcome, afterMs: 0, reason }
  const isMajority = 2 * missing.length <= peers.length && missing.every(({ state }) => state?.type === 'unreachable')
  const isAnyStarting = missing.some(({ state }) => state?.type === 'starting')
  const afterMs = isMajority && aloneAfterMs > 0 ? SETTLE_MS : Math.max(aloneAfterMs, isAnyStarting ? SETTLE_MS : 0)
  return { outcome, afterMs, reason, unheard: missing }
}

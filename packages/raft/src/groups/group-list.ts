/**
 * The list of groups: the state machine of the Raft group that the hosts form. It records facts, and each host acts on them.
 *
 * Commands, results and the snapshot are JSON. Ids of groups and members are random, and never used again.
 *
 * The list's own `machineVersion` keeps newer commands out of the log until every host knows them.
 */
import { BalsaError, ByteWriter, type ErrorCode, unreachable } from '@balsa/util/internal'
import type { MemberId } from '../base/types.js'
import { hasRule, LATEST_VERSION } from '../base/version-rules.js'
import type { AppliedCommand, StateMachine } from '../ports/state-machine.js'
import type { ResultCodec } from '../replica/sessions/session-table.js'
import { findUneven, ranked } from './leader-order.js'
import type { HostedMember, ListedGroup, MoveFailure, Succession } from './listed-group.js'
import type { Declaration, Removal } from './listed-hosts.js'
import { type Candidate, chooseHosts, type Layout } from './placement.js'
import { type BegunMove, MAX_MOVES, type Relocation, type RelocationRequest, Relocations } from './relocations.js'

export type { HostedMember, ListedGroup, Succession }

/** The ids that the chosen hosts had in the list's own configuration. A name would not do, because a removed host's can be used again. */
interface Placed {
  readonly hostIds?: readonly MemberId[]
}

export type ListCommand = Placed & Change

type Change =
  | { readonly type: 'create'; readonly name: string; readonly id: number; readonly members: readonly HostedMember[] }
  | { readonly type: 'delete'; readonly name: string }
  /** Records the directory that a host has made for a member. */
  | { readonly type: 'claim'; readonly member: HostedMember }
  /**
   * Begins a move. `from` is the last member of its succession. If the group has a vote to spare, and one is on `member`'s host, that
   * one becomes the successor instead, and the group has one vote fewer.
   */
  | { readonly type: 'replace'; readonly name: string; readonly from: MemberId; readonly member: HostedMember }
  /** Ends a move: the group has committed a configuration in which this member votes in place of its predecessors. */
  | { readonly type: 'settle'; readonly name: string; readonly id: MemberId }
  /** A host is about to write a backup into this member's directory. `restore` or `abandon` follows. */
  | { readonly type: 'stage'; readonly member: HostedMember }
  | { readonly type: 'abandon'; readonly id: MemberId }
  /** Like `create`, but replaces any group of that name. The first member is the staged one. */
  | { readonly type: 'restore'; readonly name: string; readonly id: number; readonly members: readonly HostedMember[] }
  /** Like `restore`, but refused if there is a group of that name. */
  | { readonly type: 'restoreNew'; readonly name: string; readonly id: number; readonly members: readonly HostedMember[] }
  /** The host has deleted this retired member's directory, or was removed. */
  | { readonly type: 'forget'; readonly id: MemberId }
  /** Refused if a group has a member on the host. Afterwards, none can be placed there. */
  | { readonly type: 'beginRemoval'; readonly removal: Removal }
  | { readonly type: 'cancelRemoval'; readonly id: number }
  | { readonly type: 'declare'; readonly declaration: Declaration }
  /**
   * The target of a move has stopped, or is given up. Unless it has its vote already, the group's leader removes it, and `revert` follows.
   * A member that a resize is adding begins to leave.
   */
  | { readonly type: 'fail'; readonly name: string; readonly failure: MoveFailure }
  /** Ends a move: the group has committed a configuration in which `kept` votes, and its successors up to `id` can never be added. */
  | { readonly type: 'revert'; readonly name: string; readonly id: MemberId; readonly kept: MemberId }
  /** Changes the preferred leaders of some groups, so that they are spread more evenly. */
  | { readonly type: 'spread' }
  /** Like `create`, but the list chooses a host for each of the members. */
  | {
      readonly type: 'place'
      readonly name: string
      readonly id: number
      readonly memberIds: readonly MemberId[]
      readonly candidates: readonly (Candidate & Required<Placed>)[]
    }
  /** Begins a drain or a rebalance. From then on, no group can be placed on a drained host. */
  | { readonly type: 'beginRelocation'; readonly request: RelocationRequest }
  /** Like `replace`, for the drain or rebalance with this id. Does nothing if that has ended, or has enough moves in flight. */
  | { readonly type: 'relocate'; readonly id: number; readonly name: string; readonly from: MemberId; readonly member: HostedMember }
  | { readonly type: 'limitRelocation'; readonly id: number; readonly lastGroups: readonly string[] }
  | { readonly type: 'endRelocation'; readonly id: number; readonly problem: string | null }
  | { readonly type: 'undrain'; readonly host: string }
  /** Begins to add or remove members of the group with this id. `size` is the number of its members that the caller has seen. */
  | {
      readonly type: 'resize'
      readonly name: string
      readonly id: number
      readonly size: number
      readonly added: readonly HostedMember[]
      readonly removed: readonly MemberId[]
    }
  /** The group has committed a configuration in which the members in `joined` vote, and those in `left` can never be added. */
  | { readonly type: 'resized'; readonly name: string; readonly joined: readonly MemberId[]; readonly left: readonly MemberId[] }

type CommandOf<Type extends Change['type']> = Extract<ListCommand, { readonly type: Type }>

/** The list's `machineVersion` that stands for the rule `hostFacts`, and the commands that need it. */
export const FACTS_VERSION = 2
const FACT_COMMANDS: ReadonlySet<Change['type']> = new Set([
  'declare',
  'fail',
  'revert',
  'spread',
  'place',
  'beginRelocation',
  'relocate',
  'limitRelocation',
  'endRelocation',
  'undrain',
  'resize',
  'resized',
  'restoreNew',
])
/** The most groups that one `spread` changes. Each takes a pass over all groups. */
const MAX_SPREAD = 16

export interface ListResult {
  readonly refusal?: { readonly code: ErrorCode; readonly message: string; readonly hint?: string }
  /** The members that the command has retired. */
  readonly retired?: readonly HostedMember[]
  /** The votes of the group that the command has deleted. */
  readonly votes?: readonly Succession[]
  /** The members among `votes` that a resize was adding or removing. */
  readonly resized?: readonly MemberId[]
  /** The member that is to replace the moved one. */
  readonly successor?: HostedMember
}

export interface ListSnapshot {
  readonly groups: readonly ListedGroup[]
  readonly staged: readonly HostedMember[]
  readonly retired: readonly HostedMember[]
  readonly removals: readonly Removal[]
  readonly declarations: readonly Declaration[]
  readonly relocations: readonly Relocation[]
}

export const encodeJson = (value: unknown): Uint8Array => new TextEncoder().encode(JSON.stringify(value))
const decodeJson = (bytes: Uint8Array): unknown => JSON.parse(new TextDecoder().decode(bytes))

export const LIST_RESULTS: ResultCodec<ListResult> = { encode: encodeJson, decode: (bytes) => decodeJson(bytes) as ListResult }

export const lastOf = (succession: Succession): HostedMember => succession.at(-1) as HostedMember
export const firstIdOf = ({ id, firstId }: ListedGroup): number => firstId ?? id
export const resizedIn = ({ joining = [], leaving = [] }: ListedGroup): MemberId[] => [...joining, ...leaving]
/** The votes that no resize is removing. */
export const stayingIn = ({ votes, leaving }: ListedGroup): readonly Succession[] =>
  leaving === undefined ? votes : votes.filter((succession) => !leaving.includes(lastOf(succession).id))
export const hostsOf = (group: ListedGroup): string[] => stayingIn(group).map((succession) => lastOf(succession).host)

/** Four members tolerate no more failures than three. A group of two has none to spare, because it would lose its second copy. */
const hasSpareVote = (group: ListedGroup): boolean =>
  group.votes.length > 2 && group.votes.length % 2 === 0 && resizedIn(group).length === 0

export const unknownGroup = (name: string): BalsaError => new BalsaError('GROUP_UNKNOWN', `there is no group ${JSON.stringify(name)}`)

const FIXED_SIZE_HINT =
  'Choose a host that has none: only a group of four, six and so on can give up a member, and only if neither is being moved. ' +
  'For another size, call resize.'

const refuse = (code: ErrorCode, message: string, hint?: string): ListResult => ({ refusal: { code, message, ...(hint && { hint }) } })
const refuseUnknown = (name: string): ListResult => refuse('GROUP_UNKNOWN', unknownGroup(name).message)
const byId = (members: readonly HostedMember[]): Map<MemberId, HostedMember> => new Map(members.map((member) => [member.id, member]))

export function tooFewHosts(name: string, replicas: number, hosts: readonly string[]): ListResult {
  const found = hosts.length === 0 ? 'no host' : `only ${hosts.join(', ')}`
  const hint =
    'Add a host, or ask for fewer replicas. A host takes no group before it has joined, while it is drained, or beyond maxGroups.'
  return refuse('NO_SPACE', `the group ${JSON.stringify(name)} needs ${replicas} hosts, but ${found} can take it`, hint)
}

export const refuseExisting = (name: string): ListResult => refuse('GROUP_EXISTS', `there is a group ${JSON.stringify(name)} already`)

export const isOn = ({ votes }: ListedGroup, host: string): boolean =>
  votes.some((members) => members.some((member) => member.host === host))

export class GroupList implements StateMachine<ListResult, void, void> {
  /** Called after each change. It must not throw. */
  onChange = (): void => undefined
  #groups = new Map<string, ListedGroup>()
  #staged = new Map<MemberId, HostedMember>()
  #retired = new Map<MemberId, HostedMember>()
  #removals: readonly Removal[] = []
  #declarations = new Map<string, Declaration>()
  #relocations = new Relocations()
  readonly machineVersion: number

  constructor(maxClusterVersion: number = LATEST_VERSION) {
    this.machineVersion = hasRule(maxClusterVersion, 'hostFacts') ? FACTS_VERSION : 1
  }

  commandVersion(command: Uint8Array): number {
    return FACT_COMMANDS.has((decodeJson(command) as ListCommand).type) ? FACTS_VERSION : 1
  }

  get groups(): ReadonlyMap<string, ListedGroup> {
    return this.#groups
  }

  get staged(): ReadonlyMap<MemberId, HostedMember> {
    return this.#staged
  }

  /** The members whose directories are to be deleted. */
  get retired(): ReadonlyMap<MemberId, HostedMember> {
    return this.#retired
  }

  get declarations(): ReadonlyMap<string, Declaration> {
    return this.#declarations
  }

  get relocations(): Pick<Relocations, 'of' | 'unfinished' | 'withMoveTo'> {
    return this.#relocations
  }

  isDrained(host: string): boolean {
    return this.#relocations.of(host) !== undefined
  }

  /** The moves of a drain or rebalance that have not ended. */
  inFlight({ moves }: Relocation): BegunMove[] {
    return moves.filter(({ name, id }) => this.#groups.get(name)?.votes.some((members) => members.findIndex((each) => each.id === id) > 0))
  }

  /** Counts the groups of each host. The counts do not follow later changes. */
  layout(): Layout {
    const loads = new Map<string, number>()
    for (const group of this.#groups.values()) for (const host of hostsOf(group)) loads.set(host, (loads.get(host) ?? 0) + 1)
    return { loadOf: (host) => loads.get(host) ?? 0, zoneOf: (host) => this.#declarations.get(host)?.zone }
  }

  /** The ids of all members that have a vote, or are staged or retired. */
  memberIds(): Set<MemberId> {
    const voting = [...this.#groups.values()].flatMap(({ votes }) => votes.flat().map(({ id }) => id))
    return new Set([...voting, ...this.#staged.keys(), ...this.#retired.keys()])
  }

  /** Returns a group whose preferred leaders `spread` would change. */
  findUneven(): ListedGroup | undefined {
    const groups = [...this.#groups.values()]
    return groups[findUneven(groups.map(hostsOf))]
  }

  /** Returns the refusal if the host is drained or at its limit, unless it has the named group already. */
  refusalToPlace(
    name: string | null,
    host: string,
    maxGroups: number | undefined = this.#declarations.get(host)?.maxGroups,
  ): ListResult | null {
    const group = name === null ? undefined : this.#groups.get(name)
    if (group !== undefined && isOn(group, host)) return null
    if (this.isDrained(host)) return refuse('NO_SPACE', `the host ${host} is drained`, 'Choose another host, or call undrain.')
    if (maxGroups === undefined || this.#groups.size < maxGroups) return null
    const there = [...this.#groups.values()].filter((each) => isOn(each, host))
    if (there.length < maxGroups) return null
    const hint = 'Choose other hosts, or move or delete groups. If that host has the memory and file descriptors for more, raise maxGroups.'
    return refuse('NO_SPACE', `the host ${host} has ${there.length} groups, and its limit is ${maxGroups}`, hint)
  }

  /** Returns the name of one of these hosts whose removal has begun. */
  leaving(hostIds: readonly MemberId[]): string | undefined {
    return this.#removals.find((removal) => removal.hostIds.some((id) => hostIds.includes(id)))?.host
  }

  apply(batch: readonly AppliedCommand[]): ListResult[] {
    const results = batch.map(({ command }) => this.#run(decodeJson(command) as ListCommand))
    this.onChange()
    return results
  }

  query(): void {
    // A host reads the getters, which work without a quorum.
  }

  snapshot(): AsyncIterable<Uint8Array> {
    const state: ListSnapshot = {
      groups: [...this.#groups.values()],
      staged: [...this.#staged.values()],
      retired: [...this.#retired.values()],
      removals: this.#removals,
      declarations: [...this.#declarations.values()],
      relocations: this.#relocations.all,
    }
    return (async function* () {
      yield encodeJson(state)
    })()
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const writer = new ByteWriter()
    for await (const chunk of chunks) writer.raw(chunk)
    const {
      groups = [],
      staged = [],
      retired = [],
      removals = [],
      declarations = [],
      relocations = [],
    } = (writer.length === 0 ? {} : decodeJson(writer.view())) as Partial<ListSnapshot>
    this.#groups = new Map(groups.map((group) => [group.name, group]))
    this.#staged = byId(staged)
    this.#retired = byId(retired)
    this.#removals = removals
    this.#declarations = new Map(declarations.map((declaration) => [declaration.host, declaration]))
    this.#relocations = new Relocations(relocations)
    this.onChange()
  }

  #run(command: ListCommand): ListResult {
    const leaving = this.leaving(command.hostIds ?? [])
    if (leaving !== undefined)
      return refuse('MEMBER_UNKNOWN', `the host ${leaving} is being removed`, 'If removeHost has failed, call it again.')
    switch (command.type) {
      case 'create':
        if (this.#groups.has(command.name)) return refuseExisting(command.name)
        return this.#refusalOfAnyHost(command) ?? this.#add(command, { founders: command.members })
      case 'delete':
        return this.#groups.has(command.name) ? this.#delete(command.name) : refuseUnknown(command.name)
      case 'claim':
        return this.#claim(command.member)
      case 'replace':
        return this.refusalToPlace(command.name, command.member.host) ?? this.#replace(command)
      case 'settle':
        return this.#settle(command)
      case 'stage':
        this.#staged.set(command.member.id, command.member)
        return {}
      case 'abandon':
        return this.#retire(this.#unstage(command.id))
      case 'restore':
      case 'restoreNew':
        return this.#refusalOfAnyHost(command) ?? this.#restore(command)
      case 'forget':
        this.#retired.delete(command.id)
        return {}
      case 'beginRemoval':
        return this.#beginRemoval(command.removal)
      case 'cancelRemoval':
        return this.#cancelRemoval(command.id)
      case 'declare':
        this.#declarations.set(command.declaration.host, command.declaration)
        return {}
      case 'fail':
        return this.#fail(command)
      case 'revert':
        return this.#revert(command)
      case 'spread':
        return this.#spread()
      case 'place':
        return this.#groups.has(command.name) ? refuseExisting(command.name) : this.#place(command)
      case 'beginRelocation':
        this.#relocations.begin(command.request)
        return {}
      case 'relocate':
        return this.#relocate(command)
      case 'limitRelocation':
        this.#relocations.limit(command.id, command.lastGroups)
        return {}
      case 'endRelocation':
        return this.#endRelocation(command)
      case 'undrain':
        this.#relocations.undrain(command.host)
        return {}
      case 'resize':
        return this.#resize(command)
      case 'resized':
        return this.#resized(command)
      default:
        return unreachable(command)
    }
  }

  #refusalOfAnyHost({ name, members }: Pick<CommandOf<'create'>, 'name' | 'members'>): ListResult | undefined {
    return members.map(({ host }) => this.refusalToPlace(name, host)).find((refusal) => refusal !== null)
  }

  #place({ name, id, memberIds, candidates }: CommandOf<'place'>): ListResult {
    const open = candidates.filter(({ host, hostIds }) => this.leaving(hostIds) === undefined && this.refusalToPlace(name, host) === null)
    const hosts = chooseHosts(this.layout(), open, memberIds.length)
    if (hosts.length < memberIds.length) return tooFewHosts(name, memberIds.length, hosts)
    const members = hosts.map((host, at) => ({ id: memberIds[at] as MemberId, host, incarnation: 0 }))
    return this.#add({ name, id, members }, { founders: members })
  }

  #relocate({ id, name, from, member }: CommandOf<'relocate'>): ListResult {
    const relocation = this.#relocations.unfinished.find((each) => each.id === id)
    const group = this.#groups.get(name)
    // A move to one of the group's own hosts could make the group smaller.
    if (relocation === undefined || group === undefined || isOn(group, member.host)) return {}
    const moves = this.inFlight(relocation)
    if (moves.length >= MAX_MOVES) return {}
    const result = this.refusalToPlace(name, member.host) ?? this.#replace({ type: 'replace', name, from, member })
    if (result.refusal === undefined) this.#relocations.put({ ...relocation, moves: [...moves, { name, id: member.id }] })
    return result
  }

  #endRelocation({ id, problem }: CommandOf<'endRelocation'>): ListResult {
    const relocation = this.#relocations.unfinished.find((each) => each.id === id)
    if (relocation !== undefined && this.inFlight(relocation).length === 0)
      this.#relocations.put({ ...relocation, moves: [], failures: [], end: { problem } })
    return {}
  }

  #resize({ name, id, size, added, removed }: CommandOf<'resize'>): ListResult {
    const group = this.#groups.get(name)
    if (group === undefined) return refuseUnknown(name)
    const staying = stayingIn(group)
    const isUnmoved = (member: MemberId): boolean => staying.some((members) => members.length === 1 && members[0]?.id === member)
    const joining = [...(group.joining ?? []), ...added.map((member) => member.id)].filter((member) => !removed.includes(member))
    const keepsVoter = staying.length + added.length - removed.length > joining.length
    if (
      group.id !== id ||
      staying.length !== size ||
      !keepsVoter ||
      !removed.every(isUnmoved) ||
      added.some(({ host }) => isOn(group, host))
    )
      return refuse('MEMBERSHIP_PENDING', `the members of the group ${JSON.stringify(name)} have changed meanwhile`)
    const refusal = this.#refusalOfAnyHost({ name, members: added })
    if (refusal !== undefined) return refusal
    const votes = [...group.votes, ...added.map((member) => [member])]
    this.#putRanked({ ...group, votes, joining, leaving: [...(group.leaving ?? []), ...removed] })
    return {}
  }

  #resized({ name, joined, left }: CommandOf<'resized'>): ListResult {
    const group = this.#groups.get(name)
    if (group === undefined) return {}
    const { votes, joining = [], leaving = [] } = group
    const gone = votes.filter((succession) => leaving.includes(lastOf(succession).id) && left.includes(lastOf(succession).id))
    this.#groups.set(name, {
      ...group,
      votes: votes.filter((succession) => !gone.includes(succession)),
      joining: joining.filter((id) => !joined.includes(id)),
      leaving: leaving.filter((id) => !left.includes(id)),
    })
    return this.#retire(gone.flat())
  }

  #cancelRemoval(id: number): ListResult {
    const drain = this.#removals.find((removal) => removal.id === id)?.drain
    if (drain !== undefined) this.#relocations.put(drain)
    this.#removals = this.#removals.filter((removal) => removal.id !== id)
    return {}
  }

  #beginRemoval(removal: Removal): ListResult {
    const [group, ...others] = [...this.#groups.values()].filter((each) => isOn(each, removal.host))
    if (group === undefined) {
      const drain = this.#relocations.of(removal.host)
      this.#removals = [...this.#removals, { ...removal, ...(drain && { drain }) }]
      this.#relocations.undrain(removal.host)
      this.#declarations.delete(removal.host)
      return {}
    }
    const more = others.length > 0 ? ` and of ${others.length} more` : ''
    const hint = 'Drain it first, or move or delete its groups. A group can be moved from a host that is down.'
    return refuse('INVALID', `${removal.host} still has a member of the group ${JSON.stringify(group.name)}${more}`, hint)
  }

  #add(
    { name, id, members }: Pick<CommandOf<'create'>, 'name' | 'id' | 'members'>,
    origin: Pick<ListedGroup, 'founders' | 'firstId'>,
  ): ListResult {
    this.#putRanked({ id, name, ...origin, votes: members.map((member) => [member]) })
    return {}
  }

  #putRanked(group: ListedGroup): void {
    const others = [...this.#groups.values()].filter(({ id }) => id !== group.id)
    const staying = ranked(stayingIn(group), (succession) => lastOf(succession).host, others.map(hostsOf))
    this.#groups.set(group.name, { ...group, votes: [...staying, ...group.votes.filter((succession) => !staying.includes(succession))] })
  }

  #spread(): ListResult {
    for (let changed = 0; changed < MAX_SPREAD; changed++) {
      const group = this.findUneven()
      if (group === undefined) break
      this.#putRanked(group)
    }
    return {}
  }

  #delete(name: string): ListResult {
    const group = this.#groups.get(name)
    const [votes, resized] = group === undefined ? [[], []] : [group.votes, resizedIn(group)]
    this.#groups.delete(name)
    return { ...this.#retire(votes.flat()), votes, ...(resized.length > 0 && { resized }) }
  }

  #retire(members: readonly HostedMember[]): ListResult {
    for (const member of members) this.#retired.set(member.id, member)
    return { retired: members }
  }

  #unstage(id: MemberId | undefined): HostedMember[] {
    const found = [...this.#staged.values()].filter((member) => member.id === id)
    for (const member of found) this.#staged.delete(member.id)
    return found
  }

  #restore(command: CommandOf<'restore' | 'restoreNew'>): ListResult {
    if (command.type === 'restoreNew' && this.#groups.has(command.name)) return refuseExisting(command.name)
    if (this.#unstage(command.members[0]?.id).length === 0) return refuse('ABORTED', 'the restore was abandoned')
    const former = this.#groups.get(command.name)
    const result = this.#delete(command.name)
    this.#add(command, { founders: [], ...(former && { firstId: firstIdOf(former) }) })
    return result
  }

  #claim(claimed: HostedMember): ListResult {
    const isClaimed = ({ id }: HostedMember): boolean => id === claimed.id
    const group = [...this.#groups.values()].find(({ votes }) => votes.some((succession) => succession.some(isClaimed)))
    if (group === undefined) return this.#retire([claimed])
    // The first claim stands. A second directory lacks the votes of the first.
    const update = (member: HostedMember): HostedMember => (isClaimed(member) && member.incarnation === 0 ? claimed : member)
    this.#groups.set(group.name, { ...group, votes: group.votes.map((succession) => succession.map(update)) })
    return {}
  }

  #replace({ name, from, member }: CommandOf<'replace'>): ListResult {
    const group = this.#groups.get(name)
    if (group === undefined) return refuseUnknown(name)
    const moved = group.votes.find((succession) => lastOf(succession).id === from)
    if (moved === undefined) return refuse('MEMBERSHIP_PENDING', `that member of the group ${JSON.stringify(name)} was moved meanwhile`)
    if (resizedIn(group).includes(from))
      return refuse('MEMBERSHIP_PENDING', `a resize of the group ${JSON.stringify(name)} is adding or removing that member`)
    const there = group.votes.find((succession) => succession !== moved && succession.some(({ host }) => host === member.host))
    if (there !== undefined && (!hasSpareVote(group) || moved.length > 1 || there.length > 1))
      return refuse('MEMBER_EXISTS', `the group ${JSON.stringify(name)} has a member on ${member.host} already`, FIXED_SIZE_HINT)
    const successor = there?.[0] ?? member
    const votes = group.votes.filter((succession) => succession !== there)
    this.#groups.set(name, { ...group, votes: votes.map((succession) => (succession === moved ? [...moved, successor] : succession)) })
    return { successor }
  }

  #settle({ name, id }: CommandOf<'settle'>): ListResult {
    const group = this.#groups.get(name)
    const moved = group?.votes.find((succession) => succession.some((member) => member.id === id))
    if (group === undefined || moved === undefined) return {}
    const at = moved.findIndex((member) => member.id === id)
    this.#putRanked({ ...group, votes: group.votes.map((succession) => (succession === moved ? moved.slice(at) : succession)) })
    return this.#retire(moved.slice(0, at))
  }

  #fail({ name, failure }: CommandOf<'fail'>): ListResult {
    const group = this.#groups.get(name)
    if (group === undefined) return {}
    const { id, host, code, message } = failure
    const { votes, joining = [], leaving = [] } = group
    const failures = [...(group.failures ?? []).filter((other) => other.host !== host), failure]
    if (joining.includes(id))
      this.#putRanked({ ...group, failures, joining: joining.filter((each) => each !== id), leaving: [...leaving, id] })
    if (!votes.some((succession) => succession.length > 1 && lastOf(succession).id === id)) return {}
    this.#groups.set(name, { ...group, failures })
    const relocation = this.#relocations.withMoveTo(id)
    // A host that could not be reached may be tried again when it returns.
    if (relocation !== undefined && code !== 'UNAVAILABLE')
      this.#relocations.put({ ...relocation, failures: [...relocation.failures, { name, host, message }] })
    return {}
  }

  #revert({ name, id, kept }: CommandOf<'revert'>): ListResult {
    const group = this.#groups.get(name)
    const moved = group?.votes.find((succession) => [kept, id].every((wanted) => succession.some((member) => member.id === wanted)))
    if (group === undefined || moved === undefined) return {}
    const ended = moved.slice(0, moved.findIndex((member) => member.id === id) + 1).filter((member) => member.id !== kept)
    const left = moved.filter((member) => !ended.includes(member))
    this.#groups.set(name, { ...group, votes: group.votes.map((succession) => (succession === moved ? left : succession)) })
    // The loads are uneven again, so a rebalance may move any group.
    this.#relocations.limit(this.#relocations.withMoveTo(id)?.id, undefined)
    return this.#retire(ended)
  }
}

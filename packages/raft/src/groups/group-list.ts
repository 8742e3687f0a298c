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

export interface HostedMember {
  readonly id: MemberId
  readonly host: string
  /** The incarnation of the member's directory, or 0 until its host has made one. The member runs only once this is recorded. */
  readonly incarnation: number
}

/** The members that hold one vote in turn. There are several only during a move, and the last is to replace the others. */
export type Succession = readonly HostedMember[]

export interface ListedGroup {
  readonly id: number
  readonly name: string
  /** In the order in which they are preferred as leaders. */
  readonly votes: readonly Succession[]
  /** The members that start with the initial configuration. A restored group has none: only the member with the state may lead at first. */
  readonly founders: readonly HostedMember[]
  /** If a restore has replaced a group: the id that the first group of that line had. */
  readonly firstId?: number
  /** The latest failure of a move to each host. */
  readonly failures?: readonly MoveFailure[]
}

/** Why the target of a move has stopped. */
export interface MoveFailure {
  readonly id: MemberId
  readonly host: string
  readonly code: ErrorCode
  readonly message: string
}

/** What a host says about itself. It stays known while the host is down. */
export interface Declaration {
  readonly host: string
  readonly maxGroups: number
  /** The lowest `machineVersion` of the state machines that its process has created. */
  readonly machineVersion: number
}

/** The ids that the chosen hosts had in the list's own configuration. A name would not do, because a removed host's can be used again. */
interface Placed {
  readonly hostIds?: readonly MemberId[]
}

/** One call of `removeHost`. It is kept after the removal, because a command that places a member there may still be on its way. */
interface Removal {
  readonly id: number
  readonly host: string
  readonly hostIds: readonly MemberId[]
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
  /** The host has deleted this retired member's directory, or was removed. */
  | { readonly type: 'forget'; readonly id: MemberId }
  /** Refused if a group has a member on the host. Afterwards, none can be placed there. */
  | { readonly type: 'beginRemoval'; readonly removal: Removal }
  | { readonly type: 'cancelRemoval'; readonly id: number }
  | { readonly type: 'declare'; readonly declaration: Declaration }
  /** The target of a move has stopped. Unless it has its vote already, the group's leader removes it, and `revert` follows. */
  | { readonly type: 'fail'; readonly name: string; readonly failure: MoveFailure }
  /** Ends a move: the group has committed a configuration in which `kept` votes, and its successors up to `id` can never be added. */
  | { readonly type: 'revert'; readonly name: string; readonly id: MemberId; readonly kept: MemberId }
  /** Changes the preferred leaders of some groups, so that they are spread more evenly. */
  | { readonly type: 'spread' }

/** The list's `machineVersion` that stands for the rule `hostFacts`, and the commands that need it. */
export const FACTS_VERSION = 2
const FACT_COMMANDS: ReadonlySet<Change['type']> = new Set(['declare', 'fail', 'revert', 'spread'])
/** The most groups that one `spread` changes. Each takes a pass over all groups. */
const MAX_SPREAD = 16

export interface ListResult {
  readonly refusal?: { readonly code: ErrorCode; readonly message: string; readonly hint?: string }
  /** The members that the command has retired. */
  readonly retired?: readonly HostedMember[]
  /** The votes of the group that the command has deleted. */
  readonly votes?: readonly Succession[]
  /** The member that is to replace the moved one. */
  readonly successor?: HostedMember
}

export interface ListSnapshot {
  readonly groups: readonly ListedGroup[]
  readonly staged: readonly HostedMember[]
  readonly retired: readonly HostedMember[]
  readonly removals: readonly Removal[]
  readonly declarations: readonly Declaration[]
}

export const encodeJson = (value: unknown): Uint8Array => new TextEncoder().encode(JSON.stringify(value))
const decodeJson = (bytes: Uint8Array): unknown => JSON.parse(new TextDecoder().decode(bytes))

export const LIST_RESULTS: ResultCodec<ListResult> = { encode: encodeJson, decode: (bytes) => decodeJson(bytes) as ListResult }

export const lastOf = (succession: Succession): HostedMember => succession.at(-1) as HostedMember
export const firstIdOf = ({ id, firstId }: ListedGroup): number => firstId ?? id
export const hostsOf = ({ votes }: ListedGroup): string[] => votes.map((succession) => lastOf(succession).host)

/** Four members tolerate no more failures than three. A group of two has none to spare, because it would lose its second copy. */
const hasSpareVote = ({ votes }: ListedGroup): boolean => votes.length > 2 && votes.length % 2 === 0

export const unknownGroup = (name: string): BalsaError => new BalsaError('GROUP_UNKNOWN', `there is no group ${JSON.stringify(name)}`)

const FIXED_SIZE_HINT =
  'Choose a host that has none: only a group of four, six and so on can give up a member, and only if neither is being moved. ' +
  'For another size, stop the writes, back up the group, and restore it with other hosts.'

const refuse = (code: ErrorCode, message: string, hint?: string): ListResult => ({ refusal: { code, message, ...(hint && { hint }) } })
const refuseUnknown = (name: string): ListResult => refuse('GROUP_UNKNOWN', unknownGroup(name).message)
const byId = (members: readonly HostedMember[]): Map<MemberId, HostedMember> => new Map(members.map((member) => [member.id, member]))

const isOn = ({ votes }: ListedGroup, host: string): boolean => votes.some((members) => members.some((member) => member.host === host))

export class GroupList implements StateMachine<ListResult, void, void> {
  /** Called after each change. It must not throw. */
  onChange = (): void => undefined
  #groups = new Map<string, ListedGroup>()
  #staged = new Map<MemberId, HostedMember>()
  #retired = new Map<MemberId, HostedMember>()
  #removals: readonly Removal[] = []
  #declarations = new Map<string, Declaration>()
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

  /** Returns the refusal if a member of this group would take the host beyond its limit. */
  refusalIfFull(name: string, host: string, maxGroups: number | undefined = this.#declarations.get(host)?.maxGroups): ListResult | null {
    if (maxGroups === undefined || this.#groups.size < maxGroups) return null
    const there = [...this.#groups.values()].filter((group) => isOn(group, host))
    if (there.length < maxGroups || there.some((group) => group.name === name)) return null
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
    } = (writer.length === 0 ? {} : decodeJson(writer.view())) as Partial<ListSnapshot>
    this.#groups = new Map(groups.map((group) => [group.name, group]))
    this.#staged = byId(staged)
    this.#retired = byId(retired)
    this.#removals = removals
    this.#declarations = new Map(declarations.map((declaration) => [declaration.host, declaration]))
    this.onChange()
  }

  #run(command: ListCommand): ListResult {
    const leaving = this.leaving(command.hostIds ?? [])
    if (leaving !== undefined)
      return refuse('MEMBER_UNKNOWN', `the host ${leaving} is being removed`, 'If removeHost has failed, call it again.')
    switch (command.type) {
      case 'create':
        if (this.#groups.has(command.name)) return refuse('GROUP_EXISTS', `there is a group ${JSON.stringify(command.name)} already`)
        return this.#refusalIfAnyFull(command) ?? this.#add(command, { founders: command.members })
      case 'delete':
        return this.#groups.has(command.name) ? this.#delete(command.name) : refuseUnknown(command.name)
      case 'claim':
        return this.#claim(command.member)
      case 'replace':
        return this.refusalIfFull(command.name, command.member.host) ?? this.#replace(command)
      case 'settle':
        return this.#settle(command)
      case 'stage':
        this.#staged.set(command.member.id, command.member)
        return {}
      case 'abandon':
        return this.#retire(this.#unstage(command.id))
      case 'restore':
        return this.#refusalIfAnyFull(command) ?? this.#restore(command)
      case 'forget':
        this.#retired.delete(command.id)
        return {}
      case 'beginRemoval':
        return this.#beginRemoval(command.removal)
      case 'cancelRemoval':
        this.#removals = this.#removals.filter(({ id }) => id !== command.id)
        return {}
      case 'declare':
        this.#declarations.set(command.declaration.host, command.declaration)
        return {}
      case 'fail':
        return this.#fail(command)
      case 'revert':
        return this.#revert(command)
      case 'spread':
        return this.#spread()
      default:
        return unreachable(command)
    }
  }

  #refusalIfAnyFull({ name, members }: Extract<ListCommand, { readonly members: unknown }>): ListResult | undefined {
    return members.map(({ host }) => this.refusalIfFull(name, host)).find((refusal) => refusal !== null)
  }

  #beginRemoval(removal: Removal): ListResult {
    const [group, ...others] = [...this.#groups.values()].filter((each) => isOn(each, removal.host))
    if (group === undefined) {
      this.#removals = [...this.#removals, removal]
      this.#declarations.delete(removal.host)
      return {}
    }
    const more = others.length > 0 ? ` and of ${others.length} more` : ''
    const hint = 'Move or delete its groups first. A group can be moved from a host that is down.'
    return refuse('INVALID', `${removal.host} still has a member of the group ${JSON.stringify(group.name)}${more}`, hint)
  }

  #add(
    { name, id, members }: Extract<ListCommand, { readonly members: unknown }>,
    origin: Pick<ListedGroup, 'founders' | 'firstId'>,
  ): ListResult {
    this.#putRanked({ id, name, ...origin, votes: members.map((member) => [member]) })
    return {}
  }

  #putRanked(group: ListedGroup): void {
    const others = [...this.#groups.values()].filter(({ id }) => id !== group.id)
    this.#groups.set(group.name, { ...group, votes: ranked(group.votes, (succession) => lastOf(succession).host, others.map(hostsOf)) })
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
    const votes = this.#groups.get(name)?.votes ?? []
    this.#groups.delete(name)
    return { ...this.#retire(votes.flat()), votes }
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

  #restore(command: Extract<ListCommand, { readonly type: 'restore' }>): ListResult {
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

  #replace({ name, from, member }: Extract<ListCommand, { readonly type: 'replace' }>): ListResult {
    const group = this.#groups.get(name)
    if (group === undefined) return refuseUnknown(name)
    const moved = group.votes.find((succession) => lastOf(succession).id === from)
    if (moved === undefined) return refuse('MEMBERSHIP_PENDING', `that member of the group ${JSON.stringify(name)} was moved meanwhile`)
    const there = group.votes.find((succession) => succession !== moved && succession.some(({ host }) => host === member.host))
    if (there !== undefined && (!hasSpareVote(group) || moved.length > 1 || there.length > 1))
      return refuse('MEMBER_EXISTS', `the group ${JSON.stringify(name)} has a member on ${member.host} already`, FIXED_SIZE_HINT)
    const successor = there?.[0] ?? member
    const votes = group.votes.filter((succession) => succession !== there)
    this.#groups.set(name, { ...group, votes: votes.map((succession) => (succession === moved ? [...moved, successor] : succession)) })
    return { successor }
  }

  #settle({ name, id }: Extract<ListCommand, { readonly type: 'settle' }>): ListResult {
    const group = this.#groups.get(name)
    const moved = group?.votes.find((succession) => succession.some((member) => member.id === id))
    if (group === undefined || moved === undefined) return {}
    const at = moved.findIndex((member) => member.id === id)
    this.#putRanked({ ...group, votes: group.votes.map((succession) => (succession === moved ? moved.slice(at) : succession)) })
    return this.#retire(moved.slice(0, at))
  }

  #fail({ name, failure }: Extract<ListCommand, { readonly type: 'fail' }>): ListResult {
    const group = this.#groups.get(name)
    if (group?.votes.some((succession) => succession.length > 1 && lastOf(succession).id === failure.id) !== true) return {}
    const others = group.failures?.filter(({ host }) => host !== failure.host) ?? []
    this.#groups.set(name, { ...group, failures: [...others, failure] })
    return {}
  }

  #revert({ name, id, kept }: Extract<ListCommand, { readonly type: 'revert' }>): ListResult {
    const group = this.#groups.get(name)
    const moved = group?.votes.find((succession) => [kept, id].every((wanted) => succession.some((member) => member.id === wanted)))
    if (group === undefined || moved === undefined) return {}
    const ended = moved.slice(0, moved.findIndex((member) => member.id === id) + 1).filter((member) => member.id !== kept)
    const left = moved.filter((member) => !ended.includes(member))
    this.#groups.set(name, { ...group, votes: group.votes.map((succession) => (succession === moved ? left : succession)) })
    return this.#retire(ended)
  }
}

/**
 * The list of groups: the state machine of the Raft group that the hosts form. It records facts, and each host acts on them.
 *
 * Commands, results and the snapshot are JSON. Ids of groups and members are random, and never used again.
 */
import { BalsaError, ByteWriter, type ErrorCode, unreachable } from '@balsa/util/internal'
import type { MemberId } from '../base/types.js'
import type { AppliedCommand, StateMachine } from '../ports/state-machine.js'
import type { ResultCodec } from '../replica/sessions/session-table.js'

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

export interface ListResult {
  readonly refusal?: { readonly code: ErrorCode; readonly message: string; readonly hint?: string }
  /** The members that the command has retired. */
  readonly retired?: readonly HostedMember[]
  /** The votes of the group that the command has deleted. */
  readonly votes?: readonly Succession[]
  /** The member that is to replace the moved one. */
  readonly successor?: HostedMember
}

interface Snapshot {
  readonly groups: readonly ListedGroup[]
  readonly staged: readonly HostedMember[]
  readonly retired: readonly HostedMember[]
  readonly removals: readonly Removal[]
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

/** Orders the votes so that each choice of leader is the host that is least often the choice after the same earlier ones. */
function ranked(votes: readonly Succession[], others: readonly ListedGroup[]): Succession[] {
  const left = [...votes]
  const order: Succession[] = []
  let alike = others.map(hostsOf)
  while (left.length > 0) {
    const following = left.map((succession) => alike.filter((hosts) => hosts[order.length] === lastOf(succession).host))
    const counts = following.map(({ length }) => length)
    const at = counts.indexOf(Math.min(...counts))
    alike = following[at] ?? []
    order.push(...left.splice(at, 1))
  }
  return order
}

export class GroupList implements StateMachine<ListResult, void, void> {
  /** Called after each change. It must not throw. */
  onChange = (): void => undefined
  #groups = new Map<string, ListedGroup>()
  #staged = new Map<MemberId, HostedMember>()
  #retired = new Map<MemberId, HostedMember>()
  #removals: readonly Removal[] = []

  get groups(): ReadonlyMap<string, ListedGroup> {
    return this.#groups
  }

  get staged(): ReadonlyMap<MemberId, HostedMember> {
    return this.#staged
  }

  /** The members whose directories are to be deleted. Mere absence never allows that, because the list may be stale. */
  get retired(): ReadonlyMap<MemberId, HostedMember> {
    return this.#retired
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
    const state: Snapshot = {
      groups: [...this.#groups.values()],
      staged: [...this.#staged.values()],
      retired: [...this.#retired.values()],
      removals: this.#removals,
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
    } = (writer.length === 0 ? {} : decodeJson(writer.view())) as Partial<Snapshot>
    this.#groups = new Map(groups.map((group) => [group.name, group]))
    this.#staged = byId(staged)
    this.#retired = byId(retired)
    this.#removals = removals
    this.onChange()
  }

  #run(command: ListCommand): ListResult {
    const leaving = this.leaving(command.hostIds ?? [])
    if (leaving !== undefined)
      return refuse('MEMBER_UNKNOWN', `the host ${leaving} is being removed`, 'If removeHost has failed, call it again.')
    switch (command.type) {
      case 'create':
        if (this.#groups.has(command.name)) return refuse('GROUP_EXISTS', `there is a group ${JSON.stringify(command.name)} already`)
        return this.#add(command, { founders: command.members })
      case 'delete':
        return this.#groups.has(command.name) ? this.#delete(command.name) : refuseUnknown(command.name)
      case 'claim':
        return this.#claim(command.member)
      case 'replace':
        return this.#replace(command)
      case 'settle':
        return this.#settle(command)
      case 'stage':
        this.#staged.set(command.member.id, command.member)
        return {}
      case 'abandon':
        return this.#retire(this.#unstage(command.id))
      case 'restore':
        return this.#restore(command)
      case 'forget':
        this.#retired.delete(command.id)
        return {}
      case 'beginRemoval':
        return this.#beginRemoval(command.removal)
      case 'cancelRemoval':
        this.#removals = this.#removals.filter(({ id }) => id !== command.id)
        return {}
      default:
        return unreachable(command)
    }
  }

  #beginRemoval(removal: Removal): ListResult {
    const [group, ...others] = [...this.#groups.values()].filter(({ votes }) => votes.flat().some(({ host }) => host === removal.host))
    if (group === undefined) {
      this.#removals = [...this.#removals, removal]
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
    this.#groups.set(group.name, { ...group, votes: ranked(group.votes, others) })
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
}

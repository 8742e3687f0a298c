/** What this host has of each group: the member that serves it here, and that member's state. */
import { BalsaError } from '@balsa/util/internal'
import { formatId, type MemberId } from '../base/types.js'
import type { Replica } from '../replica/replica.js'
import type { FailedMembers } from './failed-members.js'
import { NOTHING, type Observation } from './group-events.js'
import { type HostedMember, hostsOf, lastOf, type ListedGroup, resizedIn, type Succession } from './group-list.js'
import { isHostUp } from './known-hosts.js'
import type { LocalMember } from './local-member.js'
import { NO_MAJORITY_HINT } from './majority-log.js'
import { pathsOf } from './member-files.js'
import type { HostPorts, OpenedMember } from './ports.js'
import type { Reconciler } from './reconciler.js'

/** A group, as one host sees it. */
export interface GroupInfo {
  /** The name that the group was created with. */
  readonly name: string
  /** In hexadecimal. A group that is restored, or created again, gets a new one. */
  readonly id: string
  /** The hosts that it lives on once its moves have ended, in the order in which they are preferred as its leader. */
  readonly hosts: readonly string[]
  /** The moves that have not ended yet. */
  readonly moves: readonly { readonly from: string; readonly to: string }[]
  /** Present until a resize has ended: the hosts whose members have yet to get their votes, and to give them up. */
  readonly resize?: { readonly joining: readonly string[]; readonly leaving: readonly string[] }
  /**
   * The state of this host's member, or `elsewhere` if it has none. A new member is `opening` until it has copied the group. With
   * `no-majority`, the member runs, but reaches too few of the others to elect a leader.
   */
  readonly state: 'opening' | 'running' | 'no-majority' | 'closed' | 'failed' | 'elsewhere'
  /** The host that leads, if this host's member knows it. */
  readonly leader: string | null
  /** Why this host's member has failed, also if a move is replacing it, or whom it needs for a majority. */
  readonly error: BalsaError | null
}

/** One member, as its own host sees it. */
export interface MemberView extends Pick<GroupInfo, 'error'> {
  readonly state: Exclude<GroupInfo['state'], 'elsewhere'>
  /** Null unless it runs. */
  readonly replica: Replica | null
  /** What `openMember` has returned for it, if it has. */
  readonly opened: OpenedMember | null
  /** Holds the member's log and its state machine's files. */
  readonly directory: string
}

export const quoted = (name: string): string => `the group ${JSON.stringify(name)}`
export const whereIs = (group: ListedGroup): string => `It lives on ${hostsOf(group).join(', ')}.`

function missingMajority(local: LocalMember<OpenedMember> | undefined): BalsaError | null {
  const missing = local?.missingHosts ?? []
  if (local === undefined || missing.length === 0) return null
  const message = `${quoted(local.group)} has no majority: its members on ${missing.join(', ')} do not run, or cannot be reached`
  return new BalsaError('NO_LEADER', message, { hint: NO_MAJORITY_HINT })
}

export class LocalGroups<Opened extends OpenedMember> {
  readonly #ports: HostPorts<Opened>
  readonly #reconciler: Reconciler<Opened>

  constructor(ports: HostPorts<Opened>, reconciler: Reconciler<Opened>) {
    this.#ports = ports
    this.#reconciler = reconciler
  }

  /** This host's members of a group, the oldest first. Leaves out one that has stopped and is being replaced or removed. */
  ownIn(group: ListedGroup | undefined): HostedMember[] {
    const isOver = ({ id }: HostedMember): boolean => this.#reconciler.members.get(id)?.state === 'stopped'
    const stays = (member: HostedMember, members: Succession): boolean =>
      member === lastOf(members) && group?.leaving?.includes(member.id) !== true
    const current = group?.votes.flatMap((members) => members.filter((member) => stays(member, members) || !isOver(member))) ?? []
    return current.filter(({ host }) => host === this.#ports.name)
  }

  localOf(group: ListedGroup): LocalMember<Opened> | undefined {
    const [own] = this.ownIn(group)
    return own && this.#reconciler.members.get(own.id)
  }

  describe(group: ListedGroup): GroupInfo {
    const local = this.localOf(group)
    const { state, error } = this.#stateOf(group)
    const noMajority = missingMajority(local)
    const leaderId = local?.state === 'running' ? local.replica?.leaderId : null
    const hostsWith = (ids: readonly MemberId[] = []): string[] =>
      group.votes.flat().flatMap(({ id, host }) => (ids.includes(id) ? host : []))
    return {
      name: group.name,
      id: formatId(group.id),
      hosts: hostsOf(group),
      moves: group.votes.flatMap((members) => (members.length > 1 ? { from: members[0]?.host ?? '', to: lastOf(members).host } : [])),
      ...(resizedIn(group).length > 0 && { resize: { joining: hostsWith(group.joining), leaving: hostsWith(group.leaving) } }),
      state: noMajority === null ? state : 'no-majority',
      leader: group.votes.flat().find(({ id }) => id === leaderId)?.host ?? null,
      error: error ?? this.#errorBeforeMove(group) ?? noMajority,
    }
  }

  viewOf(id: MemberId): MemberView {
    const local = this.#reconciler.members.get(id)
    const replica = local?.state === 'running' && local.replica?.status().state === 'running' ? local.replica : null
    const { state, error } = this.#stateOfMember(id)
    const noMajority = missingMajority(local)
    const parts = { replica, opened: local?.opened ?? null, directory: pathsOf(this.#ports, id).root }
    if (noMajority !== null) return { state: 'no-majority', error: noMajority, ...parts }
    // A member that repairs itself has no replica for a while.
    return { state: state === 'running' && replica === null ? 'opening' : state, error, ...parts }
  }

  observe(name: string): Observation {
    const group = this.#ports.list.groups.get(name)
    if (group === undefined) return NOTHING
    const { state, error } = this.#stateOf(group)
    const local = state === 'running' ? this.localOf(group) : undefined
    // The group may remove a member before this host's list says why.
    const failure = error?.code === 'REMOVED' ? null : (error ?? this.#errorBeforeMove(group))
    return { open: local ?? null, leads: local?.replica?.role === 'leader', error: failure }
  }

  /** The groups in which this host has a vote, and whose member is still opening or being copied, although they may have a majority. */
  stillOpening(failedIn: FailedMembers): string[] {
    const isAwaited = (group: ListedGroup): boolean => {
      const [own] = this.ownIn(group)
      const hasVote = group.votes.some(([holder]) => holder === own) && own !== undefined && !resizedIn(group).includes(own.id)
      return hasVote && this.#stateOf(group).state === 'opening' && (this.localOf(group)?.missingHosts ?? []).length === 0
    }
    const groups = [...this.#ports.list.groups.values()]
    return groups.flatMap((group) => (isAwaited(group) || this.#isRegaining(group, failedIn) ? group.name : []))
  }

  /**
   * Whether a new member here has yet to take the vote of a lost one, and the other voters are enough to give it. Until then the group
   * tolerates one failure fewer, so a rollout must not go on to the next host.
   */
  #isRegaining(group: ListedGroup, failedIn: FailedMembers): boolean {
    const replacedInPlace = (members: Succession): boolean => members.length > 1 && members[0]?.host === lastOf(members).host
    const isLostHere = ([holder]: Succession): boolean => holder !== undefined && this.#reconciler.members.get(holder.id)?.isLost === true
    if (!group.votes.some((members) => replacedInPlace(members) && isLostHere(members))) return false
    const mayVote = ({ id, host }: HostedMember): boolean => isHostUp(this.#ports, host) && !failedIn(group).includes(id)
    const others = group.votes.filter((members) => !replacedInPlace(members) && members.some(mayVote))
    return 2 * others.length > group.votes.length && this.#stateOf(group).state !== 'failed'
  }

  /** Returns undefined while the member opens or copies the group. Opens it again if the application has closed it. */
  find(group: ListedGroup): Opened | undefined {
    const local = this.localOf(group)
    if (local?.state === 'running' && local.replica?.status().state === 'running' && local.hasState) return local.opened ?? undefined
    const { state, error } = this.#stateOf(group)
    const [name, own] = [quoted(group.name), this.#ports.name]
    if (state === 'elsewhere') throw new BalsaError('GROUP_ELSEWHERE', `${name} has no member on ${own}`, { hint: whereIs(group) })
    if (error !== null)
      throw new BalsaError('STOPPED', `${name} has stopped on ${own}: ${error.message}`, { cause: error, hint: error.hint })
    if (state === 'closed') for (const { id } of this.ownIn(group)) if (this.#reconciler.members.get(id) === local) this.#reopen(id)
    return undefined
  }

  /** Returns the member that another host calls, or why it does not run. Opens it again if the application has closed it. */
  memberWith(id: MemberId): Replica | BalsaError {
    const local = this.#ports.list.retired.has(id) ? undefined : this.#reconciler.members.get(id)
    if (local?.state === 'running' && local.replica !== null) return local.replica
    if (local?.state === 'stopped' && local.error === null) this.#reopen(id)
    const reason = local?.error ? `has stopped: ${local.error.message}` : 'is not open'
    const code = this.#stateOfMember(id).state === 'failed' ? 'STOPPED' : 'UNAVAILABLE'
    return new BalsaError(code, `its member on ${this.#ports.name} ${reason}`, { hint: local?.error?.hint })
  }

  #reopen(id: MemberId): void {
    this.#reconciler.members.delete(id)
    this.#reconciler.schedule()
  }

  #stateOf(group: ListedGroup): Pick<GroupInfo, 'state' | 'error'> {
    const [own] = this.ownIn(group)
    return own === undefined ? { state: 'elsewhere', error: null } : this.#stateOfMember(own.id)
  }

  #stateOfMember(id: MemberId): Pick<MemberView, 'state' | 'error'> {
    const local = this.#reconciler.members.get(id)
    if (local?.isLost === true && this.#ports.replaceLostDisk) return { state: 'opening', error: null }
    const error = (local === undefined ? this.#reconciler.obstacles.get(id) : local.error) ?? null
    if (error !== null) return { state: 'failed', error }
    if (local?.state === 'stopped') return { state: 'closed', error }
    return { state: local?.state === 'running' && local.hasState ? 'running' : 'opening', error }
  }

  /** Why a member that is being replaced or removed has failed. That change may still need its vote. */
  #errorBeforeMove({ votes, leaving: removed = [] }: ListedGroup): BalsaError | null {
    const replaced = votes.flatMap((members) => members.slice(0, -1)).map(({ id }) => id)
    const leaving = [...replaced, ...removed].map((id) => this.#reconciler.members.get(id))
    return (
      leaving.find((local) => local?.isLost === false && local.error?.family === 'fatal' && local.error.code !== 'REMOVED')?.error ?? null
    )
  }
}

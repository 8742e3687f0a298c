/** The calls of a host. Each records its change in the list of groups, and waits while the hosts carry it out (reconciler.ts). */
import { BalsaError, invariant } from '@balsa/util/internal'
import type { MemberId } from '../base/types.js'
import type { FoundingState } from '../log/found-from-state.js'
import { drawId } from '../member/draw-id.js'
import type { CallOptions } from '../replica/calls/calls.js'
import { GroupCalls } from './calls/group-calls.js'
import { GroupClient, type ProgramVersions } from './calls/group-client.js'
import { pollFailedMembers } from './failed-members.js'
import { type GroupEvent, GroupEvents, type GroupListener } from './group-events.js'
import {
  type HostedMember,
  hostsOf,
  lastOf,
  type ListedGroup,
  type ListResult,
  refuseExisting,
  type Succession,
  unknownGroup,
} from './group-list.js'
import { candidatesOf, idsOf, isHostUp } from './known-hosts.js'
import { type GroupInfo, LocalGroups, type MemberView, quoted, whereIs } from './local-groups.js'
import { restoreFiles } from './member-files.js'
import { moveOutcome } from './move-outcome.js'
import { type Limit, PlacementCalls, unfinished } from './placement-calls.js'
import { type HostPorts, type OpenedMember, SERVICE } from './ports.js'
import { Reconciler, unlessRefused } from './reconciler.js'
import { someNames } from './relocation-plan.js'

interface Placement {
  readonly hosts?: readonly string[] | undefined
}

interface Backup extends FoundingState {
  /** The name of the group that it was taken from, if it says. */
  readonly group?: string | undefined
}

interface RestoreOptions extends Placement {
  readonly timeoutMs: number
  /** The group that the backup may be of. Default: the restored one. */
  readonly from?: string | undefined
  /** Whether a group of that name may be replaced. If not, the call throws GROUP_EXISTS. Default: true. */
  readonly replace?: boolean
  /** Called last before the restore is recorded. If it throws, nothing changes. */
  readonly confirm?: () => void
}

const MAX_NAME_LENGTH = 256
/** How often a wait looks at what the list does not show, such as lost connections. */
const RECHECK_MS = 250
/** How long a call waits for a connected host to delete its files. One whose disk hangs is then treated like one that is down. */
const CLEANUP_MS = 5000
/** How long `group` waits for the hosts to elect a leader, before it says where the local list has a group. */
const LIST_WAIT_MS = 3000

function requireName(name: string): void {
  if (typeof name !== 'string' || name.length === 0 || name.length > MAX_NAME_LENGTH || !name.isWellFormed())
    throw new BalsaError('INVALID', `a group's name must be well-formed text of 1 to ${MAX_NAME_LENGTH} characters`)
}

/** Faults of the disk keep their codes. */
function rejectedBackup(name: string, cause: BalsaError): BalsaError {
  if (!['STATE_MACHINE_FAILED', 'NEWER_VERSION', 'CONFIG', 'DATA_DIRECTORY'].includes(cause.code)) return cause
  return new BalsaError(
    'INVALID',
    `the state machine of ${quoted(name)} has rejected the backup, and nothing was changed: ${cause.message}`,
    {
      cause,
    },
  )
}

function requireSource(name: string, { group }: Backup, from: string | undefined): void {
  if (group === undefined || from === undefined || group === from) return
  throw new BalsaError('INVALID', `the backup is of ${quoted(group)}, not of ${quoted(from)}`, {
    hint: `To give ${quoted(name)} this state all the same, pass { from: ${JSON.stringify(group)} }.`,
  })
}

export class GroupHost<Opened extends OpenedMember> {
  readonly #ports: HostPorts<Opened>
  readonly #reconciler: Reconciler<Opened>
  readonly #calls: GroupCalls
  readonly #local: LocalGroups<Opened>
  readonly #placement: PlacementCalls<Opened>
  readonly #events: GroupEvents
  readonly #waiters = new Set<() => void>()
  /** Whether the last attempt to catch up with the list has timed out. */
  #isListDown = false
  #isReady = false
  #closing: Promise<void> | null = null

  /** Starts opening the groups that the local list has. The list's member must have started. */
  constructor(ports: HostPorts<Opened>) {
    this.#ports = ports
    this.#calls = ports.link.calls = new GroupCalls({
      ...ports,
      catchUp: (options) => this.#catchUp(options),
      tryToCatchUp: (limit) => this.#tryToCatchUp(limit),
      isListRecent: () => this.#reconciler.hasCaughtUp,
      machineVersion: () => this.#reconciler.machineVersion,
      memberWith: (id) => this.#local.memberWith(id),
      serviceOf: (id) => this.#reconciler.members.get(id)?.opened?.[SERVICE],
    })
    this.#reconciler = new Reconciler(ports, {
      afterPass: () => {
        this.#calls.followList()
        this.#events.checkAll()
        this.#wake()
      },
      onRole: (name) => this.#events.check(name),
      untilServing: (group, limit) => this.#calls.routeTo(group).untilApplied(0, limit),
    })
    this.#events = new GroupEvents(ports.clock, { names: () => ports.list.groups.keys(), observe: (name) => this.#local.observe(name) })
    this.#local = new LocalGroups(ports, this.#reconciler)
    this.#placement = new PlacementCalls(ports, this.#reconciler, {
      catchUp: (limit) => this.#catchUp(limit),
      until: (find, limit, late) => this.#until(find, limit, late),
      servingMembers: (group, timeoutMs) => this.#calls.routeTo(group).servingMembers(timeoutMs),
      untilGone: (result, limit, late) => this.#untilGone(result, limit, late),
    })
  }

  /** The members that have opened and were not deleted since, with the names of their groups. */
  *opened(): Generator<readonly [string, Opened]> {
    for (const group of this.#ports.list.groups.values()) {
      const opened = this.#local.localOf(group)?.opened ?? null
      if (opened !== null) yield [group.name, opened]
    }
  }

  /** Resolves once the list has caught up, and the groups that it gives this host have opened or cannot. Later calls resolve at once. */
  async ready(limit: Limit): Promise<void> {
    this.#requireOpen()
    if (this.#isReady) return
    await this.#catchUp(limit)
    const failedIn = pollFailedMembers(this.#ports.clock, (group) => this.#calls.routeTo(group).failedMembers())
    const awaited = (): string[] => this.#local.stillOpening(failedIn)
    const late = (): BalsaError => new BalsaError('DEADLINE', `this host is still opening ${someNames(awaited())}`)
    this.#isReady = await this.#until(() => awaited().length === 0 || undefined, limit, late)
  }

  on<Type extends GroupEvent['type']>(type: Type, listener: GroupListener<Type>): Disposable {
    return this.#events.on(type, listener)
  }

  /** Resolves when a majority of the members exists. If this host has one, also waits until the group serves. */
  async create(name: string, { hosts, ...limit }: Placement & Limit): Promise<void> {
    requireName(name)
    await this.#catchUp(limit)
    const { replicas, random } = this.#ports
    const id = drawId(random)
    if (hosts === undefined && replicas !== undefined) await this.#placement.place(name, id, replicas, limit)
    else await this.#createOn(name, id, this.#requireHosts(hosts ?? this.#everyHost()), limit)
    await this.#untilServing(name, id, limit, unfinished(`the creation of ${quoted(name)}`))
  }

  /** Returns this host's member once it has the state. It needs the list's quorum only if the local list has no such group. */
  async group(name: string, limit: Limit): Promise<Opened> {
    requireName(name)
    const listed = this.#ports.list.groups.get(name)
    if (listed === undefined) await this.#catchUp(limit)
    else if (this.#local.ownIn(listed).length === 0) await this.#tryToCatchUp(limit)
    const late = (): BalsaError => new BalsaError('DEADLINE', `${quoted(name)} has not opened on this host yet, or is still being copied`)
    return this.#until(() => this.#local.find(this.#listed(name)), limit, late)
  }

  /** Returns the calls of a group, which work on any host. */
  client(name: string, versions: ProgramVersions = {}): GroupClient {
    requireName(name)
    return new GroupClient(this.#calls, name, versions)
  }

  async list({ stale, ...limit }: Limit & { readonly stale: boolean }): Promise<GroupInfo[]> {
    this.#requireOpen()
    if (!stale) await this.#catchUp(limit)
    const described = [...this.#ports.list.groups.values()].map((group) => this.#local.describe(group))
    return described.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** What this host knows of one of its own members. One that its list lacks so far is `opening`. */
  viewOf(id: MemberId): MemberView {
    return this.#local.viewOf(id)
  }

  /** Resolves when the member on `to` votes in place of the one on `from`. Repeating the call during the move only waits for it. */
  async move(name: string, { from, to, ...limit }: Limit & { readonly from: string; readonly to: string }): Promise<void> {
    requireName(name)
    await this.#catchUp(limit)
    this.#requireHosts([to])
    const group = this.#listed(name)
    const succession = group.votes.find((members) => members.some(({ host }) => host === from))
    if (succession === undefined)
      throw new BalsaError('MEMBER_UNKNOWN', `${quoted(name)} has no member on ${JSON.stringify(from)}`, { hint: whereIs(group) })
    const last = lastOf(succession)
    const isRepeated = succession.length > 1 && last.host === to && from !== to
    const member = isRepeated ? last : await this.#beginMove(name, last, to, limit)
    const late = unfinished(`the move of ${quoted(name)}`)
    const outcome = (): true | BalsaError | undefined => moveOutcome(group, succession, member, this.#ports.list.groups.get(name))
    await this.#placement.untilEnded(outcome, limit, () => late)
    await this.#untilGone({ retired: succession }, limit, late)
  }

  /** Resolves when the group has this many voters. The hosts choose which members to add or remove. */
  async resize(name: string, { replicas, ...limit }: Limit & { readonly replicas: number }): Promise<void> {
    requireName(name)
    await this.#catchUp(limit)
    await this.#placement.resize(this.#listed(name), replicas, limit)
  }

  /** Closes a host to new groups, and resolves when all of its own have moved to others. */
  async drain(host: string, limit: Limit): Promise<void> {
    await this.#catchUp(limit)
    this.#requireHosts([host])
    await this.#placement.drain(host, limit)
  }

  async undrain(host: string, limit: Limit): Promise<void> {
    await this.#catchUp(limit)
    this.#requireHosts([host])
    await this.#placement.undrain(host, limit)
  }

  /** Resolves when no move would spread a group over more zones, or even out the hosts that are up. */
  rebalance(limit: Limit): Promise<void> {
    return this.#placement.rebalance(limit)
  }

  /** What the local list records of a host. */
  placementOf(host: string): { readonly zone: string | null; readonly isDrained: boolean } {
    const { list } = this.#ports
    return { zone: list.declarations.get(host)?.zone ?? null, isDrained: list.isDrained(host) }
  }

  /** Replaces the group, or creates it, with a state. Nothing changes until a state machine on this host has read it. */
  async restore(name: string, state: Backup, { hosts, from, replace = true, confirm, timeoutMs }: RestoreOptions): Promise<void> {
    requireName(name)
    const { clock, random, list, name: own } = this.#ports
    // Writing and reading the state may take any time, so the limit starts again afterwards.
    const limit = (): Limit => ({ untilMs: clock.now() + timeoutMs })
    await this.#catchUp(limit())
    if (!replace) this.#requireUnused(name)
    const former = list.groups.get(name)
    // Under a new name, another group's backup destroys nothing.
    requireSource(name, state, from ?? former?.name)
    const names = this.#requireHosts(hosts ?? (former === undefined ? this.#hostsForRestore(name) : hostsOf(former)))
    const hostIds = idsOf(this.#ports, names)
    if (!names.includes(own))
      throw new BalsaError('GROUP_ELSEWHERE', `${quoted(name)} is to live on ${names.join(', ')}: restore it on one of them`)
    this.#requireRoom(name, names)
    const staged = { ...this.#reconciler.newMember(own), incarnation: drawId(random) }
    const members = [staged, ...names.filter((host) => host !== own).map((host) => this.#reconciler.newMember(host))]
    const id = drawId(random)
    const group: ListedGroup = { id, name, votes: members.map((member) => [member]), founders: [] }
    let result: ListResult
    this.#reconciler.staging.add(staged.id)
    try {
      await this.#reconciler.record({ type: 'stage', member: staged, hostIds }, limit())
      await this.#reconciler.withFiles(() => restoreFiles(this.#ports, group, staged, state))
      const failure = await this.#reconciler.openStaged(group, staged)
      this.#requireOpen()
      if (failure !== null) throw rejectedBackup(name, failure)
      const type = replace ? 'restore' : await this.#commandForNewGroup(name, limit())
      confirm?.()
      result = await this.#reconciler.record({ type, name, id, members, hostIds }, limit())
    } finally {
      this.#reconciler.staging.delete(staged.id)
      this.#reconciler.schedule()
    }
    const [rest, late] = [limit(), unfinished(`the restore of ${quoted(name)}`)]
    await this.#untilGone(result, rest, late)
    await this.#untilServing(name, id, rest, late)
  }

  async delete(name: string, limit: Limit): Promise<void> {
    requireName(name)
    this.#requireOpen()
    const result = await this.#reconciler.record({ type: 'delete', name }, limit)
    await this.#untilGone(result, limit, unfinished(`the deletion of ${quoted(name)}`))
  }

  /**
   * Closes a host to new members, and then calls `remove`, which takes it out of the list's configuration. Throws INVALID if a group has a
   * member there. The host stays closed if the outcome is unknown.
   */
  async removeHost(host: string, limit: Limit, remove: () => Promise<unknown>): Promise<void> {
    await this.#catchUp(limit)
    const removal = { id: drawId(this.#ports.random), host, hostIds: idsOf(this.#ports, this.#requireHosts([host])) }
    await this.#reconciler.record({ type: 'beginRemoval', removal }, limit)
    try {
      await remove()
    } catch (error) {
      // Ignore a failure to cancel: the next placement on that host says what to do.
      if (error instanceof BalsaError && error.family === 'refused')
        await this.#reconciler.record({ type: 'cancelRemoval', id: removal.id }).catch(() => undefined)
      throw error
    }
    this.#reconciler.schedule()
  }

  /** Hands over each leadership, and closes the groups. Close the list's member afterwards, because its transport carries them. */
  close(): Promise<void> {
    this.#closing ??= this.#calls
      .close()
      .then(() => this.#reconciler.close())
      .then(() => this.#events.checkAll())
    this.#wake()
    return this.#closing
  }

  async #createOn(name: string, id: number, hosts: readonly string[], limit: Limit): Promise<void> {
    if (!this.#ports.list.groups.has(name)) this.#requireRoom(name, hosts)
    const members = hosts.map((host) => this.#reconciler.newMember(host))
    await this.#reconciler.record({ type: 'create', name, id, members, hostIds: idsOf(this.#ports, hosts) }, limit)
  }

  /** Returns the member that is to replace `from`. */
  async #beginMove(name: string, from: HostedMember, to: string, limit: Limit): Promise<HostedMember> {
    this.#requireRoom(name, [to])
    const member = this.#reconciler.newMember(to)
    const { successor } = await this.#reconciler.record(
      { type: 'replace', name, from: from.id, member, hostIds: idsOf(this.#ports, [to]) },
      limit,
    )
    invariant(successor !== undefined, 'a recorded move has a successor')
    return successor
  }

  /** A list at an earlier version cannot refuse to replace a group. This host then checks as late as it can, which leaves a short gap. */
  async #commandForNewGroup(name: string, limit: Limit): Promise<'restore' | 'restoreNew'> {
    if (this.#reconciler.mayRecordFacts) return 'restoreNew'
    await this.#catchUp(limit)
    this.#requireUnused(name)
    return 'restore'
  }

  #requireUnused(name: string): void {
    if (this.#ports.list.groups.has(name)) unlessRefused(refuseExisting(name))
  }

  #requireOpen(): void {
    if (this.#closing !== null) throw new BalsaError('STOPPED', 'this host has stopped')
  }

  async #catchUp({ untilMs = Infinity, signal }: CallOptions): Promise<void> {
    this.#requireOpen()
    await this.#ports.listReplica().waitFor('caught-up', { untilMs, ...(signal && { signal }) })
  }

  /** Like `#catchUp`, but gives up soon if the hosts have no majority, and then at once until they have a leader again. */
  async #tryToCatchUp({ untilMs, ...options }: CallOptions & Limit): Promise<void> {
    const nowMs = this.#ports.clock.now()
    if (this.#isListDown && this.#ports.listReplica().status().leaderId === null) return
    try {
      await this.#catchUp({ ...options, untilMs: nowMs + Math.min(LIST_WAIT_MS, (untilMs - nowMs) / 2) })
      this.#isListDown = false
    } catch (error) {
      if (!(error instanceof BalsaError) || error.code !== 'DEADLINE') throw error
      this.#isListDown = true
    }
  }

  /** The hosts of a new group that is restored here. */
  #hostsForRestore(name: string): string[] {
    const { replicas, name: own } = this.#ports
    return replicas === undefined ? this.#everyHost() : [own, ...this.#placement.choose(name, replicas, [own])]
  }

  #everyHost(): string[] {
    const hosts = candidatesOf(this.#ports).map(({ host }) => host)
    if (hosts.length === 0) throw new BalsaError('NO_SPACE', 'every host is drained', { hint: 'Add a host, or call undrain.' })
    return hosts
  }

  /** The list checks this again. It knows a host's limit only once that host has declared it. */
  #requireRoom(name: string, hosts: readonly string[]): void {
    const { list, name: own, maxGroups } = this.#ports
    for (const host of hosts) unlessRefused(list.refusalToPlace(name, host, host === own ? maxGroups : undefined) ?? {})
  }

  #requireHosts(hosts: readonly string[]): readonly string[] {
    if (!Array.isArray(hosts) || hosts.length === 0 || new Set(hosts).size < hosts.length)
      throw new BalsaError('INVALID', 'hosts must list the names of one or more hosts, each once')
    const known = this.#reconciler.hostNames()
    for (const host of hosts as readonly string[]) {
      if (!known.includes(host))
        throw new BalsaError('MEMBER_UNKNOWN', `there is no host ${JSON.stringify(host)}`, { hint: `The hosts are ${known.join(', ')}.` })
    }
    return hosts as readonly string[]
  }

  #listed(name: string): ListedGroup {
    const group = this.#ports.list.groups.get(name)
    if (group === undefined) throw unknownGroup(name)
    return group
  }

  async #untilServing(name: string, id: number, limit: Limit, late: BalsaError): Promise<void> {
    const isFounded = (): ListedGroup | undefined => {
      const group = this.#listed(name)
      if (group.id !== id) throw new BalsaError('ABORTED', `a later call has replaced ${quoted(name)}`)
      const isOpen = this.#local.ownIn(group).length === 0 || this.#local.find(group) !== undefined
      const claimed = group.votes.filter((members) => members.some(({ incarnation }) => incarnation !== 0))
      return isOpen && 2 * claimed.length > group.votes.length ? group : undefined
    }
    try {
      await this.#local.localOf(await this.#until(isFounded, limit, () => late))?.replica?.waitFor('caught-up', limit)
    } catch (error) {
      // These codes would say that nothing has changed.
      if (!(error instanceof BalsaError) || (error.code !== 'DEADLINE' && error.code !== 'STOPPED')) throw error
      throw new BalsaError(late.code, `${late.message}: ${error.message}`, { cause: error, hint: error.hint ?? late.hint })
    }
  }

  /**
   * Waits until the hosts that can be reached have closed and deleted these members, and until those of a deleted group that are left are
   * no majority. A group needs no quorum of the list, so such a majority would acknowledge writes until its hosts learn of the deletion.
   */
  async #untilGone({ retired = [], votes = [], resized = [] }: ListResult, limit: Limit, late: BalsaError): Promise<void> {
    const { clock, list, link } = this.#ports
    // Leave half of the time for what the call does next.
    const cleanupEndMs = clock.now() + Math.min(CLEANUP_MS, (limit.untilMs - clock.now()) / 2)
    const isAwaited = (host: string): boolean => isHostUp(this.#ports, host) && clock.now() < cleanupEndMs
    const mayRun = ({ id, host, incarnation }: HostedMember): boolean =>
      incarnation !== 0 && list.retired.has(id) && link.hostNamed(host) !== undefined
    // A member that a resize was adding or removing may have no vote, so it counts only while it may run.
    const counts = (members: Succession): boolean => members.some(mayRun) || !resized.includes(lastOf(members).id)
    const hasMajority = (): boolean => 2 * votes.filter((members) => members.some(mayRun)).length > votes.filter(counts).length
    const isGone = (): true | undefined =>
      (!hasMajority() && retired.every(({ id, host }) => !list.retired.has(id) || !isAwaited(host))) || undefined
    const explained = (): BalsaError => {
      if (!hasMajority()) return late
      const hosts = [...new Set(votes.flat().flatMap((member) => (mayRun(member) ? member.host : [])))].join(', ')
      return new BalsaError(late.code, `${late.message}: the former group may still accept writes on ${hosts}`, {
        hint: 'Those hosts delete it when they reach the others. If they are gone for good, nothing is left to do but to call removeHost.',
      })
    }
    await this.#until(isGone, limit, explained)
  }

  #wake(): void {
    for (const wake of [...this.#waiters]) wake()
  }

  /** Waits until `find` returns a value or throws. */
  async #until<Value>(find: () => Value | undefined, { untilMs }: Limit, late: () => BalsaError): Promise<Value> {
    const { clock } = this.#ports
    for (;;) {
      if (this.#closing !== null && late().family === 'unknown') throw late()
      this.#requireOpen()
      const found = find()
      if (found !== undefined) return found
      if (clock.now() >= untilMs) throw late()
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          timer.cancel()
          this.#waiters.delete(wake)
          resolve()
        }
        const timer = clock.setTimer(Math.min(RECHECK_MS, untilMs - clock.now()), wake)
        this.#waiters.add(wake)
      })
    }
  }
}

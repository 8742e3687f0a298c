/** The calls of a host. Each records its change in the list of groups, and waits while the hosts carry it out (reconciler.ts). */
import { BalsaError, invariant } from '@balsa/util/internal'
import { formatId, type MemberId } from '../base/types.js'
import type { FoundingState } from '../log/found-from-state.js'
import { drawId } from '../member/draw-id.js'
import type { Replica } from '../replica/replica.js'
import { GroupCalls } from './calls/group-calls.js'
import { GroupClient, type ProgramVersions } from './calls/group-client.js'
import { type HostedMember, hostsOf, lastOf, type ListedGroup, type ListResult, unknownGroup } from './group-list.js'
import type { LocalMember } from './local-member.js'
import { restoreFiles } from './member-files.js'
import type { HostPorts, OpenedMember } from './ports.js'
import { Reconciler } from './reconciler.js'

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
  /** The state of this host's member, or `elsewhere` if it has none. */
  readonly state: 'opening' | 'running' | 'closed' | 'failed' | 'elsewhere'
  /** The host that leads, if this host's member knows it. */
  readonly leader: string | null
  /** Why this host's member has failed, also if a move is replacing it. */
  readonly error: BalsaError | null
}

/** When a call gives up, on the host's clock. */
interface Limit {
  readonly untilMs: number
}

interface Placement {
  readonly hosts?: readonly string[] | undefined
}

const MAX_NAME_LENGTH = 256
/** How often a wait looks at what the list does not show, such as lost connections. */
const RECHECK_MS = 250
/** How long a call waits for a connected host to delete its files. One whose disk hangs is then treated like one that is down. */
const CLEANUP_MS = 5000

const quoted = (name: string): string => `the group ${JSON.stringify(name)}`

function requireName(name: string): void {
  if (typeof name !== 'string' || name.length === 0 || name.length > MAX_NAME_LENGTH || !name.isWellFormed())
    throw new BalsaError('INVALID', `a group's name must be well-formed text of 1 to ${MAX_NAME_LENGTH} characters`)
}

const unfinished = (what: string): BalsaError =>
  new BalsaError('OUTCOME_UNKNOWN', `${what} is recorded, but has not finished yet`, {
    hint: 'The hosts finish it by themselves once they run and reach each other. list() shows its state on each host.',
  })

export class GroupHost<Opened extends OpenedMember> {
  readonly #ports: HostPorts<Opened>
  readonly #reconciler: Reconciler<Opened>
  readonly #calls: GroupCalls
  readonly #waiters = new Set<() => void>()
  #closing: Promise<void> | null = null

  /** Starts opening the groups that the local list has. The list's member must have started. */
  constructor(ports: HostPorts<Opened>) {
    this.#ports = ports
    this.#calls = ports.link.calls = new GroupCalls({
      ...ports,
      catchUp: async (options) => {
        this.#requireOpen()
        await ports.listReplica().waitFor('caught-up', options)
      },
      memberWith: (id) => this.#memberWith(id),
    })
    this.#reconciler = new Reconciler(ports, () => {
      this.#calls.followList()
      this.#wake()
    })
  }

  /** The members that have opened and were not deleted since, with the names of their groups. */
  *opened(): Generator<readonly [string, Opened]> {
    for (const group of this.#ports.list.groups.values()) {
      const opened = this.#localOf(group)?.opened ?? null
      if (opened !== null) yield [group.name, opened]
    }
  }

  /** Resolves when a majority of the members exists. If this host has one, also waits until the group serves. */
  async create(name: string, { hosts, ...limit }: Placement & Limit): Promise<void> {
    requireName(name)
    await this.#catchUp(limit)
    const names = this.#requireHosts(hosts ?? this.#stayingHosts())
    const members = names.map((host) => this.#reconciler.newMember(host))
    const id = drawId(this.#ports.random)
    await this.#reconciler.record({ type: 'create', name, id, members, hostIds: this.#idsOf(names) }, limit)
    await this.#untilServing(name, id, limit, unfinished(`the creation of ${quoted(name)}`))
  }

  /** Returns this host's member. It needs the list's quorum only if the local list has no such member. */
  async group(name: string, limit: Limit): Promise<Opened> {
    requireName(name)
    if (this.#ownIn(this.#ports.list.groups.get(name)).length === 0) await this.#catchUp(limit)
    const late = (): BalsaError => new BalsaError('DEADLINE', `${quoted(name)} has not opened on this host yet`)
    return this.#until(() => this.#find(name), limit, late)
  }

  /** Returns the calls of a group, which work on any host. */
  client(name: string, versions: ProgramVersions = {}): GroupClient {
    requireName(name)
    return new GroupClient(this.#calls, name, versions)
  }

  async list({ stale, ...limit }: Limit & { readonly stale: boolean }): Promise<GroupInfo[]> {
    this.#requireOpen()
    if (!stale) await this.#catchUp(limit)
    const described = [...this.#ports.list.groups.values()].map((group) => {
      const info = this.#describe(group)
      return { ...info, error: info.error ?? this.#errorBeforeMove(group) }
    })
    return described.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** Resolves when the member on `to` votes in place of the one on `from`. Repeating the call during the move only waits for it. */
  async move(name: string, { from, to, ...limit }: Limit & { readonly from: string; readonly to: string }): Promise<void> {
    requireName(name)
    await this.#catchUp(limit)
    this.#requireHosts([to])
    const group = this.#listed(name)
    const succession = group.votes.find((members) => members.some(({ host }) => host === from))
    if (succession === undefined)
      throw new BalsaError('MEMBER_UNKNOWN', `${quoted(name)} has no member on ${JSON.stringify(from)}`, { hint: this.#whereIs(group) })
    const last = lastOf(succession)
    const isRepeated = succession.length > 1 && last.host === to && from !== to
    const member = isRepeated ? last : await this.#beginMove(name, last, to, limit)
    const isSettled = (): true | undefined => {
      const now = this.#listed(name).votes.find((members) => members.some(({ id }) => id === member.id))
      if (now === undefined) throw new BalsaError('ABORTED', `a later call has replaced the move of ${quoted(name)}`)
      return now[0]?.id === member.id || undefined
    }
    const late = unfinished(`the move of ${quoted(name)}`)
    await this.#until(isSettled, limit, () => late)
    await this.#untilGone({ retired: succession }, limit, late)
  }

  /** Replaces the group, or creates it, with a state. Nothing changes until the state is durable on this host. */
  async restore(name: string, state: FoundingState, { hosts, timeoutMs }: Placement & { readonly timeoutMs: number }): Promise<void> {
    requireName(name)
    const { clock, random, list, name: own } = this.#ports
    // Writing the state may take any time, so the limit starts again afterwards.
    const limit = (): Limit => ({ untilMs: clock.now() + timeoutMs })
    await this.#catchUp(limit())
    const former = list.groups.get(name)
    const names = this.#requireHosts(hosts ?? (former === undefined ? this.#stayingHosts() : hostsOf(former)))
    const hostIds = this.#idsOf(names)
    if (!names.includes(own))
      throw new BalsaError('GROUP_ELSEWHERE', `${quoted(name)} is to live on ${names.join(', ')}: restore it on one of them`)
    const staged = { ...this.#reconciler.newMember(own), incarnation: drawId(random) }
    const members = [staged, ...names.filter((host) => host !== own).map((host) => this.#reconciler.newMember(host))] as const
    const id = drawId(random)
    let result: ListResult
    this.#reconciler.staging.add(staged.id)
    try {
      await this.#reconciler.record({ type: 'stage', member: staged, hostIds }, limit())
      await this.#reconciler.withFiles(() => restoreFiles(this.#ports, id, members, state))
      result = await this.#reconciler.record({ type: 'restore', name, id, members, hostIds }, limit())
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
    const removal = { id: drawId(this.#ports.random), host, hostIds: this.#idsOf(this.#requireHosts([host])) }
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
    this.#closing ??= this.#calls.close().then(() => this.#reconciler.close())
    this.#wake()
    return this.#closing
  }

  /** Returns the member that is to replace `from`. */
  async #beginMove(name: string, from: HostedMember, to: string, limit: Limit): Promise<HostedMember> {
    const member = this.#reconciler.newMember(to)
    const { successor } = await this.#reconciler.record({ type: 'replace', name, from: from.id, member, hostIds: this.#idsOf([to]) }, limit)
    invariant(successor !== undefined, 'a recorded move has a successor')
    return successor
  }

  #requireOpen(): void {
    if (this.#closing !== null) throw new BalsaError('STOPPED', 'this host has stopped')
  }

  async #catchUp({ untilMs }: Limit): Promise<void> {
    this.#requireOpen()
    await this.#ports.listReplica().waitFor('caught-up', { untilMs })
  }

  #stayingHosts(): string[] {
    return this.#reconciler.hostNames().filter((host) => this.#ports.list.leaving(this.#idsOf([host])) === undefined)
  }

  #idsOf(hosts: readonly string[]): MemberId[] {
    const { members } = this.#ports.listReplica().status().configuration
    return members.flatMap(({ id, name }) => (hosts.includes(name) ? id : []))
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

  #whereIs(group: ListedGroup): string {
    return `It lives on ${hostsOf(group).join(', ')}.`
  }

  /** This host's members of a group, the oldest first. Leaves out one that has stopped and is being replaced. */
  #ownIn(group: ListedGroup | undefined): HostedMember[] {
    const isOver = ({ id }: HostedMember): boolean => this.#reconciler.members.get(id)?.state === 'stopped'
    const current = group?.votes.flatMap((members) => members.filter((member) => member === lastOf(members) || !isOver(member))) ?? []
    return current.filter(({ host }) => host === this.#ports.name)
  }

  /** Why a member that is being replaced has failed. The move may still need its vote. */
  #errorBeforeMove({ votes }: ListedGroup): BalsaError | null {
    const leaving = votes.flatMap((members) => members.slice(0, -1)).map(({ id }) => this.#reconciler.members.get(id))
    return (
      leaving.find((local) => local?.isLost === false && local.error?.family === 'fatal' && local.error.code !== 'REMOVED')?.error ?? null
    )
  }

  #localOf(group: ListedGroup): LocalMember<Opened> | undefined {
    const [own] = this.#ownIn(group)
    return own && this.#reconciler.members.get(own.id)
  }

  #describe(group: ListedGroup): GroupInfo {
    const [own] = this.#ownIn(group)
    const local = this.#localOf(group)
    const isReplacing = local?.isLost === true && this.#ports.replaceLostDisk
    const error = (isReplacing ? null : local === undefined ? own && this.#reconciler.obstacles.get(own.id) : local.error) ?? null
    const running = local?.state === 'running' ? local.replica : null
    const state = isReplacing || local === undefined ? 'opening' : local.state === 'stopped' ? 'closed' : local.state
    return {
      name: group.name,
      id: formatId(group.id),
      hosts: hostsOf(group),
      moves: group.votes.flatMap((members) => (members.length > 1 ? { from: members[0]?.host ?? '', to: lastOf(members).host } : [])),
      state: own === undefined ? 'elsewhere' : error === null ? state : 'failed',
      leader: group.votes.flat().find(({ id }) => id === running?.leaderId)?.host ?? null,
      error,
    }
  }

  /** Returns undefined while the member opens. Opens it again if the application has closed it. */
  #find(name: string): Opened | undefined {
    const group = this.#listed(name)
    const local = this.#localOf(group)
    if (local?.state === 'running' && local.replica?.status().state === 'running') return local.opened ?? undefined
    const { state, error } = this.#describe(group)
    const { name: own } = this.#ports
    if (state === 'elsewhere')
      throw new BalsaError('GROUP_ELSEWHERE', `${quoted(name)} has no member on ${own}`, { hint: this.#whereIs(group) })
    if (error !== null)
      throw new BalsaError('STOPPED', `${quoted(name)} has stopped on ${own}: ${error.message}`, { cause: error, hint: error.hint })
    if (state !== 'closed') return undefined
    for (const { id } of this.#ownIn(group)) this.#reconciler.members.delete(id)
    this.#reconciler.schedule()
    return undefined
  }

  /** Opens the member again if the application has closed it. */
  #memberWith(id: MemberId): Replica | BalsaError {
    const local = this.#ports.list.retired.has(id) ? undefined : this.#reconciler.members.get(id)
    if (local?.state === 'running' && local.replica !== null) return local.replica
    if (local?.state === 'stopped' && local.error === null) {
      this.#reconciler.members.delete(id)
      this.#reconciler.schedule()
    }
    const reason = local?.error ? `has stopped: ${local.error.message}` : 'is not open'
    return new BalsaError('UNAVAILABLE', `its member on ${this.#ports.name} ${reason}`, { hint: local?.error?.hint })
  }

  async #untilServing(name: string, id: number, limit: Limit, late: BalsaError): Promise<void> {
    const isFounded = (): ListedGroup | undefined => {
      const group = this.#listed(name)
      if (group.id !== id) throw new BalsaError('ABORTED', `a later call has replaced ${quoted(name)}`)
      const isOpen = this.#ownIn(group).length === 0 || this.#find(name) !== undefined
      const claimed = group.votes.filter((members) => members.some(({ incarnation }) => incarnation !== 0))
      return isOpen && 2 * claimed.length > group.votes.length ? group : undefined
    }
    try {
      await this.#localOf(await this.#until(isFounded, limit, () => late))?.replica?.waitFor('caught-up', limit)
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
  async #untilGone({ retired = [], votes = [] }: ListResult, limit: Limit, late: BalsaError): Promise<void> {
    const { clock, list, link } = this.#ports
    // Leave half of the time for what the call does next.
    const cleanupEndMs = clock.now() + Math.min(CLEANUP_MS, (limit.untilMs - clock.now()) / 2)
    const isAwaited = (host: string): boolean => {
      const id = link.hostNamed(host)
      return id !== undefined && link.versionOf(id) !== null && clock.now() < cleanupEndMs
    }
    const mayRun = ({ id, host, incarnation }: HostedMember): boolean =>
      incarnation !== 0 && list.retired.has(id) && link.hostNamed(host) !== undefined
    const hasMajority = (): boolean => 2 * votes.filter((members) => members.some(mayRun)).length > votes.length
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

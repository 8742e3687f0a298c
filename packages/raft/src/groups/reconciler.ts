/**
 * Makes a host's directories and running members match the list of groups. Every step follows from the list and can be repeated, so
 * whatever a crash interrupts is finished afterwards. Each member advances alone, and a failure stays with its member.
 *
 *   listed, no incarnation  -> make the directory, and claim it
 *   listed and claimed      -> open it, which needs no quorum of the list. If the directory is lost, stop, or ask for a successor
 *   has a successor         -> the group's leader changes the configuration, and then settles the move
 *   a successor that stops  -> record the failure. The group's leader removes it, and then reverts the move
 *   joining or leaving      -> the group's leader changes the configuration, and then records that. One that stops while joining leaves
 *   a drain or a rebalance  -> the list's leader begins the next move, or records the end (relocation-plan.ts)
 *   staged, not by this run -> abandon it
 *   retired                 -> close it, delete the directory, and have the list forget it
 *   on a removed host       -> any host has the list forget it
 *   not in a current list   -> close it, and see leftovers.ts
 */
import { BalsaError, messageOf } from '@balsa/util/internal'
import { asMemberId, type MemberId } from '../base/types.js'
import { hasRule } from '../base/version-rules.js'
import { drawId } from '../member/draw-id.js'
import type { Timer } from '../ports/clock.js'
import type { CallOptions } from '../replica/calls/calls.js'
import type { Replica, ReplicaStatus } from '../replica/replica.js'
import { TICKS } from '../replica/scheduling/driver-timers.js'
import { DECLARED_VERSION } from '../replica/versions/machine-version.js'
import { isShortage } from '../space/disk-space.js'
import {
  encodeJson,
  FACTS_VERSION,
  type HostedMember,
  lastOf,
  type ListCommand,
  type ListedGroup,
  type ListResult,
  resizedIn,
  type Succession,
} from './group-list.js'
import { candidatesOf, idsOf, isHostUp } from './known-hosts.js'
import { Leftovers } from './leftovers.js'
import { LocalMember, type SharedParts } from './local-member.js'
import { MajorityLog } from './majority-log.js'
import { createFiles, findMembers, removeFiles } from './member-files.js'
import { nextStep } from './moves.js'
import type { HostPorts, OpenedMember } from './ports.js'
import { nextRelocationStep, type RelocationStep } from './relocation-plan.js'
import { nextResizeStep } from './resize.js'
import { SaveTurns } from './save-turns.js'
import { FileChecks, SharedTicks } from './shared-timers.js'

const POLL_MS = 100
const RETRY_MS = 1000
/** How often a host looks at what the list does not show: the groups' majorities, and the versions of the other hosts. */
const CHECK_MS = 5000
/** The subject of the steps that concern no member. */
const HOST = 0 as MemberId
/** Opening takes memory that the process then keeps. A member that waits, as for a repair, counts only for `RETRY_MS`. */
const MAX_OPENING = 32
/** A pass looks at every group. Passes are this far apart for each group, so that opening all of them takes linear time. */
const PASS_GAP_MS = 0.05
const STEP: CallOptions = { timeoutMs: 5000 }

interface Hooks {
  afterPass(): void
  onRole(group: string): void
  /** Resolves when a member of the group has caught up with a leader. */
  untilServing(group: ListedGroup, limit: CallOptions): Promise<void>
}

export function unlessRefused(result: ListResult): ListResult {
  if (result.refusal !== undefined) throw new BalsaError(result.refusal.code, result.refusal.message, result.refusal)
  return result
}

/** Returns the test of whether a member runs, and takes this leader's entries. */
const workingFor =
  (leader: Replica, { peers }: ReplicaStatus) =>
  (member: MemberId): boolean =>
    member === leader.id || (leader.peerVersion(member) !== null && peers.some(({ id, state }) => id === member && state === 'replicate'))

export class Reconciler<Opened extends OpenedMember> {
  readonly members: Map<MemberId, LocalMember<Opened>> = new Map()
  /** Why the last step for a member has failed, while it is retried. */
  readonly obstacles: Map<MemberId, BalsaError> = new Map()
  /** The staged members that a call of this process is still writing. */
  readonly staging: Set<MemberId> = new Set()
  /** The lowest `machineVersion` of this process's state machines. Undefined until it has created one. */
  machineVersion: number | undefined
  /** Whether the list has caught up since the start. */
  hasCaughtUp = false
  readonly #ports: HostPorts<Opened>
  readonly #shared: SharedParts
  readonly #hooks: Hooks
  /** The steps in progress, and those that pause after a failure. */
  readonly #steps = new Set<string>()
  readonly #fileWork = new Set<Promise<unknown>>()
  readonly #timers = new Set<Timer>()
  readonly #leftovers: Leftovers
  /** By the id of a drain or rebalance: the groups that this host, as the list's leader, has found not to serve. */
  readonly #unserved = new Map<number, Set<string>>()
  #hasSwept = false
  #opening = 0
  #isPassDue = false
  #nextPassMs = -Infinity
  /** Whether the preferred leaders have been found even since the list last changed. */
  #isEven = false
  #isPolling = false
  #isClosed = false

  constructor(ports: HostPorts<Opened>, hooks: Hooks) {
    const { clock, heartbeatIntervalMs, random } = ports
    this.#ports = ports
    this.#hooks = hooks
    const addressOf = (host: string): string =>
      ports
        .listReplica()
        .status()
        .configuration.members.findLast(({ name }) => name === host)?.address ?? ''
    this.#shared = {
      settings: {
        [TICKS]: new SharedTicks(clock, heartbeatIntervalMs, random.next()),
        [DECLARED_VERSION]: ({ name }) => ports.list.declarations.get(name)?.machineVersion,
        addressOf: ({ name }) => addressOf(name),
      },
      mayNameBackups: () => this.#hasFacts,
      fileChecks: new FileChecks(clock),
      saveTurns: new SaveTurns(clock),
      onChange: this.schedule,
      onRole: (group) => hooks.onRole(group),
      onMachine: (version) => (this.machineVersion = Math.min(version, this.machineVersion ?? version)),
    }
    this.#leftovers = new Leftovers(ports, (group) => hooks.untilServing(group, { untilMs: clock.now() + CHECK_MS }))
    ports.list.onChange = () => {
      this.#isEven = false
      this.schedule()
    }
    this.schedule()
    void this.#checkRegularly()
  }

  readonly schedule = (): void => {
    if (this.#isPassDue || this.#isClosed) return
    const { clock, list } = this.#ports
    const pass = (): void => {
      this.#isPassDue = false
      if (!this.#isClosed) this.#pass()
      this.#nextPassMs = clock.now() + PASS_GAP_MS * list.groups.size
    }
    const waitMs = Math.floor(this.#nextPassMs - clock.now())
    this.#isPassDue = true
    if (waitMs > 0) void this.#pause(waitMs).then(pass)
    else clock.defer(pass)
  }

  /** Changes the list. Throws the list's refusal, or the errors of `propose`. */
  async record(command: ListCommand, call: CallOptions = STEP): Promise<ListResult> {
    const { result } = await this.#ports.listReplica().propose(encodeJson(command), call)
    return unlessRefused(result)
  }

  hostNames(): string[] {
    const { members } = this.#ports.listReplica().status().configuration
    return [...new Set(members.map(({ name }) => name))]
  }

  newMember(host: string): HostedMember {
    return { id: asMemberId(drawId(this.#ports.random)), host, incarnation: 0 }
  }

  /** Opens a staged member, so that its state machine reads the state. It keeps running if the list then records the group. */
  async openStaged(group: ListedGroup, member: HostedMember): Promise<BalsaError | null> {
    if (this.#isClosed) throw new BalsaError('STOPPED', 'this host has stopped')
    const local = this.#open(group, member)
    await local.started
    if (local.state !== 'running') await local.ended
    return local.error
  }

  /** Makes `close` wait for work that changes files, because the host's lock is released next. */
  async withFiles<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.#isClosed) throw new BalsaError('STOPPED', 'this host has stopped')
    const pending = work()
    this.#fileWork.add(pending)
    return pending.finally(() => this.#fileWork.delete(pending))
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const timer of this.#timers) timer.cancel()
    const options = this.#ports.link.isOpen ? { transferLeadership: true } : { timeoutMs: 0 }
    await Promise.allSettled([...this.#fileWork, ...[...this.members.values()].map((member) => member.close(options))])
  }

  #pass(): void {
    const { list, name } = this.#ports
    for (const group of list.groups.values()) {
      for (const succession of group.votes) {
        for (const member of succession) if (member.host === name) this.#keep(group, member, succession)
        if (succession.length > 1) this.#advanceMove(group, succession)
      }
      if (resizedIn(group).length > 0) this.#advanceResize(group)
    }
    for (const { id, host } of list.staged.values())
      if (host === name && !this.staging.has(id)) this.#step('abandon', id, () => this.record({ type: 'abandon', id }))
    for (const { id, host } of list.retired.values())
      if (host === name && !this.#steps.has(`create ${id}`)) this.#step('delete', id, () => this.#delete(id))
    this.#forgetRemovedHosts()
    if (!this.#hasSwept) this.#step('sweep', HOST, () => this.#sweep())
    if (this.mayRecordFacts) this.#recordFacts()
    for (const { drains } of list.relocations.unfinished) this.#advanceRelocation(drains)
    this.#hooks.afterPass()
  }

  async #checkRegularly(): Promise<void> {
    const log = new MajorityLog(this.#ports.logger)
    for (;;) {
      await this.#pause(CHECK_MS)
      const lacking = [...this.members].filter(([id, { missingHosts }]) => missingHosts.length > 0 && !this.staging.has(id))
      log.check(new Set(lacking.map(([, { group }]) => group)))
      this.schedule()
    }
  }

  /** Whether the list has reached the version of the rule `hostFacts`. */
  get #hasFacts(): boolean {
    return (this.#ports.listReplica().status().machineVersion ?? 1) >= FACTS_VERSION
  }

  /** The first such command raises the list's version. It is sent only once that can succeed, because later commands wait behind it. */
  get mayRecordFacts(): boolean {
    return this.#hasFacts || hasRule(this.#ports.listReplica().supportedClusterVersion() ?? 0, 'hostFacts')
  }

  #recordFacts(): void {
    const { list, name: host, maxGroups, zone } = this.#ports
    const recorded = list.declarations.get(host)
    const machineVersion = this.machineVersion ?? recorded?.machineVersion ?? 1
    const isDeclared = recorded?.maxGroups === maxGroups && recorded.machineVersion === machineVersion && recorded.zone === zone
    if (!isDeclared && list.leaving([this.#ports.link.identity.memberId]) === undefined)
      this.#step(`declare ${machineVersion}`, HOST, () =>
        this.record({ type: 'declare', declaration: { host, maxGroups, machineVersion, zone } }),
      )
    if (this.#isEven || this.#steps.has(`spread ${HOST}`)) return
    this.#isEven = list.findUneven() === undefined
    if (!this.#isEven) this.#step('spread', HOST, () => this.record({ type: 'spread' }))
  }

  /** Each directory was recorded before it was made. So a list that catches up after they were found lacks only those that have ended. */
  async #sweep(): Promise<void> {
    const found = await findMembers(this.#ports)
    await this.#ports.listReplica().waitFor('caught-up', STEP)
    this.hasCaughtUp = true
    const unlisted = [...new Set([...found, ...this.members.keys()]).difference(this.#ports.list.memberIds())]
    await Promise.all(unlisted.map((id) => this.#end(id)))
    const decided = await this.withFiles(() => Promise.all(unlisted.map((id) => this.#leftovers.clear(id))))
    this.#hasSwept = !decided.includes(false)
    if (!this.#hasSwept) await this.#pause(CHECK_MS)
  }

  #forgetRemovedHosts(): void {
    const { list, link } = this.#ports
    // The link knows a host until its removal is committed.
    const isRemoved = (host: string): boolean => link.hostNamed(host) === undefined && !this.hostNames().includes(host)
    for (const { id, host } of [...list.staged.values(), ...list.retired.values()]) {
      if (!isRemoved(host)) continue
      this.#step('forget', id, async () => {
        // During a repair, the configuration may be older than the list.
        await this.#ports.listReplica().waitFor('caught-up', STEP)
        if (isRemoved(host)) await this.record({ type: list.staged.has(id) ? 'abandon' : 'forget', id })
      })
    }
  }

  #keep(group: ListedGroup, member: HostedMember, succession: Succession): void {
    const { id, host } = member
    const local = this.members.get(id)
    const trouble = local === undefined ? this.obstacles.get(id) : local.error
    // Another host can take the place of such a member, so it does not wait for this host's disk.
    if (trouble && (group.joining?.includes(id) === true || this.#isRelocated(member, succession)))
      this.#failMove(group, succession, trouble)
    if (local === undefined) {
      if (member.incarnation === 0) this.#step('create', id, () => this.#create(group, member))
      // The list may get ahead of a creation that still has the files open.
      else if (this.#opening < MAX_OPENING && !this.#steps.has(`create ${id}`)) this.#open(group, member)
      return
    }
    local.update(group)
    if (local.state !== 'stopped') return
    // Another group may free what this one lacked.
    if (isShortage(local.error)) this.#step('reopen', id, () => this.#pause(RETRY_MS).then(() => this.members.delete(id)))
    else if (member !== lastOf(succession) || local.error === null || resizedIn(group).includes(id)) return
    else if (this.#isReplaced(member))
      this.#step('replace', id, () => this.record({ type: 'replace', name: group.name, from: id, member: this.newMember(host) }))
    else if (succession.length > 1) this.#failMove(group, succession, local.error)
  }

  /** Whether the member is the target of a move that a drain or a rebalance has begun, and may still be given up. */
  #isRelocated(member: HostedMember, succession: Succession): boolean {
    const isTarget = succession.length > 1 && member === lastOf(succession)
    return isTarget && !this.#isReplaced(member) && this.#ports.list.relocations.withMoveTo(member.id) !== undefined
  }

  /** Whether this host asks for a successor of the member by itself. */
  #isReplaced(member: HostedMember | undefined): boolean {
    return this.#ports.replaceLostDisk && member !== undefined && this.members.get(member.id)?.isLost === true
  }

  #failMove({ name, failures = [] }: ListedGroup, succession: Succession, { code, message }: BalsaError): void {
    const { id, host } = lastOf(succession)
    // Reverting to a lost member would only begin the same move again.
    if ((succession.length > 1 && this.#isReplaced(succession[0])) || failures.some((failure) => failure.id === id) || !this.mayRecordFacts)
      return
    this.#step('fail', id, () => this.record({ type: 'fail', name, failure: { id, host, code, message } }))
  }

  #open(group: ListedGroup, member: HostedMember): LocalMember<Opened> {
    const local = new LocalMember(this.#ports, this.#shared, group, member)
    this.members.set(member.id, local)
    this.#opening++
    void Promise.race([local.started, this.#pause(RETRY_MS)]).then(() => {
      this.#opening--
      this.schedule()
    })
    return local
  }

  async #create(group: ListedGroup, member: HostedMember): Promise<void> {
    // After a restart, the list may still show a member that this host has deleted. Nothing would record a directory made for it.
    await this.#ports.listReplica().waitFor('caught-up', STEP)
    if (this.#ports.list.groups.get(group.name)?.votes.flat().includes(member) !== true) return
    const incarnation = await this.withFiles(() => createFiles(this.#ports, group, member.id))
    await this.record({ type: 'claim', member: { ...member, incarnation } })
  }

  async #end(id: MemberId): Promise<void> {
    await this.members.get(id)?.close({ timeoutMs: 0 })
    this.members.delete(id)
  }

  async #delete(id: MemberId): Promise<void> {
    await this.#end(id)
    await this.withFiles(() => removeFiles(this.#ports, id))
    await this.record({ type: 'forget', id })
  }

  /** Returns this host's member of a changing group if it leads. A pass follows soon, because another member may come to lead. */
  #leaderOf(group: ListedGroup): Replica | undefined {
    const replicas = group.votes.flat().flatMap(({ id }) => this.members.get(id)?.replica ?? [])
    if (replicas.length > 0) this.#poll()
    return replicas.find((replica) => replica.role === 'leader' && replica.status().state === 'running')
  }

  #advanceResize(group: ListedGroup): void {
    const leader = this.#leaderOf(group)
    if (leader === undefined) return
    const status = leader.status()
    const step = nextResizeStep(group, status.configuration, workingFor(leader, status))
    if (step === 'wait') return
    this.#step('resize', leader.id, () =>
      'joined' in step
        ? this.#recordOnceCommitted(leader, status, { type: 'resized', name: group.name, ...step })
        : leader.changeMembership(step, STEP),
    )
  }

  #advanceRelocation(drains: string | null): void {
    const ports = this.#ports
    const { list } = ports
    const kind = `relocate ${JSON.stringify(drains)}`
    const next = (): RelocationStep => {
      const relocation = list.relocations.of(drains)
      if (relocation === undefined || relocation.end !== undefined) return 'wait'
      const unserved = this.#unserved.get(relocation.id) ?? new Set()
      return nextRelocationStep(relocation, { list, unserved, candidates: candidatesOf(ports), isUp: (host) => isHostUp(ports, host) })
    }
    if (this.#steps.has(`${kind} ${HOST}`) || ports.listReplica().status().role !== 'leader' || next() === 'wait') return
    this.#step(kind, HOST, async () => {
      // A new leader may not have applied its predecessor's steps yet.
      await ports.listReplica().waitFor('caught-up', STEP)
      const step = next()
      if (step === 'wait' || (step.type === 'move' && !(await this.#mayRelocate(step.id, step.name)))) return
      if (step.type === 'endRelocation') this.#unserved.delete(step.id)
      await this.record(
        step.type === 'move'
          ? {
              type: 'relocate',
              id: step.id,
              name: step.name,
              from: step.from.id,
              member: this.newMember(step.to),
              hostIds: idsOf(ports, [step.to]),
            }
          : step,
      )
    })
  }

  async #mayRelocate(relocation: number, name: string): Promise<boolean> {
    const { clock, list } = this.#ports
    const group = list.groups.get(name)
    try {
      if (group !== undefined) await this.#hooks.untilServing(group, { untilMs: clock.now() + CHECK_MS })
      return group !== undefined
    } catch {
      this.#unserved.getOrInsert(relocation, new Set()).add(name)
      return false
    }
  }

  #advanceMove(group: ListedGroup, succession: Succession): void {
    const leader = this.#leaderOf(group)
    if (leader === undefined) return
    const status = leader.status()
    const { name, failures = [] } = group
    const { id } = lastOf(succession)
    const hasFailed = failures.some((failure) => failure.id === id)
    const step = nextStep(succession, { configuration: status.configuration, hasFailed, isWorking: workingFor(leader, status) })
    if (step === 'wait') return
    if (step === 'settle') this.#step('move', id, () => this.#recordOnceCommitted(leader, status, { type: 'settle', name, id }))
    else if ('kept' in step) this.#step('move', id, () => this.#recordOnceCommitted(leader, status, { type: 'revert', name, id, ...step }))
    else this.#step('move', id, () => leader.changeMembership(step, STEP))
  }

  /** A leader never drops its own entries, so in the same term the commit index proves that the configuration is committed. */
  async #recordOnceCommitted(leader: Replica, seen: ReplicaStatus, command: ListCommand): Promise<void> {
    for (let status = leader.status(); status.state === 'running' && status.term === seen.term; status = leader.status()) {
      if (status.commitIndex >= seen.lastIndex) {
        await this.record(command)
        return
      }
      await this.#pause(POLL_MS)
    }
  }

  /** A move waits for elections and for a learner to catch up, which the list does not show. */
  #poll(): void {
    if (this.#isPolling) return
    this.#isPolling = true
    void this.#pause(POLL_MS).then(() => {
      this.#isPolling = false
      this.schedule()
    })
  }

  /** Never resolves once the host has closed. */
  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      if (this.#isClosed) return
      const timer = this.#ports.clock.setTimer(ms, () => {
        this.#timers.delete(timer)
        resolve()
      })
      this.#timers.add(timer)
    })
  }

  /** Starts a step unless it is in progress. After a failure, a later pass decides whether it is still needed. */
  #step(kind: string, id: MemberId, work: () => Promise<unknown>): void {
    const key = `${kind} ${id}`
    if (this.#steps.has(key)) return
    this.#steps.add(key)
    void work()
      .then(
        () => void this.obstacles.delete(id),
        (error: unknown) => this.#failed(kind, id, error),
      )
      .then(() => {
        this.#steps.delete(key)
        this.schedule()
      })
  }

  #failed(kind: string, id: MemberId, cause: unknown): Promise<void> {
    const error = cause instanceof BalsaError ? cause : new BalsaError('IO_ERROR', messageOf(cause), { cause })
    // Elections and lost quorums are reported where they happen.
    if (error.family === 'fatal' && !this.#isClosed) {
      if (!this.obstacles.has(id))
        this.#ports.logger.error({ step: kind, code: error.code, error: error.message }, "changing a group's files failed; retrying")
      this.obstacles.set(id, error)
      this.schedule()
    }
    return this.#pause(RETRY_MS)
  }
}

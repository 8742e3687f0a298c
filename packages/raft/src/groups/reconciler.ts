/**
 * Makes a host's directories and running members match the list of groups. Every step follows from the list and can be repeated, so
 * whatever a crash interrupts is finished afterwards. Each member advances alone, and a failure stays with its member.
 *
 *   listed, no incarnation  -> make the directory, and claim it
 *   listed and claimed      -> open it, which needs no quorum of the list. If the directory is lost, stop, or ask for a successor
 *   has a successor         -> the group's leader changes the configuration, and then settles the move
 *   staged, not by this run -> abandon it
 *   retired                 -> close it, delete the directory, and have the list forget it
 *   on a removed host       -> any host has the list forget it
 */
import { BalsaError, messageOf } from '@balsa/util/internal'
import { asMemberId, type MemberId } from '../base/types.js'
import { drawId } from '../member/draw-id.js'
import type { Timer } from '../ports/clock.js'
import type { CallOptions } from '../replica/calls/calls.js'
import type { Replica } from '../replica/replica.js'
import { TICKS } from '../replica/scheduling/driver-timers.js'
import { isShortage } from '../space/disk-space.js'
import {
  encodeJson,
  type HostedMember,
  lastOf,
  type ListCommand,
  type ListedGroup,
  type ListResult,
  type Succession,
} from './group-list.js'
import { LocalMember, type SharedParts } from './local-member.js'
import { createFiles, removeFiles } from './member-files.js'
import { nextStep } from './moves.js'
import type { HostPorts, OpenedMember } from './ports.js'
import { FileChecks, SharedTicks } from './shared-timers.js'

const POLL_MS = 100
const RETRY_MS = 1000
/** Opening takes memory that the process then keeps. A member that waits, as for a repair, counts only for `RETRY_MS`. */
const MAX_OPENING = 32
const STEP: CallOptions = { timeoutMs: 5000 }

export class Reconciler<Opened extends OpenedMember> {
  readonly members: Map<MemberId, LocalMember<Opened>> = new Map()
  /** Why the last step for a member has failed, while it is retried. */
  readonly obstacles: Map<MemberId, BalsaError> = new Map()
  /** The staged members that a call of this process is still writing. */
  readonly staging: Set<MemberId> = new Set()
  readonly #ports: HostPorts<Opened>
  readonly #shared: SharedParts
  readonly #afterPass: () => void
  /** The steps in progress, and those that pause after a failure. */
  readonly #steps = new Set<string>()
  readonly #fileWork = new Set<Promise<unknown>>()
  readonly #timers = new Set<Timer>()
  #opening = 0
  #isPassDue = false
  #isPolling = false
  #isClosed = false

  constructor(ports: HostPorts<Opened>, afterPass: () => void) {
    const { clock, heartbeatIntervalMs, random } = ports
    this.#ports = ports
    this.#afterPass = afterPass
    const addressOf = (host: string): string =>
      ports
        .listReplica()
        .status()
        .configuration.members.findLast(({ name }) => name === host)?.address ?? ''
    this.#shared = {
      settings: { [TICKS]: new SharedTicks(clock, heartbeatIntervalMs, random.next()), addressOf: ({ name }) => addressOf(name) },
      fileChecks: new FileChecks(clock),
      onChange: this.schedule,
    }
    ports.list.onChange = this.schedule
    this.schedule()
  }

  readonly schedule = (): void => {
    if (this.#isPassDue || this.#isClosed) return
    this.#isPassDue = true
    this.#ports.clock.defer(() => {
      this.#isPassDue = false
      if (!this.#isClosed) this.#pass()
    })
  }

  /** Changes the list. Throws the list's refusal, or the errors of `propose`. */
  async record(command: ListCommand, call: CallOptions = STEP): Promise<ListResult> {
    const { result } = await this.#ports.listReplica().propose(encodeJson(command), call)
    if (result.refusal !== undefined) throw new BalsaError(result.refusal.code, result.refusal.message, result.refusal)
    return result
  }

  hostNames(): string[] {
    const { members } = this.#ports.listReplica().status().configuration
    return [...new Set(members.map(({ name }) => name))]
  }

  newMember(host: string): HostedMember {
    return { id: asMemberId(drawId(this.#ports.random)), host, incarnation: 0 }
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
        for (const member of succession) if (member.host === name) this.#keep(group, member, member === lastOf(succession))
        if (succession.length > 1) this.#advanceMove(group, succession)
      }
    }
    for (const { id, host } of list.staged.values())
      if (host === name && !this.staging.has(id)) this.#step('abandon', id, () => this.record({ type: 'abandon', id }))
    for (const { id, host } of list.retired.values())
      if (host === name && !this.#steps.has(`create ${id}`)) this.#step('delete', id, () => this.#delete(id))
    this.#forgetRemovedHosts()
    this.#afterPass()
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

  #keep(group: ListedGroup, member: HostedMember, isLast: boolean): void {
    const { id, host } = member
    const local = this.members.get(id)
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
    if (local.isLost && isLast && this.#ports.replaceLostDisk)
      this.#step('replace', id, () => this.record({ type: 'replace', name: group.name, from: id, member: this.newMember(host) }))
  }

  #open(group: ListedGroup, member: HostedMember): void {
    const local = new LocalMember(this.#ports, this.#shared, group, member)
    this.members.set(member.id, local)
    this.#opening++
    void Promise.race([local.started, this.#pause(RETRY_MS)]).then(() => {
      this.#opening--
      this.schedule()
    })
  }

  async #create(group: ListedGroup, member: HostedMember): Promise<void> {
    // After a restart, the list may still show a member that this host has deleted. Nothing would record a directory made for it.
    await this.#ports.listReplica().waitFor('caught-up', STEP)
    if (this.#ports.list.groups.get(group.name)?.votes.flat().includes(member) !== true) return
    const incarnation = await this.withFiles(() => createFiles(this.#ports, group, member.id))
    await this.record({ type: 'claim', member: { ...member, incarnation } })
  }

  async #delete(id: MemberId): Promise<void> {
    await this.members.get(id)?.close({ timeoutMs: 0 })
    this.members.delete(id)
    await this.withFiles(() => removeFiles(this.#ports, id))
    await this.record({ type: 'forget', id })
  }

  #advanceMove(group: ListedGroup, succession: Succession): void {
    const replicas = group.votes.flat().flatMap(({ id }) => this.members.get(id)?.replica ?? [])
    if (replicas.length > 0) this.#poll()
    const leader = replicas.find((replica) => replica.role === 'leader' && replica.status().state === 'running')
    if (leader === undefined) return
    const { configuration, lastIndex, term } = leader.status()
    const step = nextStep(succession, configuration)
    const { id } = lastOf(succession)
    if (step === 'settle') this.#step('move', id, () => this.#settle(leader, { lastIndex, term }, { type: 'settle', name: group.name, id }))
    else if (step !== 'wait') this.#step('move', id, () => leader.changeMembership([step], STEP))
  }

  /** A leader never drops its own entries, so in the same term the commit index proves that the configuration is committed. */
  async #settle(leader: Replica, seen: { readonly lastIndex: number; readonly term: number }, command: ListCommand): Promise<void> {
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

/**
 * One incarnation of a host, wired as `Host.open` wires it. The world's member is its member of the list of groups, so Raft's invariants
 * watch the list. The groups run the production lifecycle on that member's clock, disk and transport.
 */
import { BalsaError, crc32, formatId, type MemberId, type Replica, type StateMachine } from '@balsa/raft'
import {
  callSettingsOf,
  GroupHost,
  GroupList,
  type GroupMemberPorts,
  Lifecycle,
  LIST_RESULTS,
  type ListResult,
  type MemberLogger,
  type MemberNetwork,
  SharedLink,
} from '@balsa/raft/internal'
import { invariant } from '@balsa/util/internal'
import type { AnyReplica, Life, Service } from '../world/sim-member.js'
import { Violation } from '../world/violation.js'
import { wasInjected } from '../world/world.js'
import { type GroupRecord, type GroupRecords, ListMachine } from './group-records.js'

/** The name of the group whose state machine fails. */
export const FAILING = 'failing'
const MAX_GROUPS = 100
/** The longest that a restore takes before it fails. */
const FAILING_RESTORE_MS = 3000

interface OpenedGroup extends Pick<Lifecycle<never, never>, 'close'> {
  readonly record: GroupRecord
  readonly closed: Promise<BalsaError | null>
  replica(): AnyReplica
}

const NUMBER_RESULTS = {
  encode: (result: unknown): Uint8Array => new TextEncoder().encode(String(result)),
  decode: (bytes: Uint8Array): unknown => Number(new TextDecoder().decode(bytes)),
}

export class SimHost implements Service {
  readonly life: Life
  readonly name: string
  readonly list = new GroupList()
  readonly machine = this.list as StateMachine
  readonly kind = 'host'
  readonly fingerprint = null
  readonly replicaOptions = { exactlyOnce: LIST_RESULTS } as NonNullable<Service['replicaOptions']>
  /** Null until the list's member has started. */
  groups: GroupHost<OpenedGroup> | null = null
  /** The members that the list has retired for a command of this incarnation. */
  readonly retiredByOwnCommands = new Set<number>()
  readonly #records: GroupRecords
  readonly #link: SharedLink
  readonly #calls = new Set<(error: BalsaError) => void>()

  constructor(life: Life, records: GroupRecords) {
    this.life = life
    this.name = `m${life.member.listedId}`
    this.#records = records
    this.#link = new SharedLink(life.clock)
  }

  shareNetwork(network: MemberNetwork): MemberNetwork {
    return this.#link.share(network)
  }

  opened(replica: AnyReplica): void {
    const { member } = this.life
    const list = replica as Replica<ListResult>
    const propose: typeof list.propose = async (command, options) => {
      const applied = await list.propose(command, options)
      for (const { id } of applied.result.retired ?? []) this.retiredByOwnCommands.add(id)
      return applied
    }
    const listReplica = {
      propose,
      waitFor: list.waitFor.bind(list),
      status: () => list.status(),
      supportedClusterVersion: () => list.supportedClusterVersion(),
    }
    this.groups = new GroupHost({
      ...this.#ports(''),
      name: this.name,
      directory: member.disk.home,
      link: this.#link,
      list: this.list,
      listReplica: () => listReplica,
      heartbeatIntervalMs: member.world.options.core.heartbeatIntervalMs ?? 0,
      calls: callSettingsOf({ exactlyOnce: NUMBER_RESULTS }, NUMBER_RESULTS),
      replaceLostDisk: true,
      maxGroups: MAX_GROUPS,
      replicas: this.#records.replicas,
      zone: `zone ${member.listedId % 3}`,
      openMember: (ports) => this.#open(ports),
      listFolders: async (path) => member.disk.foldersIn(path),
      removeDirectory: (path) => this.life.port.removeDirectory(path),
    })
    const { onChange } = this.list
    this.list.onChange = () => {
      for (const group of this.list.groups.values()) {
        this.#records.of(group)
        const holders = group.votes.flatMap(([holder]) => holder?.id ?? [])
        for (const id of holders) if (![...(group.joining ?? []), ...(group.leaving ?? [])].includes(id)) this.#records.voters.add(id)
      }
      onChange()
    }
    this.list.onChange()
  }

  beforeStop(): Promise<void> | undefined {
    return this.groups?.close()
  }

  ended(): void {
    for (const reject of this.#calls) reject(new BalsaError('OUTCOME_UNKNOWN', 'the host has ended'))
  }

  /** Runs a call of the application, which gives up after `timeoutMs` or when the process ends. */
  call<Value>(timeoutMs: number, run: (groups: GroupHost<OpenedGroup>, limit: { untilMs: number }) => Promise<Value>): Promise<Value> {
    return new Promise((resolve, reject) => {
      invariant(this.groups !== null && this.life.alive, 'calls go to a host that runs')
      this.#calls.add(reject)
      void run(this.groups, { untilMs: this.life.clock.now() + timeoutMs })
        .then(resolve, reject)
        .finally(() => this.#calls.delete(reject))
    })
  }

  trace(event: string, text: string): void {
    const { world, id } = this.life.member
    if (this.life.alive) world.trace.add(world.nowMs, id, event, 0, 0, 0, text)
  }

  #ports(label: string) {
    const { clock, port, member } = this.life
    const log = (fields: object, message: string): void => this.trace('host log', `${label} ${message} ${JSON.stringify(fields)}`)
    const logger: MemberLogger = { info: log, warn: log, error: log }
    return { clock, fileSystem: port, crc32, random: member.random.fork(), logger }
  }

  async #open({ group: name, settings, onReplica, mayNameBackups: _, ...member }: GroupMemberPorts): Promise<OpenedGroup> {
    const { world, id } = this.life.member
    const { core, snapshots, slowness = {} } = world.options
    const { clusterId, memberId } = member.identity
    const isStaged = this.list.staged.has(memberId)
    const record = isStaged ? this.#records.of({ id: clusterId, name, founders: [] }) : this.#records.byId.get(clusterId)
    invariant(record !== undefined, 'a host opens only groups that its list has shown')
    const label = `${name} ${memberId.toString(16)}`
    // The failing group's members fail at different commands, so that it passes through a lost quorum.
    const failsAt = name === FAILING ? id : Infinity
    const { failsInRestore, restoreFailureRate } = this.#records
    const { votes = [], joining = [] } = this.list.groups.get(name) ?? {}
    const isTarget = joining.includes(memberId) || votes.some((members) => members.slice(1).some((each) => each.id === memberId))
    const mayFail = isStaged || (isTarget && !this.#records.voters.has(memberId) && record.seen > 0)
    failsInRestore.getOrInsertComputed(memberId, () => mayFail && this.life.member.random.bool(restoreFailureRate))
    let current: AnyReplica | undefined
    const beforeState = (isRestored: boolean): Promise<void> | null => {
      if (isRestored && failsInRestore.get(memberId) === true && this.#records.restoreFailureRate > 0)
        return this.#failRestore(record, memberId, () => current)
      failsInRestore.set(memberId, false)
      return null
    }
    const lifecycle = new Lifecycle({
      ...this.#ports(label),
      ...member,
      storage: world.options.storage,
      kind: 'replica',
      open: async (context) => {
        const stateMachine = new ListMachine(record, failsAt, beforeState) as StateMachine
        return (await context.startReplica({ ...settings, stateMachine, core, snapshots, slowness, exactlyOnce: NUMBER_RESULTS })).replica
      },
      serve: (replica) => {
        current = replica
        onReplica(replica)
        replica.on('role', ({ role, term }) => this.trace('group role', `${label} ${role} t${term}`))
        replica.on('restored', () => world.coverage.hit('group member restored a snapshot'))
        return { replica, changeMembership: () => Promise.resolve() }
      },
    })
    await lifecycle.start().catch((error: unknown) => {
      this.#stopped(label, memberId, error)
      throw error
    })
    this.trace('group opened', label)
    void lifecycle.stopped.then((error) => this.#stopped(label, memberId, error))
    return { record, closed: lifecycle.stopped, close: (options) => lifecycle.close(options), replica: () => lifecycle.front.replica }
  }

  /** Fails after a while, in which the member must not get a vote: it has never held the group's state. */
  async #failRestore(record: GroupRecord, id: MemberId, replica: () => AnyReplica | undefined): Promise<void> {
    const { clock, member } = this.life
    await new Promise<void>((resolve) => clock.setTimer(FAILING_RESTORE_MS * member.random.next() ** 2, resolve))
    if (replica()?.status().configuration.voters.includes(id) === true)
      record.violate('votes-only-with-state', `has given a vote to ${formatId(id)}, whose machine has restored no state`)
    member.world.coverage.hit(replica() === undefined ? 'machine failed in restore while opening' : 'machine failed in restore')
    this.#records.failedInRestore.add(id)
    throw new Error('a bug in restore')
  }

  #stopped(label: string, id: MemberId, error: unknown): void {
    const { world } = this.life.member
    if (error === null || !this.life.alive) return
    const code = error instanceof BalsaError ? error.code : null
    const isFailing = code === 'STATE_MACHINE_FAILED' && (label.startsWith(FAILING) || this.#records.failedInRestore.has(id))
    if (isFailing || code === 'REMOVED' || code === 'ABORTED' || (error instanceof BalsaError && wasInjected(this.life, error)))
      world.coverage.hit(`group stopped ${code}`)
    else world.fail(new Violation('no-unexplained-stop', `${label} stopped on ${this.name}: ${(error as Error).stack}`))
  }
}

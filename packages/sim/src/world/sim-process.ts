/**
 * One process of a simulated member: the production lifecycle on simulated ports, from the bootstrap decision to the stop. The invariants
 * follow one state machine per `Life`, so each repair or reopening within the process begins a new `Life`.
 */
import { asMemberId, BalsaError, type Clock, crc32, type FileSystem, type TransportHandlers } from '@balsa/raft'
import {
  type AnyStateMachine,
  BEFORE_INPUT,
  type BootstrapOptions,
  changesAtLeader,
  type ClusterView,
  eventOf,
  findStartingPoint,
  isDamage,
  Lifecycle,
  type MemberFront,
  type MemberNetwork,
  type MemberPorts,
  type PeerState,
  RaftCore,
  type RepairEvent,
  type RunContext,
  StorageEvent,
} from '@balsa/raft/internal'
import { ObservedCore } from './observed-core.js'
import { ObservedMachine } from './observed-machine.js'
import type { AnyReplica, Life, SimMember } from './sim-member.js'
import { Violation } from './violation.js'
import type { World } from './world.js'

const PROBE_MS = 1
const OPENING: PeerState = { type: 'starting', hasData: true }
/** The share of startup probes that are lost. Without a response, only the peer handshake can refuse a member that has lost its disk. */
const PROBE_LOSS = 0.5

/** Maps the event of a lifecycle log entry to a coverage point. */
const LOG_MARKS = new Map<unknown, string>([
  [StorageEvent.diskFull, 'waits for disk space'],
  [StorageEvent.diskAvailable, 'resumed after a full disk'],
])

/** Converts a cluster view to a probe response. It reports the members' original names, so that renames do not conflict with the flags. */
const toState = (view: ClusterView | null, world: World): PeerState | null =>
  view && {
    type: 'running',
    ...view,
    members: view.members.map((listed) => ({ ...listed, name: `m${world.find(listed.id)?.listedId ?? listed.id}` })),
  }

export class SimProcess {
  /** Returns the view of the cluster with which the process answers a starting peer's probe. */
  view: () => ClusterView | null = () => null
  /** Resolves to null or an error when the process stops. It stays pending if the process crashes. */
  readonly ended: Promise<unknown>
  readonly #member: SimMember
  #life: Life
  /** Null until it has started. */
  #lifecycle: Lifecycle<AnyReplica, MemberFront> | null = null
  /** The process's response to probes while it has no view of the cluster. */
  #announced: PeerState | null = null
  #hasOpened = false
  #isStopping = false

  readonly #clock: Clock = {
    now: () => this.#life.clock.now(),
    setTimer: (delayMs, callback) => this.#life.clock.setTimer(delayMs, callback),
    defer: (callback) => this.#life.clock.defer(callback),
  }

  readonly #fileSystem: FileSystem = {
    open: (path, mode) => this.#life.port.open(path, mode),
    list: (directory) => this.#life.port.list(directory),
    exists: (path) => this.#life.port.exists(path),
    makeDirectory: (directory) => this.#life.port.makeDirectory(directory),
    rename: (from, to) => this.#life.port.rename(from, to),
    remove: (path) => this.#life.port.remove(path),
    syncDirectory: (directory) => this.#life.port.syncDirectory(directory),
  }

  constructor(member: SimMember) {
    this.#member = member
    this.#life = member.beginLife()
    if (member.clockShape.runsEarly === true)
      Object.assign(this.#clock, { [BEFORE_INPUT]: (callback: () => void) => this.#life.clock.beforeInput(callback) })
    this.ended = this.#live().catch((cause: unknown) => cause)
    this.ended.then((error) => this.#exit(error)).catch((error: unknown) => member.world.fail(error))
  }

  #exit(error: unknown): void {
    if (!this.#life.alive) return
    const isRefusal = error instanceof BalsaError && (error.code === 'REMOVED' || error.code === 'DISK_REPLACED')
    if (isRefusal) this.#member.recordRefusal(this.#life, error.code)
    // Ignore a corruption error during a graceful stop, because the next process will finish the interrupted repair.
    this.#member.world.lifeEnded(this.#life, isRefusal || (this.#isStopping && isDamage(error)) ? null : error)
  }

  /** Begins a graceful stop. Returns false if the process is starting or paused. */
  stop(): boolean {
    if (this.#lifecycle === null || this.#life.paused) return false
    this.#isStopping = true
    this.#record('graceful stop')
    const lifecycle = this.#lifecycle
    const closing = this.#life.service?.beforeStop?.()?.then(() => lifecycle.close()) ?? lifecycle.close()
    // Ignore a rejection here, because `ended` reports it.
    closing.catch(() => undefined)
    return true
  }

  async #live(): Promise<unknown> {
    const member = this.#member
    const { id, world, disk, repair, isJoiner, flags } = member
    const kind = world.options.durableState === true ? 'store' : (this.#life.service?.kind ?? 'replica')
    const log = (fields: object, message: string): void => {
      world.options.log?.(message, id, fields)
      const event = eventOf(fields)
      if (world.isObserved && event === StorageEvent.touchedFile) world.fail(new Violation('touched-files', `false alarm: ${message}`))
      const mark = LOG_MARKS.get(event)
      if (mark !== undefined) this.#record(mark)
    }
    const logger = { info: log, warn: log, error: log }
    const ports = {
      fileSystem: this.#fileSystem,
      clock: this.#clock,
      directory: disk.home,
      crc32,
      kind,
      logger,
      name: `m${member.listedId}`,
    }
    const usual: BootstrapOptions = {
      ...ports,
      addresses: [flags.address],
      initial: { clusterId: flags.clusterId, memberId: id, members: flags.members },
      joins: isJoiner,
      aloneAfterMs: 0,
      waitForAllMs: 0,
      peers: world.founding.members.filter((peer) => peer.id !== id),
      probe: world.network.dialing === null ? (address) => this.#probe(Number(address.slice(1))) : this.#probeAddress,
    }
    const { plan, ...discovering } = this.#withDiscovery(usual)
    const { members, ...identity } = await findStartingPoint(plan)
    if (plan.replacementId !== undefined && (identity.memberId !== id || identity.clusterId !== world.options.clusterId))
      throw new Violation('new-identity', `machine ${id} starts as member ${identity.memberId} of cluster ${identity.clusterId}`)
    const lifecycle = new Lifecycle<AnyReplica, MemberFront>({
      ...ports,
      ...discovering,
      identity,
      members,
      // Accept any name, because the `change` fault renames members.
      acceptsAnyName: true,
      random: member.random.fork(),
      network: this.#network(ports),
      storage: world.options.storage,
      holdFile: world.options.watchesFiles === true ? (path) => disk.hold(path) : undefined,
      mibBytes: world.options.mibBytes,
      freeBytes: world.options.mibBytes === undefined ? undefined : () => (member.diskConditions.full ? 0 : disk.freeBytes),
      repair: { ...repair.options(() => this.#life), onEvent: (event) => this.#onRepair(event) },
      open: (context) => this.#open(context),
      serve: (replica) => this.#serve(replica),
    })
    await lifecycle.start()
    this.#lifecycle = lifecycle
    return (await lifecycle.stopped) ?? lifecycle.close().then(() => null)
  }

  #withDiscovery(usual: BootstrapOptions): { readonly plan: BootstrapOptions } & Pick<MemberPorts, 'growth' | 'discovery'> {
    const { world, flags, id } = this.#member
    if (world.options.discovery === undefined) return { plan: usual }
    const announce = (state: PeerState) => async () => {
      this.#announced = state
      return async () => void (this.#announced = null)
    }
    const plan = {
      ...usual,
      ...world.options.discovery,
      peers: flags.members.filter((peer) => peer.id !== id),
      ...(this.#member.replacesLostDisk && this.#replacing(usual)),
      answerProbes: announce({ type: 'undecided', clusterId: flags.clusterId }),
      announceData: announce(OPENING),
    }
    const growth = { formerName: usual.name, listedClusterId: flags.clusterId }
    return { plan, growth, discovery: { ...plan, findAgain: () => findStartingPoint(plan) } }
  }

  /** The plan of a machine with `replaceLostDisk`. Its list has the current addresses, and an address leads to its newest machine. */
  #replacing({ initial }: BootstrapOptions): Pick<BootstrapOptions, 'initial' | 'joins' | 'replacementId' | 'peers' | 'probe'> {
    const { world, id, listedId } = this.#member
    const listed = world.members.filter((peer) => !peer.out && peer.listedId !== listedId && peer.listedId <= world.options.size)
    return {
      initial: { ...initial, memberId: listedId },
      joins: initial.members.length === 0,
      // The first machine of a name has no reason to use this id.
      replacementId: id === listedId ? asMemberId(Number.MAX_SAFE_INTEGER) : id,
      peers: listed.map((peer) => ({ name: `m${peer.listedId}`, address: peer.flags.address })),
      probe: this.#probeAddress,
    }
  }

  /** Probes the newest machine at an address. */
  readonly #probeAddress = (address: string): Promise<PeerState> => {
    const peer = this.#member.world.members.findLast(({ flags }) => flags.address === address)
    return peer === undefined ? Promise.resolve({ type: 'unreachable', reason: 'no such host' }) : this.#probe(peer.id)
  }

  async #probe(to: number): Promise<PeerState> {
    const { world, id, random, unprobed } = this.#member
    await new Promise<void>((resolve) => this.#clock.setTimer(PROBE_MS, resolve))
    const peer = world.member(to)
    const isCut = world.network.link(id, to).cuts.size + world.network.link(to, id).cuts.size > 0 || unprobed.has(to)
    if (world.options.discovery !== undefined && !isCut && peer.life !== null && peer.process !== null) {
      const early = peer.process.#announced
      if (early !== null) return early
      // Respond as soon as the peer's transport listens, even if its replica does not serve yet.
      if (world.network.transportOf(to) !== undefined) return toState(peer.process.view(), world) ?? OPENING
    }
    const responds = peer.running && peer.life?.paused === false && !isCut && !random.bool(world.options.probeLoss ?? PROBE_LOSS)
    const view = responds ? (peer.process?.view() ?? null) : null
    return toState(view, world) ?? { type: 'unreachable', reason: 'no response' }
  }

  #network(ports: Pick<MemberPorts, 'directory' | 'fileSystem' | 'logger'>): MemberNetwork {
    const member = this.#member
    const network: MemberNetwork = {
      advertise: { peer: member.flags.address },
      aloneAfterMs: () => 0,
      probe: this.#probeAddress,
      createTransport: (parts) => {
        this.view = parts.view
        const transport = member.connect(this.#life, parts)
        member.world.network.dialing?.attach(transport, member, { ...ports, identity: parts.identity })
        if (this.#announced === null) return transport
        const start = transport.start.bind(transport)
        return Object.assign(transport, { start: (handlers: TransportHandlers) => parts.beforeListen().then(() => start(handlers)) })
      },
    }
    return { ...network, createTransport: (parts) => (this.#life.service?.shareNetwork?.(network) ?? network).createTransport(parts) }
  }

  #record(what: string): void {
    const { world, id } = this.#member
    world.coverage.hit(what)
    world.trace.add(world.nowMs, id, what)
  }

  #onRepair(event: RepairEvent): void {
    this.#record(event.type === 'repaired' ? `repaired by ${event.method}` : `repair ${event.type}`)
    this.#member.repair.isRepairing = event.type !== 'repaired'
    if (event.type === 'repaired' && event.method !== 'patch') this.#member.repair.completed++
    if (event.type === 'damaged') this.#nextLife(event.error)
  }

  #nextLife(error: BalsaError | null): void {
    const member = this.#member
    if (!this.#life.alive) return
    member.repair.isReopening = true
    member.world.lifeEnded(this.#life, error)
    member.repair.isReopening = false
    this.#life = member.beginLife()
  }

  async #open(context: RunContext): Promise<AnyReplica> {
    if (this.#hasOpened) this.#nextLife(null)
    this.#hasOpened = true
    const life = this.#life
    const { world, tables, repair } = this.#member
    const { core, snapshots, limits, slowness = {}, gatherMs = 0 } = world.options
    life.backend = await tables.open(life, context.fileSystem)
    context.onClose(() => life.backend?.close())
    void life.backend?.failed.then(context.fail)
    if (world.options.openService !== undefined) life.service = await world.options.openService(life)
    life.service ??= world.options.service(life)
    const { service } = life
    life.space = context.space
    const { replica, storage } = await context.startReplica<unknown, unknown, unknown>({
      stateMachine: new ObservedMachine(service.machine, life, service.fingerprint) as AnyStateMachine,
      ...service.replicaOptions,
      core,
      snapshots,
      limits,
      slowness,
      gatherMs,
      createCore: (options, recovered, nowMs) => {
        const observed = new ObservedCore(new RaftCore(options, recovered, nowMs), life)
        life.core = observed
        if (life.alive) for (const notify of world.observers.started) notify(life, observed.inner)
        return observed
      },
    })
    if (life.alive) repair.storage = storage
    if (storage.tornAt !== null) world.coverage.hit('restart with a torn tail')
    return replica
  }

  #serve(replica: AnyReplica): MemberFront {
    const life = this.#life
    const { world, id } = this.#member
    const change = changesAtLeader(replica, life.clock)
    if (life.alive) {
      life.replica = replica
      life.changeMembership = change
      replica.on('automaticTransfer', ({ outcome, target }) => {
        world.coverage.hit(`automatic transfer ${outcome}`)
        world.trace.add(world.nowMs, id, 'automatic transfer', target, 0, 0, outcome)
      })
      world.trace.add(world.nowMs, id, 'runs', 0, life.number, 0)
      life.service?.opened?.(replica)
    }
    return { stopping: () => life.service?.stopping?.(), changeMembership: (changes, timeoutMs) => change(changes, { timeoutMs }) }
  }
}

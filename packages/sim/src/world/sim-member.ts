import type { Engine } from '@balsa/engine/internal'
import {
  asMemberId,
  BalsaError,
  type Configuration,
  type DiskSpace,
  type IncarnationTable,
  type Member,
  type MemberId,
  type Replica,
  type ReplicaOptions,
  type SeededRandom,
  type StateMachine,
  type Transport,
} from '@balsa/raft'
import { FAIL, type StateKind, type TransportParts } from '@balsa/raft/internal'
import { type DiskConditions, type DiskHooks, type DiskOperation, DiskPort } from '../disk/disk-port.js'
import { SimDisk } from '../disk/sim-disk.js'
import { SimRepair } from '../disk/sim-repair.js'
import { DurableTables } from '../disk/sim-tables.js'
import { type ClockShape, MemberClock } from './member-clock.js'
import type { ObservedCore } from './observed-core.js'
import type { Refusal } from '../network/admission.js'
import type { Fingerprint } from './observed-machine.js'
import type { EventOwner, ScheduledEvent } from './scheduler.js'
import { SimProcess } from './sim-process.js'
import { Violation } from './violation.js'
import type { World } from './world.js'

export type AnyReplica = Replica<unknown, unknown, unknown>

/** How much likelier a crash is in each call of a member that starts. */
const STARTING_FACTOR = 10
/** And in one that is made rarely. */
const REMOVING_FACTOR = 10
const CHANGES: ReadonlySet<DiskOperation> = new Set(['create', 'rename', 'remove', 'datasync', 'syncDirectory'])

/** What runs in one life of a member on top of consensus. */
export interface Service {
  readonly machine: StateMachine
  /** Default: `replica`. */
  readonly kind?: StateKind
  /** Equal states of the machine give equal texts. Null: only the answers of members are compared. */
  readonly fingerprint: Fingerprint | null
  readonly replicaOptions?: Pick<ReplicaOptions<unknown, unknown, unknown>, 'maxClusterVersion' | 'firstCommand'>
  /** The replica runs: clients may come. */
  opened?(replica: AnyReplica): void
  /** The member begins to stop. */
  stopping?(): void
  /** This life is over. */
  ended?(): void
}

/** One incarnation of a member, from its start to its end. Everything that it was given dies with it. */
export class Life implements EventOwner {
  readonly member: SimMember
  readonly number: number
  alive = true
  paused = false
  readonly clock: MemberClock
  readonly port: DiskPort
  readonly maxClusterVersion: number | undefined
  /** Null while it starts, and if the state ends with the process. */
  backend: Engine | null = null
  /** Null until its backend is open. */
  service: Service | null
  core: ObservedCore | null = null
  replica: AnyReplica | null = null
  /** Works on any member. Null while it starts. */
  changeMembership: AnyReplica['changeMembership'] | null = null
  appliedIndex = 0
  /** With which disks it has met the others; null while it starts. */
  meetings: IncarnationTable | null = null
  /** Null while it starts. */
  space: DiskSpace | null = null
  refused = false
  /** Faults that were injected into this life: a stop because of them is what shall happen. */
  readonly excuses = new Set<string>()
  #held: ScheduledEvent[] = []

  constructor(member: SimMember, number: number) {
    this.member = member
    this.number = number
    this.clock = new MemberClock(member.world.scheduler, this, member.clockShape)
    this.port = new DiskPort(member.world.scheduler, this, member.disk, member.diskHooks)
    const { options } = member.world
    this.maxClusterVersion = options.maxClusterVersionOf?.(member.id)
    this.service = options.durableState === true ? null : options.service(this)
  }

  hold(event: ScheduledEvent): void {
    this.#held.push(event)
  }

  /** What waited during a pause happens now, in any order. */
  resume(random: SeededRandom): void {
    const held = random.shuffle(this.#held)
    this.#held = []
    this.paused = false
    const { scheduler } = this.member.world
    for (const event of held) {
      scheduler.after(0, this, () => {
        const { run } = event
        event.run = null
        if (run === null) return
        scheduler.unsettled = true
        run(event.what)
      })
    }
  }
}

/** A member over all its lives: its identity, its disk, its clock. */
export class SimMember {
  readonly world: World
  readonly id: MemberId
  readonly disk: SimDisk
  /** What is on it of a state that has tables of its own there. */
  readonly tables: DurableTables = new DurableTables(this)
  readonly repair: SimRepair = new SimRepair(this)
  readonly random: SeededRandom
  readonly clockShape: ClockShape
  readonly diskConditions: DiskConditions
  readonly diskHooks: DiskHooks
  readonly initialConfiguration: Configuration
  /** What its next process is started with. */
  flags: { readonly clusterId: number; readonly members: readonly Member[]; readonly address: string }
  /** The members that its probes do not reach, although their messages reach it. */
  readonly deafTo = new Set<number>()
  process: SimProcess | null = null
  life: Life | null = null
  lives = 0
  /** Bytes of it were damaged at rest: it may refuse to start, and its disk proves nothing. */
  damaged = false
  /** A write that is still to come will damage it. */
  doomed = false
  /** Its disk was taken away: it keeps none of its promises, and nobody may listen to it. */
  wiped = false
  /** Which of its disks this is; 0 until it has one. */
  incarnation = 0
  /** It was not there at the founding: somebody has to add it. */
  readonly isJoiner: boolean
  /** What it was made as; a change that admits it says the same. */
  readonly isWitness: boolean
  #timesRemoved = 0
  /** The members that this one has accepted with their original disk, in any life. */
  readonly #met = new Set<number>()
  /** It stays down for ever, because it found damage or because the plan says so. */
  out = false
  /** Its newest start or life ended with this. */
  lastError: { readonly code: string; readonly message: string } | null = null
  /** Until then a crash is likelier: it has just promised something. */
  promisedUntilMs = 0

  constructor(
    world: World,
    id: number,
    initialConfiguration: Configuration,
    clockShape: ClockShape,
    diskConditions: DiskConditions,
    isWitness = false,
  ) {
    this.world = world
    this.isJoiner = initialConfiguration.members.length === 0
    this.isWitness = isWitness
    this.id = asMemberId(id)
    this.random = world.random.fork()
    this.clockShape = clockShape
    this.diskConditions = diskConditions
    this.initialConfiguration = initialConfiguration
    this.flags = { clusterId: world.options.clusterId, members: initialConfiguration.members, address: `m${id}` }
    this.disk = new SimDisk(`/m${id}`)
    this.diskHooks = {
      random: world.random.fork(),
      conditions: diskConditions,
      crashHere: (operation, moment) => this.#crashHere(operation, moment),
      injected: (operation, code) => {
        this.life?.excuses.add(code)
        world.coverage.hit(`disk ${operation} ${code}`)
        world.trace.add(world.nowMs, this.id, `disk ${code}`, 0, 0, 0, operation)
      },
      outlasted: (operation) => world.coverage.hit(`retried ${operation}`),
      synced: () => {
        for (const tell of world.observers.synced) tell(this)
      },
      damaged: (kind, path, position) => {
        this.damaged = true
        world.coverage.hit(`disk ${kind}`)
        world.trace.add(world.nowMs, this.id, kind, 0, position, 0, path)
      },
    }
  }

  /** It may never come back, or come back as nobody. */
  get lost(): boolean {
    return this.out || this.damaged || this.doomed
  }

  /** Takes its disk away. */
  wipe(): void {
    this.disk.wipe()
    this.tables.wipe()
    this.damaged = true
    this.wiped = true
    this.incarnation = 0
  }

  /** A member that lost its disk kept none of its promises: whoever met it before must not listen to it again under its old id. */
  #accepted(from: number, incarnation: number): void {
    const sender = this.world.find(from)
    if (sender?.wiped !== true) return void this.#met.add(from)
    if (sender.incarnation !== incarnation || this.wiped || !this.#met.has(from)) return
    this.world.fail(new Violation('lost-disk-refused', `member ${this.id} listens to member ${from}, which has lost its disk`))
  }

  /** Another member has told this life why it does not listen to it: a process stops then. */
  #refused(life: Life, why: Refusal): void {
    const { world } = this
    // A member under repair has no core. As over TCP, its transport reports the refusal.
    if (life.alive && life.core === null && why === 'DISK_REPLACED')
      world.network.station(this.id)?.handlers?.onExpelled?.(new BalsaError(why, 'a peer has refused this member'))
    if (!life.alive || life.replica === null || life.refused) return
    world.coverage.hit(`refused by a peer ${why}`)
    this.noteRefusal(life, why)
    world.scheduler.after(0, life, () => {
      world.scheduler.unsettled = true
      life.replica?.[FAIL](new BalsaError(why, 'a peer has refused this member'))
    })
  }

  noteRefusal(life: Life, why: Refusal): void {
    if (life.refused) return
    life.refused = true
    this.world.trace.add(this.world.nowMs, this.id, 'refused', 0, life.number, 0, why)
    // The operator restarts a removed member a few times. Before it runs, it may have been told of a removal that is never committed.
    if (why === 'DISK_REPLACED' || (life.replica !== null && ++this.#timesRemoved > 2)) this.out = true
  }

  get running(): boolean {
    return this.life?.replica !== null && this.life?.replica !== undefined
  }

  #crashHere(operation: DiskOperation, moment: 0 | 1 | 2): boolean {
    const { life, world } = this
    if (life === null) return true
    // A start makes few calls, and each is a place where a crash may hurt.
    // But not every start, or members would hardly ever run.
    const starting = this.lives % 4 === 2 ? STARTING_FACTOR : 1
    const removing = operation === 'remove' ? REMOVING_FACTOR : 1
    const usual = this.running ? world.crashPerCall * removing : Math.min(0.1, world.crashPerCall * starting * removing)
    const isRepairStep = this.repair.isRepairing && CHANGES.has(operation)
    const rate = isRepairStep ? Math.max(usual, world.crashPerRepairCall) : usual
    if (rate === 0 || !this.diskHooks.random.bool(rate)) return false
    if (isRepairStep) world.coverage.hit(this.repair.isResetting ? 'crash during a log reset' : 'crash during a repair')
    world.coverage.hit(`crash ${['before', 'during', 'after'][moment]} ${operation}`)
    world.crash(this, `${['before', 'during', 'after'][moment]} ${operation}`)
    // Like every life that ends by itself: it comes back after a while.
    world.onLifeEnded(this, null)
    return true
  }

  start(): void {
    if (this.life !== null) return
    this.process = new SimProcess(this)
  }

  /** Begins a graceful stop, as after SIGTERM. Returns false while the process is down, starting or paused. */
  stop(): boolean {
    this.world.scheduler.unsettled = true
    return this.life !== null && this.process?.stop() === true
  }

  beginLife(): Life {
    const { world } = this
    const life = new Life(this, ++this.lives)
    this.life = life
    world.trace.add(world.nowMs, this.id, 'start', 0, life.number, 0, this.disk.durableLog().describe())
    world.scheduler.unsettled = true
    return life
  }

  connect(life: Life, { identity, incarnation, peers: meetings, onForeignHello }: TransportParts): Transport {
    if (life.alive) this.incarnation = incarnation
    life.meetings = meetings
    return this.world.network.transport(this.id, life, {
      incarnation,
      meetings,
      clusterId: identity.clusterId,
      foreign: (from, clusterId) => onForeignHello?.({ clusterId, memberId: asMemberId(from) }),
      accepted: (from, given) => this.#accepted(from, given),
      refused: (why) => this.#refused(life, why),
    })
  }
}

import {
  BalsaError,
  type CallOptions,
  type Clock,
  type CoreOptions,
  type MembershipChange,
  type ProposeOptions,
  type Random,
  type ReplicaLimits,
  type ReplicaOptions,
  type ReplicaStatus,
  type SnapshotPolicy,
  type StateMachine,
} from '@balsa/raft'
import { copyOfCommand } from '@balsa/raft/internal'
import { checkOptions, messageOf, type OptionKinds } from '@balsa/util/internal'
import type { NetworkConditions } from '../network/sim-network.js'
import type { SimMember } from '../world/sim-member.js'
import type { Trace } from '../world/trace.js'
import type { World } from '../world/world.js'
import { createTestWorld, type TestWorld } from './test-world.js'

/** Options of `testCluster` for a `StateMachine`. */
export interface TestClusterOptions<Result, Query, Answer> {
  /** The number of members, 1 to 7. Default 3. */
  readonly size?: number
  /** The source of all randomness: the same seed gives the same run. Default 1. */
  readonly seed?: number
  /** Creates a state machine each time a member starts; it is then restored from the simulated disk. */
  readonly machine: (member: number) => StateMachine<Result, Query, Answer>
  /** Returns equal strings for equal states. With it, members are compared by state as well as by results after each command. */
  readonly fingerprint?: (machine: StateMachine<Result, Query, Answer>) => string
  /** Called each time a member has started, with its virtual clock and seeded randomness. Use it to start code that uses the replica. */
  readonly opened?: (replica: SimReplica, ports: { readonly clock: Clock; readonly random: Random }) => void
  /** As in `Replica.open`: `propose` works at any member, retries across leader changes, and applies each command at most once. */
  readonly exactlyOnce?: ReplicaOptions<Result, Query, Answer>['exactlyOnce']
  /** Timeouts and sizes of the consensus protocol. */
  readonly core?: Omit<CoreOptions, 'id' | 'random'>
  /** When members take a snapshot, and how much of the log they keep. */
  readonly snapshots?: Partial<SnapshotPolicy>
  /** Limits on commands, reads and snapshot transfers. */
  readonly limits?: Partial<ReplicaLimits>
  /** Delays, loss and duplication between members; may be changed later through `network`. */
  readonly network?: Partial<NetworkConditions>
  /** Another test cluster, whose virtual time this one shares, as the groups of an application do. A call on either advances both. */
  readonly sharesClockWith?: { readonly nowMs: number }
}

type SimReplica = NonNullable<NonNullable<SimMember['life']>['replica']>

const OPTIONS: OptionKinds<TestClusterOptions<unknown, unknown, unknown>> = {
  size: 'number',
  seed: 'number',
  machine: 'any',
  fingerprint: 'any',
  opened: 'any',
  exactlyOnce: 'any',
  core: 'object',
  snapshots: 'object',
  limits: 'object',
  network: 'object',
  sharesClockWith: 'any',
}

/** The default time limit for waiting, in virtual ms. */
const DEFAULT_LIMIT_MS = 60_000
/** Extra time for a running member to report a call's timeout itself, because its error is more precise. */
const LATE_ANSWER_MS = 100
const TRACE_LINES = 40
const JOIN_POLL_MS = 100
const SURVEY_EVERY_MS = 1000
const RUN_PROMISES_EVERY_MS = 10

const closed = (): BalsaError => new BalsaError('STOPPED', 'the test cluster is closed')

const traces = new WeakMap<object, Trace>()

/** Returns a test cluster's whole trace. It is not a method, so that it stays out of the public API. */
export const traceOf = (cluster: TestCluster<unknown, unknown, unknown>): Trace => traces.get(cluster) as Trace

/**
 * Runs production replicas with your state machine, on virtual time and a simulated network and disks. At every step it checks the Raft
 * invariants, and that members return equal results. Every failure names the seed.
 */
export class TestCluster<Result, Query, Answer> {
  /** The seed that replays this run. */
  readonly seed: number
  readonly #simulation: TestWorld
  readonly #world: World
  readonly #wiped = new Set<number>()
  #isClosed = false

  private constructor(simulation: TestWorld) {
    this.#simulation = simulation
    this.#world = simulation.world
    this.seed = simulation.seed
    traces.set(this, simulation.world.trace)
  }

  /** Starts all members and waits until they have a leader. Throws INVALID for bad options. */
  static async open<Result, Query, Answer>(
    options: TestClusterOptions<Result, Query, Answer>,
  ): Promise<TestCluster<Result, Query, Answer>> {
    checkOptions('testCluster', options, OPTIONS)
    const { sharesClockWith: other } = options
    if (other !== undefined && !(other instanceof TestCluster))
      throw new BalsaError('INVALID', 'testCluster: sharesClockWith must be the result of an awaited testCluster call')
    const beside = other === undefined ? undefined : other.#simulation
    const simulation = createTestWorld(options as TestClusterOptions<unknown, unknown, unknown>, beside)
    const cluster = new TestCluster<Result, Query, Answer>(simulation)
    for (const member of cluster.#world.members) member.start()
    cluster.#survey()
    cluster.#runPromises()
    try {
      await cluster.leader()
    } catch (error) {
      await Promise.allSettled([cluster.close()])
      throw error
    }
    return cluster
  }

  /** Drains promises periodically, so that the user's long promise chains finish even while an idle cluster has no events. */
  #runPromises(): void {
    const { scheduler } = this.#world
    scheduler.after(RUN_PROMISES_EVERY_MS, null, () => {
      scheduler.unsettled = true
      this.#runPromises()
    })
  }

  #survey(): void {
    this.#world.scheduler.after(SURVEY_EVERY_MS, null, () => {
      for (const notify of this.#world.observers.surveyed) notify(this.#world.members)
      this.#survey()
    })
  }

  /** Ids of all members, except those that were wiped. */
  get members(): readonly number[] {
    return this.#world.members.map(({ id }) => id).filter((id) => !this.#wiped.has(id))
  }

  /** Virtual ms since the start of the first cluster on this clock. */
  get nowMs(): number {
    return this.#world.nowMs
  }

  /** The network conditions, which may be changed at any time. */
  get network(): NetworkConditions {
    return this.#world.network.conditions
  }

  /** The most recent events, as text. */
  trace(lines: number = TRACE_LINES): readonly string[] {
    return this.#world.trace.tail(lines)
  }

  /** Returns a member's status. Throws UNAVAILABLE while it is down. */
  status(member: number): ReplicaStatus {
    return this.#replica(member).status()
  }

  /** Advances time until a majority follows one leader, and returns its id. */
  async leader(limitMs: number = DEFAULT_LIMIT_MS): Promise<number> {
    await this.until(() => this.#currentLeader() !== null, limitMs, 'a leader that a majority follows')
    return this.#currentLeader()?.id ?? 0
  }

  #currentLeader(): SimMember | null {
    const running = this.#world.members.filter((member) => member.running && member.life?.paused === false)
    for (const member of running) {
      const core = member.life?.core
      if (core?.role !== 'leader') continue
      const followers = running.filter(({ life }) => life?.core?.leaderId === member.id && life.core.term === core.term)
      if (followers.length * 2 > core.configuration.voters.length) return member
    }
    return null
  }

  /**
   * Proposes a command to the leader (or to `member`), and advances time until it completes. Rejects as `Replica.propose` does: the error's
   * family says whether the command may still take effect. Rejects with OUTCOME_UNKNOWN if that member crashes, or is paused beyond the
   * timeout.
   */
  async propose(command: Uint8Array, options: ProposeOptions & { readonly member?: number } = {}): Promise<Result> {
    const own = copyOfCommand(command)
    const { result } = await this.call(options, 'OUTCOME_UNKNOWN', (replica, call) => replica.propose(own, call))
    return result as Result
  }

  /**
   * Runs a linearizable query on the leader (or on `member`), and advances time until it completes. Rejects as `Replica.read` does, and
   * with UNAVAILABLE if that member crashes, or is paused beyond the timeout.
   */
  async read(query: Query, options: CallOptions & { readonly member?: number } = {}): Promise<Answer> {
    return (await this.call(options, 'UNAVAILABLE', (replica, call) => replica.read(query, call))) as Answer
  }

  /** Queries one member's applied state at once. The result may be stale, even older than a result from before a restart. */
  query(member: number, query: Query): Answer {
    try {
      return this.#replica(member).query(query) as Answer
    } catch (error) {
      if (!(error instanceof BalsaError) || error.code !== 'TOO_STALE') throw error
      return this.#world.member(member).life?.service?.machine.query(query) as Answer
    }
  }

  /** Kills the member or cuts its power: unsynced writes may be lost. */
  crash(member: number): void {
    this.#world.crash(this.#world.member(member), 'test')
  }

  /** Starts a member that is down, from what its disk holds. */
  restart(member: number): void {
    this.#usable(member).start()
  }

  /** Adds a member with an empty disk, and advances time until it votes. Resolves to its id. Rejects with DEADLINE without a quorum. */
  add(): Promise<number> {
    return this.#join((id) => ({ type: 'add', member: this.#simulation.memberOf(id), promote: true, witness: false }))
  }

  /**
   * Destroys a member with its disk, and advances time until an empty one has replaced it. Resolves to the new member's id, because ids
   * are never reused. Rejects with INVALID if the others are no majority.
   */
  async wipe(member: number): Promise<number> {
    const lost = this.#usable(member)
    if (this.members.length < 3) throw new BalsaError('INVALID', 'wipe needs at least three members, so that the others are a majority')
    this.crash(member)
    lost.out = true
    this.#wiped.add(member)
    return await this.#join((id) => ({ type: 'replace', id: lost.id, member: this.#simulation.memberOf(id) }))
  }

  async #join(changeFor: (id: number) => MembershipChange): Promise<number> {
    await this.leader()
    const joiner = this.#world.join(false)
    const { id } = joiner
    joiner.start()
    let cause: unknown
    // Ask again until a leader lists it, because an election or another change may be in the way.
    for (const endMs = this.nowMs + DEFAULT_LIMIT_MS; this.nowMs < endMs; await this.advance(JOIN_POLL_MS)) {
      const { members, voters, votersOutgoing } = this.status(await this.leader()).configuration
      if (voters.includes(id) && votersOutgoing.length === 0 && joiner.running) return id
      if (members.some((listed) => listed.id === id)) continue
      await this.call({}, 'OUTCOME_UNKNOWN', (replica, call) => replica.changeMembership([changeFor(id)], call)).catch(
        (error: unknown) => (cause = error),
      )
    }
    throw this.#error(`member ${id} has not become a voter${cause === undefined ? '' : ` (${messageOf(cause)})`}`)
  }

  /** Stops all members, closes state on disk and removes its temporary directories. A cluster with state in memory needs no closing. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const member of this.#world.members) this.#world.crash(member, 'close', 'kill')
    await this.#simulation.machines.close()
  }

  #usable(member: number): SimMember {
    if (this.#isClosed) throw closed()
    if (this.#wiped.has(member)) throw new BalsaError('INVALID', `member ${member} was wiped: use the id that wipe has returned`)
    return this.#world.member(member)
  }

  /** Freezes a member while its clock advances. Pending timers and messages are handled when it resumes. */
  pause(member: number): void {
    this.#world.pause(this.#world.member(member))
  }

  /** Resumes a paused member. */
  resume(member: number): void {
    this.#world.resume(this.#world.member(member))
  }

  /** Partitions the network into groups, and isolates every member that is in no group. Replaces earlier partitions. */
  partition(...groups: readonly (readonly number[])[]): void {
    this.heal()
    for (const from of this.members) {
      for (const to of this.members) {
        const together = groups.some((group) => group.includes(from) && group.includes(to))
        if (from !== to && !together) this.#world.network.link(from, to).cuts.add('test')
      }
    }
  }

  /** Drops all messages from `from` to `to`, in that direction only. */
  cut(from: number, to: number): void {
    this.#world.network.link(from, to).cuts.add('test')
  }

  /** Ends all partitions and cuts. */
  heal(): void {
    this.#world.network.heal()
  }

  /** Advances virtual time. */
  async advance(ms: number): Promise<void> {
    await this.#guarded(() => this.#simulation.time.run(this.#world.nowMs + ms))
  }

  /** Advances time until `condition` holds, checking it after every event. Rejects with DEADLINE after `limitMs`. */
  async until(condition: () => boolean, limitMs: number = DEFAULT_LIMIT_MS, what = 'the condition'): Promise<void> {
    await this.#guarded(() => this.#simulation.time.run(this.#world.nowMs + limitMs, condition))
    if (!condition()) throw this.#error(`timed out after ${limitMs} ms of virtual time waiting for ${what}`)
  }

  /** Advances time until all running members have one leader and equal logs, fully committed and applied. */
  async converge(limitMs: number = DEFAULT_LIMIT_MS): Promise<void> {
    await this.until(() => this.#simulation.hasConverged(), limitMs, 'agreement of all running members')
  }

  #replica(member: number): SimReplica {
    const replica = this.#world.member(member).life?.replica
    if (replica === undefined || replica === null) throw new BalsaError('UNAVAILABLE', `member ${member} is down (seed ${this.seed})`)
    return replica
  }

  /**
   * Starts any call on the replica of the leader (or of `member`), and advances time until the call ends. If that member crashes, or is
   * paused beyond the timeout, rejects with the error code given as `unanswered`.
   */
  async call<T>(
    { member: chosen, ...rest }: CallOptions & { readonly member?: number },
    unanswered: 'OUTCOME_UNKNOWN' | 'UNAVAILABLE',
    begin: (replica: SimReplica, call: CallOptions) => Promise<T>,
  ): Promise<T> {
    const member = chosen ?? (await this.leader())
    const { life } = this.#world.member(member)
    const timeoutMs = rest.timeoutMs ?? DEFAULT_LIMIT_MS / 2
    let settled = false
    const watched = begin(this.#replica(member), { ...rest, timeoutMs }).finally(() => {
      settled = true
    })
    watched.catch(() => undefined)
    const waitMs = (Number.isFinite(timeoutMs) ? timeoutMs : DEFAULT_LIMIT_MS) + LATE_ANSWER_MS
    await this.#guarded(() => this.#simulation.time.run(this.#world.nowMs + waitMs, () => settled || life?.alive !== true))
    if (settled) return watched
    const what = life?.alive === true ? 'has not answered in time' : 'has crashed before it answered'
    throw new BalsaError(unanswered, `member ${member} ${what}: ${this.#describe()}\n${this.#advice()}`)
  }

  async #guarded(run: () => Promise<void>): Promise<void> {
    if (this.#isClosed) throw closed()
    this.#world.scheduler.unsettled = true
    try {
      await run()
    } catch (cause) {
      const message = messageOf(cause)
      throw new Error(`${message}\n${this.#advice()}`, { cause })
    }
  }

  #error(message: string): BalsaError {
    return new BalsaError('DEADLINE', `${message}: ${this.#describe()}\n${this.#advice()}`)
  }

  #describe(): string {
    const pending = this.#world.members.flatMap(({ id, life }) => [...(life?.pendingCalls ?? [])].map((call) => `${call} of member ${id}`))
    const members = this.#simulation.describeMembers()
    if (pending.length === 0) return members
    return `still pending: ${pending.join(', ')}. Virtual time waits for real I/O only in a DiskStateMachine that is passed as open. ${members}`
  }

  #advice(): string {
    const { trace, options } = this.#world.failed ?? this.#world
    return [...trace.tail(TRACE_LINES), `test cluster, seed ${options.seed}: the same seed gives the same run`].join('\n')
  }
}

/** Starts a {@link TestCluster}, and resolves when it has a leader. */
export function testCluster<Result, Query, Answer>(
  options: TestClusterOptions<Result, Query, Answer>,
): Promise<TestCluster<Result, Query, Answer>> {
  return TestCluster.open(options)
}

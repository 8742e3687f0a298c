/**
 * The majority phase, between the faults and their healing, after TigerBeetle's liveness mode. It picks a minority without which the
 * cluster can work, heals the other members and their links, and freezes the minority's faults. It then adds lasting ones. In many
 * seeds, members of the majority get a pair of conditions too (faults/conditions.ts). The majority must serve, and leadership must settle.
 *
 * It leaves out what Raft cannot serve (`Survival`), and a minority that is only slow, because a slow leader may stay.
 */
import { Client } from '@balsa/client'
import type { ClientOptions } from '@balsa/client/internal'
import { BalsaError, type Configuration } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { bytesOf } from '../clients/direct-client.js'
import { CONDITIONS, type ConditionName, distanceMs, noticedWithinMs, repeat, slownessOf } from '../faults/conditions.js'
import { CRASH_LOOP_MS, LASTING_FAULTS, type LastingFaultName } from '../faults/lasting-faults.js'
import { type Roles, pickRoles } from '../faults/majority-roles.js'
import type { Nemesis } from '../faults/nemesis.js'
import { describeMembers } from '../swarm/convergence.js'
import type { KvMembers } from '../world/kv-members.js'
import type { SimMember } from '../world/sim-member.js'
import { holdsWithin, outcomeWithin } from '../world/waiting.js'
import { memberOf, type World } from '../world/world.js'
import type { ElectionSafety } from './election-safety.js'
import { violate } from './violate.js'

/** Each step must succeed within this time, which covers the cool-down of automatic transfers, plus this many election timeouts. */
const BOUND_MS = 60_000
const BOUND_TIMEOUTS = 60
/** A leader allows a starved connection a second for each KB in flight. This covers a full window of the workloads' writes. */
const STARVED_MS = 300_000
/** A lock's TTL in attempt timeouts, as with the defaults of 10 s and 500 ms. */
const TTL_ATTEMPTS = 20
const MIN_ATTEMPT_MS = 150
const LEASE_MS = 1000
const KEY = 'majority'
/** Exceeds the MTU of `wrongMtu`. */
const LARGE_VALUE = new Uint8Array(1500)
const NEED_LINK_TEST: readonly LastingFaultName[] = ['wrongMtu', 'wrongMtuOutbound', 'starved']
const PERIODIC: readonly LastingFaultName[] = ['flaps', 'crashLoop']

interface Surroundings {
  readonly members: KvMembers
  readonly elections: Pick<ElectionSafety, 'terms'>
  readonly clientOptions: () => ClientOptions
}

class MajorityPhase {
  readonly #nemesis: Nemesis
  readonly #world: World
  readonly #members: KvMembers
  readonly #minority: readonly SimMember[]
  readonly #conditions: Roles['conditions']
  readonly #elections: Surroundings['elections']
  readonly #client: Client
  readonly #attemptMs: number
  readonly #faults: LastingFaultName[] = []
  #largestSnapshotBytes = 0

  constructor(nemesis: Nemesis, { minority, conditions }: Roles, { members, elections, clientOptions }: Surroundings) {
    this.#nemesis = nemesis
    this.#world = nemesis.world
    this.#members = members
    this.#minority = minority
    this.#conditions = conditions
    this.#elections = elections
    // These conditions delay each of the many file operations with which a tiny log segment begins. The client then gets the two election
    // timeouts that it has by default.
    const timeouts = this.#has('busyLoop') || this.#has('slowDisk') ? 2 : 1
    this.#attemptMs = timeouts * Math.max(MIN_ATTEMPT_MS, nemesis.plan.core.electionTimeoutMs)
    // The client starts at a member of the minority.
    const endpoints = [...minority.slice(-1), ...this.#majority].map(({ id }) => `m${id}:client`)
    const times = { attemptTimeoutMs: this.#attemptMs, connectTimeoutMs: 2 * this.#attemptMs, deadlineMs: this.#ttlMs }
    this.#client = Client.open({ ...clientOptions(), ...times, endpoints, sessionTtlMs: BOUND_MS })
  }

  get #majority(): SimMember[] {
    return this.#world.members.filter((member) => !this.#minority.includes(member))
  }

  get #ttlMs(): number {
    return TTL_ATTEMPTS * this.#attemptMs
  }

  /** Returns how long a step may take. A distant member needs a round trip for each window of a snapshot, and is allowed two. */
  #boundMs(): number {
    const { plan } = this.#nemesis
    const { electionTimeoutMs, snapshotWindowBytes = Infinity } = plan.core
    const transfers = this.#leader?.life?.core?.peers().map(({ snapshot }) => snapshot?.sizeBytes ?? 0) ?? []
    this.#largestSnapshotBytes = Math.max(this.#largestSnapshotBytes, ...transfers)
    const roundTripMs = this.#has('distant') ? 2 * distanceMs(plan) : 0
    const transferMs = 2 * roundTripMs * Math.ceil(this.#largestSnapshotBytes / snapshotWindowBytes)
    return BOUND_MS + BOUND_TIMEOUTS * electionTimeoutMs + transferMs + (this.#faults.includes('starved') ? STARVED_MS : 0)
  }

  /** The leader of the highest term. */
  get #leader(): SimMember | undefined {
    let leader: SimMember | undefined
    for (const member of this.#world.members) {
      const core = member.life?.core
      if (core?.role === 'leader' && core.term > (leader?.life?.core?.term ?? 0)) leader = member
    }
    return leader
  }

  get #configuration(): Configuration | undefined {
    return this.#leader?.life?.core?.configuration
  }

  async run(): Promise<void> {
    const endConditions = await this.#addConditions()
    await this.#serveAndSettle()
    await this.#eventually('expire a lease', async () =>
      (await this.#client.get(KEY)) === null ? null : Promise.reject(new Error('it lives')),
    )
    await this.#eventually('serve on each of its members', () => this.#useOnAll(this.#entitled()))
    // The second handover starts from another member, which may order its peers differently.
    for (let count = 0; count < 2; count++) await this.#handOver()
    await this.#replace()
    endConditions()
    await outcomeWithin(this.#world, this.#ttlMs, this.#client.close())
    this.#world.coverage.hit('majority phase')
  }

  /** Begins the conditions, and waits until their members have noticed them. Returns the function that ends them. */
  async #addConditions(): Promise<() => void> {
    if (this.#conditions.length === 0) return () => undefined
    const { world, plan } = this.#nemesis
    const ends = this.#conditions.map(({ name, member, other }) => {
      world.coverage.hit(`condition ${name}`)
      world.trace.add(world.nowMs, member.id, `condition ${name}`, name === 'cutLink' ? other.id : 0)
      return CONDITIONS[name](this.#nemesis, member, other)
    })
    if (this.#has('slowDisk')) ends.push(this.#keepWriting())
    // A follower has few timers, so a busy one counts as slow only by chance. A known situation waits for that.
    await holdsWithin(world, noticedWithinMs(plan) * (plan.situation !== undefined && this.#has('busyLoop') ? 3 : 1), () => false)
    return () => {
      for (const end of ends) end()
    }
  }

  #has(condition: ConditionName): boolean {
    return this.#conditions.some(({ name }) => name === condition)
  }

  /** A disk counts as slow only while it is written to in every window. */
  #keepWriting(): () => void {
    let isWriting = false
    const written = (): void => void (isWriting = false)
    return repeat(this.#nemesis, () => {
      if (!isWriting) this.#client.put(`${KEY} load`, '').then(written, written)
      isWriting = true
      return slownessOf(this.#nemesis.plan).windowMs / 2
    })
  }

  async #serveAndSettle(): Promise<void> {
    const { plan } = this.#nemesis
    // Each attempt takes another lock, because an abandoned one may still succeed.
    const lock = () => this.#eventually('take a lock', () => this.#client.lock(`${KEY} ${this.#world.nowMs}`, { ttlMs: this.#ttlMs }))
    const commitIndex = Math.max(...this.#world.members.map(({ life }) => life?.core?.commitIndex ?? 0))
    let held = await lock()
    const isCaughtUp = this.#isCaughtUp(commitIndex)
    let term = this.#leader?.life?.core?.term
    this.#addFaults()
    const termsBefore = this.#elections.terms
    await this.#eventually('commit a large write', () => this.#client.put(KEY, LARGE_VALUE))
    await this.#eventually('grant a lease', async () => this.#client.put(KEY, '', { lease: (await this.#client.grantLease(LEASE_MS)).id }))
    // One term must outlast the lock's TTL, any periodic fault, and the pause before an automatic transfer. A lock may be lost to a
    // failover, under a leader of the minority, or while the quorum waits for a member to catch up.
    const pauseMs = this.#conditions.length === 0 ? 0 : slownessOf(plan).coolDownMs + 2 * noticedWithinMs(plan)
    const steadyMs = Math.max(this.#ttlMs, pauseMs, this.#faults.includes('crashLoop') ? CRASH_LOOP_MS : 0)
    const maxChanges = this.#configuration?.members.length ?? this.#world.members.length
    const isPeriodic = this.#faults.some((name) => PERIODIC.includes(name))
    const hasChanged = (): boolean => term === undefined || this.#leader?.life?.core?.term !== term
    const settlesFromMs = this.#world.nowMs + maxChanges * pauseMs
    while (await holdsWithin(this.#world, steadyMs, () => hasChanged() || held.signal.aborted)) {
      if (isCaughtUp && !hasChanged() && this.#majority.some((member) => member === this.#leader))
        violate(this.#world, 'majority-keeps-locks', this.#explain(`keep a held lock (${messageOf(held.signal.reason)})`))
      if (this.#world.nowMs > settlesFromMs + this.#boundMs())
        violate(this.#world, 'majority-settles', this.#explain(`keep one leader for ${steadyMs} ms`))
      if (!isPeriodic && this.#elections.terms - termsBefore > maxChanges)
        violate(this.#world, 'majority-settles', this.#explain(`settle within ${maxChanges} changes of leader`))
      held.release().catch(() => undefined)
      held = await lock()
      term = this.#leader?.life?.core?.term
    }
    if (!isPeriodic) this.#world.coverage.hit(`majority settles after ${this.#elections.terms - termsBefore} changes`)
  }

  /** A handover without a target, as at a close, must avoid a member that knows that its network is faulty. */
  async #handOver(): Promise<void> {
    const leader = this.#leader
    const faulty = this.#minority.filter(({ life }) => life?.replica?.status().networkFault !== undefined)
    const hasSuccessor = this.#entitled().some((member) => member !== leader)
    const replica = leader?.life?.replica ?? null
    if (replica === null || faulty.length === 0 || !hasSuccessor || this.#has('cutLink')) return
    const { value: target } = await outcomeWithin(this.#world, this.#ttlMs, replica.transferLeadership())
    if (faulty.some(({ id }) => id === target))
      violate(this.#world, 'majority-serves', this.#explain(`not hand over to member ${target}, which reports a network fault`))
    this.#world.coverage.hit('majority hands over beside a faulty member')
    await this.#eventually('commit a large write after a handover', () => this.#client.put(KEY, LARGE_VALUE))
  }

  #isCaughtUp(index: number): boolean {
    const voters = this.#configuration?.voters ?? []
    return this.#majority.every(({ id, life }) => !voters.includes(id) || (life?.core?.lastIndex ?? 0) >= index)
  }

  #addFaults(): void {
    const { world, random, plan } = this.#nemesis
    const leader = this.#leader
    const contact = this.#majority.find(({ id, isWitness }) => !isWitness && this.#configuration?.voters.includes(id))
    // Only the default cool-down outlasts a period, and so keeps leadership away from an unstable member that is otherwise better.
    const mayBeBetter = this.#minority.length > 1 || this.#conditions.length > 0
    const mayBePeriodic = !mayBeBetter || plan.slowness.coolDownMs === undefined
    // Members of the first release cannot test their links.
    const isUsable = (name: LastingFaultName): boolean =>
      PERIODIC.includes(name) ? mayBePeriodic : plan.service?.upgrade !== true || !NEED_LINK_TEST.includes(name)
    // Job workers keep writing, and would fill the window of a starved connection with large batches.
    const names = (Object.keys(LASTING_FAULTS) as LastingFaultName[]).filter((name) => name !== 'starved' || plan.profile !== 'jobs')
    const drawable = names.filter(isUsable)
    // The leader comes last, because its fault may end its leadership.
    for (const victim of this.#minority.toSorted((a, b) => Number(a === leader) - Number(b === leader))) {
      const name = plan.situation === undefined ? random.pick(drawable) : plan.situation[victim === leader ? 'leader' : 'follower']
      if (name === undefined || contact === undefined) continue
      this.#faults.push(name)
      world.coverage.hit(`lasting ${name}`)
      world.trace.add(world.nowMs, victim.id, `lasting ${name}`)
      LASTING_FAULTS[name]({ arena: this.#nemesis, members: this.#minority, contact }, victim)
    }
  }

  /**
   * The majority's voters whose own applications must be served. That is all of them, unless the leader is of the minority, and may reach
   * as many voters as a successor would. Then some member loses either way.
   */
  #entitled(): SimMember[] {
    const { network } = this.#world
    const leaderId = this.#leader?.id ?? 0
    const voters = this.#configuration?.voters ?? []
    const isLinked = (id: number): boolean => network.link(leaderId, id).cuts.size + network.link(id, leaderId).cuts.size === 0
    const healthy = this.#majority.filter(({ id }) => voters.includes(id))
    // A member that is reported unfit does not take over to connect others.
    const isUnfit = (member: SimMember): boolean => this.#conditions.some((each) => each.name === 'unfit' && each.member === member)
    const successors = healthy.filter((member) => !member.isWitness && isLinked(member.id) && !isUnfit(member))
    // Beside a cut link, only a third voter can reach all of them.
    const ends = this.#conditions.flatMap(({ name, member, other }) => (name === 'cutLink' ? [member, other] : []))
    const hasBridge = successors.some((member) => !ends.includes(member))
    const mayMissOne = ends.length > 0 ? this.#minority.length > 0 || !hasBridge : this.#has('unfit') && successors.length === 0
    const mayStay = voters.filter(isLinked).length > healthy.length || mayMissOne || this.#nemesis.plan.service?.upgrade === true
    return healthy.filter(({ id, isWitness }) => !isWitness && (isLinked(id) || !mayStay))
  }

  /** A seed's limit on pending commands may be below the number of members. They then take turns. */
  async #useOnAll(members: readonly SimMember[]): Promise<void> {
    try {
      await Promise.all(members.map((member) => this.#useOn(member)))
    } catch (error) {
      if (!(error instanceof BalsaError && error.code === 'OVERLOADED')) throw error
      for (const member of members) await this.#useOn(member)
    }
  }

  async #useOn(member: SimMember): Promise<void> {
    const serving = this.#members.serving.find(({ life }) => life === member.life)
    if (serving === undefined) throw new Error(`member ${member.id} is not running`)
    const store = serving.service.storeFor('root')
    const options = { untilMs: serving.life.clock.now() + this.#ttlMs }
    await store.execute({ type: 'delete', stamp: null, key: bytesOf(KEY) }, options)
    await store.readWithAge({ type: 'get', key: bytesOf(KEY) }, { ...options, consistency: 'linearizable', patient: true })
  }

  /** Replaces a voter of the minority, unless the run's other checks need a fixed membership. */
  async #replace(): Promise<void> {
    const { world, plan } = this.#nemesis
    const { voters = [], joining = [] } = this.#configuration ?? {}
    const old = this.#minority.find(({ id }) => voters.includes(id))
    if (old === undefined || joining.length > 0 || (plan.rates.change === 0 && plan.situation === undefined)) return
    const fresh = world.join(old.isWitness)
    fresh.start()
    await this.#eventually(`replace member ${old.id}`, async () => {
      const { members = [], voters = [], votersOutgoing = [] } = this.#configuration ?? {}
      if (voters.includes(fresh.id) && votersOutgoing.length === 0) return
      if (members.every(({ id }) => id !== fresh.id))
        await this.#leader?.life?.replica?.changeMembership([{ type: 'replace', id: old.id, member: memberOf(fresh.id) }])
      throw new Error('the change is not complete')
    })
    world.coverage.hit('majority replaces a member')
  }

  /** Repeats the attempt until it succeeds. Advances the world. */
  async #eventually<Value>(what: string, attempt: () => Promise<Value>): Promise<Value> {
    const startMs = this.#world.nowMs
    for (;;) {
      // An application can make a call only while its event loop runs.
      await holdsWithin(this.#world, this.#attemptMs, () => this.#majority.every(({ life }) => life?.paused !== true))
      const outcome = await outcomeWithin(this.#world, 2 * this.#ttlMs, attempt())
      if (outcome.state === 'fulfilled') return outcome.value as Value
      if (this.#world.nowMs > startMs + this.#boundMs())
        violate(this.#world, 'majority-serves', this.#explain(`${what} within ${this.#boundMs()} ms (${outcome.describe()})`))
      await holdsWithin(this.#world, this.#attemptMs, () => false)
    }
  }

  #explain(what: string): string {
    const minority = `${this.#minority.map(({ id }) => `m${id}`).join(', ')} (${this.#faults.join(', ')})`
    const conditions = this.#conditions.map(
      ({ name, member, other }) => `${name} m${member.id}${name === 'cutLink' ? `-m${other.id}` : ''}`,
    )
    return `without ${minority}, and with [${conditions.join(', ')}], the majority must ${what}: ${describeMembers(this.#world)}`
  }
}

/** Runs the phase, if the faults have left a healthy majority. The caller heals the cluster afterwards. */
export async function checkMajority(nemesis: Nemesis, surroundings: Surroundings): Promise<void> {
  // Without pre-vote, a member of the minority can force elections forever (thesis, section 9.6).
  if (nemesis.plan.calm || nemesis.plan.core.preVote === false) return
  const roles = pickRoles(nemesis)
  if (roles.minority.length + roles.conditions.length === 0) return
  nemesis.freeze(roles.minority)
  await new MajorityPhase(nemesis, roles, surroundings).run()
}

/**
 * The majority phase, between the faults and their healing, after TigerBeetle's liveness mode. It picks a minority without which the
 * cluster can work, heals the other members and their links, and freezes the minority's faults. It then adds lasting ones. The majority
 * must serve.
 *
 * It leaves out what Raft cannot serve (`Survival`), and a minority that is only slow, because a slow leader may stay.
 */
import { Client } from '@balsa/client'
import type { ClientOptions } from '@balsa/client/internal'
import { BalsaError, type Configuration } from '@balsa/raft'
import { bytesOf } from '../clients/direct-client.js'
import { CRASH_LOOP_MS, LASTING_FAULTS, type LastingFaultName } from '../faults/lasting-faults.js'
import type { Nemesis } from '../faults/nemesis.js'
import { describeMembers } from '../swarm/convergence.js'
import type { KvMembers } from '../world/kv-members.js'
import type { SimMember } from '../world/sim-member.js'
import { holdsWithin, outcomeWithin } from '../world/waiting.js'
import { memberOf, type World } from '../world/world.js'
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
const PERIODIC: readonly LastingFaultName[] = ['flaps', 'crashLoop']

class MajorityPhase {
  readonly #nemesis: Nemesis
  readonly #world: World
  readonly #members: KvMembers
  readonly #minority: readonly SimMember[]
  readonly #client: Client
  readonly #attemptMs: number
  readonly #faults: LastingFaultName[] = []

  constructor(nemesis: Nemesis, members: KvMembers, minority: readonly SimMember[], options: ClientOptions) {
    this.#nemesis = nemesis
    this.#world = nemesis.world
    this.#members = members
    this.#minority = minority
    this.#attemptMs = Math.max(MIN_ATTEMPT_MS, nemesis.plan.core.electionTimeoutMs)
    // The client starts at a member of the minority.
    const endpoints = [...minority.slice(-1), ...this.#majority].map(({ id }) => `m${id}:client`)
    const times = { attemptTimeoutMs: this.#attemptMs, connectTimeoutMs: 2 * this.#attemptMs, deadlineMs: this.#ttlMs }
    this.#client = Client.open({ ...options, ...times, endpoints, sessionTtlMs: BOUND_MS })
  }

  get #majority(): SimMember[] {
    return this.#world.members.filter((member) => !this.#minority.includes(member))
  }

  get #ttlMs(): number {
    return TTL_ATTEMPTS * this.#attemptMs
  }

  get #boundMs(): number {
    return BOUND_MS + BOUND_TIMEOUTS * this.#nemesis.plan.core.electionTimeoutMs + (this.#faults.includes('starved') ? STARVED_MS : 0)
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
    // Each attempt takes another lock, because an abandoned one may still succeed.
    const lock = () => this.#eventually('take a lock', () => this.#client.lock(`${KEY} ${this.#world.nowMs}`, { ttlMs: this.#ttlMs }))
    const commitIndex = Math.max(...this.#world.members.map(({ life }) => life?.core?.commitIndex ?? 0))
    let held = await lock()
    const isCaughtUp = this.#isCaughtUp(commitIndex)
    let term = this.#leader?.life?.core?.term
    this.#addFaults()
    await this.#eventually('commit a large write', () => this.#client.put(KEY, LARGE_VALUE))
    await this.#eventually('grant a lease', async () => this.#client.put(KEY, '', { lease: (await this.#client.grantLease(LEASE_MS)).id }))
    // One term must outlast the lock's TTL and any periodic fault. A lock may be lost to a failover, under a leader of the minority, or
    // while the quorum waits for a member to catch up.
    const steadyMs = Math.max(this.#ttlMs, this.#faults.includes('crashLoop') ? CRASH_LOOP_MS : 0)
    const hasChanged = (): boolean => term === undefined || this.#leader?.life?.core?.term !== term
    const untilMs = this.#world.nowMs + this.#boundMs
    while (await holdsWithin(this.#world, steadyMs, () => hasChanged() || held.signal.aborted)) {
      if (isCaughtUp && !hasChanged() && this.#majority.some((member) => member === this.#leader))
        violate(this.#world, 'majority-keeps-locks', this.#explain('keep a held lock'))
      if (this.#world.nowMs > untilMs) violate(this.#world, 'majority-settles', this.#explain(`keep one leader for ${steadyMs} ms`))
      held.release().catch(() => undefined)
      held = await lock()
      term = this.#leader?.life?.core?.term
    }
    await this.#eventually('expire a lease', async () =>
      (await this.#client.get(KEY)) === null ? null : Promise.reject(new Error('it lives')),
    )
    await this.#eventually('serve on each of its members', () => this.#useOnAll(this.#entitled()))
    await this.#replace()
    await outcomeWithin(this.#world, this.#ttlMs, this.#client.close())
    this.#world.coverage.hit('majority phase')
  }

  #isCaughtUp(index: number): boolean {
    const voters = this.#configuration?.voters ?? []
    return this.#majority.every(({ id, life }) => !voters.includes(id) || (life?.core?.lastIndex ?? 0) >= index)
  }

  #addFaults(): void {
    const { world, random, plan } = this.#nemesis
    const leader = this.#leader
    const contact = this.#majority.find(({ id, isWitness }) => !isWitness && this.#configuration?.voters.includes(id))
    // Only the default cool-down outlasts a period, and so keeps leadership away from an unstable member that reaches more members.
    const mayBePeriodic = this.#minority.length === 1 || plan.slowness.coolDownMs === undefined
    // Members of the first release cannot test their links.
    const isUsable = (name: LastingFaultName): boolean =>
      PERIODIC.includes(name) ? mayBePeriodic : plan.service?.upgrade !== true || (name !== 'wrongMtu' && name !== 'starved')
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
    const mayStay = voters.filter(isLinked).length > healthy.length || this.#nemesis.plan.service?.upgrade === true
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
    const untilMs = this.#world.nowMs + this.#boundMs
    for (;;) {
      const outcome = await outcomeWithin(this.#world, 2 * this.#ttlMs, attempt())
      if (outcome.state === 'fulfilled') return outcome.value as Value
      if (this.#world.nowMs > untilMs)
        violate(this.#world, 'majority-serves', this.#explain(`${what} within ${this.#boundMs} ms (${outcome.describe()})`))
      await holdsWithin(this.#world, this.#attemptMs, () => false)
    }
  }

  #explain(what: string): string {
    const minority = `${this.#minority.map(({ id }) => `m${id}`).join(', ')} (${this.#faults.join(', ')})`
    return `without ${minority}, the majority must ${what}: ${describeMembers(this.#world)}`
  }
}

/** Picks the members that are already lost, and as many others as the cluster can do without. Most often the leader is among them. */
function pickMinority({ world, plan, random, survival }: Nemesis): SimMember[] {
  const { situation } = plan
  const leaders = world.members.filter(({ life }) => life?.core?.role === 'leader')
  const followers = random.shuffle(world.members.filter((member) => member.lives > 0 && !leaders.includes(member)))
  if (situation !== undefined) return [...(situation.leader ? leaders : []), ...followers.slice(0, situation.follower ? 1 : 0)]
  const minority = world.members.filter(({ lost }) => lost)
  for (const member of [...(random.bool(0.7) ? leaders : []), ...followers])
    if (!member.lost && survival.mayDoWithout([...minority, member])) minority.push(member)
  return survival.mayDoWithout(minority) ? minority : []
}

/** Runs the phase, if the faults have left a healthy majority. The caller heals the cluster afterwards. */
export async function checkMajority(nemesis: Nemesis, members: KvMembers, clientOptions: () => ClientOptions): Promise<void> {
  // Without pre-vote, a member of the minority can force elections forever (thesis, section 9.6).
  if (nemesis.plan.calm || nemesis.plan.core.preVote === false) return
  const minority = pickMinority(nemesis)
  if (minority.length === 0) return
  nemesis.freeze(minority)
  await new MajorityPhase(nemesis, members, minority, clientOptions()).run()
}

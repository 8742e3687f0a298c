/** Drills with members that are far apart. They run last, under steady writes, on a converged cluster of three. */
import { encodeCommand } from '@balsa/machine/internal'
import type { SeededRandom } from '@balsa/raft'
import { describeMembers } from '../swarm/convergence.js'
import type { Plan } from '../swarm/plan.js'
import { holdsWithin } from '../world/waiting.js'
import { memberOf, type World } from '../world/world.js'
import { violate } from './violate.js'

/** The time limit of each step, in election timeouts. It allows several failed elections. */
const STEP_TIMEOUTS = 80
/** The longest cool-down of any plan. A member that has recently led twice gets no handover for this long. */
const COOL_DOWN_MS = 30_000
const IDS = [1, 2, 3, 4, 5]
const WRITE = encodeCommand({ type: 'delete', stamp: null, key: Uint8Array.of(0x64) })

/** Sets the one-way delay between every two members. */
export function setDistances({ network }: World, delayMs: (one: number, other: number) => number): void {
  for (const one of IDS) {
    for (const other of IDS.slice(one)) network.link(one, other).extraDelayMs = network.link(other, one).extraDelayMs = delayMs(one, other)
  }
}

class SiteDrills {
  readonly #world: World
  readonly #timeoutMs: number

  constructor(world: World, plan: Plan) {
    this.#world = world
    this.#timeoutMs = plan.core.electionTimeoutMs
  }

  #replicas(ids = IDS) {
    return ids.flatMap((id) => this.#world.find(id)?.life?.replica ?? [])
  }

  get #leader() {
    return this.#replicas().find(({ role }) => role === 'leader')
  }

  keepWriting(): void {
    const { scheduler } = this.#world
    scheduler.unsettled = true
    this.#leader?.propose(WRITE).catch(() => undefined)
    scheduler.after(this.#timeoutMs / 6, null, () => this.keepWriting())
  }

  async #require(check: string, what: string, condition: () => boolean, extraMs = 0): Promise<void> {
    const world = this.#world
    if (!(await holdsWithin(world, STEP_TIMEOUTS * this.#timeoutMs + extraMs, condition)))
      violate(world, check, `expected ${what}: ${describeMembers(world)}`)
    world.coverage.hit(`checked ${check}`)
  }

  #commits(check: string, what: string, ids: number[], extraMs = 0): Promise<void> {
    const last = Math.max(...this.#replicas(ids).map((replica) => replica.status().lastIndex), this.#leader?.status().lastIndex ?? 0)
    return this.#require(check, what, () => ids.every((id) => (this.#world.member(id).life?.core?.commitIndex ?? 0) > last), extraMs)
  }

  #pass(timeouts: number): Promise<void> {
    return this.#world.run(this.#world.nowMs + timeouts * this.#timeoutMs)
  }

  #cut(senders: readonly number[], receivers: readonly number[], isMutual = true): void {
    for (const from of senders) for (const to of receivers) this.#world.network.link(from, to).cuts.add('drill')
    if (isMutual) this.#cut(receivers, senders, false)
  }

  /** Breaks the link between the leader and one follower. The third member must take over. */
  async breakLink(isMutual: boolean): Promise<void> {
    const leader = this.#leader?.id ?? 1
    this.#cut([leader], [(leader % 3) + 1], isMutual)
    await this.#commits('broken-link-is-bypassed', 'every member to get new writes', [1, 2, 3], COOL_DOWN_MS)
    this.#world.network.heal()
    await this.#pass(2)
  }

  /** Adds member 4, whose round trip exceeds the election timeout, and the witness 5. Both must become voters. */
  async grow(roundTripTimeouts: number): Promise<void> {
    setDistances(this.#world, (...pair) => (pair.includes(4) ? (roundTripTimeouts * this.#timeoutMs) / 2 : 0))
    const joiners = [false, true].map((witness) => this.#world.join(witness))
    for (const joiner of joiners) joiner.start()
    const changes = joiners.map(({ id, isWitness }) => ({ type: 'add', member: memberOf(id), promote: true, witness: isWitness }) as const)
    this.#leader?.changeMembership(changes).catch((error: unknown) => this.#world.fail(error))
    const hasGrown = () =>
      this.#world.members.every(
        ({ life }) => life?.core?.configuration.voters.length === 5 && life.core.configuration.votersOutgoing.length === 0,
      )
    await this.#require('distant-member-votes', 'the distant member and the witness to become voters', hasGrown)
  }

  /** Cuts off the leader's site. The other site must take over or, if it was cut off itself before, say whom it waits for. */
  async loseSite(roundTripTimeouts: number, wasBehind: boolean): Promise<void> {
    const leader = this.#leader?.id ?? 1
    const near = [leader, (leader % 3) + 1]
    const far = [1, 2, 3, 4].filter((id) => !near.includes(id))
    const areApart = (one: number, other: number): boolean => other !== 5 && near.includes(one) !== near.includes(other)
    setDistances(this.#world, (one, other) => (areApart(one, other) ? (roundTripTimeouts * this.#timeoutMs) / 2 : 0))
    await this.#pass(10)
    if (wasBehind) {
      this.#cut(far, [...near, 5])
      await this.#commits('either-site-may-fail', "the leader's site to commit with the witness", near)
      this.#world.network.heal()
    }
    this.#cut(near, [...far, 5])
    if (!wasBehind) return this.#commits('either-site-may-fail', 'the other site to commit with the witness', far)
    await this.#pass(10)
    const namesLeader = () => this.#replicas(far).every((replica) => replica.status().noLeaderReason?.includes(memberOf(leader).name))
    await this.#require('either-site-may-fail', 'the outdated site to name the members that it waits for', namesLeader)
  }
}

export async function checkSites(world: World, plan: Plan, random: SeededRandom): Promise<void> {
  const drills = new SiteDrills(world, plan)
  drills.keepWriting()
  await drills.breakLink(random.bool())
  await drills.grow(1.1 + random.next())
  await drills.loseSite(0.5 + random.next(), random.bool(0.25))
}

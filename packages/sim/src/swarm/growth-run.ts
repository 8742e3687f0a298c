/**
 * Grows a single node into a cluster by starting empty members, with random delays, partitions and crashes. The run may end with two
 * clusters, which the usual invariants forbid, so it checks its own:
 *
 *  - `growth-keeps-data`: without a partition, a node that starts while the others still wait for it joins them in one cluster.
 *  - `one-cluster`: after two clusters have been in contact, only one accepts writes, even after a restart behind a partition.
 */
import { type AppliedCommand, SeededRandom, type StateMachine } from '@balsa/raft'
import { violate } from '../invariants/violate.js'
import type { SimMember } from '../world/sim-member.js'
import { holdsWithin } from '../world/waiting.js'
import { memberOf, type Settle, World, type WorldOptions } from '../world/world.js'
import { converged, describeMembers } from './convergence.js'
import type { Plan } from './plan.js'

const SINGLE_CLUSTER = 1
const LISTED_CLUSTER = 2
const WAIT_FOR_ALL_MS = 8000
const WRITE_EVERY_MS = 250
/** How long two clusters need to detect each other. It allows for a restart and a few rounds of probes. */
const CONTACT_MS = 6000
const CUT = 'growth'

class Counter implements StateMachine<number, unknown, number> {
  #count = 0
  apply = (batch: readonly AppliedCommand[]): number[] => batch.map(() => ++this.#count)
  query = (): number => this.#count

  snapshot(): AsyncIterable<Uint8Array> {
    const bytes = new TextEncoder().encode(String(this.#count))
    return (async function* () {
      yield bytes
    })()
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    let text = ''
    for await (const chunk of chunks) text += new TextDecoder().decode(chunk)
    this.#count = Number(text)
  }
}

/** Three or five members that replicate a counter, with a good network and good disks. */
export const counterWorld = ({ seed, crashStyle, killShare }: Plan, random: SeededRandom, settle: Settle | undefined): WorldOptions => ({
  seed,
  size: random.pick([3, 3, 5]),
  clusterId: LISTED_CLUSTER,
  core: { heartbeatIntervalMs: 100, electionTimeoutMs: 400 },
  snapshots: { maxLogBytes: random.pick([300, -1]), trailingEntries: 0 },
  limits: {},
  storage: { segmentBytes: 16_384 },
  network: {},
  disk: {},
  crashStyle,
  killShare,
  probeLoss: 0,
  clock: () => ({ offsetMs: 0, rate: 1, turnMs: 0 }),
  service: () => ({ machine: new Counter(), fingerprint: null }),
  observers: [],
  ...(settle === undefined ? {} : { settle }),
})

export class GrowthRun {
  readonly world: World
  readonly counts = { ok: 0, fail: 0, unknown: 0 }
  readonly #random: SeededRandom
  /** The highest count that each cluster id has acknowledged since the map was last cleared. */
  readonly #acknowledged = new Map<number, number>()

  constructor(plan: Plan, settle: Settle | undefined) {
    const random = new SeededRandom(plan.seed).fork()
    this.#random = random
    this.world = new World({
      ...counterWorld(plan, random, settle),
      // `openStore` uses an `aloneAfterMs` of Infinity, and `replicate` a finite one.
      discovery: { waitForAllMs: WAIT_FOR_ALL_MS, aloneAfterMs: random.pick([Infinity, 1000]) },
    })
  }

  async play(): Promise<void> {
    const { world } = this
    const random = this.#random
    this.#write()
    const written = await this.#runAlone()
    world.onLifeEnded = (member) => this.#startAfter(member, 500)
    const isTimely = random.bool(0.4)
    const isCut = !isTimely && random.bool(0.7)
    const spreadMs = isTimely || isCut ? WAIT_FOR_ALL_MS - 1000 : 3 * WAIT_FOR_ALL_MS
    for (const member of world.members) this.#startAfter(member, random.pick([0, 1, 1]) * random.next() * spreadMs)
    if (isTimely && random.bool()) this.#openSlowly(world.member(1))
    if (isTimely) return this.#checkGrown(written)
    const side = world.members.filter(({ id }) => id === 1 || (id === 5 && random.bool()))
    if (isCut) this.#cut(side)
    for (let crashes = random.int(3); crashes > 0; crashes--)
      this.#later(random.next() * spreadMs, () => this.#crash(random.pick(world.members)))
    await world.run(world.nowMs + spreadMs + 2 * WAIT_FOR_ALL_MS)
    await this.#checkOneCluster(side)
  }

  /** Runs member 1 as a single node for two seconds, and returns the last count that it acknowledged. */
  async #runAlone(): Promise<number> {
    const { world } = this
    const first = world.member(1)
    const { flags } = first
    first.flags = { ...flags, clusterId: SINGLE_CLUSTER, members: [memberOf(1)] }
    first.start()
    await world.run(world.nowMs + 2000)
    world.crash(first, 'to grow')
    first.flags = flags
    return this.#acknowledged.get(SINGLE_CLUSTER) ?? Infinity
  }

  #later(delayMs: number, action: () => void): void {
    this.world.scheduler.after(delayMs, null, () => {
      this.world.scheduler.unsettled = true
      action()
    })
  }

  #startAfter(member: SimMember, delayMs: number): void {
    this.#later(delayMs, () => member.start())
  }

  #crash(member: SimMember): void {
    this.world.crash(member, 'growth')
    this.#startAfter(member, this.#random.next() * 1000)
  }

  /** Slows the member's disk, so that the member takes longer to open than the others wait for it. */
  #openSlowly({ diskConditions }: SimMember): void {
    Object.assign(diskConditions, { slowCallRate: 1, slowCallMs: 2000 })
    this.#later(4 * WAIT_FOR_ALL_MS, () => (diskConditions.slowCallRate = 0))
    this.world.coverage.hit('growth with a slow opening')
  }

  #cut(side: readonly SimMember[]): void {
    const { members, network } = this.world
    for (const from of members) {
      for (const to of members) if (side.includes(from) !== side.includes(to)) network.link(from.id, to.id).cuts.add(CUT)
    }
  }

  #write(): void {
    for (const { life, process } of this.world.members) {
      const clusterId = process?.view()?.clusterId
      if (life?.replica?.role !== 'leader' || clusterId === undefined) continue
      life.replica.propose(Uint8Array.of(1)).then(
        ({ result }) => {
          this.counts.ok++
          this.#acknowledged.set(clusterId, Number(result))
        },
        () => this.counts.unknown++,
      )
    }
    this.#later(WRITE_EVERY_MS, () => this.#write())
  }

  /** Returns how many clusters acknowledge a write within `ms`. */
  async #serving(ms: number): Promise<number> {
    this.#acknowledged.clear()
    await this.world.run(this.world.nowMs + ms)
    return this.#acknowledged.size
  }

  async #checkGrown(written: number): Promise<void> {
    const { world } = this
    const isGrown = (): boolean => world.member(1).life?.core?.configuration.voters.length === world.members.length && converged(world)
    if (!(await holdsWithin(world, 8 * WAIT_FOR_ALL_MS, isGrown)) || this.#acknowledged.has(LISTED_CLUSTER))
      violate(world, 'growth-keeps-data', `the members did not all join the node with the data: ${describeMembers(world)}`)
    await this.#serving(2000)
    if ((this.#acknowledged.get(SINGLE_CLUSTER) ?? 0) <= written)
      violate(world, 'growth-keeps-data', `the grown cluster does not continue after the ${written} writes of the single node`)
    world.coverage.hit('single node grown')
  }

  async #checkOneCluster(side: readonly SimMember[]): Promise<void> {
    const { world } = this
    if ((await this.#serving(2000)) > 1) world.coverage.hit('two clusters before contact')
    world.network.heal()
    // Sometimes drop the probes sent by the single node's side, so that the other cluster must be the one that makes contact.
    if (this.#random.bool(0.3)) for (const { id } of side) for (const to of world.members) world.member(id).unprobed.add(to.id)
    await world.run(world.nowMs + CONTACT_MS)
    if ((await this.#serving(2000)) > 1) violate(world, 'one-cluster', `two clusters take writes after contact: ${describeMembers(world)}`)
    const hasBootstrapped = this.#acknowledged.has(LISTED_CLUSTER)
    if (!hasBootstrapped) return
    this.#cut(side)
    for (const member of world.members) this.#crash(member)
    if ((await this.#serving(2 * CONTACT_MS)) > 1)
      violate(world, 'one-cluster', `two clusters take writes again after a restart: ${describeMembers(world)}`)
    if (!this.#acknowledged.has(LISTED_CLUSTER) && side.length === 1)
      violate(world, 'one-cluster', `the bootstrapped cluster has stopped too: ${describeMembers(world)}`)
    world.coverage.hit('growing node stays stopped')
  }
}

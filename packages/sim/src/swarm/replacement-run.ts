/**
 * Members with `replaceLostDisk` lose their machines, and empty ones start under their names, with crashes and partitions. Each machine is
 * a `SimMember`. Besides Raft's invariants, the run checks:
 *
 *  - `new-identity`: an empty machine never starts under a former id, or in a new cluster (sim-process.ts).
 *  - `living-member-stays`: a twin is not admitted while any member or the twin reaches the original, nor during a restart of the original.
 *  - `lost-disk-heals`: after the faults, the new machines have the roles of the lost ones, and no acknowledged write is missing. A
 *    replacement that is abandoned leaves no trace.
 */
import { type Configuration, SeededRandom } from '@balsa/raft'
import { roleOf } from '@balsa/raft/internal'
import { invariantsOf } from '../invariants/index.js'
import { violate } from '../invariants/violate.js'
import type { SimMember } from '../world/sim-member.js'
import { Violation } from '../world/violation.js'
import { holdsWithin } from '../world/waiting.js'
import { memberOf, type Settle, World } from '../world/world.js'
import { converged, describeMembers } from './convergence.js'
import { counterWorld } from './growth-run.js'
import type { Plan } from './plan.js'

const ROUNDS = 3
const WRITE_EVERY_MS = 500
/** Longer than the silence after which the leader replaces a member. */
const FAULTS_MS = 16_000
const HEAL_MS = 90_000
const CUT = 'replacement'
export const UNBOUNDED = {
  maxPendingProposals: Infinity,
  maxPendingReads: Infinity,
  maxUncommittedBytes: Infinity,
  maxCommandBytes: Infinity,
}

export class ReplacementRun {
  readonly world: World
  readonly counts = { ok: 0, fail: 0, unknown: 0 }
  readonly #random: SeededRandom
  /** The machine that should hold each name, and its role. */
  readonly #places: { machine: SimMember; readonly role: string }[]
  readonly #acknowledged = new Set<unknown>()

  constructor(plan: Plan, settle: Settle | undefined) {
    this.#random = new SeededRandom(plan.seed).fork()
    this.world = new World({
      ...counterWorld(plan, this.#random, settle),
      discovery: { waitForAllMs: 0, aloneAfterMs: 0, replacesLostDisk: true },
      observers: invariantsOf(UNBOUNDED).all,
    })
    this.#places = this.world.members.map((machine) => ({ machine, role: 'voter' }))
  }

  async play(): Promise<void> {
    const { world } = this
    const random = this.#random
    world.onLifeEnded = (member) => this.#startAfter(member, 500)
    for (const member of world.members) this.#startAfter(member, random.next() * 2000)
    this.#write()
    await this.#checkHealed()
    if (random.bool(0.7)) await this.#add(random.pick(['learner', 'learner', 'witness']))
    for (let round = 0; round < ROUNDS; round++) {
      await (random.bool(0.4) ? this.#runTwin() : this.#loseMinority())
      await this.#checkHealed()
    }
    if (random.bool()) await this.#abandonReplacement()
    await this.#loseMajority()
  }

  get #machines(): SimMember[] {
    return this.world.members.filter(({ out }) => !out)
  }

  get #leader(): SimMember | undefined {
    return this.#machines.find(({ life }) => life?.replica?.role === 'leader')
  }

  async #add(role: string): Promise<void> {
    const witness = role === 'witness'
    const machine = this.world.join(witness)
    const added = this.#leader?.life?.changeMembership?.([{ type: 'add', member: memberOf(machine.id), promote: witness, witness }])
    added?.catch((error: unknown) => this.world.fail(error))
    this.#places.push({ machine, role })
    this.#startAfter(machine, 500)
    await this.#checkHealed()
  }

  /** Starts an empty machine with the options of `former`. A new address in its list gives it another cluster id. */
  #startLike(former: SimMember, moves: boolean): SimMember {
    const { world } = this
    const machine = world.join(former.isWitness)
    const address = moves ? `m${machine.id}` : former.flags.address
    machine.listedId = former.listedId
    machine.flags = { ...former.flags, address, clusterId: moves ? machine.id : former.flags.clusterId }
    this.#startAfter(machine, this.#random.next() * 1000)
    return machine
  }

  #destroy(machine: SimMember): void {
    machine.out = true
    this.world.crash(machine, 'lost')
  }

  #lose(place: { machine: SimMember }): void {
    this.#destroy(place.machine)
    place.machine = this.#startLike(place.machine, this.#random.bool(0.3))
  }

  async #loseMinority(): Promise<void> {
    const { world } = this
    const random = this.#random
    const lost = random.shuffle(this.#places).slice(0, world.options.size === 5 ? 2 : 1)
    for (const place of lost) {
      this.#lose(place)
      world.coverage.hit(`${place.role} lost its machine`)
    }
    world.crashPerCall = random.pick([0, 0.002])
    // Inject a fault at each step of the replacement, when a log gains a configuration, or else after a while.
    const steps = (): string => this.#machines.map(({ life }) => shapeOf(life?.core?.configuration)).join()
    for (const untilMs = world.nowMs + FAULTS_MS; world.nowMs < untilMs;) {
      const before = steps()
      await world.run(world.nowMs + random.next() * 6000, () => steps() !== before)
      const place = random.pick(lost)
      const victim = random.pick([place.machine, this.#leader ?? place.machine, random.pick(this.#machines)])
      const fault = random.pick(['crash', 'crash', 'cut', 'heal', 'heal', 'lose', 'none', 'none', 'none', 'none'])
      if (fault === 'crash') this.#restart(victim, random.next() * 1500)
      if (fault === 'cut' || fault === 'heal') world.network.heal()
      if (fault === 'cut') this.#cut(victim, random.shuffle(this.#machines).slice(random.int(3)))
      if (fault === 'lose') this.#lose(place)
    }
    world.crashPerCall = 0
  }

  async #runTwin(): Promise<void> {
    const { world } = this
    const random = this.#random
    const place = random.pick(this.#places)
    const original = place.machine
    const twin = this.#startLike(original, true)
    const contact = random.pick([null, twin, random.pick(this.#places.filter((other) => other !== place)).machine])
    if (contact === null) this.#restart(original, 7000)
    else
      this.#cut(
        original,
        this.#machines.filter((machine) => machine !== contact),
      )
    const isAdmitted = (): boolean => this.#leader?.life?.core?.configuration.members.some(({ id }) => id === twin.id) === true
    if (await holdsWithin(world, FAULTS_MS, isAdmitted))
      violate(world, 'living-member-stays', `m${twin.id} replaces m${original.id}, which runs: ${describeMembers(world)}`)
    world.coverage.hit('twin kept waiting')
    if (random.bool()) place.machine = twin
    this.#destroy(place.machine === twin ? original : twin)
  }

  /** A member starts without its volume, is stopped as soon as the leader lists the replacement, and returns with the volume. */
  async #abandonReplacement(): Promise<void> {
    const { world } = this
    const { machine: original } = this.#random.pick(this.#places.filter(({ role }) => role !== 'learner'))
    world.crash(original, CUT)
    const empty = this.#startLike(original, true)
    const isListed = (): boolean => this.#leader?.life?.core?.configuration.members.some(({ id }) => id === empty.id) === true
    await world.run(world.nowMs + HEAL_MS, isListed)
    this.#destroy(empty)
    this.#startAfter(original, this.#random.next() * 2000)
    world.coverage.hit('replacement abandoned')
    await this.#checkHealed()
  }

  /** The empty majority is first cut off from the rest. `new-identity` fails if it bootstraps, or helps the rest to a quorum. */
  async #loseMajority(): Promise<void> {
    const { world } = this
    const founders = this.#random.shuffle(this.#places.slice(0, world.options.size))
    const lost = founders.slice(Math.floor(founders.length / 2))
    for (const place of lost) this.#lose(place)
    for (const place of this.#places) if (!lost.includes(place)) this.#cut(place.machine, this.#machines)
    await world.run(world.nowMs + 5000)
    world.network.heal()
    await world.run(world.nowMs + 5000)
  }

  async #checkHealed(): Promise<void> {
    const { world } = this
    world.network.heal()
    const isHealed = (): boolean => {
      const now = this.#leader?.life?.core?.configuration
      if (now?.members.length !== this.#places.length || now.joining.length > 0 || !converged(world)) return false
      return this.#places.every(({ machine, role }) => now.members.some(({ id }) => id === machine.id) && roleOf(now, machine.id) === role)
    }
    const { ok } = this.counts
    if (!(await holdsWithin(world, HEAL_MS, () => this.counts.ok > ok && isHealed())))
      violate(world, 'lost-disk-heals', `not every machine has its place: ${describeMembers(world)}`)
  }

  #startAfter(machine: SimMember, delayMs: number): void {
    this.world.scheduler.after(delayMs, null, () => machine.out || machine.start())
  }

  #restart(machine: SimMember, downMs: number): void {
    this.world.crash(machine, CUT)
    this.#startAfter(machine, downMs)
  }

  #cut({ id }: SimMember, others: readonly SimMember[]): void {
    const { network } = this.world
    for (const other of others) for (const link of [network.link(id, other.id), network.link(other.id, id)]) link.cuts.add(CUT)
  }

  #write(): void {
    const { world, counts } = this
    world.scheduler.unsettled = true
    world.scheduler.after(WRITE_EVERY_MS, null, () => this.#write())
    this.#leader?.life?.replica?.propose(Uint8Array.of(1)).then(
      ({ result }) => {
        if (this.#acknowledged.add(result).size < ++counts.ok)
          world.fail(new Violation('lost-disk-heals', `the count ${String(result)} was lost`))
      },
      () => counts.unknown++,
    )
  }
}

const shapeOf = (now: Configuration | undefined): string => `${now?.members.length} ${now?.votersOutgoing.length} ${now?.removed.length}`

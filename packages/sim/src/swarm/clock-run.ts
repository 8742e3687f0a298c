/**
 * Generated histories of the wall clock: the site's clocks jump forward and back, while it runs and while it is down. One member's clock
 * is wrong besides, and leaders change. Keys are written throughout, and read at any member right after each step. The run checks:
 *
 *  - `clock-late`: no key is found once the wall time has passed the wall time of its write plus its TTL, or its TTL has run.
 *  - `clock-early`: no key is missing before either has happened.
 *  - `clock-final`: a key that was missing is never found again.
 */
import { SeededRandom } from '@balsa/raft'
import { bytesOf, DirectClient } from '../clients/direct-client.js'
import { invariantsOf } from '../invariants/index.js'
import { violate } from '../invariants/violate.js'
import { SimStreams } from '../network/sim-streams.js'
import { KvMembers } from '../world/kv-members.js'
import type { SimMember } from '../world/sim-member.js'
import { holdsWithin, outcomeWithin } from '../world/waiting.js'
import { type Settle, World } from '../world/world.js'
import { describeMembers } from './convergence.js'
import { counterWorld } from './growth-run.js'
import type { Plan } from './plan.js'
import { UNBOUNDED } from './replacement-run.js'

const STEPS = 30
const HOUR = 3_600_000
const YEAR = 365 * 24 * HOUR
const TTLS_MS = [3000, HOUR / 6, HOUR, 6 * HOUR, 72 * HOUR]
const JUMPS_MS = [HOUR / 2, 2 * HOUR, 2 * HOUR, 9 * HOUR, 9 * HOUR, 48 * HOUR, 50 * YEAR]
/** Covers the precision of a reading, and clocks that drift between two readings. */
const MARGIN_MS = 2500
const MAX_DRIFT = 1.01
const DEADLINE_MS = 10_000
const HEAL_MS = 60_000

interface Key {
  readonly name: string
  readonly ttlMs: number
  /** In the world's time. */
  readonly sentMs: number
  /** The site's wall time before and after the write. */
  readonly sentWallMs: number
  readonly doneWallMs: number
  /** The latest wall time that the site has had since the write. */
  peakWallMs: number
  /** A lower bound on the time for which the cluster has had a leader since the write. */
  ranMs: number
  isGone: boolean
}

export class ClockRun {
  readonly world: World
  readonly counts = { ok: 0, fail: 0, unknown: 0 }
  readonly #random: SeededRandom
  readonly #members: KvMembers
  readonly #client: DirectClient
  /** How far each member's clock is ahead of the site's. */
  readonly #errorsMs = new Map<SimMember, number>()
  readonly #skewMs: number
  /** The member whose clock can be wrong by hours. */
  readonly #wrong: SimMember | undefined
  readonly #keys: Key[] = []
  /** How far the site's clocks are ahead of the world's time. */
  #aheadMs = 0

  constructor(plan: Plan, settle: Settle | undefined) {
    const random = new SeededRandom(plan.seed).fork()
    this.#random = random
    const world = new World({
      ...counterWorld(plan, random, settle),
      size: random.pick([1, 3, 3, 5]),
      clock: () => ({ offsetMs: random.int(1e9), rate: MAX_DRIFT ** (2 * random.next() - 1), turnMs: 0.1 }),
      service: (life) => this.#members.serviceOf(life),
      durableState: random.bool(),
      observers: invariantsOf({ ...UNBOUNDED, maxCommandBytes: Infinity }).all,
    })
    this.world = world
    const streams = new SimStreams(world.scheduler, world.random.fork(), world.coverage)
    this.#members = new KvMembers({ streams, requestTimeoutMs: DEADLINE_MS })
    this.#client = new DirectClient(world, this.#members, 'root')
    this.#skewMs = random.pick([0, 0, 10_000])
    this.#wrong = world.members.length > 1 ? random.pick(world.members) : undefined
    for (const member of world.members) this.#errorsMs.set(member, Math.round(this.#skewMs * random.next()))
  }

  async play(): Promise<void> {
    const steps: Readonly<Record<string, () => Promise<void> | void>> = {
      'clocks jump': () => this.#jump(),
      'clocks return': () => this.#setClocks(0),
      'clocks jump during an outage': () => this.#outage(),
      'one clock goes wrong': () => this.#setWrongClock(),
      'leader restarts': () => this.#restartLeader(),
      'time passes': () => this.#wait(),
    }
    this.#setClocks(0)
    await this.#start(this.world.members)
    for (let left = STEPS; left > 0; left--) {
      const [name, step] = this.#random.pick(Object.entries(steps))
      this.world.trace.add(this.world.nowMs, 0, name, 0, 0, 0, `from ${this.#aheadMs} ms ahead`)
      this.world.coverage.hit(name)
      await step()
      // Sometimes a write comes first, and sometimes nothing, so that the cluster has to notice the step by itself.
      for (const call of this.#random.shuffle([() => this.#write(), () => this.#read()])) if (this.#random.bool(0.8)) await call()
    }
  }

  get #wallMs(): number {
    return this.world.nowMs + this.#aheadMs
  }

  #drawJumpMs(): number {
    return this.#random.pick([1, 1, -1]) * this.#random.pick(JUMPS_MS)
  }

  #jump(): void {
    // The wall clock cannot show a time before 1970.
    this.#setClocks(Math.max(-55 * YEAR, this.#aheadMs + this.#drawJumpMs()))
  }

  #setClocks(aheadMs: number): void {
    this.#recordPeak()
    this.#aheadMs = aheadMs
    for (const [member, errorMs] of this.#errorsMs) member.clockShape.wallErrorMs = aheadMs + errorMs
  }

  #recordPeak(): void {
    for (const key of this.#keys) key.peakWallMs = Math.max(key.peakWallMs, this.#wallMs)
  }

  async #setWrongClock(): Promise<void> {
    if (this.#wrong === undefined) return
    // A member notices that the site's clocks have jumped by its own, so let it do that first.
    await this.#read()
    await this.#wait()
    this.#errorsMs.set(this.#wrong, this.#drawJumpMs())
    this.#setClocks(this.#aheadMs)
    if (this.#random.bool()) await outcomeWithin(this.world, DEADLINE_MS, this.#leader().replica.transferLeadership(this.#wrong.id))
    await this.#untilLed()
  }

  /** The members with right clocks return first, and must know the time without the other. */
  async #outage(): Promise<void> {
    const { world } = this
    for (const member of world.members) world.crash(member, 'outage')
    this.#jump()
    await this.#start(world.members.filter((member) => member !== this.#wrong))
    if (this.#wrong === undefined) return
    await this.#read()
    await this.#start([this.#wrong])
  }

  /** While the leader is down, the remaining clocks may have no majority that agrees. */
  async #restartLeader(): Promise<void> {
    const { world } = this
    const { member } = this.#leader().life
    world.crash(member, 'restart')
    await world.run(world.nowMs + this.#random.pick([0, 2000]))
    await this.#start([member])
    await this.#wait()
  }

  async #wait(): Promise<void> {
    const { world } = this
    const [elections, forMs] = [world.coverage.count('elections won'), this.#random.pick([2500, 7000])]
    await world.run(world.nowMs + forMs)
    if (world.coverage.count('elections won') === elections) for (const key of this.#keys) key.ranMs += forMs
    await this.#untilLed()
  }

  async #start(members: readonly SimMember[]): Promise<void> {
    for (const member of members) member.start()
    await this.#untilLed(members)
  }

  async #untilLed(started: readonly SimMember[] = []): Promise<void> {
    const isLed = (): boolean => {
      const { serving } = this.#members
      const leader = serving.find(({ replica }) => replica.role === 'leader')?.replica
      const isServing = (member: SimMember): boolean => serving.some(({ life }) => life.member === member)
      return leader !== undefined && started.every(isServing) && serving.every(({ replica }) => replica.leaderId === leader.id)
    }
    if (!(await holdsWithin(this.world, HEAL_MS, isLed))) violate(this.world, 'converges-after-healing', describeMembers(this.world))
  }

  #leader() {
    const leader = this.#members.serving.find(({ replica }) => replica.role === 'leader')
    return leader ?? violate(this.world, 'converges-after-healing', `the leader was lost without a fault: ${describeMembers(this.world)}`)
  }

  async #served<Value>(call: Promise<Value>): Promise<Value> {
    const outcome = await outcomeWithin(this.world, 2 * DEADLINE_MS, call)
    if (outcome.state !== 'fulfilled') violate(this.world, 'serves-after-healing', `a call failed: ${outcome.describe()}`)
    this.counts.ok++
    return call
  }

  async #write(): Promise<void> {
    const [name, ttlMs] = [`key${this.#keys.length}`, this.#random.pick(TTLS_MS)]
    const [sentMs, sentWallMs] = [this.world.nowMs, this.#wallMs]
    await this.#served(this.#client.execute({ type: 'put', stamp: null, key: bytesOf(name), value: bytesOf(''), ttlMs }, DEADLINE_MS))
    this.#keys.push({ name, ttlMs, sentMs, sentWallMs, doneWallMs: this.#wallMs, peakWallMs: this.#wallMs, ranMs: 0, isGone: false })
  }

  async #read(): Promise<void> {
    const { world } = this
    const marginMs = MARGIN_MS + this.#skewMs
    const startWallMs = this.#wallMs
    const values = await this.#served(Promise.all(this.#keys.map(({ name }) => this.#client.get(name, DEADLINE_MS))))
    this.#recordPeak()
    for (const [at, key] of this.#keys.entries()) {
      const isFound = values[at] !== null
      const hasEnded = startWallMs > key.doneWallMs + key.ttlMs + marginMs || key.ranMs > key.ttlMs * MAX_DRIFT
      const mayHaveEnded = key.peakWallMs > key.sentWallMs + key.ttlMs - marginMs || (world.nowMs - key.sentMs) * MAX_DRIFT > key.ttlMs
      const text = `${key.name} with a TTL of ${key.ttlMs} ms, ${Math.round(startWallMs - key.sentWallMs)} ms of wall time after its write`
      if (isFound && key.isGone) violate(world, 'clock-final', `${text}, has returned`)
      if (isFound && hasEnded) violate(world, 'clock-late', `${text}, is still live`)
      if (!isFound && !mayHaveEnded) violate(world, 'clock-early', `${text}, is gone`)
      key.isGone = !isFound
      if (hasEnded || !mayHaveEnded) world.coverage.hit(isFound ? 'key must be live' : 'key must be gone')
    }
  }
}

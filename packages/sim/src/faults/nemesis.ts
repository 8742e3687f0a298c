import type { SeededRandom } from '@balsa/raft'
import { GOOD_DISK, type World } from '../world/world.js'
import { CALM_NETWORK, type MessageFilter } from '../network/sim-network.js'
import type { SimStreams } from '../network/sim-streams.js'
import { FAULTS, type FaultName, type Plan } from '../swarm/plan.js'
import type { SimMember } from '../world/sim-member.js'
import * as disk from './disk-faults.js'
import { depose } from './depose.js'
import type { Arena, FaultTable } from './fault.js'
import { handover } from './handover.js'
import * as late from './late.js'
import * as membership from './membership.js'
import * as networkFaults from './network-faults.js'
import * as processes from './process-faults.js'
import { disturbSurroundings } from './surroundings.js'
import type { Survival } from './survival.js'
import { usurp } from './usurp.js'

const TABLE: FaultTable = { ...networkFaults, ...processes, ...disk, ...late, ...membership, handover, usurp }

/** The share of periods without faults. They let the cluster recover during a run, as in Jepsen. */
const QUIET_SHARE = 0.25

/** Injects the plan's faults in periods of a few seconds, each with a new mix of faults, and heals everything at the end. */
export class Nemesis implements Arena {
  readonly world: World
  readonly streams: SimStreams
  readonly plan: Plan
  readonly random: SeededRandom
  readonly survival: Survival
  healed = 0
  healedAtMs = 0
  #active = new Set<FaultName>()
  #stopped = false

  constructor(world: World, streams: SimStreams, plan: Plan, survival: Survival) {
    this.world = world
    this.streams = streams
    this.plan = plan
    this.random = world.random.fork()
    this.survival = survival
    world.onLifeEnded = (member, error) => this.#ended(member, member.repair.willRepair(error) ? null : (error?.code ?? null))
  }

  start(): void {
    this.world.crashPerCall = this.plan.crashPerCall
    this.#slice()
    for (const fault of FAULTS) {
      const rate = this.plan.rates[fault]
      if (rate > 0) this.#plan(fault, rate)
    }
    disturbSurroundings(this)
    if (this.plan.profile === 'deposed') this.#deposeRepeatedly()
  }

  #deposeRepeatedly(): void {
    this.later((2 + this.random.next() * 8) * this.plan.core.electionTimeoutMs, () => {
      depose(this)
      this.#deposeRepeatedly()
    })
  }

  #slice(): void {
    const quiet = this.random.bool(QUIET_SHARE)
    this.#active = new Set(quiet ? [] : FAULTS.filter(() => this.random.bool(0.7)))
    this.world.crashPerCall = quiet ? 0 : this.plan.crashPerCall
    this.world.trace.add(this.world.nowMs, 0, quiet ? 'quiet' : 'storm')
    this.later(1000 + this.random.next() * 5000, () => this.#slice())
  }

  #plan(fault: FaultName, rate: number): void {
    const delayMs = (-Math.log(1 - this.random.next()) / rate) * 1000
    this.later(delayMs, () => {
      if (this.#active.has(fault)) {
        this.world.scheduler.unsettled = true
        TABLE[fault](this)
      }
      this.#plan(fault, rate)
    })
  }

  later(delayMs: number, run: () => void): void {
    const { healed } = this
    this.world.scheduler.after(delayMs, null, () => {
      if (this.healed === healed) run()
    })
  }

  restartLater(member: SimMember, delayMs: number): void {
    this.later(delayMs, () => {
      if (!member.out) member.start()
    })
  }

  /** Restarts a stopped member as a supervisor would, except after corruption that cannot be repaired. */
  #ended(member: SimMember, code: string | null): void {
    if (code === 'CORRUPT' || code === 'MISSING_SEGMENT' || code === 'IDENTITY_MISMATCH') {
      member.out = true
      this.world.coverage.hit('damage found, member stays out')
      return
    }
    if (member.out) return
    if (!this.#stopped && this.plan.profile === 'repair' && member.repair.generation > 0) return this.#restartWithoutLeader(member)
    if (this.#stopped) this.world.scheduler.after(100, null, () => member.start())
    else this.restartLater(member, 50 + this.random.next() * 2000)
  }

  /**
   * Restarts a member whose log was reset, and drops the leader's messages to it for ten election timeouts. The leader cannot refill the
   * log in that time, so the member's log is still empty if an election takes place.
   */
  #restartWithoutLeader(member: SimMember): void {
    const { network } = this.world
    const types = ['appendEntries', 'heartbeat', 'installSnapshot'] as const
    const filters: MessageFilter[] = types.map((type) => ({ from: 0, to: member.id, type, rate: 1 }))
    network.filters = [...network.filters, ...filters]
    this.restartLater(member, 1)
    this.later(10 * this.plan.core.electionTimeoutMs, () => {
      network.filters = network.filters.filter((filter) => !filters.includes(filter))
    })
  }

  /** Ends all faults, and starts every member that is not permanently down. */
  heal(): void {
    this.#stopped = true
    this.healedAtMs = this.world.nowMs
    this.world.network.heal()
    this.#healAllBut([])
    this.world.trace.add(this.world.nowMs, 0, 'heal')
  }

  /** Ends all faults but those of the minority's processes, disks and cut links, which stay until `heal`. */
  freeze(minority: readonly SimMember[]): void {
    this.world.network.heal(minority.map(({ id }) => id))
    this.#healAllBut(minority)
    this.world.trace.add(this.world.nowMs, 0, 'freeze', 0, 0, 0, minority.map(({ id }) => id).join())
  }

  #healAllBut(minority: readonly SimMember[]): void {
    const { world } = this
    this.healed++
    world.crashPerCall = 0
    world.crashPerRepairCall = 0
    world.network.conditions = { ...CALM_NETWORK }
    this.streams.heal()
    for (const member of world.members) {
      member.clockShape.turnMs = 0
      member.slowRestore = null
      // A leader that reads slowly may stay, and then takes arbitrarily long to send its state. Passing errors must pass.
      Object.assign(member.diskConditions, { slowReadMs: 0, slowSnapshotMs: 0, slowCallRate: 0, refused: [] })
      if (minority.includes(member)) continue
      Object.assign(member.diskConditions, GOOD_DISK)
      world.resume(member)
      if (!member.out && member.life === null) member.start()
    }
    world.scheduler.unsettled = true
  }
}

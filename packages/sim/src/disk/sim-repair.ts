import { type BalsaError, type DurableStorage, isDamage } from '@balsa/raft'
import type { MemberPorts } from '@balsa/raft/internal'
import type { Life, SimMember } from '../world/sim-member.js'
import { Violation } from '../world/violation.js'

/** The repair stage in the identity file, and its value while the log is being replaced. */
const STAGE_AT = 40
const RESET_STAGE = 2

/** Connects one member's simulated tables to self-repair, and judges how its lives end. */
export class SimRepair {
  /** Grows whenever the log is reset or rolled back: what the member recorded before is no longer on its disk. */
  generation = 0
  /** The generation in which the member applied a wrong command. */
  divergedGeneration = -1
  /** The directory was rolled back, every peer can know, and the log has not been reset yet. */
  isRolledBack = false
  /** Of the newest life that opened the log. */
  storage: DurableStorage | null = null
  /** The life that is ending now is followed by another one in the same process. */
  isReopening = false
  /** The current process has found damage, and has not repaired it yet. */
  isRepairing = false
  readonly #member: SimMember
  #life: () => Life | null = () => null
  #hasRunAtVersion1 = false

  constructor(member: SimMember) {
    this.#member = member
  }

  get isDiverged(): boolean {
    return this.divergedGeneration === this.generation
  }

  /** The log is being replaced. What is left of the old one will never be opened again. */
  get isResetting(): boolean {
    return this.#member.disk.durableFile('identity')?.read(STAGE_AT, 1)[0] === RESET_STAGE
  }

  /** A life has ended with `error`. Returns whether the next one will attempt a repair. */
  willRepair(error: BalsaError | null): boolean {
    const { world, id } = this.#member
    if (error?.code === 'DISK_FULL' && this.#life()?.replica) {
      world.fail(new Violation('survives-full-disk', `member ${id} stopped: ${error.message}`))
    }
    if (!isDamage(error)) return false
    // Faults come far more often than a process tolerates, so one that gives up for that reason is restarted.
    if (this.isReopening || error.message.includes('the damage came back')) return true
    // A repair needs the identity file, which may be missing only before the first complete start.
    const excuse = this.storage === null || this.#member.wiped ? /identity file is (damaged|missing)/ : /identity file is damaged/
    const isTooOld = world.members.some(({ repair }) => repair.#hasRunAtVersion1) && error.message.includes('cluster version 1')
    if (!excuse.test(error.message) && !isTooOld) world.fail(new Violation('damage-is-repaired', `member ${id} gave up: ${error.message}`))
    return false
  }

  /** For a new process. `life` returns its current life. */
  options(life: () => Life): MemberPorts['repair'] {
    const { tables } = this.#member
    const { maxClusterVersion } = life()
    this.#life = life
    this.isRepairing = false
    this.#hasRunAtVersion1 ||= maxClusterVersion === 1
    return {
      maxClusterVersion,
      statePatcher: {
        findDamage: () => tables.patcher(life()).findDamage(),
        copiesFor: (request) => tables.patcher(life()).copiesFor(request),
      },
      quarantineState: () => this.#quarantineState(life()),
    }
  }

  async #quarantineState(life: Life): Promise<void> {
    await this.#member.tables.quarantine(life)
    if (!this.isResetting) return
    this.generation++
    this.isRolledBack = false
  }
}

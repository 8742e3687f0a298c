import {
  type BalsaError,
  crc32,
  DiskSpace,
  type DurableStorage,
  type FileSystem,
  type IncarnationTable,
  isDamage,
  SelfRepair,
  type Transport,
  waitingFileSystem,
} from '@balsa/raft'
import type { Life, SimMember } from '../world/sim-member.js'
import { Violation } from '../world/violation.js'

/** The repair stage in the identity file, and its value while the log is being replaced. */
const STAGE_AT = 40
const RESET_STAGE = 2

/** What one life opens its storage and replica with. */
export interface GuardedDisk {
  readonly fileSystem: FileSystem
  readonly space: DiskSpace
  attach(transport: Transport, storage: DurableStorage): Promise<Transport>
}

/** Runs the production repair code for one member. A repair takes a life of its own, because a life has one state machine. */
export class SimRepair {
  /** Grows whenever the log is reset or rolled back: what the member recorded before is no longer on its disk. */
  generation = 0
  /** The generation in which the member applied a wrong command. */
  divergedGeneration = -1
  /** The directory was rolled back, every peer can know, and the log has not been reset yet. */
  isRolledBack = false
  /** Of the newest life that opened the log. */
  storage: DurableStorage | null = null
  readonly #member: SimMember
  /** Kept in memory by the process, so a crash during the repair forgets it. */
  #damage: BalsaError | null = null
  #life: Life | null = null
  #isRepairing = false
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
    if (error?.code === 'DISK_FULL' && this.#life?.replica) {
      world.fail(new Violation('survives-full-disk', `member ${id} stopped: ${error.message}`))
    }
    if (!isDamage(error)) return false
    // A repair needs the identity file, which may be missing only before the first complete start.
    const excuse = this.storage === null || this.#member.wiped ? /identity file is (damaged|missing)/ : /identity file is damaged/
    const isTooOld = world.members.some(({ repair }) => repair.#hasRunAtVersion1) && error.message.includes('cluster version 1')
    if (!this.#isRepairing) this.#damage = error
    else if (!excuse.test(error.message) && !isTooOld)
      world.fail(new Violation('damage-is-repaired', `member ${id} gave up: ${error.message}`))
    return !this.#isRepairing
  }

  /** Begins a life. Null if the life was spent on a repair and has ended. */
  async begin(life: Life, connect: (incarnation: number, peers: IncarnationTable) => Transport): Promise<GuardedDisk | null> {
    const { world, disk, tables, id, random } = this.#member
    const note = (what: string): void => {
      world.coverage.hit(what)
      world.trace.add(world.nowMs, id, what)
    }
    const repair = new SelfRepair({
      fileSystem: life.port,
      directory: disk.home,
      crc32,
      clock: life.clock,
      maxClusterVersion: life.maxClusterVersion,
      random: random.fork(),
      segmentBytes: world.options.storage.segmentBytes,
      createTransport: ({ incarnation }, peers) => connect(incarnation, peers),
      expectsPeers: world.members.length > 1,
      statePatcher: tables.patcher(life),
      quarantineState: () => this.#quarantineState(life),
      onEvent: (event) => note(event.type === 'repaired' ? `repaired by ${event.method}` : `repair ${event.type}`),
    })
    const damage = this.#damage
    this.#damage = null
    this.#life = life
    this.#hasRunAtVersion1 ||= life.maxClusterVersion === 1
    this.#isRepairing = damage !== null
    if (damage !== null) {
      await repair.open(() => Promise.resolve(), { damage })
      if (life.alive) world.lifeEnded(life, null)
      return null
    }
    const space = new DiskSpace(life.clock, (error) => note(error === null ? 'resumed after a full disk' : 'waits for disk space'))
    const attach = (transport: Transport, storage: DurableStorage): Promise<Transport> => {
      this.storage = storage
      return repair.attach(transport, storage, space)
    }
    return { fileSystem: waitingFileSystem(life.port, space), space, attach }
  }

  async #quarantineState(life: Life): Promise<void> {
    await this.#member.tables.quarantine(life)
    if (!this.isResetting) return
    this.generation++
    this.isRolledBack = false
  }
}

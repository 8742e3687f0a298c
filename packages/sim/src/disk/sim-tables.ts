import { Engine, type EngineFiles, type EngineLimits, EnginePatcher, findRewind, quarantineFiles, rewind } from '@balsa/engine/internal'
import { crc32, type FileSystem, type SeededRandom } from '@balsa/raft'
import type { StatePatcher } from '@balsa/raft/internal'
import { checkBehindLog } from '../invariants/durable-state.js'
import type { Life, SimMember } from '../world/sim-member.js'

/** The longest delay before a scrub starts after an injected corruption, which reads alone might never find. */
const SCRUB_MS = 500
const MAINTENANCE_MS = 20_000

/** Draws limits so small that a few dozen keys cause deep trees, many files, cache misses and space reclamation. */
function drawLimits(random: SeededRandom): Partial<EngineLimits> {
  const segmentBytes = random.pick([4096, 8192, 32_768])
  return {
    leafBytes: random.pick([256, 1024]),
    fanout: random.pick([6, 32]),
    inlineBytes: random.pick([20, 32, 128]),
    chunkBytes: random.pick([1500, 8192]),
    sectorBytes: 512,
    segmentBytes,
    cacheBytes: random.pick([0, 8192, 262_144]),
    dirtyBytes: random.pick([65_536, 262_144]),
    slackBytes: 2 * segmentBytes,
    maxDelayMs: random.pick([100, 500, 5000]),
    sliceMs: random.pick([0, 4, 4]),
  }
}

/** The production storage engine on one member's disk, across its restarts. */
export class DurableTables {
  readonly #member: SimMember
  #engine: Engine | null = null
  #life: Life | null = null
  #isDamaged = false

  constructor(member: SimMember) {
    this.#member = member
  }

  get directory(): string {
    return `${this.#member.disk.home}/state`
  }

  /** The index that the most recently opened engine has reported as durable. */
  get appliedIndex(): number {
    return this.#engine?.durableIndex ?? 0
  }

  /** Opens the engine. Returns null if this world keeps its state only in memory. */
  async open(life: Life, fileSystem: FileSystem): Promise<Engine | null> {
    const member = this.#member
    const { world } = member
    if (world.options.durableState !== true) return null
    const random = member.random.fork()
    const engine = await Engine.open({
      ...this.#files(life),
      fileSystem,
      limits: drawLimits(random),
      freeBytes: world.options.mibBytes === undefined ? undefined : async () => life.space?.workingBytes(this.directory) ?? null,
      onCheckpoint: () => checkBehindLog(member, this.appliedIndex),
      onReclaimed: () => world.coverage.hit('engine reclaimed space'),
    })
    this.#engine = engine
    this.#life = life
    // Ignore rejections, because the engine reports a failure through `failed`.
    life.clock.setTimer(random.next() * MAINTENANCE_MS, () => void (random.bool() ? engine.verify() : engine.defragment()).catch(ignore))
    if (this.#isDamaged) this.recordDamage()
    return engine
  }

  /** Schedules a scrub, now and after each restart, until one passes. In production, scrubs run periodically. */
  recordDamage(): void {
    const { life, random, world } = this.#member
    const engine = this.#engine
    this.#isDamaged = true
    if (life !== this.#life) return
    life?.clock.setTimer(random.next() * SCRUB_MS, () => {
      engine?.verify().then(() => {
        this.#isDamaged = false
        world.coverage.hit('engine scrubbed after damage')
      }, ignore)
    })
  }

  patcher(life: Life): StatePatcher {
    return new EnginePatcher(this.#files(life))
  }

  async rewind(life: Life): Promise<boolean> {
    const files = this.#files(life)
    const log = { ...files, directory: this.#member.disk.home }
    const plan = await findRewind(files, log)
    if (plan !== null) await rewind(files, log, plan)
    return plan !== null
  }

  async quarantine(life: Life): Promise<void> {
    await quarantineFiles(this.#files(life))
    this.wipe()
  }

  /** Called when the engine's files have been removed. */
  wipe(): void {
    this.#engine = null
    this.#isDamaged = false
  }

  #files({ port, clock }: Life): EngineFiles {
    return { fileSystem: port, directory: this.directory, clock, crc32 }
  }
}

const ignore = (): void => undefined

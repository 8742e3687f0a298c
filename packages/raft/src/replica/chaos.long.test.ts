/**
 * Injects seeded faults: power losses, restarts, partitions, a lossy network and frequent snapshots. After healing, every state machine
 * must hold each acknowledged command once, in the same order. `REPLICA_SEED=<seed>` replays one seed, and `REPLICA_SEEDS=<count>` runs
 * more.
 */
import type { BalsaError } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { crc32 } from '../log/crc32.js'
import { DurableStorage } from '../log/durable-storage.js'
import type { Storage } from '../log/storage.js'
import { ManualClock } from '../testing/memory/manual-clock.js'
import { MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { MemoryNetwork } from '../testing/memory/memory-transport.js'
import { SeededRandom } from '../testing/memory/seeded-random.js'
import type { MemberId } from '../base/types.js'
import { configurationOf } from './configuration.test-support.js'
import { Replica } from './replica.js'
import type { TestReplica } from './replicas.test-support.js'
import { TestDisk } from '../testing/core/test-disk.test-support.js'
import { TestStorage } from './storage.test-support.js'
import { DurableWordList, type StoredState } from './durable-list.test-support.js'
import { bytesOf, WordList } from './word-list.test-support.js'

interface Disk {
  open(): Promise<Storage>
  /** Simulates a power loss. The next `open` sees only what survived. */
  crash(): void
}

const SIZE = 3
const configuration = configurationOf(SIZE)

function memoryDisk(clock: ManualClock): Disk {
  const disk = new TestDisk(configuration)
  let storage: TestStorage | null = null
  return {
    open: async () => {
      storage = new TestStorage(disk)
      storage.slow = { clock, ms: 3 }
      return storage
    },
    crash: () => storage?.crash(),
  }
}

function fileDisk(clock: ManualClock, random: SeededRandom, memberId: MemberId): Disk {
  let fileSystem = new MemoryFileSystem()
  return {
    open: () => {
      const current = fileSystem
      current.beforeSync = () => new Promise((resolve) => void clock.setTimer(1 + random.next() * 4, resolve))
      return DurableStorage.open({
        fileSystem: current,
        directory: '/data',
        identity: { clusterId: 1, memberId },
        initialConfiguration: configuration,
        crc32,
        segmentBytes: 4096,
        cacheBytes: 200,
      })
    },
    crash: () => {
      // The crashed replica keeps writing to the old copy, which is discarded.
      fileSystem = fileSystem.fork()
      fileSystem.crash(random.pick(['lost', 'kept', 'prefix', 'subset', 'torn', 'mixed'] as const), random)
    },
  }
}

class Incarnation {
  readonly machine: WordList
  replica: TestReplica | null = null

  constructor(machine: WordList) {
    this.machine = machine
  }
}

class Chaos {
  readonly clock = new ManualClock()
  readonly random: SeededRandom
  readonly network: MemoryNetwork
  readonly disks = new Map<MemberId, Disk>()
  readonly incarnations = new Map<MemberId, Incarnation>()
  readonly acknowledged: string[] = []
  readonly refused: string[] = []
  readonly fatal: BalsaError[] = []
  /** Durable states, which survive crashes. Null if the state machines are in memory only. */
  readonly storedStates: Map<MemberId, StoredState> | null
  adoptions = 0
  #next = 0

  constructor(seed: number, useFiles: boolean, isDurable: boolean) {
    this.storedStates = isDurable ? new Map() : null
    this.random = new SeededRandom(seed)
    this.network = new MemoryNetwork(this.clock, this.random.fork(), { minDelayMs: 1, maxDelayMs: 6 })
    for (const id of configuration.voters) {
      this.disks.set(id, useFiles ? fileDisk(this.clock, this.random.fork(), id) : memoryDisk(this.clock))
    }
  }

  start(id: MemberId): void {
    const incarnation = new Incarnation(this.#newMachine(id))
    this.incarnations.set(id, incarnation)
    void this.#open(id, incarnation)
  }

  #newMachine(id: MemberId): WordList {
    if (this.storedStates === null) return new WordList()
    const stored = this.storedStates.get(id) ?? { index: 0, words: [] }
    this.storedStates.set(id, stored)
    const machine: DurableWordList = new DurableWordList(stored, () => this.random.bool(0.3), true)
    machine.onAdopted = () => void (this.adoptions += 1)
    return machine
  }

  async #open(id: MemberId, incarnation: Incarnation): Promise<void> {
    try {
      const storage = await this.disks.get(id)?.open()
      if (storage === undefined || this.incarnations.get(id) !== incarnation) return
      const replica = await Replica.open({
        id,
        clock: this.clock,
        random: this.random.fork(),
        transport: this.network.transport(id),
        storage,
        stateMachine: incarnation.machine,
        core: { snapshotChunkBytes: 64, snapshotWindowBytes: 256, logCacheBytes: 100, maxMessageBytes: 200 },
        snapshots: { maxLogBytes: 1500, trailingEntries: 3 },
        limits: { maxApplyEntries: 5 },
      })
      if (this.incarnations.get(id) !== incarnation) return void replica.close()
      incarnation.replica = replica
      void replica.closed.then((error) => {
        if (error !== null && this.incarnations.get(id) === incarnation) this.fatal.push(error)
      })
    } catch (error) {
      if (this.incarnations.get(id) === incarnation) this.fatal.push(error as BalsaError)
    }
  }

  crash(id: MemberId): void {
    const incarnation = this.incarnations.get(id)
    this.incarnations.delete(id)
    this.disks.get(id)?.crash()
    // Closes the crashed replica so that it sends nothing more, without waiting.
    incarnation?.replica?.close({ timeoutMs: 0 }).catch(() => undefined)
  }

  write(): void {
    const replica = this.random.pick([...configuration.voters].map((id) => this.incarnations.get(id)?.replica ?? null))
    if (replica === null) return
    const word = `w${this.#next++}`
    replica.propose(bytesOf(word), { timeoutMs: 500 }).then(
      () => this.acknowledged.push(word),
      (error: BalsaError) => {
        if (error.family === 'refused') this.refused.push(word)
      },
    )
  }

  #fault(): void {
    const id = this.random.pick(configuration.voters)
    const roll = this.random.next()
    if (roll < 0.3) this.crash(id)
    else if (roll < 0.4)
      this.network.partition(
        [id],
        configuration.voters.filter((other) => other !== id),
      )
    else if (roll < 0.5) this.network.cut(id, this.random.pick(configuration.voters))
    else if (roll < 0.6)
      this.network.conditions = { ...this.network.conditions, dropRate: 0.1, duplicateRate: 0.1, maxDelayMs: 60, ordered: false }
    else if (roll < 0.7)
      void this.incarnations
        .get(id)
        ?.replica?.takeSnapshot()
        .catch(() => undefined)
    else this.network.heal()
  }

  async run(ms: number): Promise<void> {
    for (const id of configuration.voters) this.start(id)
    const endMs = this.clock.now() + ms
    while (this.clock.now() < endMs) {
      if (this.random.bool(0.03)) this.#fault()
      for (const id of configuration.voters) if (!this.incarnations.has(id) && this.random.bool(0.05)) this.start(id)
      const writes = this.random.int(4)
      for (let i = 0; i < writes; i++) this.write()
      await this.clock.advanceAsync(5)
    }
  }

  async heal(): Promise<void> {
    this.network.heal()
    this.network.conditions = { ...this.network.conditions, dropRate: 0, duplicateRate: 0, maxDelayMs: 6, ordered: true }
    for (const id of configuration.voters) if (!this.incarnations.has(id)) this.start(id)
    const endMs = this.clock.now() + 30_000
    while (this.clock.now() < endMs && !(await this.#settled())) await this.clock.advanceAsync(50)
  }

  async #settled(): Promise<boolean> {
    const statuses = [...this.incarnations.values()].map(({ replica }) => replica?.status())
    const leader = statuses.find((status) => status?.role === 'leader')
    if (leader === undefined || leader.pendingProposals > 0) return false
    return statuses.every((status) => status !== undefined && status.term === leader.term && status.appliedIndex === leader.lastIndex)
  }
}

async function check(seed: number, useFiles: boolean, isDurable: boolean): Promise<number> {
  const chaos = new Chaos(seed, useFiles, isDurable)
  await chaos.run(4000)
  await chaos.heal()
  expect(chaos.fatal.map((error) => `${error.code}: ${error.message}`)).toEqual([])
  const states = configuration.voters.map((id) => chaos.incarnations.get(id)?.machine.words ?? [])
  const [first = []] = states
  for (const words of states) expect(words).toEqual(first)
  const applied = new Set(first)
  expect(applied.size).toBe(first.length)
  expect(chaos.acknowledged.filter((word) => !applied.has(word))).toEqual([])
  // A refused command must never be applied.
  expect(chaos.refused.filter((word) => applied.has(word))).toEqual([])
  const closing = Promise.all([...chaos.incarnations.values()].map(async ({ replica }) => replica?.close()))
  await chaos.clock.advanceAsync(600)
  await closing
  expect(chaos.clock.pending).toBe(0)
  return chaos.acknowledged.length
}

const wanted = Number(process.env['REPLICA_SEED'] ?? 0)
const count = Number(process.env['REPLICA_SEEDS'] ?? 12)
const seeds = wanted > 0 ? [wanted] : Array.from({ length: count }, (_, position) => position + 1)

describe.each([
  ['a test disk', false, false],
  ['the production log on a simulated disk', true, false],
  ['the production log and a durable state that is transferred directly', true, true],
] as const)('chaos over %s', (_name, useFiles, isDurable) => {
  it.each(seeds)('applies every acknowledged command once and in the same order (seed %i)', async (seed) => {
    const replay = `REPLICA_SEED=${seed} npx vitest run packages/raft/src/replica/chaos.long.test.ts`
    try {
      const acknowledged = await check(seed, useFiles, isDurable)
      expect(acknowledged).toBeGreaterThan(0)
    } catch (error) {
      throw new Error(`replay with: ${replay}`, { cause: error })
    }
  })
})

import { BalsaError } from '../errors.js'
import { crc32 } from '../log/crc32.js'
import { configurationOf, openStorage, SEGMENT_BYTES } from '../log/storage-support.test-support.js'
import { ManualClock } from '../memory/manual-clock.js'
import { MemoryFileSystem } from '../memory/memory-file-system.js'
import { MemoryNetwork } from '../memory/memory-transport.js'
import { SeededRandom } from '../memory/seeded-random.js'
import { DurableWordList, type Platter } from '../replica/durable-list.test-support.js'
import { Replica } from '../replica/replica.js'
import type { TestReplica } from '../replica/replicas.test-support.js'
import { bytesOf } from '../replica/word-list.test-support.js'
import { asMemberId, type MemberId } from '../types.js'
import { DiskSpace } from './disk-space.js'
import { isDamage } from './files.js'
import { SelfRepair } from './self-repair.js'

/** A member with the real log and self-repair, on in-memory files. */
export class RepairMember {
  readonly id: MemberId
  readonly repairs: string[] = []
  fileSystem = new MemoryFileSystem()
  platter: Platter = { index: 0, words: [] }
  isStateDamaged = false
  maxLogBytes = 4000
  maxClusterVersion = 2
  machine = new DurableWordList(this.platter)
  replica: TestReplica | null = null
  /** Resolves to the error that ended the member. */
  stopped: Promise<unknown> = Promise.resolve()
  readonly #cluster: RepairCluster
  #stop = new AbortController()

  constructor(cluster: RepairCluster, id: number) {
    this.#cluster = cluster
    this.id = asMemberId(id)
  }

  get store() {
    return { fileSystem: this.fileSystem, directory: '/data', crc32 }
  }

  /** A crash-consistent copy. The returned function puts it back. */
  copy(): () => void {
    const [fileSystem, platter, { isStateDamaged }] = [this.fileSystem.fork(), { ...this.platter }, this]
    fileSystem.crash()
    return () => void Object.assign(this, { fileSystem: fileSystem.fork(), platter: { ...platter }, isStateDamaged })
  }

  start(): void {
    this.#stop = new AbortController()
    this.stopped = this.#supervise().catch((error: unknown) => error)
  }

  async stop(): Promise<void> {
    this.#stop.abort()
    await this.#cluster.clock.settled(Promise.all([this.replica?.close({ timeoutMs: 0 }), this.stopped]))
  }

  async #supervise(): Promise<unknown> {
    const { clock, random, network } = this.#cluster
    const { signal } = this.#stop
    const repair = new SelfRepair({
      ...this.store,
      clock,
      random,
      segmentBytes: SEGMENT_BYTES,
      maxClusterVersion: this.maxClusterVersion,
      expectsPeers: this.#cluster.members.length > 1,
      createTransport: () => network.transport(this.id),
      quarantineState: async () => void Object.assign(this, { platter: { index: 0, words: [] }, isStateDamaged: false }),
      withState: async (use) => use(this.#openState().durable),
      onEvent: (event) => void (event.type === 'repaired' && this.repairs.push(event.method)),
    })
    for (let damage: BalsaError | undefined; ; ) {
      this.replica = await repair.open(() => this.#open(repair), { damage, signal })
      if (signal.aborted) await this.replica.close()
      const error = await this.replica.closed
      this.replica = null
      if (!isDamage(error)) return error
      damage = error
    }
  }

  #openState(): DurableWordList {
    if (this.isStateDamaged) throw new BalsaError('CORRUPT', 'the state is damaged')
    return new DurableWordList(this.platter)
  }

  async #open(repair: SelfRepair): Promise<TestReplica> {
    const { clock, random, network, members } = this.#cluster
    const { id, maxLogBytes, maxClusterVersion } = this
    this.machine = this.#openState()
    const initialConfiguration = configurationOf(...members.map((member) => member.id))
    const storage = await openStorage(this.fileSystem, { identity: { clusterId: 77, memberId: id }, initialConfiguration })
    const transport = await repair.attach(network.transport(id), storage, new DiskSpace(clock, () => undefined))
    const snapshots = { maxLogBytes, trailingEntries: 0 }
    return Replica.open({ id, clock, random, storage, transport, stateMachine: this.machine, snapshots, maxClusterVersion })
  }
}

export class RepairCluster {
  readonly clock = new ManualClock()
  readonly random: SeededRandom
  readonly network: MemoryNetwork
  readonly members: RepairMember[]
  /** Every acknowledged command. */
  readonly words: string[] = []

  constructor(size: number, seed = 1) {
    this.random = new SeededRandom(seed)
    this.network = new MemoryNetwork(this.clock, this.random.fork(), { minDelayMs: 1, maxDelayMs: 3 })
    this.members = Array.from({ length: size }, (_, at) => new RepairMember(this, at + 1))
  }

  get three(): [RepairMember, RepairMember, RepairMember] {
    return this.members as [RepairMember, RepairMember, RepairMember]
  }

  get leader(): TestReplica | null {
    return this.members.find(({ replica }) => replica?.role === 'leader')?.replica ?? null
  }

  start(members = this.members): void {
    for (const member of members) member.start()
  }

  async stop(): Promise<void> {
    for (const member of this.members) await member.stop()
  }

  async until(condition: () => boolean): Promise<void> {
    for (let ms = 0; !condition(); ms += 20) {
      if (ms > 60_000) throw new Error('the condition did not come true in a minute of virtual time')
      await this.clock.advanceAsync(20)
    }
  }

  async write(count: number, bytes = 500): Promise<void> {
    await this.until(() => this.leader !== null)
    for (let left = count; left > 0; left--) {
      const word = `<${this.words.length}>`.padEnd(bytes, '.')
      await this.clock.settled((this.leader as TestReplica).propose(bytesOf(word)))
      this.words.push(word)
    }
  }

  /** Waits until these members run with exactly the acknowledged commands. */
  converge(members = this.members): Promise<void> {
    const expected = this.words.join()
    return this.until(() => members.every(({ replica, machine }) => replica?.leaderId && machine.words.join() === expected))
  }
}

import { VirtualCluster } from 'virtual-cluster'
import { type Configuration, foundingConfiguration, type MemberId } from '../types.js'
import type { ReplicaOptions } from './options.js'
import { Replica } from './replica.js'
import { configurationOf } from './configuration.test-support.js'
import { WordList } from './word-list.test-support.js'
import { TestDisk, TestStorage } from './storage.test-support.js'

export type TestReplica = Replica<number, 'words' | 'length', readonly string[] | number>
type Options = ReplicaOptions<number, 'words' | 'length', readonly string[] | number>

export interface TestMember {
  readonly id: MemberId
  readonly disk: TestDisk
  storage: TestStorage
  machine: WordList
  replica: TestReplica
  alive: boolean
}

/** Replicas on `TestStorage`, whose writes a test can hold or fail. They bypass `Lifecycle`, which always opens the production log. */
export class TestReplicas extends VirtualCluster {
  readonly members: TestMember[] = []
  readonly configuration: Configuration
  readonly #options: Partial<Options>
  /** How long a write takes on every disk that is opened from now on. */
  diskMs = 0

  readonly #newMachine: (id: MemberId) => WordList

  private constructor(size: number, seed: number, options: Partial<Options>, newMachine: (id: MemberId) => WordList) {
    super(seed)
    this.#newMachine = newMachine
    this.configuration = configurationOf(size)
    this.#options = options
  }

  static async open(
    size: number,
    options: Partial<Options> = {},
    { seed = 1, diskMs = 0, newMachine = (_id: MemberId): WordList => new WordList() } = {},
  ): Promise<TestReplicas> {
    const cluster = new TestReplicas(size, seed, options, newMachine)
    cluster.diskMs = diskMs
    for (const id of cluster.configuration.voters) {
      const disk = new TestDisk(cluster.configuration)
      cluster.members.push({ id, disk, ...(await cluster.#start(id, disk)), alive: true })
    }
    return cluster
  }

  async #start(id: MemberId, disk: TestDisk, options: Partial<Options> = {}): Promise<Pick<TestMember, 'storage' | 'machine' | 'replica'>> {
    const storage = new TestStorage(disk)
    if (this.diskMs > 0) storage.slow = { clock: this.clock, ms: this.diskMs }
    const machine = this.#newMachine(id)
    const replica: TestReplica = await Replica.open({
      id,
      clock: this.clock,
      random: this.random.fork(),
      transport: this.network.transport(id),
      storage,
      stateMachine: machine,
      ...this.#options,
      ...options,
    })
    return { storage, machine, replica }
  }

  /** Starts a member with an empty configuration. The test must add it to the cluster. */
  async join(id: MemberId): Promise<TestMember> {
    const disk = new TestDisk(foundingConfiguration([]))
    const member = { id, disk, ...(await this.#start(id, disk)), alive: true }
    this.members.push(member)
    return member
  }

  member(id: number): TestMember {
    const member = this.members.find((candidate) => candidate.id === id)
    if (member === undefined) throw new Error(`no member ${id}`)
    return member
  }

  get alive(): readonly TestMember[] {
    return this.members.filter((member) => member.alive)
  }

  /** Simulates a power loss: pending writes are lost, and the member is isolated. */
  async crash(member: TestMember): Promise<void> {
    this.network.isolate(member.id)
    member.alive = false
    const closed = member.replica.close({ timeoutMs: 0 })
    member.storage.crash()
    await this.run(closed)
  }

  /** Restarts the member from its disk, and heals the whole network. */
  async restart(member: TestMember, options: Partial<Options> = {}): Promise<void> {
    this.network.heal()
    Object.assign(member, await this.#start(member.id, member.disk, options))
    member.alive = true
  }

  /** Waits until a majority follows the leader of the highest term, and returns that leader. */
  async leader(): Promise<TestMember> {
    const find = (): TestMember | undefined => {
      const leader = this.alive
        .filter((member) => member.replica.status().role === 'leader')
        .sort((a, b) => b.replica.status().term - a.replica.status().term)[0]
      if (leader === undefined) return undefined
      const followers = this.alive.filter(
        ({ replica }) => replica.status().leaderId === leader.id && replica.status().term === leader.replica.status().term,
      )
      return followers.length > this.members.length / 2 ? leader : undefined
    }
    await this.until(() => find() !== undefined)
    const leader = find()
    if (leader === undefined) throw new Error('no leader')
    return leader
  }

  /** Closes every member, and drains the network. */
  async close(): Promise<void> {
    for (const member of this.alive) await this.run(member.replica.close())
    await this.clock.advanceAsync(20)
  }
}

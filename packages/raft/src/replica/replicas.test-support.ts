import { VirtualCluster } from 'virtual-cluster'
import type { DurableStorage } from '../log/durable-storage.js'
import type { Lifecycle } from '../member/lifecycle.js'
import type { MemberFront, ReplicaSettings, RunContext } from '../member/options.js'
import type { CrashMode } from '../testing/memory/memory-file.js'
import { MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { asMemberId, type MemberId } from '../base/types.js'
import type { Replica } from './replica.js'
import { WordList } from './word-list.test-support.js'

export type TestReplica = Replica<number, 'words' | 'length', readonly string[] | number>
type Options = Partial<ReplicaSettings<number, 'words' | 'length', readonly string[] | number>> & { readonly bootId?: string }

export interface TestMember {
  readonly id: MemberId
  fileSystem: MemoryFileSystem
  lifecycle: Lifecycle<void, MemberFront>
  storage: DurableStorage
  machine: WordList
  replica: TestReplica
  alive: boolean
}

interface Surroundings {
  readonly seed?: number
  /** How long each fsync of a started member takes. */
  readonly diskMs?: number
  readonly newMachine?: (id: MemberId, fileSystem: MemoryFileSystem) => WordList | Promise<WordList>
}

const SEGMENT_BYTES = 16 * 1024

/** A test cluster whose replicas run the WordList state machine. A member that fails stays down. */
export class TestReplicas extends VirtualCluster {
  readonly members: TestMember[] = []
  readonly #options: Options
  readonly #diskMs: number
  readonly #newMachine: NonNullable<Surroundings['newMachine']>

  private constructor(options: Options, { seed = 1, diskMs = 0, newMachine = () => new WordList() }: Surroundings) {
    super(seed)
    this.#options = options
    this.#diskMs = diskMs
    this.#newMachine = newMachine
  }

  static async open(size: number, options: Options = {}, surroundings: Surroundings = {}): Promise<TestReplicas> {
    const cluster = new TestReplicas(options, surroundings)
    const ids = Array.from({ length: size }, (_, at) => at + 1)
    for (const id of ids) await cluster.join(id, {}, ids)
    return cluster
  }

  /** Starts a member on an empty disk. Without `initialIds`, the test must add it to the cluster. */
  async join(id: number, options: Options = {}, initialIds: readonly number[] = []): Promise<TestMember> {
    const member = { id: asMemberId(id), fileSystem: new MemoryFileSystem() } as TestMember
    await this.#start(member, initialIds, options)
    this.members.push(member)
    return member
  }

  async #start(member: TestMember, initialIds: readonly number[], given: Options): Promise<void> {
    const { id, fileSystem } = member
    const { bootId, ...options } = { ...this.#options, ...given }
    const open = async (context: RunContext): Promise<void> => {
      member.machine = await this.#newMachine(id, fileSystem)
      Object.assign(member, await context.startReplica({ stateMachine: member.machine, ...options }))
    }
    const settings = { random: this.random.fork(), storage: { segmentBytes: SEGMENT_BYTES }, reopens: false, ...(bootId && { bootId }) }
    member.lifecycle = this.lifecycleOf(id, initialIds, { ...settings, fileSystem, open })
    await this.run(member.lifecycle.start())
    if (this.#diskMs > 0) this.slowSyncs(member, this.#diskMs)
    member.alive = true
  }

  member(id: number): TestMember {
    const member = this.members.find((candidate) => candidate.id === id)
    if (member === undefined) throw new Error(`no member ${id}`)
    return member
  }

  get alive(): readonly TestMember[] {
    return this.members.filter((member) => member.alive)
  }

  /** Simulates a power loss and isolates the member. `mode` says what becomes of unsynced writes. */
  async crash(member: TestMember, mode: CrashMode = 'lost'): Promise<void> {
    this.network.isolate(member.id)
    member.alive = false
    // Fork the disk, so that the closing replica writes only to the discarded copy.
    member.fileSystem = member.fileSystem.fork()
    member.fileSystem.crash(mode)
    await this.run(member.lifecycle.close({ timeoutMs: 0 }))
  }

  /** Restarts the member from its disk, and heals the whole network. */
  restart(member: TestMember, options: Options = {}): Promise<void> {
    this.network.heal()
    return this.#start(member, [], options)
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
    for (const member of this.alive) await this.run(member.lifecycle.close({}))
    await this.clock.advanceAsync(20)
  }
}

import { Client } from '@balsa/client'
import { type CommandResult, type KvAnswer, type KvQuery, KvStateMachine, LocalBackend, SessionStore } from '@balsa/kv'
import {
  asMemberId,
  type Clock,
  crc32,
  DurableStorage,
  foundingConfiguration,
  invariant,
  ManualClock,
  MemoryFileSystem,
  MemoryNetwork,
  MemoryStreams,
  Replica,
  SeededRandom,
} from '@balsa/raft'
import { MemberService } from './member-service.js'
import type { KvReplica } from './service-options.js'
import type { StoreCallOptions } from './store/member-store.js'

export interface TestMember {
  readonly service: MemberService
  readonly replica: KvReplica
  readonly machine: KvStateMachine
  readonly fileSystem: MemoryFileSystem
}

export const memberOf = (id: number) => ({ id: asMemberId(id), name: `n${id}`, address: `peer:${id}`, clientAddress: `client:${id}` })

/** Services on real replicas, with in-memory disks and network, in virtual time. */
export class ServiceCluster {
  readonly clock = new ManualClock()
  readonly random = new SeededRandom(1)
  readonly network = new MemoryNetwork(this.clock, this.random.fork(), { minDelayMs: 1, maxDelayMs: 3 })
  readonly streams = new MemoryStreams(this.clock, this.random.fork(), { delayMs: 1 })
  readonly members: TestMember[] = []
  /** By how much each member's wall clock is wrong. A member without an entry has no wall clock. */
  wallErrorsMs: number[] = []

  /** Starts three members. `versions` holds the highest cluster version that each supports. */
  static async start(versions = [2, 2, 2], wallErrorsMs: number[] = []): Promise<ServiceCluster> {
    const cluster = new ServiceCluster()
    cluster.wallErrorsMs = wallErrorsMs
    for (const id of [1, 2, 3]) await cluster.open(id, [1, 2, 3], versions[id - 1])
    await cluster.run(Promise.all(cluster.members.map(({ service }) => service.whenReady())))
    return cluster
  }

  async open(number: number, initialMembers: readonly number[], maxClusterVersion = 2): Promise<TestMember> {
    const [clock, { random }] = [this.#clockOf(number), this]
    const { id, clientAddress } = memberOf(number)
    const fileSystem = new MemoryFileSystem()
    const storage = await DurableStorage.open({
      fileSystem,
      directory: '/data',
      crc32,
      identity: { clusterId: 7, memberId: id },
      incarnation: id,
      initialConfiguration: foundingConfiguration(initialMembers.map(memberOf)),
    })
    const machine = new KvStateMachine({ clock, maxClusterVersion })
    const ports = { clock, random, storage, transport: this.network.transport(id) }
    let service: MemberService | null = null
    const firstCommand = (context: { index: number }) => service?.firstCommand(context) ?? null
    const replica = await Replica.open<CommandResult, KvQuery, KvAnswer>({
      id,
      ...ports,
      stateMachine: machine,
      maxClusterVersion,
      firstCommand,
    })
    service = new MemberService({ replica, machine, clock, random, crc32, clusterId: 7, dialer: this.streams.dialer() })
    const member = { service, replica, machine, fileSystem }
    this.streams.listen(clientAddress, (connection) => member.service.accept(connection))
    this.members.push(member)
    return member
  }

  #clockOf(number: number): Clock {
    const { clock, wallErrorsMs } = this
    if (number > wallErrorsMs.length) return clock
    return {
      now: () => clock.now(),
      wallMs: () => 1_800_000_000_000 + clock.now() + (wallErrorsMs[number - 1] ?? 0),
      setTimer: (delayMs, callback) => clock.setTimer(delayMs, callback),
      defer: (callback) => clock.defer(callback),
    }
  }

  withRole(role: 'leader' | 'follower'): TestMember {
    const member = this.members.find(({ replica }) => replica.role === role)
    invariant(member !== undefined, 'a member has the role')
    return member
  }

  clientOf({ replica }: TestMember): Client {
    const { clock, random } = this
    return Client.open({ endpoints: [`client:${replica.id}`], dialer: this.streams.dialer(), clock, random, crc32 })
  }

  /** Returns a store in the member's process, as `openStore` does. */
  storeOn({ service }: TestMember): SessionStore {
    const ports = { clock: this.clock, random: this.random.fork() }
    return new SessionStore(new LocalBackend({ connect: () => service.connect(), close: async () => undefined }, ports), ports)
  }

  async lead({ replica }: TestMember): Promise<void> {
    if (replica.role !== 'leader') await this.run(this.withRole('leader').replica.transferLeadership(replica.id))
    await this.clock.advanceAsync(100)
  }

  get deadline(): StoreCallOptions {
    return { untilMs: this.clock.now() + 5000 }
  }

  run<T>(work: Promise<T>): Promise<T> {
    return this.clock.settled(work)
  }
}

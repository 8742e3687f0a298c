import { Client } from '@balsa/client'
import { type CoreOptions, crc32 } from '@balsa/raft'
import { CALM_NETWORK, type NetworkConditions } from '../network/sim-network.js'
import { SimStreams } from '../network/sim-streams.js'
import { KvMembers } from '../world/kv-members.js'
import { MemberClock } from '../world/member-clock.js'
import type { EventOwner, ScheduledEvent } from '../world/scheduler.js'
import type { SimMember } from '../world/sim-member.js'
import { type Settle, World } from '../world/world.js'

export interface MeasureOptions {
  readonly size: number
  readonly core?: Omit<CoreOptions, 'id' | 'random'>
  readonly network?: Partial<NetworkConditions>
  /** Drains pending promises; see World. */
  readonly settle?: Settle | undefined
}

/** The event owner for clients, which never crash or pause. */
class ClientProcess implements EventOwner {
  readonly alive = true
  readonly paused = false
  hold(_event: ScheduledEvent): void {}
}

const REQUEST_TIMEOUT_MS = 5000
const LIMIT_MS = 60_000

/** A cluster for measurements, with default settings, a good network, good disks and closed-loop writers. It checks no invariants. */
export class MeasuredCluster {
  readonly world: World
  readonly #streams: SimStreams
  readonly #clients: Client[] = []
  /** The virtual time at which each write was acknowledged. */
  readonly answeredMs: number[] = []
  #writing = true

  constructor(seed: number, { size, core = {}, network = {}, settle }: MeasureOptions) {
    this.world = new World({
      seed,
      size,
      clusterId: 1,
      core,
      snapshots: {},
      limits: {},
      storage: { segmentBytes: 1024 * 1024 },
      network: { ...CALM_NETWORK, ...network },
      disk: {},
      crashStyle: { lost: 0.4, prefix: 0.2, subset: 0.2, torn: 0.2 },
      killShare: 1,
      clock: (_member, random) => ({ offsetMs: random.int(1_000_000), rate: 1, turnMs: 0 }),
      service: (life) => ({ ...members.serviceOf(life), fingerprint: null }),
      observers: [],
      ...(settle === undefined ? {} : { settle }),
    })
    this.#streams = new SimStreams(this.world.scheduler, this.world.random.fork(), this.world.coverage)
    const members: KvMembers = new KvMembers({ streams: this.#streams, requestTimeoutMs: REQUEST_TIMEOUT_MS })
    for (const member of this.world.members) member.start()
  }

  get leader(): SimMember | null {
    const { members } = this.world
    const leaders = members.filter(({ life }) => life?.core?.role === 'leader')
    const newest = leaders.sort((a, b) => (b.life?.core?.term ?? 0) - (a.life?.core?.term ?? 0))[0]
    const followers = members.filter(({ life }) => life?.core?.leaderId === newest?.id && life?.core?.term === newest?.life?.core?.term)
    return newest !== undefined && followers.length * 2 > members.length ? newest : null
  }

  /** Runs until a majority follows one leader, and returns that leader. */
  async elected(): Promise<SimMember> {
    await this.world.run(this.world.nowMs + LIMIT_MS, () => this.leader !== null)
    const { leader } = this
    if (leader === null) throw new Error(`seed ${this.world.options.seed}: no leader within ${LIMIT_MS} ms`)
    return leader
  }

  /** Starts production clients, each of which writes again as soon as its previous write ends. */
  startWriters(count: number): void {
    const { world } = this
    for (let number = 1; number <= count; number++) {
      const owner = new ClientProcess()
      const random = world.random.fork()
      const client = Client.open({
        endpoints: random.shuffle(world.members.map(({ id }) => `m${id}:client`)),
        dialer: this.#streams.dialer(number, owner),
        clock: new MemberClock(world.scheduler, owner, { offsetMs: 0, rate: 1, turnMs: 0 }),
        random,
        crc32,
      })
      this.#clients.push(client)
      this.#write(client, number)
    }
  }

  #write(client: Client, number: number): void {
    const { scheduler } = this.world
    const again = (): void => {
      scheduler.activity++
      if (this.#writing) this.#write(client, number)
    }
    scheduler.unsettled = true
    client.put(`key ${number}`, 'value').then(
      () => {
        this.answeredMs.push(this.world.nowMs)
        again()
      },
      (error: unknown) => {
        this.world.trace.add(this.world.nowMs, 0, 'write failed', 0, number, 0, String(error))
        again()
      },
    )
  }

  /** Returns the longest gap between acknowledgements that ends after `fromMs`, or Infinity if no write was acknowledged after `fromMs`. */
  longestGapMs(fromMs: number): number {
    let longest = this.answeredMs.some((atMs) => atMs > fromMs) ? 0 : Infinity
    for (const [position, atMs] of this.answeredMs.entries()) {
      if (atMs > fromMs) longest = Math.max(longest, atMs - (this.answeredMs[position - 1] ?? fromMs))
    }
    return longest
  }

  stop(): void {
    this.#writing = false
    for (const client of this.#clients) void client.close()
  }
}

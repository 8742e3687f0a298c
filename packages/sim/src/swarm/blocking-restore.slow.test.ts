import type { StateMachine } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { SMALL_MIB } from '../invariants/disk-drills.js'
import { CALM_NETWORK } from '../network/sim-network.js'
import type { AnyReplica, SimMember, SlowRestore } from '../world/sim-member.js'
import { holdsWithin, outcomeWithin } from '../world/waiting.js'
import { World } from '../world/world.js'
import { converged } from './convergence.js'

/** The default timeouts, with all sizes scaled down: 64 MiB of log and 10 MB of writes a second become 256 KiB and 40 KB. */
const MAX_LOG_BYTES = 64 * SMALL_MIB
const COMMAND = new Uint8Array(4000)
const WRITE_EVERY_MS = 100
const FOREVER: SlowRestore = { awaitsMs: 50, blocksMs: 1e9 }

function statelessMachine(): StateMachine {
  return {
    apply: (batch) => batch.map(() => null),
    query: () => null,
    async *snapshot() {
      yield new Uint8Array(1000)
    },
    async restore(chunks) {
      for await (const chunk of chunks) invariant(chunk.length > 0, 'a snapshot has no empty chunk')
    },
  }
}

/** Three members under steady writes. One follower was down while the leader compacted its log, and now starts again. */
class ReturningFollower {
  readonly world = new World({
    seed: 1,
    size: 3,
    clusterId: 1,
    core: { absenceMs: 10_000, maxInflightBytes: 8 * SMALL_MIB, maxMessageBytes: SMALL_MIB },
    snapshots: { maxLogBytes: MAX_LOG_BYTES },
    limits: {},
    storage: { segmentBytes: 8 * SMALL_MIB },
    mibBytes: SMALL_MIB,
    network: CALM_NETWORK,
    disk: {},
    crashStyle: { lost: 1, prefix: 0, subset: 0, torn: 0 },
    killShare: 1,
    clock: () => ({ offsetMs: 0, rate: 1, turnMs: 0 }),
    service: () => ({ machine: statelessMachine(), fingerprint: null }),
    observers: [],
  })
  largestLogBytes = 0
  failedWrites = 0

  async start(slowRestore: SlowRestore): Promise<{ leader: SimMember; follower: SimMember }> {
    const { world } = this
    for (const member of world.members) member.start()
    await holdsWithin(world, 10_000, () => converged(world))
    const leader = world.members.find(({ life }) => life?.core?.role === 'leader')
    const follower = world.members.find((member) => member !== leader)
    invariant(leader !== undefined && follower !== undefined, 'the cluster has a leader and a follower')
    world.crash(follower, 'test')
    this.#keepWriting(replicaOf(leader))
    await this.pass(12_000)
    follower.slowRestore = slowRestore
    follower.start()
    expect(await holdsWithin(world, 10_000, () => this.restores > 0)).toBe(true)
    return { leader, follower }
  }

  get restores(): number {
    return this.world.coverage.count('restore blocks the event loop')
  }

  pass(ms: number): Promise<void> {
    return this.world.run(this.world.nowMs + ms)
  }

  #keepWriting(leader: AnyReplica): void {
    const { scheduler } = this.world
    scheduler.unsettled = true
    leader.propose(COMMAND).catch(() => this.failedWrites++)
    this.largestLogBytes = Math.max(this.largestLogBytes, leader.logBytes)
    scheduler.after(WRITE_EVERY_MS, null, () => this.#keepWriting(leader))
  }
}

function replicaOf({ life }: SimMember): AnyReplica {
  const replica = life?.replica ?? null
  invariant(replica !== null, 'the member runs')
  return replica
}

describe('a restore that blocks the event loop', () => {
  it.each([
    { awaitsMs: 50, blocksMs: 12_000 },
    { awaitsMs: 5000, blocksMs: 12_000 },
    { awaitsMs: 0, blocksMs: 30_000 },
  ])('for $blocksMs ms after $awaitsMs ms needs only one snapshot', async ({ awaitsMs, blocksMs }) => {
    const cluster = new ReturningFollower()
    const { leader, follower } = await cluster.start({ awaitsMs, blocksMs })
    await cluster.pass(blocksMs + 10_000)
    expect(cluster.restores).toBe(1)
    expect((await outcomeWithin(cluster.world, 1000, replicaOf(follower).readIndex())).state).toBe('fulfilled')
    expect(replicaOf(leader).logBytes).toBeLessThan(2 * MAX_LOG_BYTES)
  })

  it.each(['dead', 'frozen'])("cannot be told from a %s member, which holds back only a bounded part of the leader's log", async (fate) => {
    const cluster = new ReturningFollower()
    const { follower } = await cluster.start(FOREVER)
    if (fate === 'dead') cluster.world.crash(follower, 'test')
    await cluster.pass(60_000)
    expect(cluster.largestLogBytes).toBeLessThan(9 * MAX_LOG_BYTES)
    // Once the leader has dropped entries that the member lacks, keeping later ones is useless.
    cluster.largestLogBytes = 0
    await cluster.pass(35_000)
    expect(cluster.largestLogBytes).toBeLessThan(4 * MAX_LOG_BYTES)
  })

  it("does not fill a leader's small disk", async () => {
    const cluster = new ReturningFollower()
    const { leader } = await cluster.start(FOREVER)
    leader.disk.capacityBytes = 6 * MAX_LOG_BYTES
    await cluster.pass(60_000)
    expect(cluster.largestLogBytes).toBeLessThan(3 * MAX_LOG_BYTES)
    expect([leader.life?.core?.role, cluster.failedWrites]).toEqual(['leader', 0])
  })
})

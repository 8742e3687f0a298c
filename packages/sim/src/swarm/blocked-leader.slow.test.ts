/** A leader that cannot replicate must make way for a better member. A leader that is only slow must stay. */
import type { StateMachine } from '@balsa/raft'
import { invariant } from '@balsa/raft/internal'
import { describe, expect, it } from 'vitest'
import { CALM_NETWORK, type Link } from '../network/sim-network.js'
import type { AnyReplica, SimMember } from '../world/sim-member.js'
import { holdsWithin, outcomeWithin, Tracked } from '../world/waiting.js'
import { World } from '../world/world.js'
import { converged } from './convergence.js'

const MIB = 1024 * 1024
const MINUTE_MS = 60_000

const machine = (): StateMachine => ({
  apply: (batch) => batch.map(() => null),
  query: () => null,
  async *snapshot() {
    yield new Uint8Array(2 * MIB)
  },
  async restore(chunks) {
    for await (const chunk of chunks) invariant(chunk.length > 0, 'a snapshot has no empty chunk')
  },
})

function replicaOf({ life }: SimMember): AnyReplica {
  const replica = life?.replica ?? null
  invariant(replica !== null, 'the member runs')
  return replica
}

const wrongMtu = (link: Link): void => void (link.mtuBytes = 1400)
const slowTo = (bytesPerSecond: number) => (link: Link) => void (link.appendLane = { bytesPerSecond, freeAtMs: 0, sizes: [] })

/** Starts a cluster with the default timeouts. */
async function start(size: number, snapshotBytesPerSecond = Infinity) {
  const world = new World({
    seed: 1,
    size,
    clusterId: 1,
    core: {},
    snapshots: { maxLogBytes: -1, trailingEntries: 0 },
    limits: { maxCommandBytes: 15 * MIB, snapshotBytesPerSecond },
    storage: {},
    network: CALM_NETWORK,
    disk: {},
    crashStyle: { lost: 1, prefix: 0, subset: 0, torn: 0 },
    killShare: 1,
    clock: () => ({ offsetMs: 0, rate: 1, turnMs: 0 }),
    service: () => ({ machine: machine(), fingerprint: null }),
    observers: [],
  })
  for (const member of world.members) member.start()
  await holdsWithin(world, 10_000, () => converged(world))
  const leader = world.members.find(({ life }) => life?.core?.role === 'leader')
  const [first, second] = world.members.filter((member) => member !== leader)
  invariant(leader !== undefined && first !== undefined && second !== undefined, 'the cluster has a leader and followers')
  const { term } = replicaOf(leader)
  const pass = (ms: number) => holdsWithin(world, ms, () => false)
  const write = (bytes: number, at = leader) => replicaOf(at).propose(new Uint8Array(bytes), { forward: true, timeoutMs: 30 * MINUTE_MS })
  const changeLinks = (member: SimMember, change: (link: Link) => void, ways: readonly string[] = ['out', 'in']): void => {
    for (const { id } of world.members) {
      if (ways.includes('out')) change(world.network.link(member.id, id))
      if (ways.includes('in')) change(world.network.link(id, member.id))
    }
  }
  /** Leaves the member in need of a snapshot, and down. */
  const outrun = async (member: SimMember): Promise<void> => {
    world.crash(member, 'test')
    await pass(3000)
    await outcomeWithin(world, 1000, write(10))
    for (const other of world.members) if (other.running) await outcomeWithin(world, 5000, replicaOf(other).takeSnapshot())
  }
  const elections = (): number => Math.max(...world.members.map(({ life }) => life?.core?.term ?? 0)) - term
  const finish = async (work: Promise<unknown>, ms: number) => ({
    write: (await outcomeWithin(world, ms, work)).describe(),
    elections: elections(),
  })
  return { world, leader, first, second, pass, write, changeLinks, outrun, elections, finish }
}

const UNDISTURBED = { write: 'fulfilled', elections: 0 }

describe('a leader stays', () => {
  it.each([1_000_000, 30_000])('while a command of 14 MiB leaves it at %i bytes a second, and for the next command', async (rate) => {
    const { leader, write, changeLinks, finish } = await start(3)
    changeLinks(leader, slowTo(rate), ['out'])
    expect(await finish(write(14 * MIB), 10 * MINUTE_MS)).toEqual(UNDISTURBED)
    expect(await finish(write(10), MINUTE_MS)).toEqual(UNDISTURBED)
  })

  it.each([3, 5])('while all %i members write more than the slow links of the leader carry', async (size) => {
    const { world, leader, write, changeLinks, finish } = await start(size)
    changeLinks(leader, slowTo(200_000))
    const writes = world.members.flatMap((member) => [10, 10, MIB, 10, 2000].map((bytes) => write(bytes, member)))
    expect(await finish(Promise.all(writes), 5 * MINUTE_MS)).toEqual(UNDISTURBED)
  })

  it("while its quorum waits minutes for a member's snapshot", async () => {
    const { world, first, second, write, outrun, finish } = await start(5, 10_000)
    await outrun(first)
    first.start()
    const others = world.members.filter((member) => member.life?.core?.role === 'follower' && member !== first && member !== second)
    for (const other of others) other.diskConditions.syncMinMs = 1e9
    const beganMs = world.nowMs
    expect(await finish(write(2000), 10 * MINUTE_MS)).toEqual(UNDISTURBED)
    expect(world.nowMs - beganMs).toBeGreaterThan(2 * MINUTE_MS)
  })

  it.each([2400, 6000, MINUTE_MS])('while the disks of a majority take %i ms', async (syncMinMs) => {
    const { first, second, write, finish } = await start(3)
    for (const member of [first, second]) member.diskConditions.syncMinMs = syncMinMs
    expect(await finish(Promise.all([write(2000), write(2000, first)]), 5 * MINUTE_MS)).toEqual(UNDISTURBED)
  })

  it("during a follower's blocking restore", async () => {
    const { world, first, write, outrun, finish } = await start(3)
    await outrun(first)
    first.slowRestore = { awaitsMs: 5000, blocksMs: 30_000 }
    first.start()
    await holdsWithin(world, 1000, () => first.running)
    expect(await finish(write(2000), 1000)).toEqual(UNDISTURBED)
    await holdsWithin(world, MINUTE_MS, () => converged(world))
    expect(world.coverage.count('restore blocks the event loop')).toBe(1)
    expect(await finish(write(2000, first), 1000)).toEqual(UNDISTURBED)
  })

  it('when a follower that was paused with entries in flight resumes', async () => {
    const { world, first, pass, write, finish } = await start(3)
    world.pause(first)
    expect(await finish(write(2000), 1000)).toEqual(UNDISTURBED)
    await pass(MINUTE_MS)
    world.resume(first)
    await pass(10_000)
    expect(await finish(write(2000, first), 1000)).toEqual(UNDISTURBED)
  })

  it.each([3, 5])('beside a follower with a wrong MTU, among %i members', async (size) => {
    const { first, pass, write, changeLinks, finish } = await start(size)
    changeLinks(first, wrongMtu)
    expect(await finish(write(2000), 1000)).toEqual(UNDISTURBED)
    await pass(MINUTE_MS)
    expect(await finish(write(2000), 1000)).toEqual(UNDISTURBED)
  })

  it('if every link is as slow', async () => {
    const { world, write, changeLinks, finish } = await start(3)
    for (const member of world.members) changeLinks(member, slowTo(700))
    expect(await finish(write(100_000), 150_000)).toEqual(UNDISTURBED)
  })

  it.each(['every link loses large messages', 'the others are no majority'])('and serves reads if %s', async (situation) => {
    const { world, leader, first, pass, write, changeLinks, finish } = await start(3)
    if (situation === 'the others are no majority') world.crash(first, 'test')
    for (const member of first.running ? world.members : [leader]) changeLinks(member, wrongMtu)
    const written = write(2000)
    await pass(2 * MINUTE_MS)
    expect((await outcomeWithin(world, 1000, replicaOf(leader).readIndex())).state).toBe('fulfilled')
    world.network.heal()
    expect(await finish(written, 1000)).toEqual(UNDISTURBED)
  })
})

describe('a leader steps down', () => {
  const starved = (link: Link): void => void (link.isStarved = true)

  it.each([
    { size: 3, bytes: 2000, fault: wrongMtu, ways: ['out', 'in'], writer: 'leader' },
    { size: 5, bytes: MIB, fault: wrongMtu, ways: ['out'], writer: 'leader' },
    { size: 3, bytes: 2000, fault: wrongMtu, ways: ['out', 'in'], writer: 'first' },
    { size: 5, bytes: 2000, fault: wrongMtu, ways: ['out', 'in'], writer: 'first' },
    { size: 3, bytes: 10, fault: starved, ways: ['out'], writer: 'leader' },
  ] as const)('once, if $bytes bytes from the $writer meet $fault $ways', async ({ size, bytes, fault, ways, writer }) => {
    const cluster = await start(size)
    const { world, leader, first, second, pass, write, changeLinks, finish } = cluster
    changeLinks(leader, fault, ways)
    const lost = new Tracked(write(bytes, cluster[writer]))
    await holdsWithin(world, 8000, () => ![null, leader.id].includes(replicaOf(first).leaderId))
    expect(await finish(write(bytes, first), 1000)).toEqual({ write: 'fulfilled', elections: 1 })
    await pass(MINUTE_MS)
    expect(await finish(write(bytes, second), 1000)).toEqual({ write: 'fulfilled', elections: 1 })
    expect(lost.state).toBe('rejected')
  })

  it('if the successor needs a member whose last report, long ago, was that it is slow', async () => {
    const { world, leader, first, second, pass, write, changeLinks, finish } = await start(3)
    replicaOf(second).reportUnfit('a test')
    await pass(3000)
    changeLinks(leader, starved, ['out'])
    world.network.link(leader.id, second.id).cuts.add('test')
    replicaOf(second).reportUnfit(null)
    const lost = new Tracked(write(10))
    await pass(20_000)
    expect(await finish(write(10, first), 1000)).toEqual({ write: 'fulfilled', elections: 1 })
    expect(lost.state).toBe('rejected')
  })

  it('for the up-to-date one of two better connected members, if the acknowledgements of the other are lost', async () => {
    const { world, leader, first, second, pass, write, changeLinks, finish } = await start(5)
    changeLinks(first, starved, ['out'])
    await finish(write(10), 1000)
    for (const { id } of world.members.filter((member) => ![leader, first, second].includes(member)))
      world.network.link(leader.id, id).cuts.add('test')
    await pass(20_000)
    expect(replicaOf(second).role).toBe('leader')
  })

  it('if the chunks for a voter are lost', async () => {
    const { leader, first, pass, write, changeLinks, outrun, finish } = await start(5)
    await outrun(first)
    changeLinks(leader, wrongMtu)
    first.start()
    await pass(20_000)
    expect(replicaOf(leader).role).toBe('follower')
    expect(await finish(write(2000, first), 1000)).toEqual({ write: 'fulfilled', elections: 1 })
  })

  it('and notices a repair soon, even if it had long found no successor', async () => {
    const { world, leader, first, pass, write, changeLinks } = await start(3)
    for (const member of [leader, first]) changeLinks(member, wrongMtu)
    write(2000).catch(() => undefined)
    await pass(2 * MINUTE_MS)
    world.network.heal()
    changeLinks(leader, wrongMtu)
    expect(await holdsWithin(world, 2 * MINUTE_MS, () => replicaOf(leader).role === 'follower')).toBe(true)
    world.network.heal()
    await pass(15_000)
    expect(replicaOf(leader).status()).not.toHaveProperty('networkFault')
  })

  it('and reports the cause until its links are repaired', async () => {
    const { world, leader, pass, write, changeLinks } = await start(3)
    changeLinks(leader, wrongMtu)
    write(2000).catch(() => undefined)
    await pass(MINUTE_MS)
    expect(replicaOf(leader).status()).toMatchObject({ role: 'follower', networkFault: expect.stringContaining('MTU') })
    world.network.heal()
    await pass(15_000)
    expect(replicaOf(leader).status()).not.toHaveProperty('networkFault')
  })
})

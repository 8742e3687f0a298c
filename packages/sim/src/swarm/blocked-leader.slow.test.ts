/** A leader that cannot replicate must make way for a better member. A leader that is only slow must stay. */
import { describe, expect, it } from 'vitest'
import type { Link } from '../network/sim-network.js'
import { holdsWithin, outcomeWithin, Tracked } from '../world/waiting.js'
import { converged } from './convergence.js'
import { MIB, MINUTE_MS, replicaOf, start, wrongMtu } from './scripted-cluster.test-support.js'

const slowTo = (bytesPerSecond: number) => (link: Link) => void (link.appendLane = { bytesPerSecond, freeAtMs: 0, sizes: [] })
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
    const { world, first, second, write, outrun, finish } = await start(5, { snapshotBytesPerSecond: 10_000 })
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

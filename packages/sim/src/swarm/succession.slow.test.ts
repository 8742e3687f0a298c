/** Who leads when two things are wrong at once. Times are virtual. */
import { MAX_CLUSTER_VERSION } from '@balsa/machine/internal'
import { invariant } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { TransferCluster } from '../transfers/transfer-cluster.js'
import { exactSettle } from '../world/exact-settle.js'
import type { SimMember } from '../world/sim-member.js'
import { holdsWithin, outcomeWithin } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { MINUTE_MS, replicaOf, start, wrongMtu } from './scripted-cluster.test-support.js'

/** Exceeds the MTU of `wrongMtu`. */
const LARGE = 2000
const SLOW_SYNC_MS = 120
const STALLED_SYNC_MS = 1e9

/** Blocks the member's event loop for 150 ms at a time, as an application's synchronous work does. */
function keepBusy(world: World, member: SimMember): void {
  world.pause(member)
  world.scheduler.after(150, null, () => {
    world.resume(member)
    world.scheduler.after(5, null, () => keepBusy(world, member))
  })
}

function cutLink({ network }: World, one: SimMember, other: SimMember): void {
  network.link(one.id, other.id).cuts.add('test')
  network.link(other.id, one.id).cuts.add('test')
}

/** Writes at the member five times a second, for `ms` or until a write succeeds. Each write has a second. */
async function writeAt(world: World, member: SimMember, bytes: number, ms: number, until: 'end' | 'success') {
  const counts = { succeeded: 0, failed: 0 }
  for (const untilMs = world.nowMs + ms; world.nowMs < untilMs && (until === 'end' || counts.succeeded === 0);) {
    const write = replicaOf(member).propose(new Uint8Array(bytes), { forward: true, timeoutMs: 1000 })
    counts[(await outcomeWithin(world, 1100, write)).state === 'fulfilled' ? 'succeeded' : 'failed']++
    await holdsWithin(world, 200, () => false)
  }
  return counts
}

const writesWithin = async (world: World, member: SimMember, bytes: number, ms: number): Promise<boolean> =>
  (await writeAt(world, member, bytes, ms, 'success')).succeeded > 0

function transfersOf(member: SimMember) {
  const events: { readonly outcome: string; readonly target: number; readonly reason: string }[] = []
  replicaOf(member).on('automaticTransfer', ({ outcome, target, reason }) => void events.push({ outcome, target, reason }))
  return events
}

const oneTransfer = (target: number | null, reason: RegExp) =>
  ['begun', 'done'].map((outcome) => ({ outcome, target, reason: expect.stringMatching(reason) }))

const IMPAIRMENTS = {
  busy: keepBusy,
  unfit: (_world: World, member: SimMember): void => replicaOf(member).reportUnfit('a test'),
  'slow to write': (_world: World, member: SimMember): void => void (member.diskConditions.syncMinMs = SLOW_SYNC_MS),
}
const IMPAIRED = Object.keys(IMPAIRMENTS) as (keyof typeof IMPAIRMENTS)[]

describe('a leader with a wrong MTU', () => {
  it.each(IMPAIRED)('makes way although a follower is %s', async (impairment) => {
    const { world, leader, first, second, changeLinks, elections } = await start(3)
    IMPAIRMENTS[impairment](world, second)
    await writeAt(world, leader, 10, 20_000, 'end')
    changeLinks(leader, wrongMtu)
    expect(await writesWithin(world, first, LARGE, 10_000)).toBe(true)
    await writeAt(world, first, LARGE, 2 * MINUTE_MS, 'end')
    expect(replicaOf(first).role).toBe('leader')
    expect(elections()).toBeLessThanOrEqual(2)
  })

  it('makes way although both followers are unfit', async () => {
    const { world, leader, first, second, pass, changeLinks, elections } = await start(3)
    for (const member of [first, second]) IMPAIRMENTS.unfit(world, member)
    await pass(5000)
    changeLinks(leader, wrongMtu)
    expect(await writesWithin(world, first, LARGE, 10_000)).toBe(true)
    const { failed } = await writeAt(world, first, LARGE, 2 * MINUTE_MS, 'end')
    expect({ failed, elections: elections() }).toEqual({ failed: 0, elections: 1 })
  })

  it.each([1, 2, 3, 4, 5, 6, 7, 8])('is not picked when its successor hands over (seed %i)', async (seed) => {
    const { world, leader, first, second, pass, changeLinks } = await start(3, { seed })
    changeLinks(leader, wrongMtu, ['out'])
    await writeAt(world, leader, LARGE, 1000, 'end')
    expect(await writesWithin(world, first, LARGE, 10_000)).toBe(true)
    await pass(MINUTE_MS)
    const [successor, other] = replicaOf(first).role === 'leader' ? [first, second] : [second, first]
    const handover = await outcomeWithin(world, 2000, replicaOf(successor).transferLeadership())
    expect(handover.value).toBe(other.id)
    expect(await writesWithin(world, successor, LARGE, 1000)).toBe(true)
  })

  it('does not get leadership back for a member that only it reaches, and reaches with large messages too', async () => {
    const { world, leader, first, second, changeLinks, elections } = await start(5)
    for (const other of world.members) if (other !== leader) cutLink(world, second, other)
    changeLinks(leader, wrongMtu, ['out'])
    world.network.link(leader.id, second.id).mtuBytes = Infinity
    expect(await writesWithin(world, first, LARGE, 20_000)).toBe(true)
    const { failed } = await writeAt(world, first, LARGE, 3 * MINUTE_MS, 'end')
    expect({ failed, elections: elections() }).toEqual({ failed: 0, elections: 1 })
  })
})

describe('the only member that reaches both others', () => {
  it.each(IMPAIRED)('keeps leading although it is %s', async (impairment) => {
    const { world, leader, first, second, elections } = await start(3)
    cutLink(world, first, second)
    IMPAIRMENTS[impairment](world, leader)
    const { failed } = await writeAt(world, second, 100, 3 * MINUTE_MS, 'end')
    expect({ failed, elections: elections() }).toEqual({ failed: 0, elections: 0 })
  })
})

describe('a leader whose disk stalls', () => {
  it.each(IMPAIRED)('hands over within seconds although a follower is %s', async (impairment) => {
    const { world, leader, first, second, elections } = await start(3)
    IMPAIRMENTS[impairment](world, second)
    await writeAt(world, leader, 10, 20_000, 'end')
    leader.diskConditions.syncMinMs = STALLED_SYNC_MS
    await writeAt(world, leader, 10, 1, 'end')
    expect(await holdsWithin(world, 4000, () => replicaOf(first).role === 'leader')).toBe(true)
    expect(await writesWithin(world, first, 10, 1000)).toBe(true)
    expect(elections()).toBe(1)
  })
})

describe('a handover emits one automaticTransfer with its reason', () => {
  it.each([
    { disk: 'stalled', conditions: { syncMinMs: STALLED_SYNC_MS }, reason: /stall|waited/ },
    { disk: 'full', conditions: { full: true }, reason: /full|space/ },
  ])('if the disk is $disk', async ({ conditions, reason }) => {
    const { world, leader, first } = await start(3)
    const transfers = transfersOf(leader)
    Object.assign(leader.diskConditions, conditions)
    await writeAt(world, leader, 10, 10_000, 'end')
    expect(transfers).toEqual(oneTransfer(replicaOf(first).leaderId, reason))
  })
})

describe('a copy of the state for a member that is behind', () => {
  /** Leaves the leader too little space for a copy. The receiver is still cut off. */
  async function withoutSpace() {
    const sizes = { founders: 3, stateBytes: 200_000, chunkBytes: 512, windowChunks: 16 }
    const snapshots = { maxLogBytes: 600, trailingEntries: 0 }
    const cluster = new TransferCluster(
      { ...sizes, seed: 1, kind: 'disk', snapshots, absenceMs: 0, clusterVersion: MAX_CLUSTER_VERSION, samplesSpace: true },
      exactSettle(globalThis),
    )
    await cluster.start()
    const leader = cluster.leader()
    const [receiver, third] = cluster.members.filter((member) => member !== leader)
    invariant(leader !== null && receiver !== undefined && third !== undefined, 'the cluster has a leader and followers')
    cluster.cutOff(receiver)
    await cluster.write(12, 100)
    await cluster.until(3000)
    const leaveTooLittle = ({ disk }: SimMember): void => void (disk.capacityBytes = disk.fileBytes + 150_000)
    leaveTooLittle(leader)
    const converges = (ms: number) => cluster.until(ms, () => cluster.hasConverged(cluster.members))
    return { cluster, leader, receiver, third, leaveTooLittle, converges }
  }

  it('moves leadership to a member with space, and emits one automaticTransfer', async () => {
    const { cluster, leader, receiver, third, converges } = await withoutSpace()
    const transfers = transfersOf(leader)
    cluster.revive(receiver)
    expect(await converges(15_000)).toBe(true)
    expect(transfers).toEqual(oneTransfer(third.id, /space|fit|room/))
  })

  it('is sent within seconds when space is freed on a follower, after two minutes in which no member had any', async () => {
    const { cluster, leader, receiver, third, leaveTooLittle, converges } = await withoutSpace()
    const { term } = replicaOf(leader)
    leaveTooLittle(third)
    cluster.revive(receiver)
    expect(await converges(2 * MINUTE_MS)).toBe(false)
    const follower = cluster.leader() === leader ? third : leader
    follower.disk.capacityBytes += 10_000_000
    expect(await converges(15_000)).toBe(true)
    expect(cluster.leader()?.id).toBe(follower.id)
    expect(replicaOf(follower).term - term).toBeLessThanOrEqual(2)
  })

  it('is completed by a slow leader, if the faster member has no space', async () => {
    const { cluster, leader, receiver, third, leaveTooLittle, converges } = await withoutSpace()
    const { term } = replicaOf(leader)
    cluster.heal(leader)
    leaveTooLittle(third)
    keepBusy(cluster.world, leader)
    // The copy takes 100 s.
    cluster.lane.bytesPerMs = 2
    cluster.revive(receiver)
    expect(await converges(10 * MINUTE_MS)).toBe(true)
    expect(replicaOf(receiver).term).toBe(term)
  })
})

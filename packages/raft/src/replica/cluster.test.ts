/** Tests whole replicas with the real core in virtual time: crashes, restarts, snapshots and slow components. */
import type { BalsaError } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { holdSyncs } from 'virtual-cluster'
import { LOCAL_NAME } from '../log/snapshot-store.js'
import { isRepairMessage } from '../repair/messages.js'
import { asIndex } from '../base/types.js'
import { decodeMessage } from '../wire/message-codec.js'
import { bytesOf } from './word-list.test-support.js'
import type { TestMember } from './replicas.test-support.js'
import { TestReplicas } from './replicas.test-support.js'

const words = (from: number, to: number): string[] => Array.from({ length: to - from }, (_, position) => `w${from + position}`)

/** A long word that makes the state more expensive to send than the log, so that the log is kept for an absent member. */
const LONG = 'x'.repeat(100_000)

async function write(cluster: TestReplicas, member: TestMember, ...all: readonly string[]): Promise<void> {
  await cluster.run(Promise.all(all.map((word) => member.replica.propose(bytesOf(word)))))
}

/** Returns a member other than these. */
function another(cluster: TestReplicas, ...members: readonly TestMember[]): TestMember {
  const found = cluster.members.find((member) => !members.includes(member))
  if (found === undefined) throw new Error('all members are excluded')
  return found
}

const sameWords = (cluster: TestReplicas, expected: readonly string[]): Promise<void> =>
  cluster.until(() => cluster.alive.every(({ machine }) => machine.words.join() === expected.join()))

describe('crash and restart', () => {
  it('elects a new leader, and the old one restarts from its disk and catches up', async () => {
    const cluster = await TestReplicas.open(3, {}, { diskMs: 2 })
    const first = await cluster.leader()
    await write(cluster, first, ...words(0, 20))
    await cluster.crash(first)
    const second = await cluster.leader()
    expect(second.id).not.toBe(first.id)
    await write(cluster, second, ...words(20, 40))
    await cluster.restart(first)
    await sameWords(cluster, words(0, 40))
    await cluster.close()
    expect(cluster.clock.pending).toBe(0)
  })

  it.each(['the leader', 'a follower'])('%s needs no snapshot after a short outage, however many snapshots were taken', async (who) => {
    const cluster = await TestReplicas.open(3, { core: { absenceMs: 10_000 }, snapshots: { maxLogBytes: 200, trailingEntries: 0 } })
    const leader = await cluster.leader()
    const away = who === 'the leader' ? leader : another(cluster, leader)
    await write(cluster, leader, LONG, ...words(0, 20))
    // Wait until the long entry is compacted. Until then, the log costs as much to send as the state.
    await cluster.until(() =>
      cluster.members.every(({ machine, storage }) => machine.words.length === 21 && storage.logBytes < LONG.length),
    )
    await cluster.crash(away)
    const next = await cluster.leader()
    for (let at = 20; at < 100; at += 10) await write(cluster, next, ...words(at, at + 10))
    expect(next.storage.snapshots.latest?.index).toBeGreaterThan(80)
    await cluster.restart(away)
    const { restores } = away.machine
    await sameWords(cluster, [LONG, ...words(0, 100)])
    expect(away.machine.restores).toBe(restores)
    await cluster.close()
  })

  it('a member that has just been sent the state is not sent it again when the leader changes', async () => {
    const cluster = await TestReplicas.open(3, { core: { absenceMs: 1000 }, snapshots: { maxLogBytes: 200, trailingEntries: 0 } })
    const first = await cluster.leader()
    const behind = another(cluster, first)
    const second = another(cluster, first, behind)
    await cluster.crash(behind)
    await write(cluster, first, LONG, ...words(0, 40))
    await cluster.clock.advanceAsync(1000)
    for (let at = 40; at < 80; at += 10) await write(cluster, first, ...words(at, at + 10))
    await cluster.restart(behind)
    let restores = 0
    behind.replica.on('restored', () => restores++)
    // Blocks the entries after the snapshot until the others have taken newer snapshots and the leader has changed.
    const arrives = cluster.network.addFilter(({ to, message }) => {
      if (isRepairMessage(message)) return true
      const decoded = decodeMessage(message)
      return to !== behind.id || decoded.type !== 'appendEntries' || decoded.entries.length === 0
    })
    await cluster.until(() => restores === 1)
    for (let at = 80; at < 160; at += 10) await write(cluster, first, ...words(at, at + 10))
    for (const { storage } of [first, second]) expect(storage.snapshots.latest?.index).toBeGreaterThan(140)
    await cluster.run(first.replica.transferLeadership(second.id))
    arrives()
    await sameWords(cluster, [LONG, ...words(0, 160)])
    expect(restores).toBe(1)
    await cluster.close()
  })

  it('applies every acknowledged command once after all members crash', async () => {
    const cluster = await TestReplicas.open(3, { snapshots: { trailingEntries: 2 } }, { diskMs: 1 })
    const leader = await cluster.leader()
    await write(cluster, leader, ...words(0, 10))
    await cluster.run(leader.replica.takeSnapshot())
    await write(cluster, leader, ...words(10, 20))
    for (const member of cluster.members) await cluster.crash(member)
    for (const member of cluster.members) await cluster.restart(member)
    await cluster.leader()
    await sameWords(cluster, words(0, 20))
    await cluster.close()
  })

  it('discards a snapshot whose write never finishes', async () => {
    const cluster = await TestReplicas.open(3)
    const leader = await cluster.leader()
    await write(cluster, leader, ...words(0, 10))
    leader.fileSystem.beforeSync = (path) => (path.endsWith(LOCAL_NAME) ? new Promise(() => undefined) : Promise.resolve())
    leader.replica.takeSnapshot().catch(() => undefined)
    await cluster.clock.advanceAsync(10)
    const closing = leader.replica.close()
    leader.alive = false
    await cluster.leader()
    expect(leader.storage.snapshots.latest).toBeNull()
    expect(leader.replica.status().state).toBe('closing')
    void closing
    await cluster.close()
  })
})

describe('a follower far behind', () => {
  const options = { core: { snapshotChunkBytes: 16, snapshotWindowBytes: 16 }, snapshots: { maxLogBytes: -1, trailingEntries: 0 } }

  /** Returns a cluster in which one follower has missed `count` words that are now compacted. */
  async function leaveBehind(count: number): Promise<{ cluster: TestReplicas; leader: TestMember; behind: TestMember }> {
    const cluster = await TestReplicas.open(3, options)
    const leader = await cluster.leader()
    const behind = another(cluster, leader)
    await write(cluster, leader, 'seen')
    await cluster.until(() => behind.machine.words.length === 1)
    cluster.network.isolate(behind.id)
    await write(cluster, leader, ...words(0, count))
    await cluster.run(leader.replica.takeSnapshot())
    await cluster.until(() => leader.replica.status().firstIndex > count)
    return { cluster, leader, behind }
  }

  /** Records the offsets of the chunks that the member receives from now on, and how many bytes it has stored. */
  function watchReceipt({ storage: { snapshots } }: TestMember) {
    const seen = { offsets: [] as number[], stored: 0 }
    const receive = snapshots.receive.bind(snapshots)
    snapshots.receive = async (meta, offset, data, done) => {
      seen.offsets.push(offset)
      const stored = await receive(meta, offset, data, done)
      if (stored !== 'complete') seen.stored = stored
      return stored
    }
    return seen
  }

  it('a lagging follower gets the snapshot in chunks, and then the log', async () => {
    const { cluster, leader, behind } = await leaveBehind(50)
    await write(cluster, leader, 'after')
    const { offsets } = watchReceipt(behind)
    const restored: number[] = []
    behind.replica.on('restored', ({ meta }) => restored.push(meta.index))
    cluster.network.heal()
    await sameWords(cluster, ['seen', ...words(0, 50), 'after'])
    expect(behind.machine.restores).toBe(2)
    expect(offsets.length).toBeGreaterThan(5)
    expect(restored).toHaveLength(1)
    expect(behind.replica.status()).toMatchObject({ snapshotIndex: restored[0], commitIndex: leader.replica.status().commitIndex })
    await write(cluster, leader, 'more')
    await sameWords(cluster, ['seen', ...words(0, 50), 'after', 'more'])
    await cluster.close()
    expect(cluster.clock.pending).toBe(0)
  })

  it('a follower resumes a snapshot transfer after it restarts', async () => {
    const { cluster, behind } = await leaveBehind(60)
    cluster.network.heal()
    const before = watchReceipt(behind)
    await cluster.until(() => before.stored >= 64)
    const { stored } = before
    await cluster.crash(behind, 'kept')
    await cluster.restart(behind)
    const { offsets } = watchReceipt(behind)
    await sameWords(cluster, ['seen', ...words(0, 60)])
    expect(offsets.filter((offset) => offset > 0 && offset < stored)).toEqual([])
    await cluster.close()
  })

  it('a follower resumes a snapshot transfer from a new leader that has the same snapshot', async () => {
    const { cluster, leader, behind } = await leaveBehind(60)
    const third = another(cluster, leader, behind)
    await cluster.until(() => third.replica.status().appliedIndex === leader.replica.status().appliedIndex)
    await cluster.run(third.replica.takeSnapshot())
    cluster.network.heal()
    const before = watchReceipt(behind)
    await cluster.until(() => before.stored >= 64)
    const { stored } = before
    await cluster.crash(leader)
    const { offsets } = watchReceipt(behind)
    cluster.network.restore(third.id, behind.id)
    await sameWords(cluster, ['seen', ...words(0, 60)])
    expect(offsets.filter((offset) => offset > 0 && offset < stored)).toEqual([])
    await cluster.close()
  })

  it('a snapshot transfer tolerates lost, duplicated and reordered chunks', async () => {
    const { cluster } = await leaveBehind(40)
    cluster.network.conditions = { ...cluster.network.conditions, dropRate: 0.1, duplicateRate: 0.2, maxDelayMs: 20, ordered: false }
    cluster.network.heal()
    await sameWords(cluster, ['seen', ...words(0, 40)])
    cluster.network.conditions = { ...cluster.network.conditions, dropRate: 0, duplicateRate: 0, maxDelayMs: 3, ordered: true }
    await cluster.close()
  })

  it('a lagging follower catches up although the leader keeps taking snapshots', async () => {
    const cluster = await TestReplicas.open(3, { core: { snapshotChunkBytes: 16 }, snapshots: { maxLogBytes: 400, trailingEntries: 0 } })
    const leader = await cluster.leader()
    const behind = another(cluster, leader)
    cluster.network.isolate(behind.id)
    await write(cluster, leader, ...words(0, 50))
    cluster.network.heal()
    let at = 50
    while (behind.machine.words.length < 50 && at < 2000) await write(cluster, leader, `w${at++}`)
    expect(at).toBeLessThan(2000)
    await sameWords(cluster, words(0, at))
    await cluster.close()
  })

  it('a follower can be closed while it installs a snapshot', async () => {
    const { cluster, behind } = await leaveBehind(30)
    const held = Promise.withResolvers<void>()
    behind.machine.restoreGate = held.promise
    cluster.network.heal()
    await cluster.until(() => behind.storage.snapshots.latest !== null)
    await cluster.clock.advanceAsync(20)
    expect(() => behind.replica.query('words')).toThrow(expect.objectContaining({ code: 'UNAVAILABLE' }))
    let closed = false
    const closing = behind.replica.close().then(() => (closed = true))
    await cluster.clock.advanceAsync(100)
    expect(closed).toBe(false)
    held.resolve()
    await cluster.run(closing)
    behind.alive = false
    await cluster.restart(behind)
    await sameWords(cluster, ['seen', ...words(0, 30)])
    await cluster.close()
    expect(cluster.clock.pending).toBe(0)
  })

  it('a follower receives a snapshot no faster than snapshotBytesPerSecond', async () => {
    const cluster = await TestReplicas.open(3, { ...options, limits: { snapshotBytesPerSecond: 100 } })
    const leader = await cluster.leader()
    const behind = another(cluster, leader)
    cluster.network.isolate(behind.id)
    await write(cluster, leader, ...words(0, 100))
    const meta = await cluster.run(leader.replica.takeSnapshot())
    cluster.network.heal()
    const startedMs = cluster.clock.now()
    await sameWords(cluster, words(0, 100))
    expect(cluster.clock.now() - startedMs).toBeGreaterThan((meta.sizeBytes / 100) * 1000 * 0.9)
    await cluster.close()
    expect(cluster.clock.pending).toBe(0)
  })
})

describe('slow components', () => {
  it('a slow state machine delays only its own member, and loses nothing', async () => {
    const cluster = await TestReplicas.open(3, { core: { logCacheBytes: 0 }, limits: { maxApplyEntries: 4 } })
    const leader = await cluster.leader()
    const slow = another(cluster, leader)
    const held = Promise.withResolvers<void>()
    slow.machine.gate = held.promise
    await write(cluster, leader, ...words(0, 100))
    await cluster.clock.advanceAsync(500)
    expect(slow.machine.batches).toHaveLength(1)
    expect(slow.replica.status().commitIndex).toBeGreaterThan(slow.replica.status().appliedIndex + 90)
    expect((await cluster.leader()).id).toBe(leader.id)
    slow.machine.gate = null
    held.resolve()
    await sameWords(cluster, words(0, 100))
    expect(Math.max(...slow.machine.batches)).toBeLessThanOrEqual(4)
    await cluster.close()
  })

  it('a leader with a slow state machine delays proposals and reads until it has applied them', async () => {
    const cluster = await TestReplicas.open(3)
    const leader = await cluster.leader()
    const held = Promise.withResolvers<void>()
    leader.machine.gate = held.promise
    const call = leader.replica.propose(bytesOf('a'))
    await cluster.until(() => leader.replica.status().commitIndex > leader.replica.status().appliedIndex)
    const read = leader.replica.read('words')
    let early = false
    void Promise.race([call, read]).then(() => (early = true))
    await cluster.clock.advanceAsync(1000)
    expect(early).toBe(false)
    held.resolve()
    expect((await cluster.run(call)).result).toBe(1)
    expect(await cluster.run(read)).toEqual(['a'])
    await cluster.close()
  })

  it('a leader with a slow disk commits through the disks of its followers', async () => {
    const cluster = await TestReplicas.open(3)
    const leader = await cluster.leader()
    await write(cluster, leader, 'a')
    const release = holdSyncs(leader)
    const { sequence } = leader.storage.durablePosition
    await write(cluster, leader, 'b')
    expect(leader.storage.durablePosition.sequence).toBe(sequence)
    release()
    await sameWords(cluster, ['a', 'b'])
    await cluster.close()
  })
})

describe('a failed sync', () => {
  it('a failed sync stops that member permanently while the others continue', async () => {
    const cluster = await TestReplicas.open(3)
    const leader = await cluster.leader()
    await write(cluster, leader, 'a')
    leader.fileSystem.failNext({ operation: 'datasync', code: 'EIO' })
    const call = leader.replica.propose(bytesOf('b')).catch((error: BalsaError) => error)
    expect(await cluster.run(call)).toMatchObject({ code: 'OUTCOME_UNKNOWN', family: 'unknown', cause: { code: 'SYNC_FAILED' } })
    expect(await cluster.run(leader.replica.closed)).toMatchObject({ code: 'SYNC_FAILED', family: 'fatal' })
    leader.alive = false
    const next = await cluster.leader()
    await write(cluster, next, 'c')
    expect(next.machine.words.filter((word) => word !== 'b')).toEqual(['a', 'c'])
    await cluster.close()
    expect(cluster.clock.pending).toBe(0)
  })
})

it('pending calls and the log stay bounded under continuous writes', async () => {
  const cluster = await TestReplicas.open(3, { snapshots: { maxLogBytes: 1000, trailingEntries: 0 } })
  const leader = await cluster.leader()
  for (let round = 0; round < 20; round++) await write(cluster, leader, ...words(round * 10, round * 10 + 10))
  await cluster.clock.advanceAsync(100)
  for (const { replica, storage } of cluster.members) {
    expect(replica.status()).toMatchObject({ pendingProposals: 0, pendingReads: 0 })
    expect(await storage.readEntries(asIndex(replica.status().lastIndex - 59), replica.status().lastIndex, Infinity)).toEqual([])
    expect(replica.status().firstIndex).toBeGreaterThan(asIndex(100))
  }
  await cluster.close()
})

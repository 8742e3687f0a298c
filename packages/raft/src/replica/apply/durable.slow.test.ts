/** Tests replicas with a durable state machine: restarts, compaction, state transfer, and a state that does not match its log. */
import { BalsaError } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { MemoryFileSystem } from '../../testing/memory/memory-file-system.js'
import { SeededRandom } from '../../testing/memory/seeded-random.js'
import type { LogIndex, MemberId } from '../../base/types.js'
import { DurableWordList, type StoredState } from '../durable-list.test-support.js'
import type { TestMember } from '../replicas.test-support.js'
import { TestReplicas } from '../replicas.test-support.js'
import { bytesOf, textOf } from '../word-list.test-support.js'

const words = (from: number, to: number): string[] => Array.from({ length: to - from }, (_, position) => `w${from + position}`)
const SMALL_LOG = { maxLogBytes: 400, trailingEntries: 0 }

class Durables {
  readonly storedStates = new Map<MemberId, StoredState>()
  readonly random = new SeededRandom(11)
  /** The probability of a flush after a batch. */
  flushChance = 0.3
  readonly #transfers: boolean

  /** `transfers` enables direct state transfer in place of snapshot files. */
  constructor(transfers = false) {
    this.#transfers = transfers
  }

  readonly newMachine = (id: MemberId): DurableWordList => {
    const stored = this.storedStates.get(id) ?? { index: 0, words: [] }
    this.storedStates.set(id, stored)
    return new DurableWordList(stored, () => this.random.next() < this.flushChance, this.#transfers)
  }

  open(size: number, snapshots = SMALL_LOG, { diskMs = 1, seed = 1 } = {}): Promise<TestReplicas> {
    const core = { snapshotChunkBytes: 16, snapshotWindowBytes: 48 }
    return TestReplicas.open(size, { snapshots, core }, { diskMs, seed, newMachine: this.newMachine })
  }
}

const machineOf = (member: TestMember): DurableWordList => member.machine as DurableWordList

/** Writes sequentially, so that the words are applied in many batches. */
async function write(cluster: TestReplicas, member: TestMember, ...all: readonly string[]): Promise<void> {
  for (const word of all) await cluster.run(member.replica.propose(bytesOf(word)))
}

const sameWords = (cluster: TestReplicas, expected: readonly string[]): Promise<void> =>
  cluster.until(() => cluster.alive.every(({ machine }) => machine.words.join() === expected.join()))

async function stateIn({ storage: { snapshots } }: TestMember): Promise<string> {
  let state = ''
  for await (const chunk of snapshots.latest === null ? [] : snapshots.readState(snapshots.latest)) state += textOf(chunk)
  return state
}

describe('a durable state', () => {
  it('a durable state resumes at its applied index after a restart, without a restore', async () => {
    const durables = new Durables()
    const cluster = await durables.open(1)
    const [member] = cluster.members as [TestMember]
    await cluster.leader()
    await write(cluster, member, ...words(0, 40))
    const held = durables.storedStates.get(member.id)?.words.length ?? 0
    expect(held).toBeGreaterThan(0)
    await cluster.crash(member)
    await cluster.restart(member)
    await cluster.leader()
    await sameWords(cluster, words(0, 40))
    expect(member.machine.restores).toBe(0)
    expect(member.machine.batches.reduce((sum, count) => sum + count, 0)).toBe(40 - held)
    await cluster.close()
  })

  it('close does not hang when the durable state can no longer flush', async () => {
    for (const stuck of ['ready', 'flush'] as const) {
      const cluster = await new Durables().open(1)
      const leader = await cluster.leader()
      await write(cluster, leader, ...words(0, 5))
      machineOf(leader).stuck = stuck
      const waiting = words(5, 60).map((word) => leader.replica.propose(bytesOf(word)).catch((error: unknown) => error))
      await cluster.clock.advanceAsync(200)
      await cluster.run(leader.replica.close())
      const outcomes = await Promise.all(waiting)
      expect(outcomes.some((outcome) => outcome instanceof BalsaError)).toBe(stuck === 'ready')
    }
  })

  it("the replica stops if logDurable reports a failure of the state's disk", async () => {
    const cluster = await new Durables().open(1)
    const leader = await cluster.leader()
    const logDurable = (): never => {
      throw new BalsaError('DISK_FULL', 'no space left')
    }
    Object.assign(machineOf(leader).durable, { logDurable })
    const answer = leader.replica.propose(bytesOf('w')).catch((error: unknown) => error)
    expect(await cluster.run(leader.replica.closed)).toMatchObject({ code: 'DISK_FULL' })
    expect(await answer).toBeInstanceOf(BalsaError)
    await cluster.run(leader.replica.close())
  })

  it("a restart sets the commit index to the durable state's index, so that no snapshot is ahead of it", async () => {
    const durables = new Durables()
    const cluster = await durables.open(3, { maxLogBytes: -1, trailingEntries: 0 })
    const leader = await cluster.leader()
    await write(cluster, leader, ...words(0, 40))
    for (const member of cluster.members) await cluster.crash(member)
    const held = durables.storedStates.get(leader.id)?.index ?? 0
    expect(held).toBeGreaterThan(0)
    await cluster.restart(leader)
    expect(leader.replica.status()).toMatchObject({ commitIndex: held, appliedIndex: held })
    const meta = await cluster.run(leader.replica.takeSnapshot())
    expect(meta.index).toBe(held)
    expect(leader.replica.status()).toMatchObject({ commitIndex: held, firstIndex: held + 1 })
    await cluster.close()
  })

  it('compacting the log does not copy the durable state', async () => {
    const cluster = await new Durables().open(3)
    const leader = await cluster.leader()
    await write(cluster, leader, ...words(0, 60))
    await cluster.until(() => cluster.members.every(({ storage }) => storage.snapshots.latest !== null))
    for (const member of cluster.members) {
      expect(await stateIn(member)).toMatch(/^@\d+$/)
      expect(machineOf(member).flushes).toBeGreaterThan(0)
      expect(member.replica.status().firstIndex).toBeGreaterThan(1)
    }
    for (const member of cluster.members) await cluster.crash(member)
    for (const member of cluster.members) await cluster.restart(member)
    await cluster.leader()
    await sameWords(cluster, words(0, 60))
    await cluster.close()
  })

  it('the log is compacted even if the member restarts frequently', async () => {
    const durables = new Durables()
    durables.flushChance = 1
    const cluster = await durables.open(1)
    const [member] = cluster.members as [TestMember]
    for (let start = 0; start < 30; start++) {
      await cluster.leader()
      await write(cluster, member, ...words(4 * start, 4 * start + 4))
      await cluster.crash(member)
      await cluster.restart(member)
    }
    await cluster.leader()
    await sameWords(cluster, words(0, 120))
    expect(member.storage.logBytes).toBeLessThan(2 * SMALL_LOG.maxLogBytes)
    await cluster.close()
  })

  it('a durable state is sent in full to a peer that needs it, even after the sender restarts', async () => {
    const durables = new Durables()
    const cluster = await durables.open(3)
    const leader = await cluster.leader()
    const away = cluster.members.find((member) => member !== leader) as TestMember
    await cluster.crash(away)
    await write(cluster, leader, ...words(0, 60))
    for (const member of cluster.alive) await cluster.crash(member)
    for (const member of cluster.members) await cluster.restart(member)
    await cluster.leader()
    await sameWords(cluster, words(0, 60))
    expect(away.machine.restores).toBe(1)
    // The received state is durable, so a restart needs no restore.
    await cluster.crash(away)
    await cluster.restart(away)
    await cluster.leader()
    await sameWords(cluster, words(0, 60))
    expect(away.machine.restores).toBe(0)
    await cluster.close()
  })

  it('a member starts after a crash during a restore', async () => {
    const cluster = await new Durables().open(3)
    const leader = await cluster.leader()
    const away = cluster.members.find((member) => member !== leader) as TestMember
    await cluster.crash(away)
    await write(cluster, leader, ...words(0, 60))
    await cluster.restart(away)
    away.machine.restore = () => Promise.reject(new Error('killed'))
    await cluster.run(away.replica.closed)
    await cluster.crash(away)
    await cluster.restart(away)
    expect(away.machine.restores).toBe(1)
    await sameWords(cluster, words(0, 60))
    await cluster.close()
  })

  it('a snapshot that the service requests contains the whole durable state', async () => {
    const cluster = await new Durables().open(1)
    const [member] = cluster.members as [TestMember]
    await cluster.leader()
    await write(cluster, member, ...words(0, 30))
    const meta = await cluster.run(member.replica.takeSnapshot())
    expect(meta.index).toBe(member.replica.status().appliedIndex)
    expect((await stateIn(member)).trim()).toBe(words(0, 30).join(' '))
    await cluster.close()
  })

  it('a durable state refuses to start with an empty log, and starts once its own log is back', async () => {
    const durables = new Durables()
    const cluster = await durables.open(1)
    const [member] = cluster.members as [TestMember]
    await cluster.leader()
    await write(cluster, member, ...words(0, 40))
    await cluster.run(machineOf(member).durable.flush(member.replica.status().appliedIndex))
    await cluster.crash(member)
    const kept = member.fileSystem
    member.fileSystem = new MemoryFileSystem()
    await expect(cluster.restart(member)).rejects.toMatchObject({
      code: 'CORRUPT',
      message: expect.stringContaining('the log ends at index 0'),
    })
    member.fileSystem = kept
    await cluster.restart(member)
    await cluster.leader()
    await sameWords(cluster, words(0, 40))
    await cluster.close()
  })

  it('startup fails with CORRUPT if the durable state was deleted and the log is compacted', async () => {
    const durables = new Durables()
    const cluster = await durables.open(1)
    const [member] = cluster.members as [TestMember]
    await cluster.leader()
    await write(cluster, member, ...words(0, 60))
    await cluster.crash(member)
    durables.storedStates.clear()
    await expect(cluster.restart(member)).rejects.toMatchObject({
      code: 'CORRUPT',
      message: expect.stringContaining('older than its reference'),
    })
  })

  it('a durable state never gets ahead of its log, so a member can restart after any crash', async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const cluster = await new Durables().open(3, SMALL_LOG, { seed, diskMs: 3 })
      const expected: string[] = []
      for (let round = 0; round < 6; round++) {
        const leader = await cluster.leader()
        const more = words(expected.length, expected.length + 12)
        await write(cluster, leader, ...more)
        expected.push(...more)
        const victim = cluster.member(1 + ((seed + round) % 3))
        void leader.replica.propose(bytesOf('x')).catch(() => undefined)
        await cluster.crash(victim)
        if (round % 2 === 0) await cluster.leader()
        await cluster.restart(victim)
      }
      await cluster.leader()
      const texts = (): Set<string> => new Set(cluster.alive.map(({ machine }) => machine.words.join()))
      const written = (): readonly string[] => cluster.member(1).machine.words.filter((word) => word !== 'x')
      await cluster.until(() => texts().size === 1 && written().length >= expected.length)
      expect(written()).toEqual(expected)
      await cluster.close()
    }
  })
})

describe('a direct transfer of a durable state', () => {
  /** Returns a cluster with one crashed member, whose missing entries the others have compacted. */
  async function withOneBehind(had = 0, trailingEntries = 0): Promise<{ cluster: TestReplicas; leader: TestMember; away: TestMember }> {
    const cluster = await new Durables(true).open(3, { ...SMALL_LOG, trailingEntries })
    const leader = await cluster.leader()
    const away = cluster.members.find((member) => member !== leader) as TestMember
    await write(cluster, leader, ...words(0, had))
    await cluster.until(() => away.machine.words.length === had)
    await cluster.crash(away)
    await write(cluster, leader, ...words(had, 60))
    await cluster.until(() => cluster.alive.every((member) => member.replica.status().firstIndex > 20))
    return { cluster, leader, away }
  }

  const needWholeSnapshots = (member: TestMember): unknown => Object.assign(machineOf(member).durable, { needsWholeSnapshots: true })

  it('sends a snapshot file instead of the durable state while needsWholeSnapshots is set', async () => {
    const { cluster, leader, away } = await withOneBehind()
    needWholeSnapshots(leader)
    await cluster.restart(away)
    await sameWords(cluster, words(0, 60))
    expect(await stateIn(away)).toContain('w59')
    await cluster.close()
  })

  it('a leader can send a snapshot file even if it has applied nothing since it received the state', async () => {
    const cluster = await new Durables(true).open(5, SMALL_LOG)
    const leader = await cluster.leader()
    const [next, away, other, last] = cluster.members.filter((member) => member !== leader) as [
      TestMember,
      TestMember,
      TestMember,
      TestMember,
    ]
    for (const member of [next, away]) await cluster.crash(member)
    await write(cluster, leader, ...words(0, 60))
    await cluster.restart(next)
    await sameWords(cluster, words(0, 60))
    expect(await stateIn(next)).toBe(`@${next.replica.status().appliedIndex}`)
    needWholeSnapshots(next)
    for (const member of [other, last]) await cluster.crash(member)
    await cluster.restart(away)
    machineOf(away).refuses = true
    await cluster.run(leader.replica.transferLeadership(next.id))
    await sameWords(cluster, words(0, 60))
    expect((await cluster.leader()).id).toBe(next.id)
    expect(await stateIn(away)).toContain('w59')
    await cluster.close()
  })

  it('the bytes written for whole snapshots grow linearly with the log, not quadratically', async () => {
    const cluster = await new Durables(true).open(1)
    const leader = await cluster.leader()
    needWholeSnapshots(leader)
    let bytes = 0
    leader.replica.on('snapshot', ({ meta }) => void (bytes += meta.sizeBytes))
    await write(cluster, leader, ...words(0, 100).map((word) => word.padEnd(1000)))
    expect(bytes).toBeGreaterThan(50_000)
    expect(bytes).toBeLessThan(250_000)
    await cluster.close()
  })

  it('a direct transfer writes no snapshot file, and the received state survives a restart', async () => {
    const { cluster, leader, away } = await withOneBehind()
    let adoptions = 0
    await cluster.restart(away)
    machineOf(away).onAdopted = () => void (adoptions += 1)
    await sameWords(cluster, words(0, 60))
    expect([adoptions, away.machine.restores, leader.machine.openSnapshots]).toEqual([1, 0, 0])
    for (const member of cluster.members) expect(await stateIn(member)).toMatch(/^@\d+$/)
    await cluster.until(() => machineOf(leader).open === 0)
    await cluster.crash(away)
    await cluster.restart(away)
    await write(cluster, await cluster.leader(), 'more')
    await sameWords(cluster, [...words(0, 60), 'more'])
    await cluster.close()
  })

  // The last compacted entry is the no-op (0), the last command before it (1), or an earlier command.
  it.each([0, 1, 2, 5])('a state that is behind the snapshot is sent without a new write (%i trailing entries)', async (trailing) => {
    const { cluster, leader, away } = await withOneBehind(0, trailing)
    const next = cluster.alive.find((member) => member !== leader) as TestMember
    await cluster.run(leader.replica.transferLeadership(next.id))
    await cluster.until(() => next.replica.status().appliedIndex > (machineOf(next).durable.appliedIndex ?? 0))
    const { index } = await cluster.run(next.replica.takeSnapshot())
    await cluster.until(() => next.replica.status().firstIndex === index + 1 - trailing)
    expect(machineOf(next).durable.appliedIndex).toBe(index - 1)
    await cluster.restart(away)
    await sameWords(cluster, words(0, 60))
    await cluster.until(() => machineOf(next).open === 0)
    await cluster.close()
  })

  it('the service can take a snapshot while a transferred state is being installed', async () => {
    const { cluster, away } = await withOneBehind(5)
    await cluster.restart(away)
    await cluster.until(() => away.replica.status().snapshotIndex > away.replica.status().appliedIndex)
    const meta = await cluster.run(away.replica.takeSnapshot())
    expect(meta.index).toBe(away.replica.status().appliedIndex)
    await sameWords(cluster, words(0, 60))
    await cluster.close()
  })

  it('a direct transfer restarts if the received state fails verification', async () => {
    const { cluster, away } = await withOneBehind()
    await cluster.restart(away)
    machineOf(away).refuses = true
    const offsets: number[] = []
    const { transfer } = machineOf(away).durable
    const receive = transfer?.receive
    if (transfer === undefined || receive === undefined) throw new Error('it takes states')
    Object.assign(transfer, {
      receive: (index: LogIndex) => {
        offsets.push(index)
        machineOf(away).refuses = offsets.length < 3
        return receive(index)
      },
    })
    await sameWords(cluster, words(0, 60))
    expect(offsets.length).toBe(3)
    await cluster.close()
  })

  it('a direct transfer restarts from a new leader, and the old leader releases its shared state', async () => {
    const { cluster, leader, away } = await withOneBehind()
    await cluster.restart(away)
    await cluster.until(() => machineOf(leader).open === 1)
    const others = cluster.alive.filter((member) => member !== leader).map(({ id }) => id)
    cluster.network.partition([leader.id], others)
    await cluster.until(() => cluster.alive.some((member) => member !== leader && member.replica.status().role === 'leader'))
    await cluster.until(() => machineOf(leader).open === 0)
    cluster.network.heal()
    await sameWords(cluster, words(0, 60))
    await cluster.until(() => cluster.alive.every((member) => machineOf(member).open === 0))
    await cluster.close()
  })

  it('a direct transfer is abandoned when a new leader sends the same data as log entries', async () => {
    const cluster = await new Durables(true).open(3, { maxLogBytes: -1, trailingEntries: 0 })
    const leader = await cluster.leader()
    const away = cluster.members.find((member) => member !== leader) as TestMember
    await cluster.crash(away)
    await write(cluster, leader, ...words(0, 60))
    // The other follower keeps the whole log.
    await cluster.run(leader.replica.takeSnapshot())
    await cluster.until(() => leader.replica.status().firstIndex > 20)
    await cluster.restart(away)
    await cluster.until(() => machineOf(away).incoming === 1)
    const others = cluster.alive.filter((member) => member !== leader).map(({ id }) => id)
    cluster.network.partition([leader.id], others)
    await cluster.until(() => away.machine.words.length === 60)
    await cluster.until(() => machineOf(away).incoming === 0)
    expect(away.storage.snapshots.latest).toBeNull()
    await cluster.close()
  })

  it('the leader eventually releases its shared state after the receiver crashes', async () => {
    const { cluster, leader, away } = await withOneBehind()
    await cluster.restart(away)
    await cluster.until(() => machineOf(leader).open === 1)
    await cluster.crash(away)
    await cluster.clock.until(() => machineOf(leader).open === 0, 70_000)
    await cluster.close()
  })

  it('a full disk during a direct transfer stops the receiver, which recovers after a restart', async () => {
    const { cluster, away } = await withOneBehind()
    await cluster.restart(away)
    const { transfer } = machineOf(away).durable
    if (transfer === undefined) throw new Error('it takes states')
    const receive = (): Promise<never> => Promise.reject(new BalsaError('DISK_FULL', 'no space left'))
    Object.assign(transfer, { receive })
    expect(await cluster.run(away.replica.closed)).toMatchObject({ code: 'DISK_FULL' })
    await cluster.crash(away)
    await cluster.restart(away)
    await sameWords(cluster, words(0, 60))
    await cluster.close()
  })
})

/** Tests replicas whose state machine stores its words and its index in `apply`, on the same simulated disk as the log. */
import { holdSyncs } from 'virtual-cluster'
import { describe, expect, it, vi } from 'vitest'
import { replaceFile } from '../../log/replace-file.js'
import type { DiskState } from '../../ports/state-machine.js'
import { MemoryFileSystem } from '../../testing/memory/memory-file-system.js'
import { SeededRandom } from '../../testing/memory/seeded-random.js'
import { DiskWordList, FILE, type Syncs } from '../disk-word-list.test-support.js'
import { type TestMember, TestReplicas } from '../replicas.test-support.js'
import { bytesOf, WordList } from '../word-list.test-support.js'

const words = (from: number, to: number): string[] => Array.from({ length: to - from }, (_, at) => `w${from + at}`)
const durableOf = ({ machine }: TestMember): DiskState => (machine as DiskWordList).durable

async function open(size: number, syncs: Syncs = 'in apply') {
  const newMachine = (_id: number, fileSystem: MemoryFileSystem) => DiskWordList.open(fileSystem, syncs)
  const cluster = await TestReplicas.open(size, { snapshots: { maxLogBytes: 400, trailingEntries: 2 } }, { newMachine })
  const leader = await cluster.leader()
  const write = async (from: number, to: number): Promise<void> => {
    for (const word of words(from, to)) await cluster.run(leader.replica.propose(bytesOf(word)))
  }
  const allHave = (count: number) =>
    cluster.until(() => cluster.alive.every(({ machine }) => machine.words.join() === words(0, count).join()))
  return { cluster, leader, follower: cluster.members.find((member) => member !== leader) ?? leader, write, allHave }
}

describe('a state machine on disk', () => {
  it.each(['leader', 'follower'] as const)('gets a committed entry only when the log of its %s has synced it', async (role) => {
    const { cluster, allHave, ...members } = await open(3)
    const { replica, machine } = members[role]
    await cluster.run(replica.readIndex())
    const { commitIndex } = replica.status()
    const release = holdSyncs(members[role])
    await cluster.run(members.leader.replica.start(bytesOf('w0')))
    await cluster.clock.advanceAsync(200)
    expect(members.leader.replica.status().commitIndex).toBe(commitIndex + 1)
    expect(machine.batches).toEqual([])
    release()
    await allHave(1)
    await cluster.close()
  })

  it('is neither copied to compact the log, nor rebuilt at a restart', async () => {
    const { cluster, leader, write, allHave } = await open(1, 'in flush')
    const snapshot = vi.spyOn(leader.machine, 'snapshot')
    await write(0, 40)
    expect(leader.replica.status().firstIndex).toBeGreaterThan(20)
    await cluster.crash(leader)
    await cluster.restart(leader)
    await allHave(40)
    expect(snapshot).not.toHaveBeenCalled()
    expect(leader.machine.restores).toBe(0)
    await cluster.close()
  })

  it.each(['a copy', 'a reference'])("is not rebuilt after %s was requested at a new leader's empty entry", async (kind) => {
    const { cluster, leader, write, allHave } = await open(1)
    await write(0, 3)
    for (let start = 0; start < (kind === 'a copy' ? 2 : 6); start++) {
      await cluster.crash(leader)
      await cluster.restart(leader)
      leader.machine.wants = kind === 'a reference'
      await cluster.run(leader.replica.waitFor('caught-up'))
      await cluster.run<unknown>(kind === 'a copy' ? leader.replica.takeSnapshot() : leader.replica.readIndex())
      expect(leader.machine.restores).toBe(0)
    }
    await allHave(3)
    await cluster.close()
  })

  it('reaches a lagging peer although its first snapshots fail', async () => {
    const { cluster, leader, follower, write, allHave } = await open(3)
    await cluster.crash(follower)
    await write(0, 40)
    const snapshot = vi.spyOn(leader.machine, 'snapshot').mockImplementation(() => {
      throw new Error('database is locked')
    })
    await cluster.restart(follower)
    await cluster.clock.advanceAsync(3000)
    expect(snapshot.mock.calls.length).toBeOneOf([1, 2, 3, 4])
    snapshot.mockRestore()
    await allHave(40)
    await cluster.close()
  })

  it('is refused when its files or its log are lost', async () => {
    const { cluster, leader, write } = await open(1)
    await write(0, 40)
    await cluster.crash(leader)
    const state = leader.fileSystem.contents(FILE)
    await leader.fileSystem.remove(FILE)
    await expect(cluster.restart(leader)).rejects.toMatchObject({
      code: 'CORRUPT',
      message: expect.stringContaining('state ends at index 0'),
    })
    await expect(cluster.restart(leader, { stateMachine: new WordList() })).rejects.toMatchObject({ code: 'CONFIG' })
    leader.fileSystem = new MemoryFileSystem()
    await leader.fileSystem.makeDirectory('/state')
    await replaceFile(leader.fileSystem, '/state', 'words', state)
    await expect(cluster.restart(leader)).rejects.toMatchObject({
      code: 'CORRUPT',
      message: expect.stringContaining('log ends at index 0'),
    })
  })

  it('stops its member, and keeps the log, if flush fails', async () => {
    const { cluster, leader, write } = await open(1)
    durableOf(leader).flush = () => Promise.reject(new Error('EIO'))
    await expect(write(0, 40)).rejects.toThrow(/stop/)
    expect(await cluster.run(leader.replica.closed)).toMatchObject({ message: 'the state machine failed in flush: EIO' })
    expect(leader.storage.snapshots.latest).toBeNull()
  })

  it('gets no batch during a flush, and close waits for the flush', async () => {
    const { cluster, leader, write } = await open(1)
    let isFlushed = false
    durableOf(leader).flush = () => new Promise((resolve) => cluster.clock.setTimer(1000, () => resolve((isFlushed = true))))
    leader.machine.wants = true
    await write(0, 1)
    await cluster.run(leader.replica.start(bytesOf('w1')))
    await cluster.clock.advanceAsync(100)
    await cluster.close()
    expect(leader.machine.words).toEqual(['w0'])
    expect(isFlushed).toBe(true)
  })
})

describe.each(['in apply', 'in flush'] as const)('power cuts of a state machine that syncs %s', (syncs) => {
  /** Runs writes, compactions and a snapshot transfer, and copies all disks before each storage call of any member. */
  async function recordCuts() {
    const { cluster, leader, follower, write, allHave } = await open(3, syncs)
    const cuts: { readonly call: string; readonly acknowledged: number; readonly disks: MemoryFileSystem[] }[] = []
    let acknowledged = 0
    for (const member of cluster.members) {
      // The leader's log is the slowest, so its followers commit entries that it has not synced.
      const syncMs = (path: string): number => (member === leader && path.startsWith('/data') ? 20 : 1)
      member.fileSystem.beforeSync = (path) => new Promise((resolve) => cluster.clock.setTimer(syncMs(path), resolve))
      member.fileSystem.beforeOperation = ({ operation, path }) => {
        const disks = cluster.members.map(({ fileSystem }) => fileSystem.fork())
        cuts.push({ call: `${operation} of ${path} at member ${member.id}`, acknowledged, disks })
      }
    }
    for (; acknowledged < 20; acknowledged++) {
      if (acknowledged === 2) {
        cluster.network.isolate(follower.id)
        await cluster.clock.advanceAsync(2000)
      }
      if (acknowledged === 18) {
        cluster.network.heal()
        await allHave(18)
      }
      await write(acknowledged, acknowledged + 1)
    }
    expect(follower.machine.restores).toBe(1)
    await cluster.close()
    return { cluster, cuts }
  }

  it('lose and repeat no write, whichever storage call they interrupt', { timeout: 240_000 }, async () => {
    const { cluster, cuts } = await recordCuts()
    expect(cuts.length).toBeGreaterThan(200)
    for (const [number, { call, acknowledged, disks }] of cuts.entries()) {
      const where = `cut ${number}, before the ${call}`
      for (const [at, disk] of disks.entries()) {
        disk.crash((number + at) % 2 === 0 ? 'lost' : 'torn', new SeededRandom(number))
        cluster.member(at + 1).fileSystem = disk
        await expect(cluster.restart(cluster.member(at + 1)), where).resolves.toBeUndefined()
      }
      await cluster.run(Promise.all(cluster.members.map(({ replica }) => replica.waitFor('caught-up'))))
      const count = cluster.member(1).machine.words.length
      expect(count, where).toBeGreaterThanOrEqual(acknowledged)
      for (const { machine } of cluster.members) expect(machine.words, where).toEqual(words(0, count))
      await cluster.close()
    }
  })
})

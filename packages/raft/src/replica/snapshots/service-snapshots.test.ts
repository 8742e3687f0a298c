import { expect, it } from 'vitest'
import { isInstalledName } from '../../log/snapshot-store.js'
import { TestReplicas } from '../replicas.test-support.js'
import { bytesOf } from '../word-list.test-support.js'

it('a service can watch the log size and take the snapshots itself', async () => {
  const limitBytes = 500
  const cluster = await TestReplicas.open(3, { snapshots: { maxLogBytes: -1, trailingEntries: 0 } })
  const leader = await cluster.leader()
  const lagging = cluster.member((leader.id % 3) + 1)
  const words: string[] = []
  const write = async (count: number): Promise<number> => {
    let largest = 0
    for (let left = count; left > 0; left--) {
      const word = String(words.length).padEnd(40, '.')
      words.push(word)
      await cluster.run(leader.replica.propose(bytesOf(word)))
      largest = Math.max(largest, leader.replica.logBytes)
    }
    return largest
  }
  await cluster.crash(lagging)
  await cluster.clock.advanceAsync(5000)
  expect(await write(50)).toBeGreaterThan(3 * limitBytes)
  expect(leader.replica.status().snapshotIndex).toBe(0)

  const snapshots: Promise<unknown>[] = []
  const watchers = cluster.alive.map(({ replica }) =>
    replica.on('commit', () => {
      if (replica.logBytes > limitBytes) snapshots.push(replica.takeSnapshot())
    }),
  )
  await write(5)
  expect(await write(50)).toBeLessThan(2 * limitBytes)
  for (const watcher of watchers) watcher[Symbol.dispose]()
  await cluster.run(Promise.all(snapshots))
  expect(leader.replica.status().firstIndex).toBeGreaterThan(80)

  // The leader restarts from its own snapshot, and the lagging member is sent one.
  await cluster.crash(leader)
  for (const member of [leader, lagging]) await cluster.restart(member)
  for (const { replica, machine } of cluster.members) {
    await cluster.run(replica.waitFor('caught-up'))
    expect(machine.words).toEqual(words)
    expect(replica.status().snapshotIndex).toBeGreaterThan(80)
  }
})

it('a peer gets the snapshot that has replaced a lost file at the same index, even if its bytes differ', async () => {
  const cluster = await TestReplicas.open(3, { snapshots: { maxLogBytes: -1, trailingEntries: 0 } })
  const leader = await cluster.leader()
  const lagging = cluster.member((leader.id % 3) + 1)
  await cluster.crash(lagging)
  const words = Array.from({ length: 20 }, (_, position) => `w${position}`)
  for (const word of words) await cluster.run(leader.replica.propose(bytesOf(word)))
  const lost = await cluster.run(leader.replica.takeSnapshot())
  await cluster.until(() => leader.replica.status().firstIndex > lost.index)

  // A state machine may encode one state in several ways, for example with the time in a header.
  const snapshot = leader.machine.snapshot.bind(leader.machine)
  leader.machine.snapshot = async function* () {
    yield* snapshot()
    yield bytesOf(' ')
  }
  const [name] = (await leader.fileSystem.list('/data')).filter(isInstalledName)
  expect(leader.storage.snapshots.markLost(`/data/${name}`)).toBe(true)
  const replacement = await cluster.run(leader.replica.takeSnapshot())
  expect(replacement.index).toBe(lost.index)
  expect(replacement.checksum).not.toBe(lost.checksum)

  await cluster.restart(lagging)
  await cluster.until(() => lagging.machine.words.length === words.length)
  expect(lagging.machine.words).toEqual(words)
  await cluster.close()
})

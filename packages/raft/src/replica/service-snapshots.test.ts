import { expect, it } from 'vitest'
import { TestReplicas } from './replicas.test-support.js'
import { bytesOf } from './word-list.test-support.js'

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

import { expect, it } from 'vitest'
import { TestReplicas } from './replicas.test-support.js'

it.each([
  [2, 'NO_SPACE'],
  [1, 'accepted'],
])('at cluster version %i, a write whose quorum reports a full disk is %s', async (maxClusterVersion, expected) => {
  const cluster = await TestReplicas.open(3, { maxClusterVersion })
  const disks = new Map(cluster.members.map((member) => [member, { isFull: false }]))
  for (const [member, disk] of disks) {
    await cluster.crash(member)
    await cluster.restart(member, { core: { disk } })
  }
  const leader = await cluster.leader()
  disks.delete(leader)
  const write = async (...full: boolean[]) => {
    for (const disk of disks.values()) disk.isFull = full.shift() ?? false
    await cluster.clock.advanceAsync(2000)
    return cluster.run(
      leader.replica.propose(Uint8Array.of(97)).then(
        () => 'accepted',
        ({ code }: { code: string }) => code,
      ),
    )
  }
  expect([await write(true, false), await write(true, true), await write(false, true)]).toEqual(['accepted', expected, 'accepted'])
  for (const [member, disk] of disks) if (!disk.isFull) await cluster.crash(member)
  expect(await write(false, true)).toBe(expected)
  await cluster.close()
})

it('a cluster of full members commits only the commands that its disks admit', async () => {
  const cluster = await TestReplicas.open(3)
  const disk = { isFull: false, admits: (command: Uint8Array) => command[0] === 100 }
  for (const member of cluster.members) {
    await cluster.crash(member)
    await cluster.restart(member, { core: { disk } })
  }
  const { replica } = await cluster.leader()
  disk.isFull = true
  await cluster.clock.advanceAsync(2000)
  const outcomes = await cluster.run(Promise.allSettled([97, 100].map((byte) => replica.propose(Uint8Array.of(byte)))))
  expect(outcomes).toMatchObject([{ reason: { code: 'NO_SPACE' } }, { status: 'fulfilled' }])
  await cluster.close()
})

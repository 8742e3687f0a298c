import { expect, it } from 'vitest'
import { surveyStore } from '../log/survey.js'
import { acceptRollback } from './accept-rollback.js'
import { RepairCluster } from './cluster.test-support.js'

/** Restores each member from a copy taken at a different time, with a leader change between copies. Member 3 has the newest copy. */
async function restored(seed: number): Promise<RepairCluster> {
  const cluster = new RepairCluster(3, seed)
  cluster.start()
  const restores = []
  for (const member of cluster.members) {
    await cluster.write(10)
    await cluster.clock.advanceAsync(3000)
    restores.push(member.copy())
    await cluster.clock.settled(Promise.resolve(cluster.leader?.transferLeadership()))
  }
  await cluster.stop()
  for (const restore of restores) restore()
  return cluster
}

it.each([1, 2])('members with older copies wait for the newest copy, and the cluster continues from it (seed %i)', async (seed) => {
  const cluster = await restored(seed)
  for (const { store } of cluster.members) await acceptRollback(store)
  cluster.start(cluster.members.slice(0, 2))
  await cluster.clock.advanceAsync(5000)
  expect(cluster.leader).toBeNull()
  cluster.three[2].start()
  await cluster.converge()
  // From now on a majority is enough.
  await cluster.three[2].stop()
  await cluster.write(1)
  await cluster.stop()
  for (const { store, repairs } of cluster.members) expect([(await surveyStore(store)).identity.repair, repairs]).toEqual([undefined, []])
})

it('a start from old copies fails and suggests --accept-rollback, which then works', async () => {
  const cluster = await restored(3)
  cluster.start()
  await cluster.clock.advanceAsync(20_000)
  expect(await cluster.clock.settled(cluster.three[0].stopped)).toMatchObject({
    code: 'CORRUPT',
    hint: expect.stringContaining('--accept-rollback'),
  })
  await cluster.stop()
  for (const { store } of cluster.members) await acceptRollback(store)
  cluster.start()
  await cluster.converge()
})

it('accepting the rollback of a single member does not hide that rollback from its peers', async () => {
  const cluster = new RepairCluster(3)
  const [member] = cluster.three
  cluster.start()
  await cluster.write(1)
  const restore = member.copy()
  await cluster.write(10)
  await member.stop()
  restore()
  await acceptRollback(member.store)
  member.start()
  await cluster.converge()
  expect(member.repairs).toEqual(['reset'])
})

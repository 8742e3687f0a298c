import { expect, it } from 'vitest'
import { TestReplicas } from '../replicas.test-support.js'

it('the leader hears why a follower is unfit', async () => {
  const cluster = await TestReplicas.open(3)
  const leader = await cluster.leader()
  const follower = cluster.members.find((member) => member !== leader)
  follower?.replica.reportUnfit('a test')
  await cluster.clock.advanceAsync(200)
  expect(leader.replica.status().peers.find(({ id }) => id === follower?.id)).toMatchObject({
    fitness: 'reluctant',
    health: 'reportedUnfit',
  })
  await cluster.close()
})

import { expect, it } from 'vitest'
import { TestReplicas } from '../replicas.test-support.js'

it.each([
  { maxClusterVersion: 8, report: { fitness: 'reluctant', health: 'reportedUnfit' } },
  { maxClusterVersion: 7, report: { fitness: 'unknown', health: 'unhealthy' } },
])('at version $maxClusterVersion, the leader hears of an unfit follower as $report.health', async ({ maxClusterVersion, report }) => {
  const cluster = await TestReplicas.open(3, { maxClusterVersion })
  const leader = await cluster.leader()
  const follower = cluster.members.find((member) => member !== leader)
  follower?.replica.reportUnfit('a test')
  await cluster.clock.advanceAsync(200)
  expect(leader.replica.status().peers.find(({ id }) => id === follower?.id)).toMatchObject(report)
  await cluster.close()
})

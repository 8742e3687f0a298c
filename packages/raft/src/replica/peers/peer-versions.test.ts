import { describe, expect, it } from 'vitest'
import { TestReplicas } from '../replicas.test-support.js'

async function withStoppedFollower() {
  const cluster = await TestReplicas.open(3)
  const { replica: leader } = await cluster.leader()
  const follower = cluster.member((leader.id % 3) + 1)
  expect(leader.supportedClusterVersion()).toBe(7)
  await cluster.crash(follower)
  return { cluster, leader, follower }
}

describe('cluster versions', () => {
  it("forgets a stopped member's version, and sees the lower version after its downgrade", async () => {
    const { cluster, leader, follower } = await withStoppedFollower()
    expect([leader.peerVersion(follower.id), leader.supportedClusterVersion()]).toEqual([null, null])
    await cluster.restart(follower, { maxClusterVersion: 1 })
    await cluster.run(follower.replica.waitFor('caught-up'))
    expect([leader.peerVersion(follower.id), leader.supportedClusterVersion()]).toEqual([1, 1])
  })

  it('supportedClusterVersion is null while a connected member is silent', async () => {
    const { cluster, leader, follower } = await withStoppedFollower()
    await cluster.restart(follower)
    cluster.network.addFilter(({ from }) => from !== follower.id)
    await cluster.clock.advanceAsync(3000)
    expect([leader.peerVersion(follower.id), leader.supportedClusterVersion()]).toEqual([7, null])
  })

  it('excludes a member below the minimum version, which never decreases', async () => {
    const { cluster, follower } = await withStoppedFollower()
    for (const version of [2, 1]) for (const { replica } of cluster.alive) replica.setMinClusterVersion(version)
    await cluster.restart(follower, { maxClusterVersion: 1 })
    await cluster.clock.advanceAsync(3000)
    expect(follower.replica.leaderId).toBeNull()
    expect(() => follower.replica.setMinClusterVersion(2)).toThrow(/at most version 1/)
  })

  it.each([0, 1.5, 8])('refuses maxClusterVersion %d', async (maxClusterVersion) => {
    await expect(TestReplicas.open(1, { maxClusterVersion })).rejects.toMatchObject({ code: 'CONFIG' })
  })
})

import { describe, expect, it } from 'vitest'
import { LATEST_VERSION } from '../../base/version-rules.js'
import { TestReplicas } from '../replicas.test-support.js'

async function withStoppedFollower() {
  const cluster = await TestReplicas.open(3)
  const { replica: leader } = await cluster.leader()
  const follower = cluster.member((leader.id % 3) + 1)
  expect(leader.supportedClusterVersion()).toBe(LATEST_VERSION)
  await cluster.crash(follower)
  return { cluster, leader, follower }
}

describe('cluster versions', () => {
  it("forgets a stopped member's version, and sees the lower version after its downgrade", async () => {
    const { cluster, leader, follower } = await withStoppedFollower()
    expect([leader.peerVersion(follower.id), leader.supportedClusterVersion()]).toEqual([null, null])
    await cluster.restart(follower, { maxClusterVersion: 8 })
    await cluster.run(follower.replica.waitFor('caught-up'))
    expect([leader.peerVersion(follower.id), leader.supportedClusterVersion()]).toEqual([8, 8])
  })

  it('supportedClusterVersion is null while a connected member is silent', async () => {
    const { cluster, leader, follower } = await withStoppedFollower()
    await cluster.restart(follower)
    cluster.network.addFilter(({ from }) => from !== follower.id)
    await cluster.clock.advanceAsync(3000)
    expect([leader.peerVersion(follower.id), leader.supportedClusterVersion()]).toEqual([LATEST_VERSION, null])
  })

  it('excludes a member below the minimum version, which never decreases', async () => {
    const { cluster, follower } = await withStoppedFollower()
    for (const version of [9, 8]) for (const { replica } of cluster.alive) replica.setMinClusterVersion(version)
    await cluster.restart(follower, { maxClusterVersion: 8 })
    await cluster.clock.advanceAsync(3000)
    expect(follower.replica.leaderId).toBeNull()
    expect(() => follower.replica.setMinClusterVersion(9)).toThrow(/at most version 8/)
  })

  it.each([7, 8.5, LATEST_VERSION + 1])('refuses maxClusterVersion %d', async (maxClusterVersion) => {
    await expect(TestReplicas.open(1, { maxClusterVersion })).rejects.toMatchObject({ code: 'CONFIG' })
  })
})

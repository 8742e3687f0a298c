import { asMemberId, ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import { holdSyncs } from 'virtual-cluster'
import { ServiceCluster } from '../service-cluster.test-support.js'
import { countedClient } from '../counted-client.test-support.js'
import { LagWatch } from './lag-watch.js'

/** Watches a key on a member with this role. `write` puts the key through the leader, and returns the longest event delay. */
async function watchingAt(role: 'leader' | 'follower') {
  const cluster = await ServiceCluster.start()
  const member = cluster.withRole(role)
  const { clock } = cluster
  const writer = countedClient(cluster, cluster.withRole('leader')).client
  const delays: number[] = []
  const watch = async () => {
    for await (const event of countedClient(cluster, member).client.watch('k'))
      if (event.type === 'put') delays.push(clock.now() - Number(event.entry.text()))
  }
  void watch()
  await clock.advanceAsync(100)
  const write = async (count: number, pauseMs: number) => {
    for (let at = 0; at < count; at++) {
      await cluster.run(writer.put('k', String(clock.now())))
      await clock.advanceAsync(pauseMs)
    }
    await clock.until(() => delays.length === count, 7000)
    return Math.max(...delays)
  }
  return { cluster, member, writer, write }
}

it.each([
  ['follower', 0],
  ['follower', 200],
  ['leader', 200],
] as const)('moves a watch off a %s whose disk hangs, with writes every %i ms', async (role, pauseMs) => {
  const { cluster, member, writer, write } = await watchingAt(role)
  const unhealthy = async () => (await cluster.run(writer.admin.members())).members.filter(({ healthy }) => !healthy)
  const release = holdSyncs(member)
  expect(await write(90, pauseMs)).toBeLessThan(4000)
  expect(member.service.readiness).toEqual({ ready: false, reason: expect.stringContaining('the disk is stalled') })
  expect(await unhealthy()).toMatchObject([{ id: member.replica.id, stalled: true }])
  const renewal = member.service.store.execute({ type: 'leaseKeepAlive', stamp: null, lease: 1n }, cluster.deadline)
  await expect(renewal).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  release()
  await cluster.clock.advanceAsync(2000)
  expect([member.service.readiness.ready, await unhealthy()]).toEqual([true, []])
})

it('moves a watch off a follower that gets heartbeats but no entries', async () => {
  const { cluster, member, write } = await watchingAt('follower')
  cluster.network.addFilter(({ to, lane }) => to !== member.replica.id || lane === 'control')
  expect(await write(3, 100)).toBeLessThan(6200)
})

it.each([
  [250, 2],
  [10_000, 0],
])('scales the lag limit with the election timeout (%i ms: a 6 s lag is reported %i times)', async (electionTimeoutMs, expected) => {
  const clock = new ManualClock()
  let reports = 0
  const watch = new LagWatch({ id: asMemberId(1), leaderId: asMemberId(2), ageMs: 6000 }, clock, electionTimeoutMs)
  const unsubscribe = watch.subscribe(() => reports++)
  await clock.advanceAsync(3500)
  unsubscribe()
  expect([reports, clock.pending]).toEqual([expected, 0])
})

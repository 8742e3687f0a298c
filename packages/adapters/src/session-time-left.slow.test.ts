/** A session's renewal depends on the time that its member says is left. */
import { MAX_CLUSTER_VERSION } from '@balsa/machine/internal'
import type { SessionData } from 'express-session'
import { expect, it, onTestFinished, vi } from 'vitest'
import { ServiceCluster } from '../../service/src/service-cluster.test-support.js'
import { ExpressSessionStore } from './express-session.js'

const TTL_MS = 600_000

async function start(kind: 'storeOn' | 'cachingStoreOn') {
  const cluster = await ServiceCluster.start(Array<number>(3).fill(MAX_CLUSTER_VERSION), [0, 0, 0])
  const now = vi.spyOn(performance, 'now').mockImplementation(() => cluster.clock.now())
  onTestFinished(() => now.mockRestore())
  const follower = cluster.withRole('follower')
  const [store, atLeader] = [cluster[kind](follower), cluster.storeOn(cluster.withRole('leader'))]
  const sessions = new ExpressSessionStore(store, { ttlMs: TTL_MS })
  const logIn = () => cluster.run(new ExpressSessionStore(atLeader, { ttlMs: TTL_MS }).set('id', { cookie: {} } as SessionData))
  const visit = () => cluster.run(sessions.get('id').then((session) => sessions.touch('id', session as SessionData)))
  await logIn()
  await visit()
  return { cluster, follower, store, logIn, visit, stored: () => cluster.run(atLeader.getWithTtl('sessions/id')) }
}

it('renews a session by the time left that a batched get reports', async () => {
  const { cluster, store, visit } = await start('cachingStoreOn')
  const [leaseInfo, transaction] = [vi.spyOn(store, 'leaseInfo'), vi.spyOn(store, 'transaction')]
  const renewals = []
  for (let request = 0; request < 6; request++) {
    await cluster.clock.advanceAsync(300)
    await visit()
    renewals.push(transaction.mock.calls.length)
  }
  expect(renewals).toEqual([0, 0, 1, 1, 1, 2])
  expect(leaseInfo).not.toHaveBeenCalled()
})

it.each(['storeOn', 'cachingStoreOn'] as const)('renews a session at a member that has applied its write late: %s', async (kind) => {
  const { cluster, follower, logIn, visit, stored } = await start(kind)
  cluster.network.isolate(follower.replica.id)
  await logIn()
  await cluster.clock.advanceAsync(15_000)
  cluster.network.heal()
  await visit()
  expect((await stored())?.remainingMs).toBeGreaterThanOrEqual(TTL_MS)
  const { lastIndex } = follower.replica.status()
  await visit()
  expect(follower.replica.status().lastIndex).toBe(lastIndex)
})

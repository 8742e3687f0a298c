import { Replica } from '@balsa/raft'
import { expect, it, onTestFinished, vi } from 'vitest'
import { MemberCluster } from './member-cluster.test-support.js'

// cluster.test.ts in @balsa/raft checks, in virtual time, that a replica respects the snapshot rate limit.
it('passes the configured snapshot rate to its replica', async () => {
  const open = vi.spyOn(Replica, 'open')
  onTestFinished(() => open.mockRestore())
  const cluster = await MemberCluster.start(1, { snapshotBytesPerSecond: 3_000_000 })
  await cluster.close()
  expect(open.mock.calls.map(([{ limits }]) => limits?.snapshotBytesPerSecond)).toEqual([3_000_000])
})

import { Replica } from '@balsa/raft'
import { expect, it, onTestFinished, vi } from 'vitest'
import { MemberCluster } from './member-cluster.test-support.js'

// That a replica keeps its rate is shown in virtual time, by cluster.test.ts of @balsa/raft.
it('hands its replica the rate at which the operator allows states to be sent', async () => {
  const open = vi.spyOn(Replica, 'open')
  onTestFinished(() => open.mockRestore())
  const cluster = await MemberCluster.start(1, { snapshotBytesPerSecond: 3_000_000 })
  await cluster.close()
  expect(open.mock.calls.map(([{ limits }]) => limits?.snapshotBytesPerSecond)).toEqual([3_000_000])
})

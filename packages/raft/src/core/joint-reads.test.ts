import { expect, it } from 'vitest'
import { asMemberId } from '../base/types.js'
import { TestCluster } from '../testing/core/test-cluster.test-support.js'

it('a read in a joint configuration is not confirmed by a majority of only the new voters', () => {
  const cluster = new TestCluster(3, { preVote: false, checkQuorum: false })
  cluster.elect(1)
  const withoutLeader = ({ from, to }: { readonly from: number; readonly to: number }): boolean => from !== 1 && to !== 1
  // Member 1 alone is a majority of the new voters. The other two never get the change, and go on without it.
  cluster.step(1, { type: 'change', ref: 1, changes: [2, 3].map((id) => ({ type: 'remove', id: asMemberId(id) })), force: true })
  cluster.settle(withoutLeader)
  expect(cluster.core(1).configuration).toMatchObject({ voters: [1], votersOutgoing: [1, 2, 3] })
  cluster.campaign(2)
  cluster.settle(withoutLeader)
  cluster.propose(2, 'newer')
  cluster.settle(withoutLeader)
  expect(cluster.member(2).committed).toBeGreaterThan(cluster.member(1).committed)

  cluster.step(1, { type: 'read', ref: 2 })
  cluster.settle(withoutLeader)
  expect([cluster.core(1).role, cluster.member(1).reads]).toEqual(['leader', []])
  cluster.advance(100)
  cluster.settle()
  expect(cluster.member(1).reads).toMatchObject([{ ref: 2, refused: 'NOT_LEADER' }])
})

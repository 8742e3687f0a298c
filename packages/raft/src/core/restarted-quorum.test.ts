import { expect, it } from 'vitest'
import { asMemberId } from '../base/types.js'
import { TestCluster } from '../testing/core/test-cluster.test-support.js'

it('a restarted leader commits with a majority of the newest configuration, although it does not know that it is committed', () => {
  const cluster = new TestCluster(5, { preVote: false, checkQuorum: false })
  cluster.elect(1)
  cluster.step(1, { type: 'change', ref: 1, changes: [4, 5].map((id) => ({ type: 'remove', id: asMemberId(id) })), force: true })
  cluster.settle()
  for (const id of [1, 2]) {
    cluster.crash(id)
    cluster.restart(id)
  }
  expect(cluster.core(1)).toMatchObject({ commitIndex: 0, configuration: { voters: [1, 2, 3], votersOutgoing: [] } })

  cluster.campaign(1)
  cluster.settle(({ from, to }) => from <= 2 && to <= 2)
  expect(cluster.core(1)).toMatchObject({ role: 'leader', commitIndex: cluster.core(1).lastIndex })
})

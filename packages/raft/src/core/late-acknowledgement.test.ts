import { expect, it } from 'vitest'
import { ackFrom, IsolatedCore, refusalFrom } from '../testing/core/isolated-core.test-support.js'

it('a delayed acknowledgement does not end a probe', () => {
  const node = new IsolatedCore().lead()
  node.propose('a')
  node.receive(ackFrom(2, 1, 2))
  node.propose('b', 'c')
  node.receive(refusalFrom(2, 1, 4, { from: 3, last: 2 }))
  node.outbox()
  node.receive(ackFrom(2, 1, 1))
  expect(node.outbox()).toEqual([])
  expect(node.core.peers()[0]?.state).toBe('probe')
})

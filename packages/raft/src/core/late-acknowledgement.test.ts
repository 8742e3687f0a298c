import { expect, it } from 'vitest'
import { ackFrom, LoneCore, refusalFrom } from './lone-core.test-support.js'

it('a delayed acknowledgement does not end a probe', () => {
  const lone = new LoneCore().lead()
  lone.propose('a')
  lone.receive(ackFrom(2, 1, 2))
  lone.propose('b', 'c')
  lone.receive(refusalFrom(2, 1, 4, { from: 3, last: 2 }))
  lone.outbox()
  lone.receive(ackFrom(2, 1, 1))
  expect(lone.outbox()).toEqual([])
  expect(lone.core.peers()[0]?.state).toBe('probe')
})

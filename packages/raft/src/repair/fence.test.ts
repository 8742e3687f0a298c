import { describe, expect, it } from 'vitest'
import { RaftCore } from '../core/core.js'
import { ackFrom, appendFrom, heartbeatFrom, IsolatedCore, voteRequest } from '../testing/core/isolated-core.test-support.js'
import { FIRST_UNCOUNTED_REQUEST, type Message } from '../core/messages.js'
import { asIndex, asMemberId, asTerm } from '../base/types.js'
import { Fence } from './fence.js'

const SELF = asMemberId(1)
const NONCE = FIRST_UNCOUNTED_REQUEST + 77
const answer = (term: number, request = NONCE, index: number | 'NOT_LEADER' = 9): Message => ({
  type: 'readIndexResponse',
  from: asMemberId(2),
  to: SELF,
  term: asTerm(term),
  request,
  index: typeof index === 'number' ? asIndex(index) : index,
})

describe('Fence', () => {
  it('a fence completes only after ReadIndex has confirmed a leader, and then a leader of a later term', () => {
    const fence = new Fence(SELF, NONCE)
    expect(fence.next(true)).toBeNull()
    fence.receive(heartbeatFrom(2, 4))
    fence.receive(answer(3, NONCE + 1))
    fence.receive(answer(4, NONCE, 'NOT_LEADER'))
    expect(fence.next(true)).toMatchObject({ type: 'readIndexRequest', term: 4 })
    fence.receive(answer(4))
    fence.receive(answer(4))
    expect(fence.next(false)).toBeNull()
    expect(fence.next(true)).toMatchObject({ type: 'heartbeatResponse', term: 5 })
    fence.receive(heartbeatFrom(2, 6))
    expect(fence.result).toBeNull()
    expect(fence.next(true)).toMatchObject({ type: 'readIndexRequest', term: 6 })
    fence.receive(answer(6))
    expect(fence.result).toEqual({ term: 6, leader: 2 })
  })
})

it('a leader campaigns immediately when a member under repair forces a new term', () => {
  const node = new IsolatedCore().lead()
  const fence = new Fence(asMemberId(3), NONCE)
  fence.receive(heartbeatFrom(1, 1))
  fence.receive(answer(1))
  node.receive(fence.next(true) as Message)
  expect([node.core.role, node.core.term]).toEqual(['preCandidate', 2])
})

it('the leader does not count a member under repair toward the ReadIndex quorum', () => {
  const node = new IsolatedCore().lead()
  node.receive(ackFrom(2, 1, 1))
  node.outbox()
  const fence = new Fence(asMemberId(3), 77)
  fence.receive(heartbeatFrom(1, 1))
  node.receive(fence.next(true) as Message)
  expect(node.outbox().map(({ type }) => type)).toEqual(['heartbeat', 'heartbeat'])
})

describe('a member with a vote floor', () => {
  function afterReset(): IsolatedCore {
    const node = new IsolatedCore({ term: 6, votedFor: 2 })
    node.core = new RaftCore({ id: SELF, random: { next: () => 0 } }, { ...node.disk.recover(), voteFloor: asTerm(6) }, 0)
    return node
  }

  it.each([
    [5, false],
    [6, true],
  ])('after a reset in term 6, a candidate whose log ends in term %i gets the vote: %s', (term, granted) => {
    const node = afterReset()
    node.receive(voteRequest(3, 7, { last: [100, term] }))
    expect(node.last('requestVoteResponse').granted).toBe(granted)
  })

  it.each([
    [5, 'follower'],
    [6, 'preCandidate'],
  ])('after a reset in term 6, a member whose log ends in term %i is a %s after an election timeout', (term, role) => {
    const node = afterReset()
    node.receive(appendFrom(2, 6, { terms: [term] }))
    node.tick(10_000)
    expect(node.core.role).toBe(role)
  })
})

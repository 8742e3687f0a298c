/** A broken connection to the leader triggers an early pre-vote, which does not disturb a live leader. */
import { describe, expect, it } from 'vitest'
import { asMemberId } from '../base/types.js'
import { heartbeatFrom, IsolatedCore, voteRequest } from '../testing/core/isolated-core.test-support.js'
import { configurationOf, TestCluster } from '../testing/core/test-cluster.test-support.js'

const lost = (peer: number) => ({ type: 'peerLost', peer: asMemberId(peer) }) as const
const leases = { leaseReads: { maxClockDrift: 0.25 } }

describe('a lost connection to the leader', () => {
  it('a new leader is elected within three heartbeats if both followers lose the connection', () => {
    const cluster = new TestCluster(3)
    cluster.elect(1)
    cluster.advance(50)
    cluster.settle()
    cluster.crash(1)
    for (const id of [2, 3]) cluster.step(id, lost(1))
    for (let ms = 0; ms < 150; ms++) {
      cluster.advance(1)
      cluster.settle()
    }
    expect([2, 3].map((id) => cluster.core(id).role).sort()).toEqual(['follower', 'leader'])
    expect(cluster.core(2).term).toBe(2)
  })

  it.each([2, 3])('member %i is elected within one heartbeat if it is the next preferred leader', (next) => {
    const cluster = new TestCluster(3)
    cluster.elect(1)
    for (const id of [1, 2, 3]) cluster.core(id).preferLeaders([1, next, 5 - next].map(asMemberId))
    cluster.advance(50)
    cluster.settle()
    cluster.crash(1)
    for (const id of [2, 3]) cluster.step(id, lost(1))
    for (let ms = 0; ms < 50; ms++) {
      cluster.advance(1)
      cluster.settle()
    }
    expect(cluster.core(next).role).toBe('leader')
  })

  it.each([2, 3])('member %i wins the next term if it is preferred, and the two pre-votes cross', (next) => {
    const cluster = new TestCluster(3)
    cluster.elect(1)
    for (const id of [1, 2, 3]) cluster.core(id).preferLeaders([1, next, 5 - next].map(asMemberId))
    cluster.advance(50)
    cluster.settle()
    cluster.crash(1)
    for (const id of [2, 3]) cluster.step(id, lost(1))
    cluster.advance(100)
    expect([2, 3].map((id) => cluster.core(id).role)).toEqual(['preCandidate', 'preCandidate'])
    cluster.settle()
    expect({ role: cluster.core(next).role, term: cluster.core(next).term }).toEqual({ role: 'leader', term: 2 })
  })

  it('the leader and term stay the same if only one follower loses the connection', () => {
    const cluster = new TestCluster(3)
    cluster.elect(1)
    for (let round = 0; round < 20; round++) {
      cluster.step(2, lost(1))
      // Blocks the leader's messages for long enough that member 2 starts a pre-vote.
      for (let ms = 0; ms < 120; ms += 10) {
        cluster.advance(10)
        cluster.settle(({ from, to }) => from !== 1 || to !== 2)
      }
      cluster.advance(50)
      cluster.settle()
    }
    expect([1, 2, 3].map((id) => [cluster.core(id).role, cluster.core(id).term])).toEqual([
      ['leader', 1],
      ['follower', 1],
      ['follower', 1],
    ])
    expect(cluster.member(2).events.some((event) => event.type === 'role' && event.role === 'preCandidate')).toBe(true)
    expect(cluster.core(2).leaderId).toBe(1)
  })

  it('a heartbeat cancels the early pre-vote after a lost connection', () => {
    const node = new IsolatedCore({ term: 1 })
    node.receive(heartbeatFrom(2, 1))
    node.step(lost(2))
    node.nowMs += 5
    node.receive(heartbeatFrom(2, 1))
    node.outbox()
    node.tick(240)
    expect(node.sentTypes()).toEqual([])
    node.receive(voteRequest(3, 2))
    expect(node.sentTypes(), 'its promise holds again').toEqual([])
  })

  it('with leases, a follower that loses the connection neither votes nor campaigns until the lease expires', () => {
    const node = new IsolatedCore({ term: 1, ...leases })
    node.nowMs = 300
    node.receive(heartbeatFrom(2, 1))
    node.step(lost(2))
    node.outbox()
    node.tick(249)
    node.receive(voteRequest(3, 2))
    expect(node.sentTypes()).toEqual([])
    node.tick(1 + 100)
    expect(node.sentTypes()).toEqual(['requestVote', 'requestVote'])
  })

  it.each([{ preVote: false }, { checkQuorum: false }])('with %j, a follower ignores a disconnect', (options) => {
    const node = new IsolatedCore({ term: 1, ...options })
    node.receive(heartbeatFrom(2, 1))
    node.step(lost(2))
    node.outbox()
    node.tick(240)
    expect(node.sentTypes()).toEqual([])
  })

  it('a lost connection to another follower triggers no pre-vote', () => {
    const node = new IsolatedCore({ term: 1 })
    node.receive(heartbeatFrom(2, 1))
    node.step(lost(3))
    node.outbox()
    node.tick(240)
    expect(node.sentTypes()).toEqual([])
  })
})

describe('after a pre-vote request from a member that lacks entries', () => {
  /** Returns a follower of member 2 with two entries, whose election timeout is 375 ms away. */
  const follower = (options = {}): IsolatedCore => {
    const node = new IsolatedCore({ log: [1, 1], heartbeatIntervalMs: 50, ...options })
    node.receive(heartbeatFrom(2, 1))
    node.outbox()
    return node
  }
  const lacking = voteRequest(3, 2, { preVote: true, last: [1, 1] })

  it("a follower campaigns within a heartbeat interval after it refuses an outdated candidate's pre-vote", () => {
    const node = follower()
    node.nowMs += 260
    node.receive(lacking)
    expect(node.last('requestVoteResponse').granted).toBe(false)
    expect(node.core.deadlineMs() - node.nowMs).toBe(25)
    node.tick(25)
    expect(node.core.role).toBe('preCandidate')
  })

  it.each([{}, { checkQuorum: false }])('a member that still hears its leader does not campaign early (%j)', (options) => {
    const node = follower(options)
    node.nowMs += 240
    node.receive(lacking)
    expect(node.core.deadlineMs()).toBe(375)
  })

  it('a follower does not campaign early after a pre-vote request from an up-to-date candidate', () => {
    const node = follower()
    node.nowMs += 260
    node.receive(voteRequest(3, 2, { preVote: true, last: [2, 1] }))
    expect(node.last('requestVoteResponse').granted).toBe(true)
    expect(node.core.deadlineMs()).toBe(375)
  })
})

describe('a member that never campaigns', () => {
  const four = configurationOf([1, 2, 3, 4])
  const ids = [2, 3, 4].map(asMemberId)

  it.each([
    ['a learner', { ...four, voters: ids, learners: [asMemberId(1)] }],
    ['a witness', { ...four, witnesses: [asMemberId(1)] }],
  ])('%s forgets a silent leader, and requests no votes', (_who, configuration) => {
    const node = new IsolatedCore({ term: 1, configuration, electionTimeoutMs: 250 })
    node.receive(heartbeatFrom(2, 1))
    node.outbox()
    node.tick(249)
    expect(node.core.leaderId).toBe(2)
    node.tick(251)
    expect(node.core.leaderId).toBe(null)
    expect(node.core.deadlineMs(), 'there is nothing more to wait for').toBe(Infinity)
    expect(node.sentTypes()).toEqual([])
    node.receive(heartbeatFrom(2, 1))
    expect(node.core.leaderId).toBe(2)
  })
})

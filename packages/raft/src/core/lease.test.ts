import { describe, expect, it } from 'vitest'
import { asIndex, asMemberId, asTerm } from '../base/types.js'
import { ackFrom, heartbeatAnswer, heartbeatFrom, IsolatedCore, voteFrom, voteRequest } from '../testing/core/isolated-core.test-support.js'
import { configurationOf } from '../testing/core/test-cluster.test-support.js'

const leases = { leaseReads: { maxClockDrift: 0.25 }, commitNotifyMs: 0 }
/** The length of the lease: the election timeout of 250 ms, divided by 1 + maxClockDrift. */
const LEASE_MS = 200

let refs = 5000
const read = (node: IsolatedCore): number => {
  node.step({ type: 'read', ref: ++refs })
  return refs
}
const answered = (node: IsolatedCore, ref: number): boolean => node.reads.some((outcome) => outcome.ref === ref && 'index' in outcome)
const isLeased = (node: IsolatedCore): boolean => answered(node, read(node))

/** Returns a leader whose no-op is committed. */
function leader(options: ConstructorParameters<typeof IsolatedCore>[0] = leases): IsolatedCore {
  const node = new IsolatedCore(options).lead()
  node.receive(ackFrom(2, 1, 1))
  return node
}

const beat = (node: IsolatedCore, ms = 50): number => {
  node.outbox()
  node.tick(ms)
  return node.last('heartbeat').round
}

describe('lease reads (thesis, section 6.4.1)', () => {
  it('a lease read is answered immediately until the lease ends, counted from the start of the confirmed round', () => {
    const node = leader()
    expect(isLeased(node), 'nothing is confirmed yet').toBe(false)
    const round = beat(node)
    const began = node.nowMs
    node.nowMs += 150
    // The response is late, but the lease started when the heartbeat was sent.
    node.receive(heartbeatAnswer(2, 1, round))
    node.nowMs = began + LEASE_MS - 1
    expect(isLeased(node)).toBe(true)
    node.nowMs = began + LEASE_MS
    expect(isLeased(node)).toBe(false)
  })

  it('lease reads are off by default, and require check-quorum', () => {
    const node = leader({ commitNotifyMs: 0 })
    node.receive(heartbeatAnswer(2, 1, beat(node)))
    expect(isLeased(node)).toBe(false)
    const refused = expect.objectContaining({ code: 'CONFIG' })
    expect(() => new IsolatedCore({ ...leases, checkQuorum: false })).toThrowError(refused)
    expect(() => new IsolatedCore({ leaseReads: { maxClockDrift: -1 } })).toThrowError(refused)
  })

  it('lease reads begin only when the leader has committed an entry of its own term', () => {
    const node = new IsolatedCore(leases).lead()
    node.receive(heartbeatAnswer(2, 1, beat(node)))
    expect(isLeased(node)).toBe(false)
    node.receive(ackFrom(2, 1, 1))
    expect(isLeased(node)).toBe(true)
  })

  it('lease reads stop during a transfer, and resume only with a round that began after the transfer failed', () => {
    const node = leader()
    const early = beat(node)
    node.receive(heartbeatAnswer(2, 1, early))
    node.receive(heartbeatAnswer(3, 1, early))
    expect(isLeased(node)).toBe(true)
    node.step({ type: 'transfer', ref: 1, target: asMemberId(2) })
    const { untilRound } = node.last('timeoutNow')
    expect(isLeased(node)).toBe(false)
    const during = beat(node)
    node.receive(heartbeatAnswer(2, 1, during))
    node.receive(heartbeatAnswer(3, 1, during))
    for (let i = 0; i < 5; i++) {
      beat(node)
      // Responses to heartbeats sent during the transfer.
      for (const peer of [2, 3]) node.receive(heartbeatAnswer(peer, 1, during))
    }
    expect(node.transfers).toMatchObject([{ refused: 'TRANSFER_FAILED' }])
    const after = beat(node)
    expect(after).toBeGreaterThan(untilRound)
    node.receive(heartbeatAnswer(3, 1, during + 1))
    expect(isLeased(node)).toBe(false)
    node.receive(heartbeatAnswer(3, 1, after))
    expect(isLeased(node)).toBe(true)
  })

  it('a lease needs a majority of both halves of a joint configuration', () => {
    const configuration = {
      ...configurationOf([1, 2, 3, 4, 5]),
      voters: [1, 4, 5].map(asMemberId),
      votersOutgoing: [1, 2, 3].map(asMemberId),
    }
    const node = leader({ ...leases, configuration })
    node.receive(ackFrom(4, 1, 1))
    const round = beat(node)
    node.receive(heartbeatAnswer(2, 1, round))
    expect(isLeased(node)).toBe(false)
    node.receive(heartbeatAnswer(4, 1, round))
    expect(isLeased(node)).toBe(true)
  })
})

describe('a ReadIndex request from a follower', () => {
  it("a leader answers a follower's ReadIndex request from its lease, and refuses it with OVERLOADED if too many reads wait", () => {
    const readRequest = (request: number) =>
      ({ type: 'readIndexRequest', from: asMemberId(4), to: asMemberId(1), term: asTerm(1), request }) as const
    // The requests come from a learner, because a voter's request would itself confirm the leadership.
    const node = leader({ ...leases, maxPendingReads: 1, configuration: configurationOf([1, 2, 3], [4]) })
    node.receive(readRequest(1))
    node.receive(readRequest(2))
    expect(node.last('readIndexResponse')).toMatchObject({ request: 2, index: 'OVERLOADED' })
    node.receive(heartbeatAnswer(3, 1, beat(node)))
    node.receive(readRequest(3))
    expect(node.last('readIndexResponse')).toMatchObject({ request: 3, index: 1 })
    const follower = new IsolatedCore()
    follower.receive(heartbeatFrom(2, 1))
    const ref = read(follower)
    const { request } = follower.last('readIndexRequest')
    follower.receive({ type: 'readIndexResponse', from: asMemberId(2), to: asMemberId(1), term: asTerm(1), request, index: 'OVERLOADED' })
    expect(follower.reads).toMatchObject([{ ref, refused: 'OVERLOADED', leaderId: 2 }])
  })

  it('a follower with too many unconfirmed reads refuses with UNAVAILABLE, so that clients try another member', () => {
    const follower = new IsolatedCore({ maxPendingReads: 1 })
    follower.receive(heartbeatFrom(2, 1))
    read(follower)
    const ref = read(follower)
    expect(follower.reads).toMatchObject([{ ref, refused: 'UNAVAILABLE' }])
  })
})

describe('concurrent reads', () => {
  it('concurrent reads share one heartbeat round, and never wait for a disk', () => {
    const node = leader({ commitNotifyMs: 0 })
    node.outbox()
    node.diskHeld = true
    node.propose('waits for the disk')
    node.outbox()
    const first = read(node)
    const { round } = node.last('heartbeat')
    for (let i = 0; i < 1000; i++) read(node)
    expect(node.outbox().filter((message) => message.type === 'heartbeat')).toHaveLength(2)
    node.receive(heartbeatAnswer(2, 1, round))
    expect(answered(node, first)).toBe(true)
    // The 1,000 reads that arrived meanwhile share the next round.
    expect(node.outbox().filter((message) => message.type === 'heartbeat')).toHaveLength(2)
    node.receive(heartbeatAnswer(2, 1, round + 1))
    expect(node.reads.filter((outcome) => 'index' in outcome)).toHaveLength(1001)
  })
})

describe('the voting rules that make leases safe', () => {
  it('with leases, a restarted member grants no vote for an election timeout', () => {
    for (const [options, granted] of [
      [leases, false],
      [{}, true],
    ] as const) {
      const node = new IsolatedCore(options)
      node.receive(voteRequest(3, 1, { preVote: true }))
      node.receive(voteRequest(3, 1))
      expect(node.outbox().some((message) => message.type === 'requestVoteResponse' && message.granted)).toBe(granted)
    }
    const later = new IsolatedCore(leases)
    later.nowMs = 250
    later.receive(voteRequest(3, 1))
    expect(later.last('requestVoteResponse').granted).toBe(true)
  })

  it('a promise not to vote survives a change of term', () => {
    const node = new IsolatedCore()
    node.receive(heartbeatFrom(2, 1))
    // A delayed rejection from term 5 moves this member to that term.
    node.receive(voteFrom(3, 5, { granted: false, preVote: true }))
    expect(node.core.term).toBe(5)
    node.outbox()
    node.receive(voteRequest(3, 5))
    expect(node.last('requestVoteResponse').granted).toBe(false)
    node.nowMs += 250
    node.receive(voteRequest(3, 5))
    expect(node.last('requestVoteResponse').granted).toBe(true)
  })

  it('the target and the voters ignore an abandoned transfer', () => {
    const node = new IsolatedCore()
    node.receive(heartbeatFrom(2, 1, 0, 20))
    node.receive({ type: 'timeoutNow', from: asMemberId(2), to: asMemberId(1), term: asTerm(1), untilRound: 19 })
    expect(node.core.role).toBe('follower')
    node.outbox()
    node.receive(voteRequest(3, 2, { transfer: 19 }))
    expect(node.outbox()).toEqual([])
    node.receive(voteRequest(3, 2, { transfer: 20 }))
    expect(node.last('requestVoteResponse').granted).toBe(true)
    const restarted = new IsolatedCore(leases)
    restarted.receive(voteRequest(3, 2, { transfer: 20 }))
    expect(restarted.outbox()).toEqual([])
  })
})

describe('the age of a leader’s state', () => {
  it("a leader's state counts as current as of the start of its newest confirmed round", () => {
    const node = leader({ commitNotifyMs: 0 })
    expect(node.core.freshAsOfMs(asIndex(1), node.nowMs)).toBe(-Infinity)
    const round = beat(node)
    const began = node.nowMs
    node.nowMs += 20
    node.receive(heartbeatAnswer(3, 1, round))
    expect(node.core.freshAsOfMs(asIndex(1), node.nowMs)).toBe(began)
    expect(node.core.freshAsOfMs(asIndex(0), node.nowMs)).toBe(-Infinity)
  })

  it('a follower gets a freshness proof only for a timestamp that it sent before the round began', () => {
    const node = leader({ commitNotifyMs: 0 })
    node.receive(heartbeatAnswer(2, 1, beat(node), 77))
    expect(node.last('heartbeat').fresh).toBeNull()
    const round = beat(node)
    // A later timestamp proves nothing, because it may postdate the round.
    node.receive(heartbeatAnswer(2, 1, round, 78))
    beat(node)
    const reported = node.sent.filter((message) => message.type === 'heartbeat' && message.to === 2)
    expect(reported).toMatchObject([{ fresh: { stamp: 77, index: 1 } }])
  })
})

describe('reads without a round', () => {
  const mayRead = (node: IsolatedCore, ...applied: number[]): boolean[] => applied.map((index) => node.core.mayReadAtOnce(asIndex(index)))

  it('a single node must have applied all earlier terms, but not the entries of its own', () => {
    const node = new IsolatedCore({ configuration: configurationOf([1]), log: [1, 1] }).lead()
    node.propose('a')
    expect([node.core.commitIndex, mayRead(node, 1, 2, 3, 4)]).toEqual([4, [false, false, true, true]])
  })

  it('a sole voter must have applied all that a learner may have, even after that has left', () => {
    const node = new IsolatedCore({ configuration: configurationOf([1], [2]) }).lead()
    node.propose('a')
    expect(mayRead(node, 1, 2)).toEqual([false, true])
    node.step({ type: 'change', ref: 1, changes: [{ type: 'remove', id: asMemberId(2) }], force: false })
    expect([node.core.peers(), mayRead(node, 1, node.core.commitIndex)]).toEqual([[], [false, true]])
  })
})

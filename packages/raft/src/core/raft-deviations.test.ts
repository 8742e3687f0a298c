/** One test for each section of docs/raft-deviations.md that concerns the core. */
import { describe, expect, it } from 'vitest'
import { asIndex, asMemberId, asTerm } from '../base/types.js'
import { appendFrom, command, heartbeatFrom, IsolatedCore, snapshotOf } from '../testing/core/isolated-core.test-support.js'
import type { AppendEntries, AppendEntriesResponse, Message } from './messages.js'
import { TestCluster } from '../testing/core/test-cluster.test-support.js'

const appendsTo = (cluster: TestCluster, to: number): readonly AppendEntries[] =>
  cluster.queue.filter((message): message is AppendEntries => message.type === 'appendEntries' && message.to === to)

const exceptTo = (id: number) => (message: Message) => message.to !== id

const proposeMany = (cluster: TestCluster, id: number, count: number): void => {
  for (let i = 0; i < count; i++) cluster.propose(id, `${i}`)
}

describe('heartbeats are a separate message type', () => {
  it('a heartbeat commits only what the follower has acknowledged', () => {
    const cluster = new TestCluster(3)
    cluster.elect(1)
    cluster.settle()
    proposeMany(cluster, 1, 5)
    // Member 3 hears heartbeats, but no appends: the others commit without it.
    const reported: number[] = []
    const withoutAppends = (message: Message): boolean => {
      if (message.type === 'heartbeat' && message.to === 3) reported.push(message.commit)
      return !(message.type === 'appendEntries' && message.to === 3)
    }
    cluster.settle(withoutAppends)
    cluster.advance(100)
    cluster.settle(withoutAppends)
    expect(cluster.core(1).commitIndex).toBe(6)
    expect(reported.length).toBeGreaterThan(0)
    expect(Math.max(...reported)).toBe(1)
    expect(cluster.core(3).commitIndex).toBe(1)
  })

  it('a heartbeat stops a member that has lost acknowledged entries', () => {
    const cluster = new TestCluster(3)
    cluster.elect(1)
    const heartbeat: Message = {
      type: 'heartbeat',
      from: asMemberId(1),
      to: asMemberId(2),
      term: asTerm(1),
      commit: asIndex(9),
      round: 1,
      fresh: null,
      keepFrom: asIndex(0),
    }
    expect(() => cluster.step(2, { type: 'message', message: heartbeat })).toThrowError(expect.objectContaining({ code: 'CORRUPT' }))
  })
})

describe('a rejected append carries a conflict hint', () => {
  it('the hint skips whole terms, so a long divergent suffix costs at most two rejections', () => {
    const cluster = new TestCluster(3, { checkQuorum: false, preVote: false })
    cluster.elect(1)
    cluster.settle()
    // Member 1 appends 50 entries that reach no peer, and is partitioned while the others continue in a new term.
    proposeMany(cluster, 1, 50)
    cluster.queue = []
    cluster.campaign(2)
    cluster.settle(exceptTo(1))
    expect(cluster.core(2).role).toBe('leader')
    proposeMany(cluster, 2, 60)
    cluster.settle(exceptTo(1))
    expect(cluster.core(2).commitIndex).toBe(62)
    const refusals: AppendEntriesResponse[] = []
    for (let i = 0; i < 20; i++) {
      cluster.advance(100)
      cluster.settle((message) => {
        if (message.type === 'appendEntriesResponse' && message.from === 1 && message.rejected !== null) refusals.push(message)
        return true
      })
    }
    expect(cluster.core(1).lastIndex).toBe(62)
    expect(cluster.core(1).commitIndex).toBe(62)
    expect(refusals.length).toBeLessThanOrEqual(2)
    for (const { rejected } of refusals) expect(rejected?.conflictIndex).toBeGreaterThanOrEqual(2)
  })
})

describe('appends are pipelined', () => {
  it('pipelined appends fill a window, and commit even if they are duplicated and reordered', () => {
    const cluster = new TestCluster(2, { maxEntriesPerMessage: 1, maxInflightMessages: 4 })
    cluster.elect(1)
    cluster.settle()
    proposeMany(cluster, 1, 10)
    const inFlight = appendsTo(cluster, 2)
    expect(inFlight).toHaveLength(4)
    cluster.queue = [...inFlight].reverse().flatMap((message) => [message, message])
    for (let i = 0; i < 20; i++) {
      cluster.settle()
      cluster.advance(100)
    }
    expect(cluster.core(1).commitIndex).toBe(11)
    expect(cluster.core(2).commitIndex).toBe(11)
  })
})

describe('the no-op of a new term can be disabled', () => {
  it('without the no-op, the first command gets index 1 instead of 2', () => {
    const lastIndexAfterOne = (noop: boolean): number => {
      const cluster = new TestCluster(3, { noop })
      cluster.elect(1)
      cluster.propose(1, 'x')
      cluster.settle()
      return cluster.core(1).commitIndex
    }
    expect(lastIndexAfterOne(false)).toBe(1)
    expect(lastIndexAfterOne(true)).toBe(2)
  })

  it('without the no-op, an entry of an older term commits only with an entry of the current term (figure 8)', () => {
    const cluster = new TestCluster(3, { noop: false })
    cluster.elect(1)
    cluster.propose(1, 'old')
    // Member 2 gets it, but its acknowledgement is lost with the leader.
    cluster.settle((message) => message.to === 2)
    cluster.crash(1)
    cluster.advance(2000)
    cluster.queue = []
    cluster.campaign(2)
    cluster.settle()
    expect(cluster.core(2).role).toBe('leader')
    expect(cluster.core(2).lastIndex).toBe(1)
    expect(cluster.core(2).commitIndex).toBe(0)
    cluster.propose(2, 'new')
    cluster.settle()
    expect(cluster.core(2).commitIndex).toBe(2)
  })
})

describe('the core holds messages back until their data is durable', () => {
  it('a vote is held back until it is durable', () => {
    const cluster = new TestCluster(3, { preVote: false })
    cluster.campaign(1)
    cluster.flush(1)
    const request = cluster.queue.find((message) => message.type === 'requestVote' && message.to === 2)
    expect(request).toBeDefined()
    cluster.queue = []
    if (request !== undefined) cluster.step(2, { type: 'message', message: request })
    expect(cluster.queue).toEqual([])
    cluster.flush(2)
    expect(cluster.queue).toMatchObject([{ type: 'requestVoteResponse', from: 2, granted: true }])
  })

  it("a follower's acknowledgement waits for its disk, but the leader's append does not", () => {
    const cluster = new TestCluster(3)
    cluster.elect(1)
    cluster.settle()
    cluster.propose(1, 'x')
    expect(cluster.member(1).disk.pending).toHaveLength(1)
    const [append] = appendsTo(cluster, 2)
    expect(append?.entries).toHaveLength(1)
    cluster.queue = []
    if (append !== undefined) cluster.step(2, { type: 'message', message: append })
    expect(cluster.queue).toEqual([])
    cluster.flush(2)
    expect(cluster.queue).toMatchObject([{ type: 'appendEntriesResponse', from: 2, matchIndex: 2, rejected: null }])
  })
})

describe('entries carry cluster time', () => {
  it('cluster time never decreases across leaders', () => {
    const cluster = new TestCluster(3)
    cluster.elect(1)
    for (let i = 0; i < 5; i++) {
      cluster.advance(40)
      cluster.propose(1, `${i}`)
      cluster.settle()
    }
    cluster.crash(1)
    cluster.advance(2000)
    cluster.queue = []
    cluster.campaign(2)
    cluster.settle()
    cluster.propose(2, 'x')
    cluster.settle()
    const times = cluster.member(3).disk.entries.map((entry) => entry.timeMs)
    expect(times).toHaveLength(8)
    expect(times).toEqual([...times].sort((a, b) => a - b))
    expect(times[5]).toBe(200)
    expect(times[6]).toBeGreaterThanOrEqual(200)
  })

  it.each(['entries', 'a snapshot'])('cluster time moves back when the newest entry is replaced by %s', (by) => {
    const node = new IsolatedCore({ log: [1] })
    node.receive(appendFrom(2, 1, { prev: [1, 1], entries: [{ ...command(2, 1), timeMs: 60_000 }] }))
    if (by === 'entries') node.receive(appendFrom(3, 2, { prev: [1, 1], entries: [{ ...command(2, 2), timeMs: 7 }] }))
    else {
      node.receive(heartbeatFrom(3, 2))
      node.step({ type: 'snapshotReceived', meta: { ...snapshotOf(2, 2), timeMs: 7 } })
    }
    node.lead()
    expect(node.disk.entries.at(-1)).toMatchObject({ index: 3, timeMs: 7 })
  })
})

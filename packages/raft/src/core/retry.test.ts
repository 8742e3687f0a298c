import { describe, expect, it } from 'vitest'
import type { Message } from './messages.js'
import { TestCluster } from '../testing/core/test-cluster.test-support.js'

const RETRY_MS = 10

function cluster(size: number): TestCluster {
  return new TestCluster(size, { retryMs: RETRY_MS, heartbeatIntervalMs: 1000, electionTimeoutMs: 2000 })
}

/** Empties the message queue, and returns its messages as text. */
function taken(c: TestCluster): string[] {
  const messages = c.queue.map((message) => `${message.from}->${message.to} ${message.type}`)
  c.queue = []
  return messages
}

const lose = (): boolean => false

describe('retransmission', () => {
  it('repeats a vote request twice, and only to voters that have not responded', () => {
    const c = cluster(5)
    c.campaign(1)
    c.settle((message: Message) => message.to === 2 || message.from === 2)
    expect(c.core(1).role).toBe('preCandidate')
    c.advance(RETRY_MS)
    expect(taken(c)).toEqual(['1->3 requestVote', '1->4 requestVote', '1->5 requestVote'])
    c.advance(2 * RETRY_MS)
    expect(taken(c)).toHaveLength(3)
    c.advance(100 * RETRY_MS)
    expect(taken(c)).toEqual([])
  })

  it('does not repeat the requests of a later campaign while the member is partitioned', () => {
    const c = cluster(3)
    c.campaign(1)
    c.settle(lose)
    c.campaign(1)
    expect(taken(c)).toHaveLength(2)
    c.advance(RETRY_MS)
    expect(taken(c)).toEqual([])
  })

  it('a candidate wins an election although its first vote requests were lost', () => {
    const c = cluster(3)
    c.campaign(1)
    c.settle(lose)
    c.advance(RETRY_MS)
    c.settle()
    expect(c.core(1).role).toBe('leader')
  })

  it('resends lost entries in one append, together with newer ones', () => {
    const c = cluster(2)
    c.elect(1)
    c.propose(1, 'a')
    c.propose(1, 'b')
    c.settle(lose)
    c.advance(RETRY_MS)
    const appends = c.queue.filter((message) => message.type === 'appendEntries')
    expect(appends.map((message) => message.entries.length)).toEqual([2])
    c.propose(1, 'c')
    expect(taken(c), 'sends nothing more until the peer responds').toEqual(['1->2 appendEntries'])
    c.advance(2 * RETRY_MS)
    c.settle()
    expect(c.core(2).lastIndex).toBe(c.core(1).lastIndex)
    expect(c.core(1).commitIndex).toBe(c.core(1).lastIndex)
  })

  it('stops after two retries, and then sends a silent peer only heartbeats', () => {
    const c = cluster(2)
    c.elect(1)
    c.propose(1, 'a')
    c.settle(lose)
    for (const waitMs of [RETRY_MS, 2 * RETRY_MS]) {
      c.advance(waitMs)
      expect(taken(c)).toEqual(['1->2 appendEntries'])
    }
    c.advance(50 * RETRY_MS)
    expect(taken(c)).toEqual([])
    expect(c.core(1).deadlineMs(), 'schedules no needless tick').toBeGreaterThan(c.nowMs)
  })

  it('retransmission is off by default', () => {
    const c = new TestCluster(2, { heartbeatIntervalMs: 1000, electionTimeoutMs: 2000 })
    c.elect(1)
    c.propose(1, 'a')
    c.settle(lose)
    c.advance(900)
    expect(taken(c)).toEqual([])
  })
})

describe('pacing', () => {
  it('a leader sends an entry immediately after an idle period, and batches later entries for appendIntervalMs', () => {
    const c = new TestCluster(2, { appendIntervalMs: 15, heartbeatIntervalMs: 1000, electionTimeoutMs: 2000 })
    c.elect(1)
    c.advance(15)
    c.propose(1, 'a')
    expect(taken(c)).toEqual(['1->2 appendEntries'])
    c.propose(1, 'b')
    c.propose(1, 'c')
    expect(taken(c)).toEqual([])
    c.advance(14)
    expect(taken(c)).toEqual([])
    c.advance(1)
    const sent = c.queue[0]
    expect(sent?.type === 'appendEntries' && sent.entries.length).toBe(2)
  })
})

/** The rules for replication, commitment and durability, one test each, grouped by section of the Raft paper or the thesis. */
import { describe, expect, it } from 'vitest'
import { asIndex, asMemberId } from '../base/types.js'
import type { Message } from './messages.js'
import {
  ackFrom,
  appendFrom,
  command,
  commands,
  heartbeatAnswer,
  heartbeatFrom,
  IsolatedCore,
  refusalFrom,
  voteFrom,
} from '../testing/core/isolated-core.test-support.js'
import { configurationOf, TestCluster } from '../testing/core/test-cluster.test-support.js'

const plain = { preVote: false, checkQuorum: false } as const

const appends = (node: IsolatedCore) =>
  node.outbox().filter((message): message is Extract<Message, { type: 'appendEntries' }> => message.type === 'appendEntries')

describe('5.3 figure 2, receiver of AppendEntries', () => {
  it('step 1: a follower refuses an append from an earlier term', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 2] })
    node.receive(appendFrom(2, 1, { prev: [2, 2], terms: [2] }))
    expect([node.core.lastIndex, node.last('heartbeatResponse').term]).toEqual([2, 2])
  })

  it.each([
    ['too short a log', [1], [3, 1], { conflictTerm: 0, conflictIndex: 2, lastIndex: 1 }],
    ['another term at prevLogIndex', [1, 2, 2, 2], [4, 3], { conflictTerm: 2, conflictIndex: 2, lastIndex: 4 }],
    ['an empty log', [], [3, 1], { conflictTerm: 0, conflictIndex: 1, lastIndex: 0 }],
  ] as const)('step 2: a follower with %s rejects the append with a conflict hint, and truncates nothing', (_name, log, prev, conflict) => {
    const node = new IsolatedCore({ ...plain, log })
    node.receive(appendFrom(2, 3, { prev, terms: [3] }))
    expect(node.last('appendEntriesResponse').rejected).toEqual({ prevLogIndex: prev[0], ...conflict })
    expect(node.terms()).toEqual(log)
  })

  it('step 3: a follower truncates a conflicting entry and all that follow it', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 2, 2, 2] })
    node.receive(appendFrom(2, 3, { prev: [1, 1], terms: [3] }))
    expect(node.terms()).toEqual([1, 3])
    expect(node.disk.log.entries.map(({ term }) => term)).toEqual([1, 3])
  })

  it.each([
    ['an old append with fewer entries', [1, 1], [1]],
    ['an empty append', [1, 1], []],
    ['a duplicate append', [1, 1], [1, 1]],
    ['an append from the very beginning', [0, 0], [1, 1]],
  ] as const)('step 3: a follower keeps its later entries after %s', (_name, prev, terms) => {
    const node = new IsolatedCore({ ...plain, log: [1, 1, 1, 1] })
    node.receive(appendFrom(2, 1, { prev, terms }))
    expect([node.terms(), node.last('appendEntriesResponse').matchIndex]).toEqual([[1, 1, 1, 1], prev[0] + terms.length])
  })

  it('step 4: a follower appends only the entries that it lacks', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1] })
    node.receive(appendFrom(2, 3, { prev: [1, 1], terms: [1, 2, 3] }))
    expect(node.terms()).toEqual([1, 1, 2, 3])
    expect(node.disk.log.entries).toHaveLength(4)
  })

  it('step 5: a follower commits no further than the last entry that the append has matched', () => {
    // Entries 3 and 4 are of an old term, and differ from the leader's.
    const node = new IsolatedCore({ ...plain, log: [1, 1, 2, 2] })
    node.receive(appendFrom(2, 3, { prev: [1, 1], terms: [1], commit: 4 }))
    expect(node.core.commitIndex).toBe(2)
    node.receive(appendFrom(2, 3, { prev: [2, 1], terms: [3, 3], commit: 3 }))
    expect([node.core.commitIndex, node.terms()]).toEqual([3, [1, 1, 3, 3]])
  })

  it('a follower acknowledges the last index of the append, not of its own log', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1, 2, 2] })
    node.receive(appendFrom(2, 3, { prev: [1, 1] }))
    expect(node.last('appendEntriesResponse')).toMatchObject({ matchIndex: 1, rejected: null })
  })

  it('a follower stops with CORRUPT instead of replacing a committed entry', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1, 1] })
    node.receive(heartbeatFrom(2, 1, 3))
    expect(node.core.commitIndex).toBe(3)
    expect(() => node.receive(appendFrom(3, 2, { prev: [1, 1], terms: [2] }))).toThrow(expect.objectContaining({ code: 'CORRUPT' }))
  })

  it('a consistency check that fails on a committed entry stops the member', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1, 1] })
    node.receive(heartbeatFrom(2, 1, 3))
    for (const index of [2, 3]) {
      expect(() => node.receive(appendFrom(3, 2, { prev: [index, 2], terms: [2] }))).toThrow(expect.objectContaining({ code: 'CORRUPT' }))
    }
  })

  it('entries that do not follow prevLogIndex stop the member', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1, 1] })
    expect(() => node.receive(appendFrom(2, 1, { prev: [1, 1], entries: commands(4, [1]) }))).toThrow(
      expect.objectContaining({ code: 'INVARIANT' }),
    )
    const gap = new IsolatedCore({ ...plain, log: [1] })
    expect(() => gap.receive(appendFrom(2, 1, { prev: [1, 1], entries: [command(2, 1), command(4, 1)] }))).toThrow(
      /INVARIANT|contiguous|follow/,
    )
  })

  it('a follower commits on a heartbeat, and stops with CORRUPT if it has lost acknowledged entries', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1] })
    node.receive(heartbeatFrom(2, 1, 2))
    expect(node.core.commitIndex).toBe(2)
    expect(() => node.receive(heartbeatFrom(2, 1, 3))).toThrow(expect.objectContaining({ code: 'CORRUPT' }))
  })
})

describe('5.3 leaders', () => {
  it('a new leader starts every peer with nextIndex after its own log and matchIndex 0', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1] }).lead()
    expect(node.core.peers()).toMatchObject([
      { id: 2, matchIndex: 0, nextIndex: 3, state: 'probe' },
      { id: 3, matchIndex: 0, nextIndex: 3, state: 'probe' },
    ])
  })

  it('a leader never overwrites or deletes entries of its own log', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1] }).lead()
    node.propose('x')
    node.receive(refusalFrom(2, 2, 2, { from: 1, last: 0 }))
    node.receive(refusalFrom(3, 2, 2, { term: 1, from: 1, last: 2 }))
    expect(node.terms()).toEqual([1, 1, 2, 2])
  })

  it('a leader returns the index and term of a proposal at once, and sends the entry at once', () => {
    const node = new IsolatedCore(plain).lead()
    for (const id of [2, 3]) node.receive(ackFrom(id, 1, 1))
    node.outbox()
    node.propose('x', 'y')
    expect(node.proposals).toEqual([
      { ref: 1, index: 2, term: 1 },
      { ref: 2, index: 3, term: 1 },
    ])
    expect(appends(node)).toMatchObject([
      { to: 2, prevLogIndex: 1, entries: [{ index: 2 }, { index: 3 }] },
      { to: 3, prevLogIndex: 1, entries: [{ index: 2 }, { index: 3 }] },
    ])
  })

  it('a member that is not the leader refuses proposals', () => {
    const node = new IsolatedCore(plain)
    node.propose('x')
    node.receive(heartbeatFrom(2, 1))
    node.propose('y')
    expect(node.proposals).toEqual([
      { ref: 1, refused: 'NO_LEADER', leaderId: null },
      { ref: 2, refused: 'NOT_LEADER', leaderId: 2 },
    ])
  })

  it.each([
    ['a short log: to its end', [1, 1, 1, 1], { from: 3, last: 2 }, 3],
    ['the leader has the term: past its last entry of that term', [1, 1, 2, 2], { term: 1, from: 1, last: 4 }, 3],
    ['the leader lacks the term: to the first entry of that term', [1, 1, 3, 3], { term: 2, from: 2, last: 4 }, 2],
    ['never forwards, whatever the rejection hints', [1, 1, 1, 1], { from: 9, last: 8 }, 4],
    ['never below 1', [2, 2, 2, 2], { term: 1, from: 0, last: 4 }, 1],
  ] as const)('a leader decrements nextIndex by whole terms after a rejection (%s)', (_name, log, conflict, next) => {
    const node = new IsolatedCore({ ...plain, log }).lead()
    node.receive(refusalFrom(2, node.core.term, 4, conflict))
    expect(node.core.peers()[0]).toMatchObject({ nextIndex: next, state: 'probe' })
    expect(appends(node)).toMatchObject([{ to: 2, prevLogIndex: next - 1 }])
  })

  it('a leader ignores a rejection that is outdated or below matchIndex', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1, 1] }).lead()
    node.receive(ackFrom(2, 2, 4))
    node.outbox()
    node.receive(refusalFrom(2, 2, 3, { from: 1, last: 0 }))
    node.receive(refusalFrom(3, 2, 1, { from: 1, last: 0 }))
    expect(node.sent).toEqual([])
    expect(node.core.peers()).toMatchObject([
      { id: 2, matchIndex: 4, nextIndex: 5, state: 'replicate' },
      { id: 3, matchIndex: 0, nextIndex: 4, state: 'probe' },
    ])
  })

  it('a leader ignores an acknowledgement beyond its own log', () => {
    const node = new IsolatedCore(plain).lead()
    node.receive(ackFrom(2, 1, 99))
    expect([node.core.commitIndex, node.core.peers()[0]?.matchIndex]).toEqual([0, 0])
  })

  it('leaders probe with one append at a time, and pipeline once the logs are known to match', () => {
    const node = new IsolatedCore({ ...plain, maxEntriesPerMessage: 1 }).lead()
    node.propose('a', 'b')
    expect(appends(node).filter(({ to }) => to === 2)).toHaveLength(0)
    node.receive(ackFrom(2, 1, 1))
    expect(appends(node).map(({ prevLogIndex }) => prevLogIndex)).toEqual([1, 2])
  })

  it('a leader sends no more appends than its in-flight window allows', () => {
    const node = new IsolatedCore({ ...plain, maxEntriesPerMessage: 1, maxInflightMessages: 3 }).lead()
    node.receive(ackFrom(2, 1, 1))
    node.outbox()
    node.propose('a', 'b', 'c', 'd', 'e')
    expect(appends(node)).toHaveLength(3)
    node.receive(ackFrom(2, 1, 2))
    expect(appends(node)).toHaveLength(1)
  })

  it('a leader batches entries by size, sends an oversized entry alone, and skips none', () => {
    const node = new IsolatedCore({ ...plain, maxMessageBytes: 10 }).lead()
    node.receive(ackFrom(2, 1, 1))
    node.outbox()
    node.propose('aaaa', 'bbbb', 'c'.repeat(50), 'dddd', 'eeee', 'ffff')
    const sent = appends(node)
    expect(sent.map(({ entries }) => entries.map(({ index }) => index))).toEqual([[2, 3], [4], [5, 6], [7]])
    expect(sent.map(({ prevLogIndex }) => prevLogIndex)).toEqual([1, 3, 4, 6])
  })

  it('a leader resumes replication on a heartbeat response, without a new proposal', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1] }).lead()
    node.outbox()
    node.receive(heartbeatAnswer(2, 2))
    expect(appends(node)).toMatchObject([{ to: 2, prevLogIndex: 2, entries: [] }])
    node.receive(ackFrom(2, 2, 2))
    expect(appends(node)).toMatchObject([{ to: 2, prevLogIndex: 2, entries: [{ index: 3 }] }])
  })

  it('a leader resumes replication when its in-flight window is full of lost appends', () => {
    const node = new IsolatedCore({ ...plain, maxInflightMessages: 1, maxEntriesPerMessage: 1 }).lead()
    node.receive(ackFrom(2, 1, 1))
    node.propose('a', 'b')
    node.outbox()
    node.tick(60)
    node.outbox()
    node.receive(heartbeatAnswer(2, 1))
    expect(appends(node)).toMatchObject([{ to: 2, prevLogIndex: 2, entries: [] }])
    node.outbox()
    node.receive(refusalFrom(2, 1, 2, { from: 2, last: 1 }))
    expect(appends(node)).toMatchObject([{ to: 2, prevLogIndex: 1, entries: [{ index: 2 }] }])
    node.outbox()
    node.receive(ackFrom(2, 1, 2))
    expect(appends(node)).toMatchObject([{ to: 2, prevLogIndex: 2, entries: [{ index: 3 }] }])
  })

  it('a leader stays within its in-flight window for a peer that responds to heartbeats but has a stalled disk', () => {
    const node = new IsolatedCore({ ...plain, maxInflightMessages: 2, maxEntriesPerMessage: 1 }).lead()
    node.receive(ackFrom(2, 1, 1))
    for (let beat = 0; beat < 20; beat++) {
      node.propose('a')
      node.tick(60)
      node.receive(heartbeatAnswer(2, 1))
    }
    expect(appends(node).flatMap(({ to, entries }) => (to === 2 ? entries : []))).toMatchObject([{ index: 2 }, { index: 3 }])
  })

  it('a leader commits although one peer rejects appends', () => {
    const node = new IsolatedCore(plain).lead()
    node.receive(ackFrom(3, 1, 1))
    node.receive(refusalFrom(2, 1, 0, { from: 1, last: 0 }))
    node.outbox()
    node.propose('x')
    node.receive(ackFrom(3, 1, 2))
    expect(node.core.commitIndex).toBe(2)
  })

  it('a leader sends heartbeats to idle peers at the heartbeat interval', () => {
    const node = new IsolatedCore(plain).lead()
    node.tick(49)
    expect(node.sent).toEqual([])
    node.tick(1)
    expect(node.sentTypes()).toEqual(['heartbeat', 'heartbeat'])
  })

  it('heartbeats commit only what is known to match', () => {
    const node = new IsolatedCore(plain).lead()
    node.propose('x')
    node.receive(ackFrom(2, 1, 2))
    expect(node.core.commitIndex).toBe(2)
    node.outbox()
    node.tick(60)
    expect(node.outbox()).toMatchObject([
      { type: 'heartbeat', to: 2, commit: 2 },
      { type: 'heartbeat', to: 3, commit: 0 },
    ])
  })

  it('a leader sends the final commit index when no more proposals arrive', () => {
    const node = new IsolatedCore(plain).lead()
    node.receive(ackFrom(2, 1, 1))
    expect(node.last('heartbeat')).toMatchObject({ to: 2, commit: 1 })
  })

  it('a leader repairs a divergent suffix in as many round trips as it has terms', () => {
    const foreign = [1, 2, 2, 2, 2, 2, 4, 4, 4, 4, 4, 4, 6, 6, 6, 6]
    const own = [1, 3, 3, 3, 3, 3, 3, 5, 5, 5, 5, 5, 5, 5, 5, 5]
    const node = new IsolatedCore({ ...plain, log: own, term: 7 }).lead()
    const peer = new IsolatedCore({ ...plain, log: foreign })
    let rounds = 0
    for (node.receive(heartbeatAnswer(2, 8)); node.core.peers()[0]?.matchIndex !== 17 && rounds < 50; rounds++) {
      for (const message of appends(node)) peer.receive({ ...message, to: asMemberId(1), from: asMemberId(2) })
      for (const answer of peer.outbox()) node.receive({ ...answer, from: asMemberId(2), to: asMemberId(1) })
    }
    expect(peer.terms()).toEqual(node.terms())
    expect(rounds).toBeLessThanOrEqual(5)
  })
})

describe('5.4.2 commitment', () => {
  it.each([
    [[1, 2, 3], { 2: 2 }, 2],
    [[1, 2, 3, 4], { 2: 2 }, 0],
    [[1, 2, 3, 4], { 2: 2, 3: 2 }, 2],
    [[1, 2, 3, 4, 5], { 2: 3, 3: 2 }, 2],
    [[1, 2, 3, 4, 5], { 2: 3, 3: 3, 4: 2 }, 3],
  ] as const)('with voters %j and match indexes %j, the commit index is %i', (voters, matches, commit) => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf(voters) }).lead()
    node.propose('x', 'y')
    for (const [id, index] of Object.entries(matches)) node.receive(ackFrom(Number(id), 1, index))
    expect(node.core.commitIndex).toBe(commit)
  })

  it('an entry of an older term is not committed by counting replicas, but only with an entry of the current term (figure 8)', () => {
    const node = new IsolatedCore({ ...plain, noop: false, log: [1, 2], term: 3 }).lead()
    expect(node.core.term).toBe(4)
    for (const id of [2, 3]) node.receive(ackFrom(id, 4, 2))
    expect(node.core.commitIndex).toBe(0)
    node.propose('x')
    node.receive(ackFrom(2, 4, 3))
    expect(node.core.commitIndex).toBe(3)
  })

  it('a new leader appends a no-op, so older entries commit without waiting for a client (section 8)', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 2] }).lead()
    expect(node.terms()).toEqual([1, 2, 3])
    node.receive(ackFrom(2, 3, 3))
    expect(node.core.commitIndex).toBe(3)
  })

  it('a duplicate acknowledgement counts once towards a commit', () => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf([1, 2, 3, 4, 5]) }).lead()
    for (let i = 0; i < 5; i++) node.receive(ackFrom(2, 1, 1))
    expect(node.core.commitIndex).toBe(0)
  })

  it('acknowledgements from an earlier term of the same leader do not count towards a commit', () => {
    const node = new IsolatedCore({ ...plain, log: [1] }).lead()
    node.receive(ackFrom(2, 2, 1))
    node.receive(heartbeatFrom(3, 3))
    node.core.campaign(node.nowMs)
    node.take()
    node.receive(voteFrom(2, 4))
    expect(node.core.role).toBe('leader')
    node.receive(ackFrom(2, 2, 3))
    node.receive(ackFrom(3, 2, 3))
    expect([node.core.commitIndex, node.core.peers().map(({ matchIndex }) => matchIndex)]).toEqual([0, [0, 0]])
  })

  it('the leader counts its own entries only when they are durable', () => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf([1, 2, 3]) }).lead()
    node.diskHeld = true
    node.propose('x')
    node.receive(ackFrom(2, 1, 2))
    expect(node.core.commitIndex).toBe(1)
    node.flush()
    expect(node.core.commitIndex).toBe(2)
  })

  it('the leader commits without its own disk when its peers form a majority', () => {
    const node = new IsolatedCore(plain).lead()
    node.diskHeld = true
    node.propose('x')
    for (const id of [2, 3]) node.receive(ackFrom(id, 1, 2))
    expect([node.core.commitIndex, node.core.stableIndex]).toEqual([2, 1])
  })

  it('a single member commits when its write is durable', () => {
    const node = new IsolatedCore({ configuration: configurationOf([1]) }).lead()
    node.diskHeld = true
    node.propose('x')
    expect(node.core.commitIndex).toBe(1)
    node.flush()
    expect(node.core.commitIndex).toBe(2)
  })

  it('acknowledgements from learners do not count towards a commit', () => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf([1, 2, 3], [4, 5]) }).lead()
    for (const id of [4, 5]) node.receive(ackFrom(id, 1, 1))
    expect(node.core.commitIndex).toBe(0)
  })

  it('heartbeats are sent on time while appends are unacknowledged', () => {
    const node = new IsolatedCore({ ...plain, heartbeatIntervalMs: 50, electionTimeoutMs: 500 }).lead()
    for (const peer of [2, 3]) node.receive(ackFrom(peer, 1, 1))
    node.propose('on its way')
    node.outbox()
    for (let beat = 0; beat < 3; beat++) {
      node.tick(50)
      const peers = node.outbox().flatMap(({ type, to }) => (type === 'heartbeat' ? [to] : []))
      expect(peers).toEqual([2, 3])
    }
  })

  it('a leader limits its uncommitted bytes', () => {
    const node = new IsolatedCore({ ...plain, maxUncommittedBytes: 10 }).lead()
    node.propose('12345678', '123', '12')
    expect([...node.proposals].sort((a, b) => a.ref - b.ref)).toMatchObject([{ index: 2 }, { refused: 'OVERLOADED' }, { index: 3 }])
    expect(node.core.uncommittedBytes).toBe(10)
    node.receive(ackFrom(2, 1, 3))
    expect(node.core.uncommittedBytes).toBe(0)
    node.propose('larger than the limit, but alone')
    expect(node.proposals[3]).toMatchObject({ index: 4 })
  })
})

describe('5.3 and 3.8 durability', () => {
  it('an append is acknowledged when it is durable; a refusal and a heartbeat are answered at once', () => {
    const node = new IsolatedCore({ ...plain, log: [1], term: 1 })
    node.diskHeld = true
    node.receive(appendFrom(2, 1, { prev: [1, 1], terms: [1] }))
    node.receive(appendFrom(2, 1, { prev: [9, 1] }))
    node.receive(heartbeatFrom(2, 1))
    expect(node.outbox()).toMatchObject([{ type: 'appendEntriesResponse', rejected: { prevLogIndex: 9 } }, { type: 'heartbeatResponse' }])
    node.flush()
    expect(node.outbox()).toMatchObject([{ type: 'appendEntriesResponse', matchIndex: 2, rejected: null }])
  })

  it('a duplicate append is also acknowledged only when its entries are durable', () => {
    const node = new IsolatedCore({ ...plain, term: 1 })
    node.diskHeld = true
    const append = appendFrom(2, 1, { terms: [1] })
    node.receive(append)
    node.receive(append)
    expect(node.sent).toEqual([])
    node.flush()
    expect(node.sentTypes()).toEqual(['appendEntriesResponse', 'appendEntriesResponse'])
  })

  it('each completed write releases the acknowledgement that depends on it', () => {
    const node = new IsolatedCore({ ...plain, term: 1 })
    node.diskHeld = true
    for (const index of [1, 2, 3]) node.receive(appendFrom(2, 1, { prev: [index - 1, index - 1 && 1], terms: [1] }))
    const complete = (): number => {
      node.step({ type: 'persisted', sequence: node.disk.complete() ?? 0 })
      return node.last('appendEntriesResponse').matchIndex
    }
    node.diskHeld = true
    expect([complete(), complete(), complete()]).toEqual([1, 2, 3])
  })

  it('a write that completes after its entry was overwritten neither advances stableIndex nor sends an acknowledgement', () => {
    const node = new IsolatedCore({ ...plain, log: [1] })
    node.diskHeld = true
    node.receive(appendFrom(2, 2, { prev: [1, 1], terms: [2] }))
    node.receive(appendFrom(3, 3, { prev: [1, 1], terms: [3] }))
    node.step({ type: 'persisted', sequence: node.disk.complete() ?? 0 })
    expect(node.core.stableIndex).toBe(1)
    expect(node.sent).toEqual([])
    node.flush()
    expect(node.outbox()).toMatchObject([{ term: 3, matchIndex: 2 }])
  })

  it('a restart recovers only the durable log, and resets the commit index', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1] })
    node.receive(heartbeatFrom(2, 1, 2))
    node.diskHeld = true
    node.receive(appendFrom(2, 1, { prev: [2, 1], terms: [1] }))
    expect([node.core.commitIndex, node.core.lastIndex]).toEqual([2, 3])
    node.crash()
    expect([node.core.commitIndex, node.core.lastIndex]).toEqual([0, 2])
  })

  it('an overwritten entry is never returned from the cache', () => {
    const node = new IsolatedCore({ ...plain, log: [1] })
    node.receive(appendFrom(2, 2, { prev: [1, 1], entries: [command(2, 2, 'old')] }))
    node.receive(appendFrom(3, 3, { prev: [1, 1], entries: [command(2, 3, 'new')], commit: 2 }))
    const [entry] = node.core.entries(asIndex(2), asIndex(2), 100) ?? []
    expect(new TextDecoder().decode(entry?.payload)).toBe('new')
  })

  it('an entry has the same term and timestamp on every member', () => {
    const cluster = new TestCluster(3, plain)
    cluster.elect(1)
    cluster.advance(40)
    cluster.propose(1, 'x')
    cluster.settle()
    const entries = [1, 2, 3].map((id) => cluster.member(id).disk.entries[1])
    expect(entries[0]).toMatchObject({ term: 1, index: 2, timeMs: 40 })
    expect(entries[1]).toEqual(entries[0])
    expect(entries[2]).toEqual(entries[0])
  })
})

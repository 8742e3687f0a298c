/** The rules for replication, commitment and durability, one test each, grouped by section of the Raft paper or the thesis. */
import { describe, expect, it } from 'vitest'
import { asIndex, asMemberId } from '../types.js'
import type { Message } from './messages.js'
import {
  ackFrom,
  appendFrom,
  command,
  commands,
  heartbeatAnswer,
  heartbeatFrom,
  LoneCore,
  refusalFrom,
  voteFrom,
} from './lone-core.test-support.js'
import { configurationOf, TestCluster } from './test-cluster.test-support.js'

const plain = { preVote: false, checkQuorum: false } as const

const appends = (lone: LoneCore) =>
  lone.outbox().filter((message): message is Extract<Message, { type: 'appendEntries' }> => message.type === 'appendEntries')

describe('5.3 figure 2, receiver of AppendEntries', () => {
  it('1. refuses an earlier term', () => {
    const lone = new LoneCore({ ...plain, log: [1, 2] })
    lone.receive(appendFrom(2, 1, { prev: [2, 2], terms: [2] }))
    expect([lone.core.lastIndex, lone.last('heartbeatResponse').term]).toEqual([2, 2])
  })

  it.each([
    ['too short a log', [1], [3, 1], { conflictTerm: 0, conflictIndex: 2, lastIndex: 1 }],
    ['another term at prevLogIndex', [1, 2, 2, 2], [4, 3], { conflictTerm: 2, conflictIndex: 2, lastIndex: 4 }],
    ['an empty log', [], [3, 1], { conflictTerm: 0, conflictIndex: 1, lastIndex: 0 }],
  ] as const)('2. refuses with %s, returns a conflict hint, and truncates nothing', (_name, log, prev, conflict) => {
    const lone = new LoneCore({ ...plain, log })
    lone.receive(appendFrom(2, 3, { prev, terms: [3] }))
    expect(lone.last('appendEntriesResponse').rejected).toEqual({ prevLogIndex: prev[0], ...conflict })
    expect(lone.terms()).toEqual(log)
  })

  it('3. truncates a conflicting entry and all that follow it', () => {
    const lone = new LoneCore({ ...plain, log: [1, 2, 2, 2] })
    lone.receive(appendFrom(2, 3, { prev: [1, 1], terms: [3] }))
    expect(lone.terms()).toEqual([1, 3])
    expect(lone.disk.log.entries.map(({ term }) => term)).toEqual([1, 3])
  })

  it.each([
    ['an old append with fewer entries', [1, 1], [1]],
    ['an empty append', [1, 1], []],
    ['an append that is here already', [1, 1], [1, 1]],
    ['an append from the very beginning', [0, 0], [1, 1]],
  ] as const)('3. keeps later entries after %s', (_name, prev, terms) => {
    const lone = new LoneCore({ ...plain, log: [1, 1, 1, 1] })
    lone.receive(appendFrom(2, 1, { prev, terms }))
    expect([lone.terms(), lone.last('appendEntriesResponse').matchIndex]).toEqual([[1, 1, 1, 1], prev[0] + terms.length])
  })

  it('4. appends only the entries that it lacks', () => {
    const lone = new LoneCore({ ...plain, log: [1, 1] })
    lone.receive(appendFrom(2, 3, { prev: [1, 1], terms: [1, 2, 3] }))
    expect(lone.terms()).toEqual([1, 1, 2, 3])
    expect(lone.disk.log.entries).toHaveLength(4)
  })

  it('5. advances its commit index no further than the last entry that the append has matched', () => {
    // Entries 3 and 4 are of an old term, and differ from the leader's.
    const lone = new LoneCore({ ...plain, log: [1, 1, 2, 2] })
    lone.receive(appendFrom(2, 3, { prev: [1, 1], terms: [1], commit: 4 }))
    expect(lone.core.commitIndex).toBe(2)
    lone.receive(appendFrom(2, 3, { prev: [2, 1], terms: [3, 3], commit: 3 }))
    expect([lone.core.commitIndex, lone.terms()]).toEqual([3, [1, 1, 3, 3]])
  })

  it('acknowledges the last index of the append, not of its own log', () => {
    const lone = new LoneCore({ ...plain, log: [1, 1, 2, 2] })
    lone.receive(appendFrom(2, 3, { prev: [1, 1] }))
    expect(lone.last('appendEntriesResponse')).toMatchObject({ matchIndex: 1, rejected: null })
  })

  it('stops with CORRUPT instead of replacing a committed entry', () => {
    const lone = new LoneCore({ ...plain, log: [1, 1, 1] })
    lone.receive(heartbeatFrom(2, 1, 3))
    expect(lone.core.commitIndex).toBe(3)
    expect(() => lone.receive(appendFrom(3, 2, { prev: [1, 1], terms: [2] }))).toThrow(expect.objectContaining({ code: 'CORRUPT' }))
  })

  it('a consistency check that fails on a committed entry stops the member', () => {
    const lone = new LoneCore({ ...plain, log: [1, 1, 1] })
    lone.receive(heartbeatFrom(2, 1, 3))
    for (const index of [2, 3]) {
      expect(() => lone.receive(appendFrom(3, 2, { prev: [index, 2], terms: [2] }))).toThrow(expect.objectContaining({ code: 'CORRUPT' }))
    }
  })

  it('entries that do not follow prevLogIndex stop the member', () => {
    const lone = new LoneCore({ ...plain, log: [1, 1, 1] })
    expect(() => lone.receive(appendFrom(2, 1, { prev: [1, 1], entries: commands(4, [1]) }))).toThrow(
      expect.objectContaining({ code: 'INVARIANT' }),
    )
    const gap = new LoneCore({ ...plain, log: [1] })
    expect(() => gap.receive(appendFrom(2, 1, { prev: [1, 1], entries: [command(2, 1), command(4, 1)] }))).toThrow(
      /INVARIANT|contiguous|follow/,
    )
  })

  it('commits on a heartbeat, and stops with CORRUPT if it has lost acknowledged entries', () => {
    const lone = new LoneCore({ ...plain, log: [1, 1] })
    lone.receive(heartbeatFrom(2, 1, 2))
    expect(lone.core.commitIndex).toBe(2)
    expect(() => lone.receive(heartbeatFrom(2, 1, 3))).toThrow(expect.objectContaining({ code: 'CORRUPT' }))
  })
})

describe('5.3 leaders', () => {
  it('start every peer with nextIndex after their own log and matchIndex 0', () => {
    const lone = new LoneCore({ ...plain, log: [1, 1] }).lead()
    expect(lone.core.peers()).toMatchObject([
      { id: 2, matchIndex: 0, nextIndex: 3, state: 'probe' },
      { id: 3, matchIndex: 0, nextIndex: 3, state: 'probe' },
    ])
  })

  it('never overwrite or delete entries of their own log', () => {
    const lone = new LoneCore({ ...plain, log: [1, 1] }).lead()
    lone.propose('x')
    lone.receive(refusalFrom(2, 2, 2, { from: 1, last: 0 }))
    lone.receive(refusalFrom(3, 2, 2, { term: 1, from: 1, last: 2 }))
    expect(lone.terms()).toEqual([1, 1, 2, 2])
  })

  it('answer a proposal at once with index and term, and send it at once', () => {
    const lone = new LoneCore(plain).lead()
    for (const id of [2, 3]) lone.receive(ackFrom(id, 1, 1))
    lone.outbox()
    lone.propose('x', 'y')
    expect(lone.proposals).toEqual([
      { ref: 1, index: 2, term: 1 },
      { ref: 2, index: 3, term: 1 },
    ])
    expect(appends(lone)).toMatchObject([
      { to: 2, prevLogIndex: 1, entries: [{ index: 2 }, { index: 3 }] },
      { to: 3, prevLogIndex: 1, entries: [{ index: 2 }, { index: 3 }] },
    ])
  })

  it('refuse proposals when they do not lead', () => {
    const lone = new LoneCore(plain)
    lone.propose('x')
    lone.receive(heartbeatFrom(2, 1))
    lone.propose('y')
    expect(lone.proposals).toEqual([
      { ref: 1, refused: 'NO_LEADER', leaderId: null },
      { ref: 2, refused: 'NOT_LEADER', leaderId: 2 },
    ])
  })

  it.each([
    ['too short: to its end', [1, 1, 1, 1], { from: 3, last: 2 }, 3],
    ['the leader knows the term: behind its last entry of it', [1, 1, 2, 2], { term: 1, from: 1, last: 4 }, 3],
    ['the leader does not know the term: to its first entry', [1, 1, 3, 3], { term: 2, from: 2, last: 4 }, 2],
    ['never forwards, whatever the refusal says', [1, 1, 1, 1], { from: 9, last: 8 }, 4],
    ['never below 1', [2, 2, 2, 2], { term: 1, from: 0, last: 4 }, 1],
  ] as const)('go back by whole terms: %s', (_name, log, conflict, next) => {
    const lone = new LoneCore({ ...plain, log }).lead()
    lone.receive(refusalFrom(2, lone.core.term, 4, conflict))
    expect(lone.core.peers()[0]).toMatchObject({ nextIndex: next, state: 'probe' })
    expect(appends(lone)).toMatchObject([{ to: 2, prevLogIndex: next - 1 }])
  })

  it('ignore a rejection that is outdated or below matchIndex', () => {
    const lone = new LoneCore({ ...plain, log: [1, 1, 1] }).lead()
    lone.receive(ackFrom(2, 2, 4))
    lone.outbox()
    lone.receive(refusalFrom(2, 2, 3, { from: 1, last: 0 }))
    lone.receive(refusalFrom(3, 2, 1, { from: 1, last: 0 }))
    expect(lone.sent).toEqual([])
    expect(lone.core.peers()).toMatchObject([
      { id: 2, matchIndex: 4, nextIndex: 5, state: 'replicate' },
      { id: 3, matchIndex: 0, nextIndex: 4, state: 'probe' },
    ])
  })

  it('ignore an acknowledgement beyond their own log', () => {
    const lone = new LoneCore(plain).lead()
    lone.receive(ackFrom(2, 1, 99))
    expect([lone.core.commitIndex, lone.core.peers()[0]?.matchIndex]).toEqual([0, 0])
  })

  it('probe with one append at a time, and pipeline when the logs are known to agree', () => {
    const lone = new LoneCore({ ...plain, maxEntriesPerMessage: 1 }).lead()
    lone.propose('a', 'b')
    expect(appends(lone).filter(({ to }) => to === 2)).toHaveLength(0)
    lone.receive(ackFrom(2, 1, 1))
    expect(appends(lone).map(({ prevLogIndex }) => prevLogIndex)).toEqual([1, 2])
  })

  it('send no more than the window holds', () => {
    const lone = new LoneCore({ ...plain, maxEntriesPerMessage: 1, maxInflightMessages: 3 }).lead()
    lone.receive(ackFrom(2, 1, 1))
    lone.outbox()
    lone.propose('a', 'b', 'c', 'd', 'e')
    expect(appends(lone)).toHaveLength(3)
    lone.receive(ackFrom(2, 1, 2))
    expect(appends(lone)).toHaveLength(1)
  })

  it('batch entries by size, send an oversized one alone, and skip none', () => {
    const lone = new LoneCore({ ...plain, maxMessageBytes: 10 }).lead()
    lone.receive(ackFrom(2, 1, 1))
    lone.outbox()
    lone.propose('aaaa', 'bbbb', 'c'.repeat(50), 'dddd', 'eeee', 'ffff')
    const sent = appends(lone)
    expect(sent.map(({ entries }) => entries.map(({ index }) => index))).toEqual([[2, 3], [4], [5, 6], [7]])
    expect(sent.map(({ prevLogIndex }) => prevLogIndex)).toEqual([1, 3, 4, 6])
  })

  it('resume replication on a heartbeat response, without a new proposal', () => {
    const lone = new LoneCore({ ...plain, log: [1, 1] }).lead()
    lone.outbox()
    lone.receive(heartbeatAnswer(2, 2))
    expect(appends(lone)).toMatchObject([{ to: 2, prevLogIndex: 2, entries: [] }])
    lone.receive(ackFrom(2, 2, 2))
    expect(appends(lone)).toMatchObject([{ to: 2, prevLogIndex: 2, entries: [{ index: 3 }] }])
  })

  it('recover when the window is full of lost appends', () => {
    const lone = new LoneCore({ ...plain, maxInflightMessages: 1, maxEntriesPerMessage: 1 }).lead()
    lone.receive(ackFrom(2, 1, 1))
    lone.propose('a', 'b')
    lone.outbox()
    lone.tick(60)
    lone.outbox()
    lone.receive(heartbeatAnswer(2, 1))
    expect(appends(lone)).toMatchObject([{ to: 2, prevLogIndex: 2, entries: [] }])
    lone.outbox()
    lone.receive(refusalFrom(2, 1, 2, { from: 2, last: 1 }))
    expect(appends(lone)).toMatchObject([{ to: 2, prevLogIndex: 1, entries: [{ index: 2 }] }])
    lone.outbox()
    lone.receive(ackFrom(2, 1, 2))
    expect(appends(lone)).toMatchObject([{ to: 2, prevLogIndex: 2, entries: [{ index: 3 }] }])
  })

  it('send no more than the window to a peer with a stalled disk, even if it answers heartbeats', () => {
    const lone = new LoneCore({ ...plain, maxInflightMessages: 2, maxEntriesPerMessage: 1 }).lead()
    lone.receive(ackFrom(2, 1, 1))
    for (let beat = 0; beat < 20; beat++) {
      lone.propose('a')
      lone.tick(60)
      lone.receive(heartbeatAnswer(2, 1))
    }
    expect(appends(lone).flatMap(({ to, entries }) => (to === 2 ? entries : []))).toMatchObject([{ index: 2 }, { index: 3 }])
  })

  it('commit although one peer rejects appends', () => {
    const lone = new LoneCore(plain).lead()
    lone.receive(ackFrom(3, 1, 1))
    lone.receive(refusalFrom(2, 1, 0, { from: 1, last: 0 }))
    lone.outbox()
    lone.propose('x')
    lone.receive(ackFrom(3, 1, 2))
    expect(lone.core.commitIndex).toBe(2)
  })

  it('send heartbeats to idle peers at the heartbeat interval', () => {
    const lone = new LoneCore(plain).lead()
    lone.tick(49)
    expect(lone.sent).toEqual([])
    lone.tick(1)
    expect(lone.sentTypes()).toEqual(['heartbeat', 'heartbeat'])
  })

  it('heartbeats commit only what is known to match', () => {
    const lone = new LoneCore(plain).lead()
    lone.propose('x')
    lone.receive(ackFrom(2, 1, 2))
    expect(lone.core.commitIndex).toBe(2)
    lone.outbox()
    lone.tick(60)
    expect(lone.outbox()).toMatchObject([
      { type: 'heartbeat', to: 2, commit: 2 },
      { type: 'heartbeat', to: 3, commit: 0 },
    ])
  })

  it('send the final commit index when no more proposals arrive', () => {
    const lone = new LoneCore(plain).lead()
    lone.receive(ackFrom(2, 1, 1))
    expect(lone.last('heartbeat')).toMatchObject({ to: 2, commit: 1 })
  })

  it('repair a divergent suffix in as many round trips as it has terms', () => {
    const foreign = [1, 2, 2, 2, 2, 2, 4, 4, 4, 4, 4, 4, 6, 6, 6, 6]
    const own = [1, 3, 3, 3, 3, 3, 3, 5, 5, 5, 5, 5, 5, 5, 5, 5]
    const lone = new LoneCore({ ...plain, log: own, term: 7 }).lead()
    const peer = new LoneCore({ ...plain, log: foreign })
    let rounds = 0
    for (lone.receive(heartbeatAnswer(2, 8)); lone.core.peers()[0]?.matchIndex !== 17 && rounds < 50; rounds++) {
      for (const message of appends(lone)) peer.receive({ ...message, to: asMemberId(1), from: asMemberId(2) })
      for (const answer of peer.outbox()) lone.receive({ ...answer, from: asMemberId(2), to: asMemberId(1) })
    }
    expect(peer.terms()).toEqual(lone.terms())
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
  ] as const)('of voters %j with acknowledgements %j: %i', (voters, matches, commit) => {
    const lone = new LoneCore({ ...plain, configuration: configurationOf(voters) }).lead()
    lone.propose('x', 'y')
    for (const [id, index] of Object.entries(matches)) lone.receive(ackFrom(Number(id), 1, index))
    expect(lone.core.commitIndex).toBe(commit)
  })

  it('an entry of an older term is not committed by counting, but together with one of this term (figure 8)', () => {
    const lone = new LoneCore({ ...plain, noop: false, log: [1, 2], term: 3 }).lead()
    expect(lone.core.term).toBe(4)
    for (const id of [2, 3]) lone.receive(ackFrom(id, 4, 2))
    expect(lone.core.commitIndex).toBe(0)
    lone.propose('x')
    lone.receive(ackFrom(2, 4, 3))
    expect(lone.core.commitIndex).toBe(3)
  })

  it('8. a new leader appends a no-op, so older entries commit without waiting for a client', () => {
    const lone = new LoneCore({ ...plain, log: [1, 2] }).lead()
    expect(lone.terms()).toEqual([1, 2, 3])
    lone.receive(ackFrom(2, 3, 3))
    expect(lone.core.commitIndex).toBe(3)
  })

  it('a duplicate acknowledgement counts once', () => {
    const lone = new LoneCore({ ...plain, configuration: configurationOf([1, 2, 3, 4, 5]) }).lead()
    for (let i = 0; i < 5; i++) lone.receive(ackFrom(2, 1, 1))
    expect(lone.core.commitIndex).toBe(0)
  })

  it('acknowledgements from an earlier term of the same leader are not counted', () => {
    const lone = new LoneCore({ ...plain, log: [1] }).lead()
    lone.receive(ackFrom(2, 2, 1))
    lone.receive(heartbeatFrom(3, 3))
    lone.core.campaign(lone.nowMs)
    lone.take()
    lone.receive(voteFrom(2, 4))
    expect(lone.core.role).toBe('leader')
    lone.receive(ackFrom(2, 2, 3))
    lone.receive(ackFrom(3, 2, 3))
    expect([lone.core.commitIndex, lone.core.peers().map(({ matchIndex }) => matchIndex)]).toEqual([0, [0, 0]])
  })

  it('the leader counts its own entries only when they are durable', () => {
    const lone = new LoneCore({ ...plain, configuration: configurationOf([1, 2, 3]) }).lead()
    lone.diskHeld = true
    lone.propose('x')
    lone.receive(ackFrom(2, 1, 2))
    expect(lone.core.commitIndex).toBe(1)
    lone.flush()
    expect(lone.core.commitIndex).toBe(2)
  })

  it('the leader commits without its own disk when its peers form a majority', () => {
    const lone = new LoneCore(plain).lead()
    lone.diskHeld = true
    lone.propose('x')
    for (const id of [2, 3]) lone.receive(ackFrom(id, 1, 2))
    expect([lone.core.commitIndex, lone.core.stableIndex]).toEqual([2, 1])
  })

  it('a single member commits when its write is durable', () => {
    const lone = new LoneCore({ configuration: configurationOf([1]) }).lead()
    lone.diskHeld = true
    lone.propose('x')
    expect(lone.core.commitIndex).toBe(1)
    lone.flush()
    expect(lone.core.commitIndex).toBe(2)
  })

  it('learners are not counted', () => {
    const lone = new LoneCore({ ...plain, configuration: configurationOf([1, 2, 3], [4, 5]) }).lead()
    for (const id of [4, 5]) lone.receive(ackFrom(id, 1, 1))
    expect(lone.core.commitIndex).toBe(0)
  })

  it('heartbeats are sent on time while appends are unacknowledged', () => {
    const lone = new LoneCore({ ...plain, heartbeatIntervalMs: 50, electionTimeoutMs: 500 }).lead()
    for (const peer of [2, 3]) lone.receive(ackFrom(peer, 1, 1))
    lone.propose('on its way')
    lone.outbox()
    for (let beat = 0; beat < 3; beat++) {
      lone.tick(50)
      const peers = lone.outbox().flatMap(({ type, to }) => (type === 'heartbeat' ? [to] : []))
      expect(peers).toEqual([2, 3])
    }
  })

  it('a leader limits its uncommitted bytes', () => {
    const lone = new LoneCore({ ...plain, maxUncommittedBytes: 10 }).lead()
    lone.propose('12345678', '123', '12')
    expect([...lone.proposals].sort((a, b) => a.ref - b.ref)).toMatchObject([{ index: 2 }, { refused: 'OVERLOADED' }, { index: 3 }])
    expect(lone.core.uncommittedBytes).toBe(10)
    lone.receive(ackFrom(2, 1, 3))
    expect(lone.core.uncommittedBytes).toBe(0)
    lone.propose('larger than the limit, but alone')
    expect(lone.proposals[3]).toMatchObject({ index: 4 })
  })
})

describe('5.3 and 3.8 durability', () => {
  it('an append is acknowledged when it is durable; a refusal and a heartbeat are answered at once', () => {
    const lone = new LoneCore({ ...plain, log: [1], term: 1 })
    lone.diskHeld = true
    lone.receive(appendFrom(2, 1, { prev: [1, 1], terms: [1] }))
    lone.receive(appendFrom(2, 1, { prev: [9, 1] }))
    lone.receive(heartbeatFrom(2, 1))
    expect(lone.outbox()).toMatchObject([{ type: 'appendEntriesResponse', rejected: { prevLogIndex: 9 } }, { type: 'heartbeatResponse' }])
    lone.flush()
    expect(lone.outbox()).toMatchObject([{ type: 'appendEntriesResponse', matchIndex: 2, rejected: null }])
  })

  it('a duplicate append is also acknowledged only when its entries are durable', () => {
    const lone = new LoneCore({ ...plain, term: 1 })
    lone.diskHeld = true
    const append = appendFrom(2, 1, { terms: [1] })
    lone.receive(append)
    lone.receive(append)
    expect(lone.sent).toEqual([])
    lone.flush()
    expect(lone.sentTypes()).toEqual(['appendEntriesResponse', 'appendEntriesResponse'])
  })

  it('each completed write releases the acknowledgement that depends on it', () => {
    const lone = new LoneCore({ ...plain, term: 1 })
    lone.diskHeld = true
    for (const index of [1, 2, 3]) lone.receive(appendFrom(2, 1, { prev: [index - 1, index - 1 && 1], terms: [1] }))
    const complete = (): number => {
      lone.step({ type: 'persisted', sequence: lone.disk.complete() ?? 0 })
      return lone.last('appendEntriesResponse').matchIndex
    }
    lone.diskHeld = true
    expect([complete(), complete(), complete()]).toEqual([1, 2, 3])
  })

  it('the late completion of an overwritten entry neither advances stableIndex nor sends an acknowledgement', () => {
    const lone = new LoneCore({ ...plain, log: [1] })
    lone.diskHeld = true
    lone.receive(appendFrom(2, 2, { prev: [1, 1], terms: [2] }))
    lone.receive(appendFrom(3, 3, { prev: [1, 1], terms: [3] }))
    lone.step({ type: 'persisted', sequence: lone.disk.complete() ?? 0 })
    expect(lone.core.stableIndex).toBe(1)
    expect(lone.sent).toEqual([])
    lone.flush()
    expect(lone.outbox()).toMatchObject([{ term: 3, matchIndex: 2 }])
  })

  it('a restart recovers only the durable log, and resets the commit index', () => {
    const lone = new LoneCore({ ...plain, log: [1, 1] })
    lone.receive(heartbeatFrom(2, 1, 2))
    lone.diskHeld = true
    lone.receive(appendFrom(2, 1, { prev: [2, 1], terms: [1] }))
    expect([lone.core.commitIndex, lone.core.lastIndex]).toEqual([2, 3])
    lone.crash()
    expect([lone.core.commitIndex, lone.core.lastIndex]).toEqual([0, 2])
  })

  it('an overwritten entry is never returned from the cache', () => {
    const lone = new LoneCore({ ...plain, log: [1] })
    lone.receive(appendFrom(2, 2, { prev: [1, 1], entries: [command(2, 2, 'old')] }))
    lone.receive(appendFrom(3, 3, { prev: [1, 1], entries: [command(2, 3, 'new')], commit: 2 }))
    const [entry] = lone.core.entries(asIndex(2), asIndex(2), 100) ?? []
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

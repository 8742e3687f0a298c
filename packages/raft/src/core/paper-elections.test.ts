/** The election rules, one test each, grouped by section of the Raft paper or the thesis. */
import { describe, expect, it } from 'vitest'
import { asIndex, asMemberId, asTerm } from '../base/types.js'
import {
  ackFrom,
  appendFrom,
  heartbeatAnswer,
  heartbeatFrom,
  IsolatedCore,
  snapshotOf,
  voteFrom,
  voteRequest,
} from '../testing/core/isolated-core.test-support.js'
import { configurationOf, TestCluster } from '../testing/core/test-cluster.test-support.js'

const plain = { preVote: false, checkQuorum: false } as const

describe('5.1 terms', () => {
  it.each([
    ['a vote request', voteRequest(2, 7, { last: [9, 9] })],
    ['an append', appendFrom(2, 7)],
    ['a heartbeat', heartbeatFrom(2, 7)],
    ['an append response', ackFrom(2, 7, 0)],
    ['a refused vote', voteFrom(2, 7, { granted: false })],
    ['a refused pre-vote', voteFrom(2, 7, { granted: false, preVote: true })],
  ])('%s of a later term makes a leader a follower of that term', (_name, message) => {
    const node = new IsolatedCore(plain).lead()
    node.receive(message)
    expect([node.core.role, node.core.term]).toEqual(['follower', 7])
    expect(node.disk.hardState.term).toBe(7)
  })

  it('a request of an earlier term gets the current term in response, and changes nothing', () => {
    const node = new IsolatedCore({ ...plain, log: [5, 5] })
    for (const message of [appendFrom(2, 4, { prev: [1, 5], terms: [4] }), heartbeatFrom(2, 4), voteRequest(2, 4, { last: [9, 4] })]) {
      node.receive(message)
      expect(node.outbox()).toMatchObject([{ to: 2, term: 5 }])
    }
    expect([node.core.term, node.core.leaderId, node.core.votedFor, node.terms()]).toEqual([5, null, null, [5, 5]])
  })

  it('the current term is never taken from a log entry', () => {
    const node = new IsolatedCore({ ...plain, term: 6, log: [1, 2] })
    node.receive(appendFrom(2, 6, { prev: [1, 1], terms: [3] }))
    expect([node.core.term, node.disk.hardState.term]).toEqual([6, 6])
  })

  it('a response carries the new term if its request raised the term', () => {
    const node = new IsolatedCore({ ...plain, log: [1] })
    node.receive(voteRequest(2, 9, { last: [0, 0] }))
    expect(node.outbox()).toMatchObject([{ type: 'requestVoteResponse', term: 9, granted: false }])
  })

  it('no message of a new term is sent before the term is durable', () => {
    const node = new IsolatedCore(plain)
    node.diskHeld = true
    node.receive(heartbeatFrom(2, 3))
    expect(node.sent).toEqual([])
    node.flush()
    expect(node.outbox()).toMatchObject([{ type: 'heartbeatResponse', term: 3 }])
  })
})

describe('5.2 leader election', () => {
  it('a member starts as a follower and stays one while it hears a leader', () => {
    const node = new IsolatedCore(plain)
    for (let i = 0; i < 20; i++) {
      node.receive(heartbeatFrom(2, 1))
      node.tick(100)
    }
    expect([node.core.role, node.core.term]).toEqual(['follower', 1])
  })

  it('after an election timeout a follower becomes a candidate of the next term, and votes for itself', () => {
    const node = new IsolatedCore(plain)
    node.tick(374)
    expect(node.core.role).toBe('follower')
    node.tick(2)
    expect([node.core.role, node.core.term, node.core.votedFor]).toEqual(['candidate', 1, 1])
    expect(node.outbox()).toMatchObject([
      { type: 'requestVote', to: 2, term: 1 },
      { type: 'requestVote', to: 3, term: 1 },
    ])
  })

  it('a candidate leads with the votes of a majority, including its own', () => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf([1, 2, 3, 4, 5]) })
    node.tick(1000)
    node.receive(voteFrom(2, 1))
    expect(node.core.role).toBe('candidate')
    node.receive(voteFrom(3, 1))
    expect(node.core.role).toBe('leader')
  })

  it('a candidate does not win with exactly half of the votes', () => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf([1, 2, 3, 4]) })
    node.tick(1000)
    node.receive(voteFrom(2, 1))
    expect(node.core.role).toBe('candidate')
  })

  it('a duplicate vote counts once', () => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf([1, 2, 3, 4, 5]) })
    node.tick(1000)
    for (let i = 0; i < 4; i++) node.receive(voteFrom(2, 1))
    expect(node.core.role).toBe('candidate')
  })

  it('votes of non-members and learners are not counted', () => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf([1, 2, 3], [4]) })
    node.tick(1000)
    for (const nonMember of [4, 5, 6]) node.receive(voteFrom(nonMember, 1))
    expect(node.core.role).toBe('candidate')
  })

  it('votes of an earlier term are not counted', () => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf([1, 2, 3, 4, 5]) })
    node.tick(1000)
    node.tick(1000)
    expect(node.core.term).toBe(2)
    for (const voter of [2, 3, 4]) node.receive(voteFrom(voter, 1))
    expect(node.core.role).toBe('candidate')
  })

  it('a candidate counts its own vote only when it is durable', () => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf([1]) })
    node.diskHeld = true
    node.tick(0)
    expect(node.core.role).toBe('candidate')
    node.flush()
    expect(node.core.role).toBe('leader')
  })

  it('a candidate sends nothing before its own vote is durable, so a crash undoes its campaign', () => {
    const node = new IsolatedCore(plain)
    node.diskHeld = true
    node.tick(1000)
    expect(node.sent).toEqual([])
    node.crash()
    expect([node.core.term, node.core.votedFor]).toEqual([0, null])
  })

  it('a member votes for the first candidate of a term only, and repeats that vote on request', () => {
    const node = new IsolatedCore(plain)
    node.receive(voteRequest(2, 1))
    node.receive(voteRequest(3, 1))
    node.receive(voteRequest(2, 1))
    expect(node.outbox()).toMatchObject([
      { to: 2, granted: true },
      { to: 3, granted: false },
      { to: 2, granted: true },
    ])
  })

  it('the vote survives a restart', () => {
    const node = new IsolatedCore(plain)
    node.receive(voteRequest(2, 1))
    node.crash()
    node.receive(voteRequest(3, 1))
    expect(node.outbox()).toMatchObject([{ granted: false }])
  })

  it('a vote is sent only when it is durable', () => {
    // The term is already durable, so only the vote needs a write.
    const node = new IsolatedCore({ ...plain, term: 1 })
    node.diskHeld = true
    node.receive(voteRequest(2, 1))
    expect(node.sent).toEqual([])
    node.flush()
    expect(node.disk.hardState).toEqual({ term: 1, votedFor: 2 })
    expect(node.outbox()).toMatchObject([{ granted: true }])
  })

  it('a vote is not sent if the term has changed by the time it is durable', () => {
    const node = new IsolatedCore(plain)
    node.diskHeld = true
    node.receive(voteRequest(2, 1))
    node.receive(heartbeatFrom(3, 2))
    node.flush()
    expect(node.sentTypes()).toEqual(['heartbeatResponse'])
  })

  it('a leader that steps down keeps its vote, and does not vote again in that term', () => {
    const node = new IsolatedCore({ preVote: false }).lead()
    node.tick(1000)
    expect([node.core.role, node.core.term, node.core.votedFor]).toEqual(['follower', 1, 1])
    node.outbox()
    node.receive(voteRequest(2, 1, { last: [9, 1] }))
    expect(node.outbox()).toMatchObject([{ granted: false }])
  })

  it('a member that adopts a later term without voting can still vote in that term', () => {
    const node = new IsolatedCore({ ...plain, log: [3] })
    node.receive(voteRequest(2, 4, { last: [0, 0] }))
    expect([node.core.term, node.core.votedFor]).toEqual([4, null])
    node.outbox()
    node.receive(voteRequest(2, 4, { last: [0, 0] }))
    node.receive(voteRequest(3, 4, { last: [1, 3] }))
    expect(node.outbox()).toMatchObject([
      { to: 2, granted: false },
      { to: 3, granted: true },
    ])
  })

  it('a candidate that hears the leader of its term becomes its follower', () => {
    for (const message of [appendFrom(2, 1), heartbeatFrom(2, 1)]) {
      const node = new IsolatedCore(plain)
      node.tick(1000)
      node.receive(message)
      expect([node.core.role, node.core.leaderId, node.core.term]).toEqual(['follower', 2, 1])
    }
  })

  it('a candidate ignores a leader of an earlier term', () => {
    const node = new IsolatedCore({ ...plain, term: 5 })
    node.tick(1000)
    node.receive(appendFrom(2, 5))
    expect([node.core.role, node.core.term]).toEqual(['candidate', 6])
  })

  it('an election without a winner is followed by another one, in a new term', () => {
    const node = new IsolatedCore(plain)
    for (let i = 0; i < 3; i++) node.tick(1000)
    expect([node.core.role, node.core.term]).toEqual(['candidate', 3])
  })

  it('a new leader sends appends immediately, which prevents another election', () => {
    const node = new IsolatedCore(plain)
    node.tick(1000)
    node.outbox()
    node.receive(voteFrom(2, 1))
    expect(node.outbox()).toMatchObject([
      { type: 'appendEntries', to: 2 },
      { type: 'appendEntries', to: 3 },
    ])
  })

  it('a leader stops with an error if it sees another leader of its term', () => {
    const node = new IsolatedCore(plain).lead()
    expect(() => node.receive(heartbeatFrom(2, 1))).toThrow(/one leader per term/)
  })

  it('election timeouts differ from member to member and from one election to the next', () => {
    const cluster = new TestCluster(5, plain)
    const deadlines = new Set<number>()
    for (let round = 0; round < 4; round++) {
      for (const id of [1, 2, 3, 4, 5]) deadlines.add(cluster.core(id).deadlineMs() - cluster.nowMs)
      cluster.advance(1000)
    }
    expect(deadlines.size).toBe(20)
    for (const wait of deadlines) expect(wait >= 250 && wait < 500).toBe(true)
  })
})

describe('5.2 the election timer', () => {
  const deadlineAfter = (message: Parameters<IsolatedCore['receive']>[0]): boolean => {
    const node = new IsolatedCore({ ...plain, term: 3, log: [3] })
    node.receive(heartbeatFrom(2, 3))
    node.nowMs += 200
    const before = node.core.deadlineMs()
    node.receive(message)
    return node.core.deadlineMs() > before
  }

  it.each([
    ['a heartbeat of the current leader', heartbeatFrom(2, 3), true],
    ['an append of the current leader', appendFrom(2, 3, { prev: [1, 3] }), true],
    ['a refused append of the current leader', appendFrom(2, 3, { prev: [8, 3] }), true],
    ['a granted vote', voteRequest(3, 4, { last: [5, 3] }), true],
    ['a refused vote', voteRequest(3, 4, { last: [0, 0] }), false],
    ['a granted pre-vote', voteRequest(3, 4, { last: [5, 3], preVote: true }), false],
    ['a heartbeat of an older leader', heartbeatFrom(3, 2), false],
    ['an append of an older leader', appendFrom(3, 2), false],
    ['a response from a later term', ackFrom(3, 9, 0), false],
  ])('only the current leader or a granted vote resets the election timer: %s', (_name, message, resets) =>
    expect(deadlineAfter(message)).toBe(resets),
  )
})

describe('5.4.1 the election restriction', () => {
  it.each([
    [[1, 1, 2], [3, 2], true],
    [[1, 1, 2], [4, 2], true],
    [[1, 1, 2], [1, 3], true],
    [[1, 1, 2], [2, 2], false],
    [[1, 1, 2], [9, 1], false],
    [[1, 1, 2], [0, 0], false],
    [[], [0, 0], true],
  ] as const)('voter with log terms %j, candidate with last [index, term] %j: vote granted is %s', (log, last, granted) => {
    for (const preVote of [false, true]) {
      const node = new IsolatedCore({ ...plain, log })
      node.receive(voteRequest(2, 9, { last, preVote }))
      expect(node.outbox()).toMatchObject([{ granted }])
    }
  })

  it('a voter with an empty log compares candidates with the last index and term of its snapshot', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 2, 2] })
    node.receive(heartbeatFrom(2, 2, 3))
    node.step({ type: 'snapshotTaken', meta: snapshotOf(3, 2), firstIndexToKeep: asIndex(4) })
    expect([node.core.firstIndex, node.core.lastIndex, node.core.lastTerm]).toEqual([4, 3, 2])
    node.outbox()
    node.receive(voteRequest(2, 9, { last: [2, 2] }))
    node.receive(voteRequest(3, 9, { last: [3, 2] }))
    expect(node.outbox()).toMatchObject([
      { to: 2, granted: false },
      { to: 3, granted: true },
    ])
  })
})

describe('thesis 9.6 pre-vote', () => {
  it('a pre-vote raises no term, writes nothing, and starts a real election only with a majority', () => {
    const node = new IsolatedCore()
    node.diskHeld = true
    node.tick(1000)
    expect([node.core.role, node.core.term, node.disk.pending.length]).toEqual(['preCandidate', 0, 0])
    expect(node.outbox()).toMatchObject([
      { preVote: true, term: 1, to: 2 },
      { preVote: true, term: 1, to: 3 },
    ])
    node.receive(voteFrom(2, 1, { preVote: true }))
    expect([node.core.role, node.core.term]).toEqual(['candidate', 1])
  })

  it('a candidate does not count granted pre-votes as votes', () => {
    const node = new IsolatedCore({ configuration: configurationOf([1, 2, 3, 4, 5]) })
    node.tick(1000)
    for (const id of [2, 3]) node.receive(voteFrom(id, 1, { preVote: true }))
    expect(node.core.role).toBe('candidate')
    for (const id of [4, 5]) node.receive(voteFrom(id, 1, { preVote: true }))
    expect(node.core.role).toBe('candidate')
  })

  it('a member may grant pre-votes to two candidates, and changes neither its term nor its vote', () => {
    const node = new IsolatedCore()
    node.receive(voteRequest(2, 1, { preVote: true }))
    node.receive(voteRequest(3, 1, { preVote: true }))
    expect(node.outbox()).toMatchObject([
      { to: 2, granted: true, term: 1 },
      { to: 3, granted: true, term: 1 },
    ])
    expect([node.core.term, node.core.votedFor, node.core.role]).toEqual([0, null, 'follower'])
  })

  it('a member tells an outdated pre-candidate the current term, so that it does not retry forever', () => {
    const node = new IsolatedCore({ term: 8 })
    node.receive(voteRequest(2, 3, { preVote: true }))
    node.receive(voteRequest(3, 8, { preVote: true }))
    expect(node.outbox()).toMatchObject([
      { to: 2, granted: false, term: 8 },
      { to: 3, granted: false, term: 8 },
    ])
  })

  it('a pre-candidate adopts the later term of a rejection', () => {
    const node = new IsolatedCore()
    node.tick(1000)
    node.receive(voteFrom(2, 8, { preVote: true, granted: false }))
    expect([node.core.role, node.core.term]).toEqual(['follower', 8])
  })

  it('a pre-candidate grants pre-votes to others, because it no longer follows a leader', () => {
    const node = new IsolatedCore()
    node.receive(heartbeatFrom(3, 1))
    node.tick(1000)
    node.outbox()
    node.receive(voteRequest(2, 2, { preVote: true }))
    expect(node.outbox()).toMatchObject([{ granted: true }])
  })

  it('two of three members elect a leader again after the third is gone', () => {
    const cluster = new TestCluster(3)
    cluster.elect(1)
    cluster.crash(3)
    // The leader steps down because no peer responds.
    cluster.advance(1000)
    cluster.queue = []
    expect(cluster.core(1).role).toBe('follower')
    for (let i = 0; i < 100; i++) {
      cluster.advance(20)
      cluster.settle()
    }
    expect([1, 2].filter((id) => cluster.core(id).role === 'leader')).toHaveLength(1)
  })
})

describe('thesis 4.2.3 and 6.2 check-quorum and leader stickiness', () => {
  it('a leader that hears no majority for an election timeout steps down', () => {
    const node = new IsolatedCore({ configuration: configurationOf([1, 2, 3, 4, 5]) }).lead()
    for (let i = 0; i < 10; i++) {
      node.tick(100)
      node.receive(heartbeatAnswer(2, 1))
    }
    expect(node.core.role).toBe('follower')
  })

  it('a leader that hears a majority remains leader', () => {
    const node = new IsolatedCore({ configuration: configurationOf([1, 2, 3, 4, 5]) }).lead()
    for (let i = 0; i < 50; i++) {
      node.tick(100)
      for (const id of [2, 3]) node.receive(heartbeatAnswer(id, 1))
    }
    expect(node.core.role).toBe('leader')
  })

  it('responses of learners and non-members do not count towards check-quorum', () => {
    const node = new IsolatedCore({ configuration: configurationOf([1, 2, 3], [4]) }).lead()
    for (let i = 0; i < 10; i++) {
      node.tick(100)
      for (const id of [4, 5]) node.receive(heartbeatAnswer(id, 1))
    }
    expect(node.core.role).toBe('follower')
  })

  it('a follower that hears its leader does not answer a candidate of a later term, and refuses a pre-vote', () => {
    const node = new IsolatedCore()
    node.receive(heartbeatFrom(2, 1))
    node.outbox()
    node.nowMs += 249
    node.receive(voteRequest(3, 5, { last: [9, 9] }))
    expect([node.outbox(), node.core.term]).toEqual([[], 1])
    node.receive(voteRequest(3, 5, { last: [9, 9], preVote: true }))
    expect(node.outbox()).toMatchObject([{ granted: false }])
    node.nowMs += 1
    node.receive(voteRequest(3, 5, { last: [9, 9] }))
    expect(node.outbox()).toMatchObject([{ granted: true, term: 5 }])
  })

  it('a leader ignores a vote request of a later term, but steps down for a response of that term', () => {
    const node = new IsolatedCore().lead()
    node.receive(voteRequest(3, 5, { last: [9, 9] }))
    expect([node.core.role, node.core.term, node.sent]).toEqual(['leader', 1, []])
    node.receive(heartbeatAnswer(3, 5))
    expect([node.core.role, node.core.term]).toEqual(['follower', 5])
  })

  it('stickiness does not apply to the target of a transfer', () => {
    const node = new IsolatedCore()
    node.receive(heartbeatFrom(2, 1))
    node.outbox()
    node.receive(voteRequest(3, 2, { transfer: 9 }))
    expect(node.outbox()).toMatchObject([{ granted: true }])
  })
})

describe('thesis 3.10 leadership transfer', () => {
  const timeoutNow = (from: number, term: number, untilRound = 9) =>
    ({ type: 'timeoutNow', from: asMemberId(from), to: asMemberId(1), term: asTerm(term), untilRound }) as const

  it('the target of a transfer campaigns immediately, without a pre-vote, and marks its vote requests as a transfer', () => {
    const node = new IsolatedCore()
    node.receive(heartbeatFrom(2, 1))
    node.outbox()
    node.receive(timeoutNow(2, 1))
    expect([node.core.role, node.core.term]).toEqual(['candidate', 2])
    expect(node.outbox()).toMatchObject([
      { preVote: false, transfer: 9 },
      { preVote: false, transfer: 9 },
    ])
  })

  it('TimeoutNow is ignored by a learner, and from any sender but the current leader', () => {
    const node = new IsolatedCore()
    node.receive(heartbeatFrom(2, 2))
    node.receive(timeoutNow(2, 1))
    node.receive(timeoutNow(3, 2))
    expect(node.core.role).toBe('follower')
    const learner = new IsolatedCore({ configuration: configurationOf([2, 3], [1]) })
    learner.receive(heartbeatFrom(2, 2))
    learner.receive(timeoutNow(2, 2))
    expect(learner.core.role).toBe('follower')
  })

  it('the leader refuses proposals during a transfer, and gives up after an election timeout', () => {
    const node = new IsolatedCore({ checkQuorum: false }).lead()
    node.step({ type: 'transfer', ref: 1, target: asMemberId(2) })
    node.propose('x')
    expect(node.proposals).toMatchObject([{ refused: 'TRANSFER_IN_PROGRESS' }])
    node.tick(250)
    expect(node.transfers).toMatchObject([{ ref: 1, refused: 'TRANSFER_FAILED' }])
    node.propose('y')
    expect(node.proposals[1]).toMatchObject({ index: 2 })
  })

  it('the leader sends TimeoutNow only when the target has the whole log', () => {
    const node = new IsolatedCore().lead()
    node.propose('x')
    node.receive(ackFrom(2, 1, 1))
    node.step({ type: 'transfer', ref: 1, target: asMemberId(2) })
    expect(node.sentTypes()).not.toContain('timeoutNow')
    node.receive(ackFrom(2, 1, 2))
    expect(node.last('timeoutNow')).toMatchObject({ to: 2, term: 1 })
  })

  it('a leader allows one transfer at a time, only to a voter, and completes a transfer to itself immediately', () => {
    const node = new IsolatedCore({ configuration: configurationOf([1, 2, 3], [4]) }).lead()
    node.step({ type: 'transfer', ref: 1, target: asMemberId(1) })
    node.step({ type: 'transfer', ref: 2, target: asMemberId(4) })
    node.step({ type: 'transfer', ref: 3, target: asMemberId(9) })
    node.step({ type: 'transfer', ref: 4, target: asMemberId(2) })
    node.step({ type: 'transfer', ref: 5, target: asMemberId(3) })
    expect(node.transfers).toMatchObject([
      { target: 1 },
      { refused: 'INVALID' },
      { refused: 'INVALID' },
      { refused: 'TRANSFER_IN_PROGRESS' },
    ])
  })

  it('a transfer succeeds if the target becomes the next leader, and fails if another member does', () => {
    for (const [winner, outcome] of [
      [2, { target: 2 }],
      [3, { refused: 'TRANSFER_FAILED' }],
    ] as const) {
      const node = new IsolatedCore().lead()
      node.step({ type: 'transfer', ref: 1, target: asMemberId(2) })
      node.receive(heartbeatFrom(winner, 2))
      expect(node.transfers).toMatchObject([outcome])
    }
  })
})

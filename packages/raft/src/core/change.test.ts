import { describe, expect, it } from 'vitest'
import { asIndex, asMemberId } from '../base/types.js'
import { memberOf } from '../testing/core/core-simulation-membership.test-support.js'
import { ackFrom, heartbeatAnswer, IsolatedCore, snapshotOf } from '../testing/core/isolated-core.test-support.js'
import type { MembershipChange } from './membership-change.js'
import { configurationOf } from '../testing/core/test-cluster.test-support.js'

const ELECTION_TIMEOUT_MS = 250

/** Returns the leader of term 1, with its no-op committed. */
function settled(voters = [1, 2, 3]): IsolatedCore {
  const node = new IsolatedCore({
    preVote: false,
    checkQuorum: false,
    electionTimeoutMs: ELECTION_TIMEOUT_MS,
    configuration: configurationOf(voters),
  })
  node.lead()
  acknowledge(node, voters.slice(1))
  return node
}

/** Makes these members acknowledge the whole log. */
function acknowledge(node: IsolatedCore, ids: readonly number[]): void {
  const last = node.core.lastIndex
  for (const id of ids) node.receive(ackFrom(id, 1, last))
}

const change = (node: IsolatedCore, ...changes: readonly MembershipChange[]): void =>
  node.step({ type: 'change', ref: 1, changes, force: false })
const add = (id: number): MembershipChange => ({ type: 'add', member: memberOf(id), promote: true, witness: false })

it('leadership is never transferred to a member that a pending change removes', () => {
  const node = settled()
  change(node, { type: 'remove', id: asMemberId(2) })
  expect(node.core.configuration).toMatchObject({ voters: [1, 3], votersOutgoing: [1, 2, 3] })
  // Member 2 has the longest log.
  node.receive(ackFrom(2, 1, node.core.lastIndex))
  node.step({ type: 'transfer', ref: 1, target: asMemberId(2) })
  expect(node.transfers).toEqual([{ ref: 1, refused: 'INVALID' }])
  node.step({ type: 'transfer', ref: 2, target: null })
  // Commits the joint configuration, then the final one.
  for (let time = 0; time < 2; time++) acknowledge(node, [3])
  expect(node.last('timeoutNow').to).toBe(3)
})

describe('thesis 4.2.1 a joining learner', () => {
  it('a learner is not promoted while every catch-up round takes longer than an election timeout', () => {
    const node = settled()
    change(node, add(4))
    acknowledge(node, [2, 3])
    for (let round = 1; round <= 20; round++) {
      const target = node.core.lastIndex
      // The log grows during each round, so the learner stays behind.
      for (let step = 0; step < 4; step++) {
        node.propose(`${round}.${step}`)
        acknowledge(node, [2, 3])
        node.receive(heartbeatAnswer(4, 1))
        node.tick(ELECTION_TIMEOUT_MS / 3)
      }
      node.receive(ackFrom(4, 1, target))
      expect(node.core.configuration).toMatchObject({ voters: [1, 2, 3], learners: [4] })
    }
    expect(node.core.peers().find(({ id }) => id === 4)?.rounds).toBeGreaterThan(5)
    // The learner does not delay commits.
    expect(node.core.commitIndex).toBe(node.core.lastIndex)
    acknowledge(node, [2, 3, 4])
    node.tick(ELECTION_TIMEOUT_MS / 10)
    expect(node.core.configuration).toMatchObject({ voters: [1, 2, 3, 4], votersOutgoing: [1, 2, 3] })
  })

  it('a learner is not promoted while it is unresponsive, even if it was up to date', () => {
    const node = settled()
    change(node, add(4))
    node.receive(ackFrom(4, 1, node.core.lastIndex))
    for (let step = 0; step < 6; step++) {
      node.tick(ELECTION_TIMEOUT_MS / 3)
      for (const id of [2, 3]) node.receive(heartbeatAnswer(id, 1))
    }
    // The change commits only now, which allows the next change.
    acknowledge(node, [2, 3])
    node.tick(ELECTION_TIMEOUT_MS / 10)
    expect(node.core.configuration.learners).toEqual([4])
  })
})

describe('a new leader', () => {
  it('a new leader does not count a peer as down before the peer has had time to respond', () => {
    const node = settled()
    const outcomes = () => {
      node.core.step({ type: 'change', ref: 2, changes: [{ type: 'remove', id: asMemberId(2) }], force: false }, node.nowMs)
      return node.core.takeEffects().changes
    }
    const fresh = new IsolatedCore({ preVote: false, checkQuorum: false, electionTimeoutMs: ELECTION_TIMEOUT_MS })
    fresh.lead()
    fresh.receive(ackFrom(2, 1, 1))
    fresh.core.step({ type: 'change', ref: 2, changes: [{ type: 'remove', id: asMemberId(2) }], force: false }, fresh.nowMs)
    expect(fresh.core.takeEffects().changes).toMatchObject([
      { refused: 'UNAVAILABLE', reason: expect.stringMatching(/new.* whether 0{11}3 can/) },
    ])
    node.tick(ELECTION_TIMEOUT_MS)
    expect(outcomes()).toMatchObject([{ refused: 'QUORUM_AT_RISK' }])
  })
})

describe('a voter whose last catch-up round was slow', () => {
  /** Member 2 lacks one entry, which the leader has just sent. */
  function afterSlowRound(): IsolatedCore {
    const node = settled()
    node.propose('slow')
    node.tick(3 * ELECTION_TIMEOUT_MS)
    acknowledge(node, [2, 3])
    node.propose('next')
    return node
  }

  function removeThird(node: IsolatedCore) {
    node.core.step({ type: 'change', ref: 2, changes: [{ type: 'remove', id: asMemberId(3) }], force: false }, node.nowMs)
    return node.core.takeEffects().changes
  }

  it('delays a change that needs it until its next round has ended', () => {
    const node = afterSlowRound()
    expect(removeThird(node)).toMatchObject([{ refused: 'UNAVAILABLE', reason: expect.stringMatching(/waiting for 0{11}2 to/) }])
    acknowledge(node, [2])
    expect(removeThird(node)).toEqual([])
    expect(node.core.configuration).toMatchObject({ voters: [1, 2] })
  })

  it('puts the quorum at risk while it receives a snapshot', () => {
    const node = new IsolatedCore({
      checkQuorum: false,
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      maxInflightMessages: 1,
      absenceMs: 1000,
    }).lead()
    acknowledge(node, [2, 3])
    for (const text of ['sent', 'not sent']) {
      node.propose(text)
      acknowledge(node, [3])
    }
    node.tick(2000)
    node.step({ type: 'applied', index: asIndex(3) })
    node.disk.writeSnapshot(snapshotOf(3, 1))
    node.step({ type: 'snapshotTaken', meta: snapshotOf(3, 1), firstIndexToKeep: asIndex(4) })
    node.receive(ackFrom(2, 1, 2))
    expect(node.core.peers().find(({ id }) => id === 2)).toMatchObject({ state: 'snapshot' })
    expect(removeThird(node)).toMatchObject([{ refused: 'QUORUM_AT_RISK' }])
  })

  it('puts the quorum at risk if it responds, but that round is slow too', () => {
    const node = afterSlowRound()
    node.tick(6 * ELECTION_TIMEOUT_MS)
    node.receive(ackFrom(2, 1, node.core.lastIndex - 1))
    expect(removeThird(node)).toMatchObject([{ refused: 'QUORUM_AT_RISK' }])
  })
})

describe('thesis 4.2.2 a demoted leader', () => {
  it('a demoted leader leads until the change commits, then transfers leadership and never campaigns', () => {
    const node = settled([1, 2, 3, 4])
    change(node, { type: 'demote', id: asMemberId(1) })
    expect(node.core.configuration).toMatchObject({ voters: [2, 3, 4], votersOutgoing: [1, 2, 3, 4], learners: [1] })
    acknowledge(node, [2, 3, 4])
    // The joint configuration has committed, and the final one is in force.
    expect([node.core.role, node.core.configuration.votersOutgoing]).toEqual(['leader', []])
    node.outbox()
    acknowledge(node, [2, 3])
    expect(node.core.commitIndex).toBe(node.core.lastIndex)
    expect(node.last('timeoutNow').to).toBe(2)
    expect(node.core.role).toBe('follower')
    node.outbox()
    node.tick(100 * ELECTION_TIMEOUT_MS)
    expect([node.core.role, node.core.term, node.outbox()]).toEqual(['follower', 1, []])
  })
})

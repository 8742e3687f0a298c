import { describe, expect, it } from 'vitest'
import { asMemberId } from '../types.js'
import { memberOf } from './core-simulation-membership.test-support.js'
import { ackFrom, heartbeatAnswer, LoneCore } from './lone-core.test-support.js'
import type { MembershipChange } from './membership-change.js'
import { configurationOf } from './test-cluster.test-support.js'

const ELECTION_TIMEOUT_MS = 250

/** Returns the leader of term 1, with its no-op committed. */
function settled(voters = [1, 2, 3]): LoneCore {
  const lone = new LoneCore({
    preVote: false,
    checkQuorum: false,
    electionTimeoutMs: ELECTION_TIMEOUT_MS,
    configuration: configurationOf(voters),
  })
  lone.lead()
  acknowledge(lone, voters.slice(1))
  return lone
}

/** Makes these members acknowledge the whole log. */
function acknowledge(lone: LoneCore, ids: readonly number[]): void {
  const last = lone.core.lastIndex
  for (const id of ids) lone.receive(ackFrom(id, 1, last))
}

const change = (lone: LoneCore, ...changes: readonly MembershipChange[]): void =>
  lone.step({ type: 'change', ref: 1, changes, force: false })
const add = (id: number): MembershipChange => ({ type: 'add', member: memberOf(id), promote: true, witness: false })

it('leadership is never transferred to a member that a pending change removes', () => {
  const lone = settled()
  change(lone, { type: 'remove', id: asMemberId(2) })
  expect(lone.core.configuration).toMatchObject({ voters: [1, 3], votersOutgoing: [1, 2, 3] })
  // Member 2 has the longest log.
  lone.receive(ackFrom(2, 1, lone.core.lastIndex))
  lone.step({ type: 'transfer', ref: 1, target: asMemberId(2) })
  expect(lone.transfers).toEqual([{ ref: 1, refused: 'INVALID' }])
  lone.step({ type: 'transfer', ref: 2, target: null })
  // Commits the joint configuration, then the final one.
  for (let time = 0; time < 2; time++) acknowledge(lone, [3])
  expect(lone.last('timeoutNow').to).toBe(3)
})

describe('thesis 4.2.1 a joining learner', () => {
  it('is not promoted while every catch-up round takes longer than an election timeout', () => {
    const lone = settled()
    change(lone, add(4))
    acknowledge(lone, [2, 3])
    for (let round = 1; round <= 20; round++) {
      const target = lone.core.lastIndex
      // The log grows during each round, so the learner stays behind.
      for (let step = 0; step < 4; step++) {
        lone.propose(`${round}.${step}`)
        acknowledge(lone, [2, 3])
        lone.receive(heartbeatAnswer(4, 1))
        lone.tick(ELECTION_TIMEOUT_MS / 3)
      }
      lone.receive(ackFrom(4, 1, target))
      expect(lone.core.configuration).toMatchObject({ voters: [1, 2, 3], learners: [4] })
    }
    expect(lone.core.peers().find(({ id }) => id === 4)?.rounds).toBeGreaterThan(5)
    // The learner does not delay commits.
    expect(lone.core.commitIndex).toBe(lone.core.lastIndex)
    acknowledge(lone, [2, 3, 4])
    lone.tick(ELECTION_TIMEOUT_MS / 10)
    expect(lone.core.configuration).toMatchObject({ voters: [1, 2, 3, 4], votersOutgoing: [1, 2, 3] })
  })

  it('is not promoted while it is unresponsive, even if it was up to date', () => {
    const lone = settled()
    change(lone, add(4))
    lone.receive(ackFrom(4, 1, lone.core.lastIndex))
    for (let step = 0; step < 6; step++) {
      lone.tick(ELECTION_TIMEOUT_MS / 3)
      for (const id of [2, 3]) lone.receive(heartbeatAnswer(id, 1))
    }
    // The change commits only now, which allows the next change.
    acknowledge(lone, [2, 3])
    lone.tick(ELECTION_TIMEOUT_MS / 10)
    expect(lone.core.configuration.learners).toEqual([4])
  })
})

describe('a new leader', () => {
  it('does not count a peer as down before that peer has had time to respond', () => {
    const lone = settled()
    const outcomes = () => {
      lone.core.step({ type: 'change', ref: 2, changes: [{ type: 'remove', id: asMemberId(2) }], force: false }, lone.nowMs)
      return lone.core.takeEffects().changes
    }
    const fresh = new LoneCore({ preVote: false, checkQuorum: false, electionTimeoutMs: ELECTION_TIMEOUT_MS })
    fresh.lead()
    fresh.receive(ackFrom(2, 1, 1))
    fresh.core.step({ type: 'change', ref: 2, changes: [{ type: 'remove', id: asMemberId(2) }], force: false }, fresh.nowMs)
    expect(fresh.core.takeEffects().changes).toMatchObject([
      { refused: 'UNAVAILABLE', reason: expect.stringMatching(/new.* whether 0{11}3 can/) },
    ])
    lone.tick(ELECTION_TIMEOUT_MS)
    expect(outcomes()).toMatchObject([{ refused: 'QUORUM_AT_RISK' }])
  })
})

describe('thesis 4.2.2 a demoted leader', () => {
  it('leads until the change commits, then transfers leadership and never campaigns', () => {
    const lone = settled([1, 2, 3, 4])
    change(lone, { type: 'demote', id: asMemberId(1) })
    expect(lone.core.configuration).toMatchObject({ voters: [2, 3, 4], votersOutgoing: [1, 2, 3, 4], learners: [1] })
    acknowledge(lone, [2, 3, 4])
    // The joint configuration has committed, and the final one is in force.
    expect([lone.core.role, lone.core.configuration.votersOutgoing]).toEqual(['leader', []])
    lone.outbox()
    acknowledge(lone, [2, 3])
    expect(lone.core.commitIndex).toBe(lone.core.lastIndex)
    expect(lone.last('timeoutNow').to).toBe(2)
    expect(lone.core.role).toBe('follower')
    lone.outbox()
    lone.tick(100 * ELECTION_TIMEOUT_MS)
    expect([lone.core.role, lone.core.term, lone.outbox()]).toEqual(['follower', 1, []])
  })
})

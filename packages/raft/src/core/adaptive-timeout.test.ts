import { describe, expect, it } from 'vitest'
import { asMemberId } from '../base/types.js'
import {
  ackFrom,
  appendFrom,
  heartbeatAnswer,
  heartbeatFrom,
  IsolatedCore,
  voteRequest,
} from '../testing/core/isolated-core.test-support.js'
import { AdaptiveTimeout } from './adaptive-timeout.js'

const TIMEOUT_MS = 250

describe('AdaptiveTimeout', () => {
  it('is twice the longest gap between messages in the last minute, and at least one election timeout', () => {
    const timeout = new AdaptiveTimeout(TIMEOUT_MS)
    timeout.recordGap(TIMEOUT_MS / 2, 0)
    expect(timeout.ms(0)).toBe(TIMEOUT_MS)
    timeout.recordGap(300, 1000)
    timeout.recordGap(200, 2000)
    expect(timeout.ms(2000)).toBe(600)
    timeout.recordGap(900, 3000)
    expect(timeout.ms(3000)).toBe(4 * TIMEOUT_MS)
    expect([timeout.ms(62_999), timeout.ms(63_000)]).toEqual([4 * TIMEOUT_MS, TIMEOUT_MS])
    timeout.recordGap(200, 63_000)
    expect(timeout.ms(63_000)).toBe(400)
  })

  it('ignores gaps that are long enough to be an outage', () => {
    const timeout = new AdaptiveTimeout(TIMEOUT_MS)
    timeout.recordGap(4 * TIMEOUT_MS + 1, 0)
    timeout.recordGap(Infinity, 0)
    expect(timeout.ms(0)).toBe(TIMEOUT_MS)
  })
})

describe('with a round trip longer than the election timeout', () => {
  it('a new leader waits longer for its first responses, and tolerates equally long gaps later', () => {
    const node = new IsolatedCore().lead()
    const respondedMs = 600
    for (let ms = 0; ms < respondedMs; ms += 50) node.tick(50)
    expect(node.core.role).toBe('leader')
    for (const id of [2, 3]) node.receive(heartbeatAnswer(id, 1))
    for (let ms = 0; ms < 950; ms += 50) node.tick(50)
    expect(node.core.role).toBe('leader')
    node.tick(50)
    expect(node.core.role).toBe('follower')
  })
})

describe('a leadership transfer', () => {
  it('a transfer times out only after two round trips when latency is high', () => {
    const node = new IsolatedCore().lead()
    node.tick(300)
    for (const id of [2, 3]) node.receive(ackFrom(id, 1, 1))
    node.step({ type: 'transfer', ref: 1, target: asMemberId(2) })
    node.tick(300)
    node.receive(heartbeatAnswer(3, 1))
    node.tick(299)
    expect(node.transfers).toEqual([])
    node.tick(1)
    expect(node.transfers).toMatchObject([{ refused: 'TRANSFER_FAILED' }])
  })
})

describe('with packet loss', () => {
  const follower = (): IsolatedCore => {
    const node = new IsolatedCore()
    node.receive(heartbeatFrom(2, 1))
    node.tick(300)
    node.receive(heartbeatFrom(2, 1))
    return node
  }

  it('a follower that has seen a long gap between heartbeats waits longer before it campaigns', () => {
    const node = follower()
    node.tick(899)
    expect(node.core.role).toBe('follower')
    node.tick(1)
    expect(node.core.role).toBe('preCandidate')
  })

  it('a follower with a lengthened timeout still grants pre-votes after the normal timeout', () => {
    const node = follower()
    node.nowMs += TIMEOUT_MS
    node.outbox()
    node.receive(voteRequest(3, 2, { preVote: true }))
    expect(node.outbox()).toMatchObject([{ granted: true }])
  })

  it('time without a leader does not lengthen the timeout', () => {
    const node = new IsolatedCore()
    node.receive(heartbeatFrom(2, 1))
    node.tick(300)
    node.receive(appendFrom(3, 2))
    node.tick(375)
    expect(node.core.role).toBe('preCandidate')
  })

  it('a paused leader does not count its own pause as a network gap after it steps down', () => {
    const node = new IsolatedCore().lead()
    node.nowMs += 900
    node.receive(heartbeatAnswer(2, 1))
    node.receive(appendFrom(3, 2))
    node.tick(375)
    expect(node.core.role).toBe('preCandidate')
  })
})

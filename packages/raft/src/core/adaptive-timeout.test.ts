import { describe, expect, it } from 'vitest'
import { asMemberId } from '../types.js'
import { ackFrom, appendFrom, heartbeatAnswer, heartbeatFrom, LoneCore, voteRequest } from './lone-core.test-support.js'
import { AdaptiveTimeout } from './adaptive-timeout.js'

const TIMEOUT_MS = 250

describe('AdaptiveTimeout', () => {
  it('is twice the longest gap of the last minute, and at least one election timeout', () => {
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
  it('a leader waits for the first responses, and tolerates similar gaps later', () => {
    const lone = new LoneCore().lead()
    const respondedMs = 600
    for (let ms = 0; ms < respondedMs; ms += 50) lone.tick(50)
    expect(lone.core.role).toBe('leader')
    for (const id of [2, 3]) lone.receive(heartbeatAnswer(id, 1))
    for (let ms = 0; ms < 950; ms += 50) lone.tick(50)
    expect(lone.core.role).toBe('leader')
    lone.tick(50)
    expect(lone.core.role).toBe('follower')
  })
})

describe('a leadership transfer', () => {
  it('gets two round trips when latency is high', () => {
    const lone = new LoneCore().lead()
    lone.tick(300)
    for (const id of [2, 3]) lone.receive(ackFrom(id, 1, 1))
    lone.step({ type: 'transfer', ref: 1, target: asMemberId(2) })
    lone.tick(300)
    lone.receive(heartbeatAnswer(3, 1))
    lone.tick(299)
    expect(lone.transfers).toEqual([])
    lone.tick(1)
    expect(lone.transfers).toMatchObject([{ refused: 'TRANSFER_FAILED' }])
  })
})

describe('with packet loss', () => {
  const follower = (): LoneCore => {
    const lone = new LoneCore()
    lone.receive(heartbeatFrom(2, 1))
    lone.tick(300)
    lone.receive(heartbeatFrom(2, 1))
    return lone
  }

  it('a follower that has seen a long gap waits longer before it campaigns', () => {
    const lone = follower()
    lone.tick(899)
    expect(lone.core.role).toBe('follower')
    lone.tick(1)
    expect(lone.core.role).toBe('preCandidate')
  })

  it('a follower still grants pre-votes after the normal timeout', () => {
    const lone = follower()
    lone.nowMs += TIMEOUT_MS
    lone.outbox()
    lone.receive(voteRequest(3, 2, { preVote: true }))
    expect(lone.outbox()).toMatchObject([{ granted: true }])
  })

  it('time without a leader does not lengthen the timeout', () => {
    const lone = new LoneCore()
    lone.receive(heartbeatFrom(2, 1))
    lone.tick(300)
    lone.receive(appendFrom(3, 2))
    lone.tick(375)
    expect(lone.core.role).toBe('preCandidate')
  })

  it('a pause of a leader does not lengthen its timeout as a follower', () => {
    const lone = new LoneCore().lead()
    lone.nowMs += 900
    lone.receive(heartbeatAnswer(2, 1))
    lone.receive(appendFrom(3, 2))
    lone.tick(375)
    expect(lone.core.role).toBe('preCandidate')
  })
})

import { asMemberId, ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import { LateHeartbeats } from './late-heartbeats.js'

it('counts a late heartbeat once per follower, and ignores the time between two terms as leader', () => {
  const clock = new ManualClock()
  const late = new LateHeartbeats(clock, 50)
  const sendAfter = (ms: number, type: string) => {
    clock.advance(ms)
    for (const id of [2, 3]) late.sent(asMemberId(id), type)
    return late.count
  }
  expect([sendAfter(500, 'heartbeat'), sendAfter(100, 'appendEntries'), sendAfter(100, 'heartbeat')]).toEqual([0, 0, 0])
  expect([sendAfter(60, 'call'), sendAfter(60, 'heartbeat')]).toEqual([0, 2])
  expect([sendAfter(5000, 'requestVote'), sendAfter(10, 'appendEntries')]).toEqual([2, 2])
})

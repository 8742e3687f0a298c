import type { MemberStatus } from '@balsa/kv'
import type { AttemptHandlers } from '@balsa/kv/internal'
import { ManualClock } from '@balsa/raft'
import { expect, it, vi } from 'vitest'
import { StatusPoller } from './status-poller.js'

/** Polls once per item, which is the leader in the member's response. Returns the numbers of requests, moves and timeouts. */
function polled(leaders: readonly (number | null | 'silent')[]): readonly number[] {
  const [clock, leave, silent] = [new ManualClock(), vi.fn(), vi.fn(() => 0)]
  const attempt = vi.fn((_: unknown, _handlers: AttemptHandlers) => ({ silent, cancel: () => false }))
  const poller = new StatusPoller({ attempt }, clock, leave)
  for (const leaderId of leaders) {
    clock.advance(1000)
    if (leaderId !== 'silent') attempt.mock.lastCall?.[1].onAnswer({ type: 'status', status: { leaderId } as MemberStatus })
  }
  poller.close()
  clock.advance(10_000)
  return [attempt, leave, silent].map(({ mock }) => mock.calls.length)
}

it('stays with its member through an election or a pause', () => {
  expect(polled([1, null, null, 2, 'silent', 'silent', 2, 2])).toEqual([6, 0, 0])
})

it('leaves a member that stays leaderless or silent', () => {
  expect(polled([null, null, null, 1])).toEqual([4, 1, 0])
  expect(polled(['silent', 'silent', 'silent', 1])).toEqual([2, 0, 1])
})

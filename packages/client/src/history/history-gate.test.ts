import { BalsaError, ManualClock } from '@balsa/raft'
import { expect, test, vi } from 'vitest'
import { HistoryGate } from './history-gate.js'

test('admits only stale reads while the history check is slow or fails, and all requests once it passes', async () => {
  const clock = new ManualClock()
  const noLeader = new BalsaError('NO_LEADER', 'no leader')
  const check = vi.fn<() => Promise<boolean>>().mockResolvedValue(true)
  check.mockReturnValueOnce(new Promise((_, reject) => void clock.setTimer(5000, () => reject(noLeader))))
  const events: unknown[] = []
  const record = (event: unknown): void => void events.push(event)
  const gate = new HistoryGate({
    endpoint: 'a',
    clock,
    check,
    onVerified: () => record('verified'),
    onForeign: () => record('foreign'),
    release: record,
  })
  expect([gate.admits(true), gate.admits(false)]).toEqual([false, false])
  await clock.advanceAsync(400)
  expect([gate.admits(true), gate.admits(false)]).toEqual([true, false])
  await clock.advanceAsync(5000)
  expect(gate.admits(false)).toBe(false)
  await clock.advanceAsync(0)
  expect(gate.admits(false)).toBe(true)
  expect(events).toEqual([null, noLeader, 'verified', null])
})

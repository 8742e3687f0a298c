import { ManualClock } from '@balsa/raft'
import { expect, it, vi } from 'vitest'
import { SharedTimers } from './shared-timers.js'

function setUp() {
  const clock = new ManualClock()
  const timers = new SharedTimers(clock)
  const firedAtMs: Record<string, number> = {}
  const set = (name: string, delayMs: number) => timers.setTimer(delayMs, () => (firedAtMs[name] = clock.now()))
  return { clock, timers, firedAtMs, set, ofHost: vi.spyOn(clock, 'setTimer') }
}

it('shares a timer only among equal delays that begin together', () => {
  const { clock, firedAtMs, set, ofHost } = setUp()
  set('first', 100)
  set('shorter', 50)
  set('second', 100)
  expect(ofHost).toHaveBeenCalledTimes(2)
  clock.advance(1)
  set('later', 100)
  clock.advance(200)
  expect(firedAtMs).toEqual({ first: 100, shorter: 50, second: 100, later: 101 })
})

it('runs no cancelled callback, even if its neighbour cancels it', () => {
  const { clock, timers, firedAtMs, set } = setUp()
  set('cancelled', 100).cancel()
  timers.setTimer(100, () => neighbour.cancel())
  const neighbour = set('neighbour', 100)
  set('kept', 100)
  clock.advance(100)
  expect(firedAtMs).toEqual({ kept: 100 })
})

it("cancels the host's timer with the last callback, so that the process can exit", () => {
  const { set, ofHost } = setUp()
  const cancel = vi.fn()
  ofHost.mockReturnValue({ cancel })
  const [first, second] = [set('first', 100), set('second', 100)]
  first.cancel()
  first.cancel()
  expect(cancel).not.toHaveBeenCalled()
  second.cancel()
  expect(cancel).toHaveBeenCalledOnce()
})

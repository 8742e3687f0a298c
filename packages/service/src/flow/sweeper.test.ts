import { ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import { sweepEvery } from './sweeper.js'

it('runs each periodic sweep after pending input, until it is cancelled', () => {
  const clock = new ManualClock()
  const seen: string[] = []
  const sweeper = sweepEvery(clock, 100, () => seen.push('sweep'))
  clock.setTimer(100, () => seen.push('input'))
  clock.advance(100)
  expect(seen).toEqual(['input', 'sweep'])
  clock.advance(200)
  expect(seen.length).toBe(4)
  sweeper.cancel()
  expect(clock.pending).toBe(0)
})

it('stops sweeping when cancelled between its timer and the sweep, or from within the sweep', () => {
  const clock = new ManualClock()
  let sweeps = 0
  const early = sweepEvery(clock, 100, () => (sweeps += 1))
  clock.setTimer(100, () => early.cancel())
  const once = sweepEvery(clock, 100, () => {
    sweeps += 1
    once.cancel()
  })
  clock.advance(1000)
  expect([sweeps, clock.pending]).toEqual([1, 0])
})

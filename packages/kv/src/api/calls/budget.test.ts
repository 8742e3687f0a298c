import { ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import { Budget } from './budget.js'

it.each([
  [1, [2, 4, 8]],
  [32, [32, 64, 125]],
])('after %i wasted writes, the mean pauses are %j ms', async (wastedWrites, expected) => {
  const clock = new ManualClock()
  const environment = { clock, random: { next: () => 0.5 }, defaultDeadlineMs: 10_000 }
  const budget = new Budget(environment, 'update', {})
  const pauses = []
  for (let retry = 0; retry < expected.length; retry++) {
    const startMs = clock.now()
    await clock.settled(budget.backOff(wastedWrites))
    pauses.push(clock.now() - startMs)
  }
  expect(pauses).toEqual(expected)
})

import { expect, it } from 'vitest'
import { TurnBudget } from './turn-budget.js'

it('is spent when the turn has lasted long, and whole again in the next', async () => {
  let nowMs = 500
  const budget = new TurnBudget(() => nowMs)
  const after = (ms: number): boolean => ((nowMs += ms), budget.isSpent)
  expect([after(0), after(20), after(1), after(0)]).toEqual([false, false, true, true])
  await new Promise((resolve) => setImmediate(resolve))
  expect(after(1000)).toBe(false)
})

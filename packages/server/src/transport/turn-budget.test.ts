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

it('serves those who wait in their order, as many in a turn as it has time for, and lets nobody pass them', async () => {
  let nowMs = 0
  const budget = new TurnBudget(() => nowMs)
  const served: number[] = []
  const costly = async (): Promise<void> => {
    for (let step = 0; step < 8; step++, nowMs++) await Promise.resolve()
  }
  for (let at = 0; at < 7; at++) budget.wait(() => void (served.push(at), costly()))
  const turns = []
  for (let turn = 0; turn < 3; turn++) {
    await new Promise((resolve) => setImmediate(resolve))
    turns.push([served.splice(0), budget.isSpent])
  }
  expect(turns).toEqual([
    [[0, 1, 2], true],
    [[3, 4, 5], true],
    [[6], false],
  ])
})

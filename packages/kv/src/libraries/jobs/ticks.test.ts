import { expect, it } from 'vitest'
import type { ScheduleState } from './layout.js'
import { checkTicks } from './ticks.js'

const stored: ScheduleState = { pattern: '', timeZone: 'UTC', fromMs: 10, nextMs: 20, lastMs: 10, lastJob: null, instances: 1 }
const check = (ticks: readonly number[], fromMs: number, nextMs: number) => () =>
  checkTicks(stored, { type: 'advance', ticks, state: { ...stored, fromMs, nextMs } })

it('accepts later ticks, and a rewind without any', () => {
  expect(check([20, 30], 30, 40)).not.toThrow()
  expect(check([], 5, 10)).not.toThrow()
})

it.each([
  ['repeats a tick', [10], 10, 20],
  ['reorders ticks', [30, 20], 30, 40],
  ['does not record a tick', [20, 30], 20, 30],
  ['leaves its tick due', [20], 20, 20],
])('refuses a step that %s', (_, ticks, fromMs, nextMs) => {
  expect(check(ticks, fromMs, nextMs)).toThrow(expect.objectContaining({ code: 'INVARIANT' }))
})

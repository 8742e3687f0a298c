import { expect, it } from 'vitest'
import { ManualClock } from '../testing/memory/manual-clock.js'
import { SaveTurns } from './save-turns.js'

it('runs one save at a time in order, skips a cancelled one, and does not wait long for one that hangs', async () => {
  const clock = new ManualClock()
  const turns = new SaveTurns(clock)
  const begun: string[] = []
  const take = (name: string, forMs: number) =>
    turns.take(() => {
      begun.push(`${name} at ${clock.now()}`)
      return new Promise((resolve) => clock.setTimer(forMs, resolve))
    })
  take('first', 10)
  take('cancelled', 10).cancel()
  take('hung', 60_000)
  take('last', 10)
  await clock.until(() => begun.length === 3)
  expect(begun).toEqual(['first at 0', 'hung at 10', 'last at 1010'])
})

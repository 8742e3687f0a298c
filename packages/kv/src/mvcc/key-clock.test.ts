import { expect, it } from 'vitest'
import { type KeyClock, withReading } from './key-clock.js'

const NOW = 1_800_000_000_000
const YEAR = 365 * 86_400_000

// In these cases cluster time stands still, so all real time between the wall-clock readings is downtime.
it.each([
  ['the first reading', [1], [NOW], 0],
  ['two outages', [1, 2, 3], [NOW, NOW + 8000, NOW + YEAR], YEAR],
  ['leaders with skewed clocks', [1, 2, 3, 4, 5], [NOW, NOW - 900, NOW, NOW - 900, NOW], 0],
  ['one start in 1970', [1, 2, 3], [NOW, 5, NOW + 8000], 8000],
  ['a clock that is set back for good', [1, 2, 3], [NOW, NOW - YEAR, NOW - YEAR + 8000], 8000],
  ['a clock that is set ahead under a leader', [1, 1, 2], [NOW, NOW + YEAR, NOW + YEAR + 8000], 8000],
  ['a clock that is set ahead, and right at the next start', [1, 1, 2], [NOW, NOW + YEAR, NOW + 8000], 8000],
  ['drift under a leader', [1, 1, 1, 2], [NOW, NOW - 1000, NOW - 2000, NOW + 6000], 8000],
])('computes the downtime from wall-clock readings: %s', (_, epochs, readings, downtimeMs) => {
  let clock: KeyClock | undefined
  for (const [at, wallMs] of readings.entries()) clock = withReading(clock, epochs[at] ?? 0, wallMs, 100)
  expect(clock?.downtimeMs).toBe(downtimeMs)
})

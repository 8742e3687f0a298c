import { expect, it } from 'vitest'
import { type DowntimeClock, withOldReading } from './downtime-clock.js'

const NOW = 1_800_000_000_000
const YEAR = 365 * 86_400_000
const MINUTE = 60_000

function downtimeAfter(epochs: readonly number[], readings: readonly number[], version: number): number | undefined {
  let clock: DowntimeClock | undefined
  for (const [at, wallMs] of readings.entries()) clock = withOldReading(clock, epochs[at] ?? 0, wallMs, 100, version)
  return clock?.downtimeMs
}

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
  for (const version of [6, 7]) expect(downtimeAfter(epochs, readings, version)).toBe(downtimeMs)
})

it.each([
  [480, 360, 0],
  [60, 15, 15],
  [60, 45, 0],
  [60, 60, 0],
  [60, 66, 6],
])('after a clock was %i minutes ahead, an outage of %i minutes counts in full, and as %i at version 6', (ahead, outage, atVersion6) => {
  const readings = [NOW + ahead * MINUTE, NOW, NOW, NOW + outage * MINUTE]
  // The clock is corrected under the first leader, or between two.
  for (const correctedIn of [1, 2]) {
    expect(downtimeAfter([1, correctedIn, 3, 4], readings, 7)).toBe(outage * MINUTE)
    expect(downtimeAfter([1, correctedIn, 3, 4], readings, 6)).toBe(atVersion6 * MINUTE)
  }
})

it('counts an outage during which a clock that was set ahead is corrected', () => {
  expect(downtimeAfter([1, 1, 2], [NOW, NOW + 480 * MINUTE, NOW + 360 * MINUTE], 7)).toBe(360 * MINUTE)
})

it('takes no small step back for an outage since 1970', () => {
  expect(downtimeAfter([1, 1, 2], [5, NOW, NOW - MINUTE], 7)).toBe(0)
})

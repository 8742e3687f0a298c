import { expect, it } from 'vitest'
import { NODE_JOB_PORTS } from './job-ports.js'

it.each([
  ['30 1,2 * * *', 'UTC', '2027-03-28', ['01:30', '02:30']],
  ['30 2,14 * * *', 'Europe/Berlin', '2027-03-28', ['01:00', '12:30']],
  ['30 2,14 * * *', 'Europe/Berlin', '2027-10-31', ['00:30', '13:30']],
  ['30 2-3 * * *', 'Europe/Berlin', '2027-03-28', ['01:00', '01:30']],
  ['30 2-3 * * *', 'Europe/Berlin', '2027-10-31', ['00:30', '02:30']],
  ['0 1,13 * * *', 'America/New_York', '2027-11-07', ['05:00', '18:00']],
  ['30 */2 * * *', 'Europe/Berlin', '2027-03-28', ['02:30', '04:30']],
  ['30 */2 * * *', 'Europe/Berlin', '2027-10-31', ['00:30', '01:30']],
])('when clocks change, %s in %s on %s runs at %j UTC', (pattern, timeZone, day, expected) => {
  const next = NODE_JOB_PORTS.calendar?.parse(pattern, timeZone)
  let timeMs = Date.parse(day)
  const times = expected.map(() => new Date((timeMs = next?.(timeMs) ?? 0)).toISOString().slice(0, 16))
  expect(times).toEqual(expected.map((time) => `${day}T${time}`))
})

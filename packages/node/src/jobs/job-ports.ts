import type { Calendar, JobPorts } from '@balsa/kv/internal'
import type * as Croner from 'croner'
import { loadCroner } from './cron-library.js'

let croner: typeof Croner | undefined

/** croner takes about a millisecond per date in a time zone. So equal schedules share one parsed pattern, and its last results. */
const parsed = new Map<string, (afterMs: number) => number>()
const MAX_PARSED = 1000
const MAX_RESULTS = 4
const PATTERN_OPTIONS = { fixedTimeRule: 'no-wildcard' } as const

function parse(pattern: string, timeZone: string): (afterMs: number) => number {
  // Reject a pattern with a colon, which croner would parse as a date.
  if (pattern.includes(':')) throw new Error('a pattern has five or six fields; for a single date, add a job with `at`')
  if (timeZone === '') throw new Error('the time zone is empty')
  croner ??= loadCroner() as typeof Croner
  // croner sets no timer, because it is given no callback.
  const cron = new croner.Cron(pattern, {
    ...(timeZone === 'UTC' ? { utcOffset: 0 } : { timezone: timeZone }),
    ...PATTERN_OPTIONS,
  })
  const results: (readonly [afterMs: number, nextMs: number])[] = []
  return (afterMs) => {
    const known = results.find(([fromMs, nextMs]) => fromMs <= afterMs && afterMs < nextMs)
    const nextMs = known?.[1] ?? cron.nextRun(new Date(afterMs))?.getTime() ?? Infinity
    if (known === undefined && results.push([afterMs, nextMs]) > MAX_RESULTS) results.shift()
    return nextMs
  }
}

const calendar: Calendar = {
  parse(pattern, timeZone) {
    const key = JSON.stringify([pattern, timeZone])
    const next = parsed.get(key) ?? parse(pattern, timeZone)
    if (parsed.size >= MAX_PARSED) parsed.clear()
    parsed.set(key, next)
    return next
  },
  followsClock(pattern) {
    croner ??= loadCroner() as typeof Croner
    return !new croner.CronPattern(pattern, undefined, PATTERN_OPTIONS).isFixedTime
  },
  date: (timeMs) => new Date(timeMs),
}

export const NODE_JOB_PORTS: JobPorts = { calendar, warn: (message) => process.emitWarning(message, 'BalsaWarning') }

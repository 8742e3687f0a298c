import type { Calendar, JobPorts } from '@balsa/kv/internal'
import type * as Croner from 'croner'
import { loadCroner } from './cron-library.js'

let croner: typeof Croner | undefined

const calendar: Calendar = {
  parse(pattern, timeZone) {
    // Reject a pattern with a colon, which croner would parse as a date.
    if (pattern.includes(':')) throw new Error('a pattern has five or six fields; for a single date, add a job with `at`')
    if (timeZone === '') throw new Error('the time zone is empty')
    croner ??= loadCroner() as typeof Croner
    // croner sets no timer, because it is given no callback.
    const cron = new croner.Cron(pattern, { timezone: timeZone, fixedTimeRule: 'no-wildcard' })
    return (afterMs) => cron.nextRun(new Date(afterMs))?.getTime() ?? Infinity
  },
  date: (timeMs) => new Date(timeMs),
}

export const NODE_JOB_PORTS: JobPorts = { calendar, warn: (message) => process.emitWarning(message, 'BalsaWarning') }

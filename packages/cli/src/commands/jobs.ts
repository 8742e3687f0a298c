import type { JobInfo } from '@balsa/kv'
import { KeyPrefix, Layout, QueueManager, type QueueSummary, summarize, type Transact } from '@balsa/kv/internal'
import { escapeControl } from '@balsa/server/internal'
import { EXIT, type ExitCode, type Io, tableWidth } from '../io.js'
import { type CommonFlags, type CommonOptions, commonOptions } from '../options.js'
import { json, listing } from '../output.js'
import { withStore } from '../store.js'
import { UsageError } from '../text.js'

export interface JobFlags extends CommonFlags {
  readonly namespace?: string
  readonly state?: JobInfo<unknown>['state']
  readonly limit?: string
  readonly all?: boolean
}

const right = true
const timeText = (timeMs: number | null | undefined): string => {
  const date = new Date(timeMs ?? Number.NaN)
  return Number.isNaN(date.getTime()) ? '' : date.toISOString().replace(/\.\d+Z$/, 'Z')
}

const namespaceOf = ({ namespace }: JobFlags): KeyPrefix | null => (namespace === undefined ? null : new KeyPrefix(namespace))

const withTransact = <T>(options: CommonOptions, work: (transact: Transact) => Promise<T>): Promise<T> =>
  withStore(options, (store) => work((transaction, marks) => store.transaction(transaction, marks)))

function withQueue<T>(name: string, flags: JobFlags, options: CommonOptions, work: (queue: QueueManager) => Promise<T>): Promise<T> {
  if (name === '' || name.includes('/')) throw new UsageError('the name of a queue is not empty and has no slash; see --namespace')
  return withTransact(options, (transact) => work(new QueueManager(transact, new Layout(name, namespaceOf(flags)), Date.now)))
}

/** Whether the queue has no jobs, workers or schedule. A queue exists only while it has keys, so this suggests a mistyped name. */
async function isUnknown(queue: QueueManager): Promise<boolean> {
  const { waiting, running, dead, workers, schedule } = await queue.summary()
  return waiting + running + dead + workers === 0 && schedule === null
}

function reportUnknown(action: string, name: string, io: Io): ExitCode {
  io.err(`balsactl jobs ${action}: no queue ${escapeControl(name)} has jobs or workers; see balsactl jobs list\n`)
  return EXIT.notFound
}

export async function list(flags: JobFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io, 'table')
  const queues = await withTransact(options, (transact) => summarize(transact, namespaceOf(flags), Date.now))
  const rowOf = ({ name, waiting, running, dead, workers, oldestMs, schedule }: QueueSummary): string[] => [
    name,
    ...[waiting, running, dead, workers].map(String),
    oldestMs === 0 ? '' : `${(oldestMs / 1000).toFixed(1)}s`,
    timeText(schedule?.lastMs),
    timeText(schedule?.nextMs),
    schedule === null ? '' : `${schedule.pattern} ${schedule.timeZone}`,
  ]
  const counts = ['WAITING', 'RUNNING', 'DEAD', 'WORKERS', 'OLDEST'].map((title) => ({ title, right }))
  const columns = [{ title: 'QUEUE' }, ...counts, { title: 'LAST' }, { title: 'NEXT' }, { title: 'SCHEDULE' }]
  const shown = options.output === 'table' && queues.every(({ schedule }) => schedule === null) ? -3 : undefined
  const rows = queues.map((queue) => rowOf(queue).slice(0, shown))
  await io.out(listing(options.output, columns.slice(0, shown), rows, queues, tableWidth(io)))
  return EXIT.ok
}

export async function show(name: string, flags: JobFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io, 'table')
  const limit = Number(flags.limit ?? 100)
  if (!(Number.isSafeInteger(limit) && limit >= 1)) throw new UsageError(`--limit must be a whole number of at least 1, not ${flags.limit}`)
  const jobs: JobInfo<unknown>[] = []
  const isMissing = await withQueue(name, flags, options, async (queue) => {
    for (const state of flags.state === undefined ? (['running', 'dead', 'waiting'] as const) : [flags.state]) {
      const end = jobs.length + limit
      for await (const job of queue.list(state)) if (jobs.push(job) >= end) break
    }
    return jobs.length === 0 && isUnknown(queue)
  })
  const titles = ['ID', 'STATE', 'TIME', 'FAILURES', 'CRASHES', 'GROUP', 'ERROR']
  const columns = titles.map((title) => ({ title, right: title === 'FAILURES' || title === 'CRASHES' }))
  const rows = jobs.map(({ id, state, atMs, failures, crashes, group, error }) =>
    [id, state, timeText(atMs), failures, crashes, group ?? '', String(error ?? '').split('\n')[0]].map(String),
  )
  await io.out(listing(options.output, columns, rows, jobs, tableWidth(io)))
  return isMissing ? reportUnknown('show', name, io) : EXIT.ok
}

export function retry(name: string, ids: readonly string[], flags: JobFlags, io: Io): Promise<ExitCode> {
  if ((flags.all === true) === ids.length > 0) throw new UsageError('give either the ids of jobs or --all')
  return change('retry', name, flags.all === true ? null : ids, flags, io)
}

export const cancel = (name: string, ids: readonly string[], flags: JobFlags, io: Io): Promise<ExitCode> =>
  change('cancel', name, ids, flags, io)

/** Retries or cancels the jobs in `ids`, or all dead letters if `ids` is null. */
async function change(action: 'retry' | 'cancel', name: string, ids: readonly string[] | null, flags: JobFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  const [done, missing]: [string[], string[]] = [[], []]
  const isMissing = await withQueue(name, flags, options, async (queue) => {
    for await (const id of ids ?? queue.deadIds()) {
      if (await queue[action](id)) done.push(id)
      else if (ids !== null) missing.push(id)
    }
    return ids === null && done.length === 0 && isUnknown(queue)
  })
  const verb = action === 'retry' ? 'retried' : 'cancelled'
  await io.out(
    options.output === 'json' ? json({ [verb]: done, missing }) : `${verb} ${done.length} ${done.length === 1 ? 'job' : 'jobs'}\n`,
  )
  if (isMissing) return reportUnknown(action, name, io)
  for (const id of missing)
    io.err(`balsactl jobs ${action}: no ${action === 'retry' ? 'dead ' : ''}job ${escapeControl(id)} in ${escapeControl(name)}\n`)
  return missing.length === 0 ? EXIT.ok : EXIT.notFound
}

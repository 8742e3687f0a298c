import { BalsaError } from '@balsa/raft'
import { invalid } from '../../api/calls/selection.js'
import { settledWithin } from '../../api/calls/waiting.js'
import type { ConvenienceEnvironment } from '../../api/convenience/budget.js'
import { absolute, type KeyPrefix } from '../../api/convenience/key-prefix.js'
import type { CallOptions } from '../../api/store-types.js'
import type { BatchResult } from './batcher.js'
import { JobEnvironment } from './environment.js'
import { CRON_PREFIX, entriesIn, groupOf, Layout, resultsIn, succeeded } from './layout.js'
import { QueueManager } from './manage.js'
import { addJob, type NewJob, storeJob } from './moves.js'
import { checkHandler, checkJobCall, checkName, graceOf, newJob, policyOf, settingsOf } from './options.js'
import { checkRule, Schedule, type TickData } from './schedule.js'
import type { AddedJob, CronOptions, Job, JobInfo, JobOptions, JobPorts, Jobs, Queue, QueueOptions, Tick, Worker } from './types.js'
import { QueueWorker, type Reservation } from './worker.js'

/** How long a closing store lets running jobs finish. For jobs whose `add` is not sent yet, it waits three times as long. */
const STORE_GRACE_MS = 1000

/** The queues and schedules of one store and its namespaces. */
export class JobService {
  readonly #environment: JobEnvironment
  /** The running workers of each queue, by `Layout.id`. */
  readonly #workers = new Map<string, Set<QueueWorker>>()
  readonly #schedules = new Set<Schedule>()
  #isClosing = false
  #isClosed = false

  constructor(environment: ConvenienceEnvironment, ports: JobPorts = {}) {
    this.#environment = new JobEnvironment(environment, ports)
  }

  readonly in = (namespace: KeyPrefix | null): Jobs => {
    return {
      queue: (name, options = {}) => this.#queue(new Layout(checkName('queue', name), namespace), options),
      cron: (name: string, pattern: string, options: CronOptions | ((tick: Tick) => unknown), handler?: (tick: Tick) => unknown) => {
        if (typeof pattern !== 'string') throw invalid("cron: give a name and then a pattern, as in cron('report', '30 2 * * *', handler)")
        const layout = new Layout(CRON_PREFIX + checkName('cron', name), namespace)
        return typeof options === 'function' && handler === undefined
          ? this.#cron(layout, pattern, {}, options)
          : this.#cron(layout, pattern, options as CronOptions, handler as (tick: Tick) => unknown)
      },
    }
  }

  /** Requeues running jobs and flushes pending writes. Returns null if there is nothing to do, so that the store can close at once. */
  close(): Promise<void> | null {
    const { clock, writes } = this.#environment
    this.#isClosing = true
    this.#isClosed = this.#workers.size === 0
    if (this.#workers.size === 0 && writes.sending === null) return null
    const workers = [...this.#workers.values()].flatMap((ofQueue) => [...ofQueue])
    const close = async (): Promise<void> => {
      // No need to await this: the closing store waits for the leases to be released.
      for (const schedule of this.#schedules) void schedule.close()
      await Promise.all(workers.map((worker) => worker.handBack(STORE_GRACE_MS)))
      this.#isClosed = true
      await settledWithin(clock, 3 * STORE_GRACE_MS, writes.sending ?? Promise.resolve())
      for (const worker of workers) void worker.stop(null)
    }
    return close()
  }

  #queue<T>(layout: Layout, options: QueueOptions): Queue<T> {
    const environment = this.#environment
    checkJobCall('queue', options)
    const policy = policyOf('queue', options)
    const manager = (call: CallOptions = {}): QueueManager =>
      new QueueManager(
        (transaction) => environment.store.transaction(transaction, call),
        layout,
        () => environment.wallMs(),
      )
    return {
      name: layout.name,
      add: (data, jobOptions = {}) => this.#add(layout, data, jobOptions),
      adding: (data, jobOptions = {}) => absolute(addJob(layout, newJob(environment, 'adding', data, jobOptions), false)),
      work: (handler, workOptions = {}) => {
        checkHandler('work', handler)
        checkJobCall('work', workOptions)
        const settings = settingsOf('work', workOptions)
        return this.#work(() => new QueueWorker(environment, layout, policy, settings, handler as (job: Job<unknown>) => unknown))
      },
      async counts(call) {
        const { name: _, schedule: __, ...counts } = await manager(call).summary()
        return counts
      },
      get: (id, call) => manager(call).get(id) as Promise<JobInfo<T> | null>,
      dead: (call) => ({ [Symbol.asyncIterator]: () => manager(call).list('dead') as AsyncIterator<JobInfo<T>> }),
      retry: (id, call) => manager(call).retry(id),
      cancel: (id, call) => manager(call).cancel(id),
    }
  }

  async #add(layout: Layout, data: unknown, options: JobOptions & CallOptions): Promise<AddedJob> {
    const job = newJob(this.#environment, 'add', data, options)
    if (this.#isClosed) throw closed()
    const { signal, deadlineMs } = options
    let result: BatchResult['result']
    if (signal === undefined && deadlineMs === undefined) result = (await this.#addInBatch(layout, job)).result
    else {
      const call = { ...(signal === undefined ? {} : { signal }), ...(deadlineMs === undefined ? {} : { deadlineMs }) }
      result = (await this.#environment.store.transaction({ success: [addJob(layout, job, true)] }, call)).results[0]
    }
    const [earlier] = isPlain(job) || succeeded(result) ? [] : resultsIn(result).flatMap(entriesIn)
    return { id: earlier?.text() ?? job.id, added: earlier === undefined }
  }

  #addInBatch(layout: Layout, job: NewJob): Promise<BatchResult> {
    const group = groupOf(job.id)
    const canStart = group === '' && isPlain(job) && job.record.dueMs === undefined
    let reservation: Reservation | null = null
    const sent: Promise<BatchResult> = this.#environment.writes.send({
      isLikely: isPlain(job),
      bytes: 2 * job.value.length,
      group: group === '' ? undefined : layout.id + group,
      follow: isPlain(job) ? () => storeJob(layout, job) : undefined,
      build: () => {
        for (const worker of (canStart && reservation === null && this.#workers.get(layout.id)) || []) {
          reservation = worker.reserve(job)
          reservation?.settle(sent)
          if (reservation !== null) break
        }
        return reservation?.operation ?? addJob(layout, job, true)
      },
    })
    return sent
  }

  #work(create: () => QueueWorker): QueueWorker {
    if (this.#isClosing) throw closed()
    const worker = create()
    const { id } = worker.layout
    const workers = this.#workers.get(id) ?? new Set()
    this.#workers.set(id, workers.add(worker))
    void worker.stopped.then(() => workers.delete(worker) && workers.size === 0 && this.#workers.delete(id))
    return worker
  }

  #cron(layout: Layout, pattern: string, options: CronOptions, handler: (tick: Tick) => unknown): Worker {
    const environment = this.#environment
    checkJobCall('cron', options)
    checkHandler('cron', handler)
    const { calendar } = environment.ports
    if (calendar === undefined)
      throw new BalsaError('UNSUPPORTED', 'cron: this store has no calendar', { hint: 'Use a store from openStore, connect or testStore.' })
    const rule = { pattern, timeZone: options.timeZone ?? 'UTC', missed: options.missed ?? 'latest' }
    checkRule(calendar, rule)
    const [policy, settings] = [policyOf('cron', options), settingsOf('cron', options)]
    const run = (job: Job<unknown>): unknown => {
      const scheduledAt = calendar.date((job.data as TickData).scheduledAtMs)
      return handler({ id: job.id, attempt: job.attempt, signal: job.signal, scheduledAt, commit: (writes) => job.commit(writes) })
    }
    const worker = this.#work(() => new QueueWorker(environment, layout, policy, settings, run))
    const schedule = new Schedule(environment, layout, calendar, rule, settings)
    this.#schedules.add(schedule)
    const stopped = worker.stopped.then(async (error) => {
      this.#schedules.delete(schedule)
      await schedule.close()
      return error
    })
    const close = async (closeOptions: { readonly graceMs?: number } = {}): Promise<void> => {
      const graceMs = graceOf(closeOptions)
      await Promise.all([schedule.close(), worker.close({ graceMs })])
    }
    return { stopped, close, [Symbol.asyncDispose]: () => close() }
  }
}

const isPlain = ({ once, record }: NewJob): boolean => once === undefined && record.coalesce === undefined

const closed = (): BalsaError => new BalsaError('STOPPED', 'the store is closed')

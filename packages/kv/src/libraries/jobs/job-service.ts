/**
 * Queues and schedules, as a client library over transactions, leases and watches. Start with layout.ts.
 * Its tests need a whole store and a calendar, so they are in packages/node/src/jobs. The simulator's are in sim/clients/job-workload.ts.
 */
import { BalsaError } from '@balsa/raft'
import { checkCall } from '../../api/calls/call-options.js'
import { invalid } from '../../api/calls/selection.js'
import { settledWithin } from '../../api/calls/waiting.js'
import { Budget, type MultiStepEnvironment } from '../../api/calls/budget.js'
import { absolute, type KeyPrefix } from '../../api/views/key-prefix.js'
import type { CallOptions } from '../../api/store-types.js'
import { Additions } from './additions.js'
import { JobEnvironment } from './environment.js'
import { CRON_PREFIX, Layout, type TickData } from './layout.js'
import { KeyedManager } from './keyed-manager.js'
import type { Transact } from './manage.js'
import { addJob } from './moves.js'
import { callbackOf, checkJobCall, checkName, graceOf, newJob, policyOf, settingsOf } from './options.js'
import { change, LISTING, lookup, type QueueCall, QueueOrder, retry } from './queue-order.js'
import { checkRule, Schedule } from './schedule.js'
import type { CronOptions, Job, JobInfo, JobPorts, Jobs, Queue, QueueOptions, Tick, Worker, WorkOptions } from './types.js'
import { QueueWorker } from './worker.js'

/** How long a closing store lets running jobs finish. For jobs whose `add` is not sent yet, it waits three times as long. */
const STORE_GRACE_MS = 1000

/** The queues and schedules of one store and its namespaces. */
export class JobService {
  readonly #environment: JobEnvironment
  /** The running workers of each queue, by `Layout.id`. */
  readonly #workers = new Map<string, Set<QueueWorker>>()
  /** The open schedules, by `Layout.id`. */
  readonly #schedules = new Map<string, { readonly pattern: string; readonly schedule: Schedule; readonly worker: Worker }>()
  readonly #order: QueueOrder
  readonly #additions: Additions
  #isClosing = false
  #isClosed = false

  constructor(environment: MultiStepEnvironment, ports: JobPorts = {}) {
    this.#environment = new JobEnvironment(environment, ports)
    this.#order = new QueueOrder(environment.clock)
    this.#additions = new Additions(this.#environment, this.#order, ({ id }) => this.#workers.get(id) ?? [])
  }

  readonly in = (namespace: KeyPrefix | null): Jobs => {
    return {
      queue: <T>(name: string, options: QueueOptions = {}): Queue<T> =>
        this.#queue(new Layout(checkName('queue', name), namespace), options),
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
    const { clock } = this.#environment
    this.#isClosing = true
    this.#isClosed = this.#workers.size === 0
    if (this.#workers.size === 0 && this.#additions.sending === null) {
      this.#environment.closed.abort()
      return null
    }
    const workers = [...this.#workers.values()].flatMap((ofQueue) => [...ofQueue])
    const close = async (): Promise<void> => {
      // No need to await this: the closing store waits for the leases to be released.
      for (const { schedule } of this.#schedules.values()) void schedule.close()
      await Promise.all(workers.map((worker) => worker.handBack(STORE_GRACE_MS)))
      this.#isClosed = true
      await settledWithin(
        clock,
        3 * STORE_GRACE_MS,
        Promise.resolve(this.#additions.sending).then(() => undefined),
      )
      this.#environment.closed.abort()
      for (const worker of workers) void worker.stop(null)
    }
    return close()
  }

  #queue<T>(layout: Layout, options: QueueOptions): Queue<T> {
    const environment = this.#environment
    checkJobCall('queue', options)
    const policy = policyOf('queue', options)
    const inTurn = async <Result>(
      what: QueueCall,
      call: CallOptions = {},
      work: (manager: KeyedManager) => Promise<Result>,
    ): Promise<Result> => {
      checkCall('transaction', call)
      const transact: Transact = (transaction, marks) => environment.store.transaction(transaction, { ...call, ...marks })
      return await this.#order.run(layout, what, new Budget(environment, 'queue', call).limits(), ({ afterKeysOf }) =>
        work(new KeyedManager(transact, layout, () => environment.wallMs(), afterKeysOf)),
      )
    }
    const list: Queue<T>['list'] = (state, call) => ({
      async *[Symbol.asyncIterator]() {
        yield* await inTurn(LISTING, call, (manager) => Promise.resolve(manager.list(state, true) as AsyncGenerator<JobInfo<T>>))
      },
    })
    return {
      name: layout.name,
      add: async (data, jobOptions = {}, third?: unknown) => {
        if (third !== undefined) throw nameFirst(layout)
        const job = newJob(environment, 'add', data, jobOptions)
        if (this.#isClosed) throw closed()
        return await this.#additions.add(layout, job, jobOptions)
      },
      adding: (data, jobOptions = {}) => absolute(addJob(layout, newJob(environment, 'adding', data, jobOptions), false)),
      work: (handler, workOptions = {}) => {
        callbackOf('work', 'the handler', handler)
        checkJobCall('work', workOptions)
        const settings = settingsOf('work', workOptions as WorkOptions)
        return this.#work(() => new QueueWorker(environment, layout, policy, settings, (job) => handler(job as Job<T>)))
      },
      async counts(call) {
        const { name: _, schedule: __, ...counts } = await inTurn(LISTING, call, (manager) => manager.summary())
        return counts
      },
      get: (id, call) => inTurn(lookup(id), call, (manager) => manager.get(id)) as Promise<JobInfo<T> | null>,
      list,
      dead: (call) => list('dead', call),
      retry: (id, call) => inTurn(retry(id), call, (manager) => manager.retry(id)),
      cancel: (id, call) => inTurn(change(id), call, (manager) => manager.cancel(id)),
    }
  }

  #work(create: () => QueueWorker): QueueWorker {
    if (this.#isClosing) throw closed()
    const worker = create()
    const { id } = worker.layout
    const workers = this.#workers.getOrInsertComputed(id, () => new Set()).add(worker)
    void worker.stopped.then(() => workers.delete(worker) && workers.size === 0 && this.#workers.delete(id))
    return worker
  }

  #cron(layout: Layout, pattern: string, options: CronOptions, handler: (tick: Tick) => unknown): Worker {
    const environment = this.#environment
    checkJobCall('cron', options)
    callbackOf('cron', 'the handler', handler)
    const { calendar } = environment.ports
    if (calendar === undefined)
      throw new BalsaError('UNSUPPORTED', 'cron: this store has no calendar', { hint: 'Use a store from openStore, connect or testStore.' })
    const rule = { pattern, timeZone: options.timeZone ?? 'UTC', missed: options.missed ?? 'latest' }
    checkRule(calendar, rule)
    const [policy, settings] = [policyOf('cron', options), settingsOf('cron', options)]
    const run = (job: Job<unknown>, isRepeat: boolean): unknown => schedule.run(job as Job<TickData>, isRepeat, handler)
    const worker = this.#work(() => new QueueWorker(environment, layout, policy, settings, run))
    const schedule = new Schedule(environment, worker, calendar, rule, settings)
    const replaced = this.#schedules.get(layout.id)
    if (replaced !== undefined) {
      environment.ports.warn?.(
        `${layout.name} is declared twice: "${pattern}" and its handler replace "${replaced.pattern}". To run both, give them different names.`,
      )
      void Promise.all([replaced.schedule.close(), replaced.worker.close({ graceMs: Infinity })])
    }
    this.#schedules.set(layout.id, { pattern, schedule, worker })
    const closeSchedule = (): Promise<void> => {
      if (this.#schedules.get(layout.id)?.schedule === schedule) this.#schedules.delete(layout.id)
      return schedule.close()
    }
    const stopped = worker.stopped.then(async (error) => {
      await closeSchedule()
      return error
    })
    const close = async (closeOptions: { readonly graceMs?: number } = {}): Promise<void> => {
      const graceMs = graceOf(closeOptions)
      await Promise.all([closeSchedule(), worker.close({ graceMs })])
    }
    return { stopped, close, [Symbol.asyncDispose]: () => close() }
  }
}

const closed = (): BalsaError => new BalsaError('STOPPED', 'the store is closed')

/** BullMQ's `add` takes a name first. Accepting that call would store the name as the job's data, and drop its options. */
const nameFirst = ({ name }: Layout): BalsaError =>
  new BalsaError('INVALID', `queue ${name}: add takes (data, options), and no third argument`, { hint: "Put a job's name into its data." })

import type { IfJsonChanges, Incarnation, JsonOf } from '@balsa/machine/internal'
import type { BalsaError } from '@balsa/raft'
import type { CallOptions, Condition, Operation, OperationResult } from '../../api/store-types.js'

/** Background jobs and schedules. They are stored in ordinary keys under `_jobs/`. */
export interface Jobs {
  /** Returns a queue for payloads that JSON changes. Handlers get them as they are stored, such as a string for a `Date`. */
  queue<T = unknown>(this: IfJsonChanges<T>, name: string, options?: QueueOptions): Queue<JsonOf<T>> & Queue<T>
  /**
   * Returns the queue with this name, for JSON payloads of type `T`. It holds no resources until `work` is called.
   * @throws INVALID for bad options, or a name that is empty or contains a slash.
   * @example
   * const { id } = await store.queue('mail').add({ to: 'ann@example.com' })
   */
  queue<T = unknown>(name: string, options?: QueueOptions): Queue<T>
  /**
   * Runs `handler` once per tick of a cron pattern, on one of the instances that have made this call. Runs do not overlap, and a run
   * that throws is retried. The pattern has five fields, or six with seconds first. A second call with the same name replaces the first.
   * @throws INVALID for a bad name, pattern, time zone or option.
   * @example
   * store.cron('report', '30 2 * * *', { timeZone: 'Europe/Berlin' }, (tick) => console.log(tick.scheduledAt))
   */
  cron(name: string, pattern: string, options: CronOptions, handler: (tick: Tick) => unknown): Worker
  /** Runs a schedule with the default options. */
  cron(name: string, pattern: string, handler: (tick: Tick) => unknown): Worker
}

/** Options of {@link Jobs.queue}. They are not stored: each worker applies the options of its own queue object. */
export interface QueueOptions {
  /** A job becomes a dead letter when this many runs have thrown or timed out. Default 5. */
  readonly attempts?: number
  /** A job becomes a dead letter when this many workers have died or frozen while running it. Default 3. */
  readonly crashes?: number
  /** A run that takes longer is aborted and counts as a failure. Default: no limit. */
  readonly timeoutMs?: number
  /** The delay before a retry, or a function of the number of failures and the last error. Default: one second, doubling up to an hour. */
  readonly backoffMs?: number | ((failures: number, error: unknown) => number)
  /** If this returns false for the error of a run, the job becomes a dead letter at once. Default: every error is retried. */
  readonly retryIf?: (error: unknown) => boolean
  /** The maximum number of jobs that run at once across all instances. Default: no limit. */
  readonly limit?: number
  /** How long dead letters are kept. 0 discards them. Default Infinity: they stay until they are retried or cancelled. */
  readonly keepDeadMs?: number
}

/** When and in which order a job runs. */
export interface JobOptions {
  /** Run no earlier than this long from now. */
  readonly delayMs?: number
  /** Run no earlier than this date or Unix time in ms. */
  readonly at?: Date | number
  /** The jobs of a group run one at a time, in the order of their commits. A delayed or retried job holds back the rest. */
  readonly group?: string
  /** A deduplication key. The job is not added while a job with the same key waits or runs, or was added within `onceMs`. */
  readonly once?: string
  /** How long after the addition the `once` key stays taken, even if the job has ended. 0 frees it when the job ends. Default one day. */
  readonly onceMs?: number
  /**
   * A deduplication key. The job is not added if a job with the same key is waiting for its first run. Without a `group`, the jobs with one
   * key run one at a time and in order.
   */
  readonly coalesce?: string
  /** Of the jobs that are due, those with a lower number start first. An integer from -2,097,152 to 2,097,152. Default 0. */
  readonly priority?: number
}

/** Options of {@link Queue.add}. */
export interface AddOptions extends JobOptions, CallOptions {
  /** Always add the job, and cancel the earlier job with its `once` key, or those with its `coalesce` key that are not running. */
  readonly replace?: boolean
}

/** Selects jobs by the key with which they were added. It finds them as long as they exist, also after `onceMs`. */
export type JobKey = { readonly once: string } | { readonly coalesce: string }

/** The result of {@link Queue.add}. */
export interface AddedJob {
  /** The id of the new job, or of the earlier job with the same `once` or `coalesce` key. */
  readonly id: string
  /** False if `once` or `coalesce` found an earlier job. */
  readonly added: boolean
}

/** Options of {@link Queue.work}. */
export interface WorkOptions<T = unknown> {
  /** The maximum number of jobs that this worker runs at once. Default 1. */
  readonly concurrency?: number
  /** Other workers take over this worker's jobs this long after it dies or freezes. Default 30,000; at least 1000. */
  readonly ttlMs?: number
  /**
   * Receives the error of each failed run with the job's id, and errors of the store that the worker keeps retrying. Default: a process
   * warning for each dead letter, and for errors that are not outages. `job.state` is `waiting` if a retry follows, and otherwise `dead`.
   */
  readonly onError?: (error: unknown, jobId: string | null, job?: JobInfo<T>) => void
  /** Called with the handler's result when this worker has recorded a job as complete. A crash or a lost response can skip the call. */
  readonly onComplete?: (job: Omit<Job<T>, 'signal' | 'commit'>, result: unknown) => unknown
  /** Called when this worker has recorded a job's last failure. A crash or a lost response can skip the call. */
  readonly onDead?: (job: JobInfo<T>, error: unknown) => unknown
}

/** Options of {@link Jobs.cron}. */
export interface CronOptions extends Omit<QueueOptions, 'limit'>, Pick<WorkOptions, 'ttlMs' | 'onError'> {
  /** An IANA time zone, such as `Europe/Berlin`. Default `UTC`. */
  readonly timeZone?: string
  /**
   * Which ticks still run after they were missed during an outage or a long run. `latest` (default) runs the last one, `all` runs each in
   * order, and `skip` drops ticks that would start more than a minute late. A tick that has started is always retried until it ends.
   */
  readonly missed?: 'latest' | 'all' | 'skip'
}

/** One run of a job. The job is complete when the handler returns, so a handler that stops early must throw. */
export interface Job<T> {
  /** The job's id, the same in every run. Use it as the idempotency key of external side effects, which happen at least once. */
  readonly id: string
  /** The payload. */
  readonly data: T
  /** The job's group, or null. */
  readonly group: string | null
  /** The attempt number: 1 plus the number of failed runs. */
  readonly attempt: number
  /** Aborts with DEADLINE on a timeout, ABORTED on `cancel`, STOPPED on `close`, and LEASE_LOST before another worker can take over. */
  readonly signal: AbortSignal
  /**
   * Completes the job and applies `operations` in one transaction, so that they take effect exactly once. Call it last.
   * @throws COMPARE_FAILED if a condition in `compare` does not hold: the job stays open, and may commit again. FENCED if the job was
   * cancelled, handed back or taken over; INVALID if it has committed already; the errors of a transaction.
   */
  commit(
    operations: readonly Operation[],
    options?: { readonly compare?: readonly Condition[] },
  ): Promise<{ readonly revision: number; readonly results: readonly OperationResult[] }>
}

/** One run of a schedule. */
export interface Tick extends Omit<Job<unknown>, 'data' | 'group'> {
  /** The time that matched the pattern. The run may start later. */
  readonly scheduledAt: Date
}

/** Runs the jobs of a queue or schedule until it or its store is closed. It resumes by itself after an outage. */
export interface Worker extends AsyncDisposable {
  /** Resolves when the worker has stopped: to null after `close`, or to the error that ended its store. Never rejects. */
  readonly stopped: Promise<BalsaError | null>
  /**
   * Stops claiming jobs, and waits `graceMs` (default 10,000) for running jobs and listeners. Then it aborts and requeues the jobs, without
   * counting a failed attempt. Closing the store does the same with a grace period of one second.
   */
  close(options?: { readonly graceMs?: number }): Promise<void>
}

/** The result of {@link Queue.counts}. */
export interface QueueCounts {
  /** Jobs that are not running, including delayed ones and those between retries. */
  readonly waiting: number
  /** Jobs that a worker has claimed. */
  readonly running: number
  /** Dead letters. */
  readonly dead: number
  /** Workers whose lease is alive. */
  readonly workers: number
  /** How long the oldest job that could start has waited for a worker, or how long a schedule's tick has been overdue, or 0. */
  readonly oldestMs: number
}

/** Describes a stored job. */
export interface JobInfo<T> {
  /** The job's id. */
  readonly id: string
  /** The job's state. A job is `dead` once it has reached the `attempts` or `crashes` limit. */
  readonly state: 'waiting' | 'running' | 'dead'
  /** The payload. */
  readonly data: T
  /** The job's group, or null. */
  readonly group: string | null
  /** When the job was added, as a Unix time in ms. */
  readonly addedAtMs: number
  /** When the job is due (`waiting`), started (`running`) or failed for the last time (`dead`), as a Unix time in ms. */
  readonly atMs: number
  /** The number of runs that threw or timed out. */
  readonly failures: number
  /** The number of runs whose worker died. */
  readonly crashes: number
  /** The last error with its stack, code and causes, or null. */
  readonly error: string | null
}

/** A durable queue. Calls reject with the errors of a transaction. */
export interface Queue<T> {
  /** The queue's name. */
  readonly name: string
  /**
   * Adds a job, and resolves when it is durable.
   * @throws INVALID for bad options or a payload that JSON would lose; TOO_LARGE for a payload above 1 MiB.
   */
  add(data: T, options?: AddOptions): Promise<AddedJob>
  /** Returns an operation that adds a job. Use it once, in any transaction or `job.commit` of this store or its namespaces. */
  adding(data: T, options?: JobOptions): Operation
  /** Starts a worker. A job is retried if `handler` throws. */
  work(handler: (job: Job<T>) => unknown, options?: WorkOptions<T>): Worker
  /** Counts the jobs and workers at one revision. */
  counts(options?: CallOptions): Promise<QueueCounts>
  /** Describes a job, or the newest one with a key. Returns null if it is complete, cancelled or unknown. */
  get(id: string | JobKey, options?: CallOptions): Promise<JobInfo<T> | null>
  /** Iterates over the jobs in one state. It is no snapshot: a job that moves meanwhile may be missed or repeated. */
  list(state: JobInfo<T>['state'], options?: CallOptions): AsyncIterable<JobInfo<T>>
  /** Iterates over the dead letters. */
  dead(options?: CallOptions): AsyncIterable<JobInfo<T>>
  /** Puts a dead letter back with fresh attempts, at the end of its group. Returns false if there is none with this id. */
  retry(id: string, options?: CallOptions): Promise<boolean>
  /** Removes a job, or all with a key, in any state. Aborts a running job and frees its keys. Returns false if there is none. */
  cancel(id: string | JobKey, options?: CallOptions): Promise<boolean>
}

/** Evaluates cron patterns. It is a port because time zone rules come from the host. */
export interface Calendar {
  /** Returns a function that gives the first tick after a Unix time, or Infinity if none. Throws for a bad pattern or time zone. */
  parse(pattern: string, timeZone: string): (afterMs: number) => number
  /** Whether a valid pattern repeats its ticks when the clock is set back, because it names no fixed time of day. Default: no. */
  followsClock?(pattern: string): boolean
  /** Converts a Unix time in ms to a Date. */
  date(timeMs: number): Date
}

/** What jobs need from the host besides a clock. */
export interface JobPorts {
  /** Evaluates cron patterns. Without it, `cron` throws UNSUPPORTED. */
  readonly calendar?: Calendar
  /** The name of the store's embedded member. Only one store can have it open, so other stores' workers with this name are dead. */
  readonly member?: string
  /** @internal This opening of that member. In a shared store, it knows which of the others are dead. */
  readonly incarnation?: Incarnation
  /** Reports a problem for which the application has no `onError`. */
  warn?(message: string): void
  /** Returns the text to store for a failed run. Default: the error's stack, which depends on the host and the build. */
  describeError?(error: unknown): string
  /**
   * Set only by test stores with a virtual clock, and called with the promise of each running handler. If it is set, workers use no
   * periodic timers, so that a test can advance a month in a few steps.
   */
  trackForTest?(handler: Promise<unknown>): void
}

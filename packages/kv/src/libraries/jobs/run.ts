import { BalsaError, type Timer } from '@balsa/raft'
import { invalid } from '../../api/calls/selection.js'
import { toTxn } from '../../api/calls/transactions.js'
import { settledWithin } from '../../api/calls/waiting.js'
import { hasCode } from '../../api/calls/budget.js'
import type { Condition, Operation, OperationResult, Transaction, TransactionResult } from '../../api/store-types.js'
import { isFinal, isTransient, type JobEnvironment } from './environment.js'
import { Handover } from './handover.js'
import type { HeadJob, Heads } from './heads.js'
import { deadInfo, infoOf } from './job-info.js'
import {
  coalesceOf,
  type DeadRecord,
  groupOf,
  guardPath,
  holderPath,
  indexPaths,
  type JobRecord,
  lastPart,
  type Layout,
  recordOf,
  resultsIn,
  succeeded,
  type Token,
  type TokenEntry,
  when,
} from './layout.js'
import {
  dropGuard,
  dropIfEmpty,
  dropToken,
  ifHeld,
  ignoringHolder,
  park,
  putsKey,
  restoreGuard,
  stopCoalescing,
  unindexJob,
} from './moves.js'
import { checkJobCall, defaultBackoffMs, type Policy } from './options.js'
import { describe, type Reporter } from './reporter.js'
import type { Job } from './types.js'

/** What a run needs from its worker. */
export interface RunContext {
  readonly environment: JobEnvironment
  readonly layout: Layout
  readonly policy: Policy
  readonly heads: Heads
  readonly reporter: Reporter
  /** Aborts when the worker has stopped, and results are no longer recorded. */
  readonly halted: AbortSignal
  /** `isRepeat` is true if the job has been claimed before. */
  readonly handler: (job: Job<unknown>, isRepeat: boolean) => unknown
  /** Whether the worker may start a handler now. */
  mayStart(): boolean
  /**
   * Writes `removal` and claims the line's next job in one transaction. Resolves to the results of `removal`, or to null if the write may
   * not have happened. Returns null if the token should go to the back of the queue instead.
   */
  proceed(held: TokenEntry, job: HeadJob, removal: readonly Operation[]): Promise<readonly OperationResult[] | null> | null
}

/** The last two lose the lease: `stalled` because this process was blocked, which the job may have caused, and `outage` otherwise. */
type Interruption = 'timeout' | 'cancelled' | 'closed' | 'stalled' | 'outage'
type Outcome = { readonly job: Job<unknown> } & (
  | { readonly threw: false; readonly result: unknown }
  | { readonly threw: true; readonly error: unknown }
)
type Written = Pick<TransactionResult, 'results' | 'revision'>
type CommitOptions = Parameters<Job<unknown>['commit']>[1]

/** The time that an aborted handler gets to end before its job is released. */
export const UNWIND_MS = 500
/** The retry delay after a crash, multiplied by the crash count. It gives the process and its embedded member time to restart. */
const CRASH_DELAY_MS = 1000

/** Returns the token with one more crash counted, and with the time of the next retry. */
export function afterCrash(token: Token, nowMs: number): Token & { readonly retryMs: number } {
  const crashes = (token.crashes ?? 0) + 1
  return {
    ...token,
    crashes,
    retryMs: nowMs + CRASH_DELAY_MS * crashes,
    error: 'the worker died or lost its lease while the job was running',
  }
}

/** Runs the first job of a claimed token once, and records the outcome. Every write requires that the claim still holds. */
export class JobRun {
  readonly held: TokenEntry
  readonly #context: RunContext
  /** Frees the worker's slot. */
  readonly #onIdle: () => void
  /** Created on first use, because most handlers never read `job.signal`. */
  #controller: AbortController | null = null
  #interruption: { readonly kind: Interruption; readonly reason: unknown } | null = null
  #onInterrupt: (() => void) | null = null
  #job: HeadJob | null = null
  /** The ids of jobs that were cancelled before this run had read which job it is running. */
  #cancelled: string[] | null = null
  #commit: Promise<unknown> | null = null
  /** What follows a commit. The handler does not wait for it. */
  #correction: Promise<void> | null = null
  #isCommitted = false
  #isOver = false

  constructor(context: RunContext, held: TokenEntry, onIdle: () => void) {
    this.#context = context
    this.held = held
    this.#onIdle = onIdle
  }

  /** Whether an interruption has decided the run's outcome. A lost lease does not, so another interruption can follow it. */
  get #isEnded(): boolean {
    const kind = this.#interruption?.kind
    return kind !== undefined && kind !== 'stalled' && kind !== 'outage'
  }

  /** The id of the job, from its read until the run begins to write its commit or its handler's outcome. Null at other times. */
  get unfinishedId(): string | null {
    return this.#commit !== null || this.#isCommitted || this.#isOver ? null : (this.#job?.id ?? null)
  }

  get isInterrupted(): boolean {
    return this.#interruption !== null
  }

  get #mayStart(): boolean {
    return this.#interruption === null && this.#context.mayStart()
  }

  interrupt(kind: Interruption, reason: unknown): void {
    if (this.#isEnded) return
    this.#interruption = { kind, reason }
    this.#controller?.abort(reason)
    if (this.#isEnded) this.#onInterrupt?.()
  }

  cancel(id: string): void {
    if (this.#job === null) (this.#cancelled ??= []).push(id)
    else if (this.#job.id === id) this.interrupt('cancelled', new BalsaError('ABORTED', `job ${id} was cancelled`))
  }

  /** Runs the job. `known` saves the read if the claim has returned the job. Rejects only if the job cannot be read. */
  async start(known: HeadJob | null): Promise<void> {
    const { environment, layout } = this.#context
    const job = known ?? (await this.#find())
    if (job === null) return
    this.#job = job
    if (this.#cancelled?.includes(job.id) === true) {
      await this.#finish(job)
      return
    }
    const stored = this.held.token
    // The token's failure counts belong to a cancelled job. Requeue the token without them, or a crash now would count for that job.
    if (stored.job !== undefined && stored.job !== job.id) return this.#park(job, { after: stored.after })
    // V8 is many times slower at adding properties to a spread copy.
    const token: Token = Object.assign({}, stored, { job: job.id })
    const settingAside = this.#setAsideIfNotRunnable(job, token)
    if (settingAside !== null) return settingAside
    if (!this.#mayStart) return this.#park(job, stored)
    if (coalesceOf(job.record) !== undefined) {
      const start = when(this.#isHeld(job), stopCoalescing(layout, job.id, job.record))
      const { result } = await environment.writes.send({ lane: layout.id, line: layout.lineOf(job.id), build: () => start })
      if (!succeeded(result)) {
        await this.#finish(job)
        return
      }
      // The store has recorded the job's start, so it counts as begun even if its handler is not called now.
      if (!this.#mayStart) return this.#park(job, token)
    }
    await this.#record(job, token, await this.#handle(job, token))
    if (this.#correction === null) return
    this.#onIdle()
    await this.#correction
  }

  /** Returns the conditions that the claim holds and that the job has not been cancelled. */
  #isHeld(job: HeadJob): Condition[] {
    const { layout } = this.#context
    return [layout.unchanged(this.held.path, this.held.revision), isStored(layout, job)]
  }

  /** Makes the job a dead letter if it has failed for good, or requeues it if it is not its turn. Returns null if it may run. */
  #setAsideIfNotRunnable(job: HeadJob, token: Token): Promise<void> | null {
    const { environment, policy } = this.#context
    if (token.isDead === true) return this.#markDead(job, token, new Error(token.error))
    if ((token.crashes ?? 0) >= policy.crashes)
      return this.#markDead(job, token, new BalsaError('LEASE_LOST', token.error ?? 'the worker died'))
    // A group's token becomes ready as soon as the previous job ends, so requeue it if this job is not due yet.
    const dueMs = Math.max(job.record.dueMs ?? 0, token.retryMs ?? 0)
    if (groupOf(job.id) !== '' && dueMs > environment.wallMs()) return this.#park(job, token, dueMs)
    // The token has overtaken others with the priority of an earlier job of its line.
    if (groupOf(job.id) !== '' && (job.record.priority ?? 0) > (token.priority ?? 0)) return this.#park(job, token)
    return null
  }

  /** Reads the token's first job. If there is nothing to run, releases the token and returns null. */
  async #find(): Promise<HeadJob | null> {
    const { layout, heads, environment } = this.#context
    const { held } = this
    const head = await heads.of(held)
    if (head.type === 'job') {
      const { entry, isLast } = head
      const record = recordOf<JobRecord>(entry)
      const job = { id: lastPart(layout.pathOf(entry.key)), createRevision: entry.createRevision, record: record ?? { addedMs: 0 }, isLast }
      if (record !== null) return job
      const error = invalid('the stored job is not a JSON object')
      await this.#markDead(job, { error: error.message }, error)
      return null
    }
    const again = park(layout, held, held.token, environment.wallMs())
    const drop = dropToken(layout, held)
    if (groupOf(held.name) === '') await this.#settle(drop)
    else if (head.type === 'empty') await this.#settle([dropIfEmpty(layout, held, null, again)])
    else await this.#settle([when([{ key: layout.key(`line/${head.valid}`), is: '>', createRevision: 0 }], drop, again)])
    return null
  }

  async #handle(job: HeadJob, token: Token): Promise<Outcome> {
    const { environment, policy, handler } = this.#context
    const { clock, ports } = environment
    const { timeoutMs } = policy
    const timeOut = (): void => this.interrupt('timeout', new BalsaError('DEADLINE', `the job did not finish within ${timeoutMs} ms`))
    const timer: Timer | null = timeoutMs === Infinity ? null : clock.setTimer(timeoutMs, timeOut)
    const signal = (): AbortSignal => this.#signal()
    const given: Job<unknown> = {
      id: job.id,
      data: job.record.data,
      group: job.record.group ?? null,
      attempt: (token.failures ?? 0) + 1,
      get signal() {
        return signal()
      },
      commit: (operations, options) => this.#commitOnce(job, operations, options),
    }
    const outcome = await new Promise<Outcome>((resolve) => {
      const call = async (): Promise<void> => {
        try {
          const result: unknown = await handler(given, this.held.token.job === job.id)
          // Wait for a pending commit, in case the handler forgot to await it.
          if (this.#commit !== null) await this.#commit
          if (!this.#isEnded) resolve({ job: given, threw: false, result })
        } catch (error) {
          if (!this.#isEnded) resolve({ job: given, threw: true, error })
        }
      }
      let running = Promise.resolve()
      this.#onInterrupt = () => {
        const error = this.#interruption?.reason
        // Deferred, because the handler may cause the interruption before `running` is set.
        clock.defer(() => void settledWithin(clock, UNWIND_MS, running).then(() => resolve({ job: given, threw: true, error })))
      }
      running = call()
      ports.trackForTest?.(running)
    })
    timer?.cancel()
    this.#onInterrupt = null
    this.#isOver = true
    if (this.#commit !== null) await this.#commit.catch(() => undefined)
    return outcome
  }

  #signal(): AbortSignal {
    this.#controller ??= new AbortController()
    if (this.#interruption !== null) this.#controller.abort(this.#interruption.reason)
    return this.#controller.signal
  }

  async #record(job: HeadJob, token: Token, outcome: Outcome): Promise<void> {
    const { environment, reporter } = this.#context
    const kind = this.#interruption?.kind
    if (this.#isCommitted && outcome.threw && kind === undefined) reporter.failed(outcome.error, job.id)
    if (this.#isCommitted || !outcome.threw || kind === 'cancelled') {
      if (this.#isCommitted || (await this.#finish(job))) reporter.completed(outcome.job, outcome.threw ? undefined : outcome.result)
      return
    }
    if (kind === 'closed' || kind === 'outage') return this.#park(job, token)
    if (kind === 'stalled') {
      const crashed = afterCrash(token, environment.wallMs())
      return this.#park(job, crashed, crashed.retryMs)
    }
    const { error } = outcome
    const failures = (token.failures ?? 0) + 1
    const failed = { ...token, failures, error: environment.ports.describeError?.(error) ?? describe(error) }
    const delayMs = this.#retryDelayMs(failures, error)
    if (delayMs === null) return this.#markDead(job, failed, error)
    const retryMs = environment.wallMs() + delayMs
    reporter.failed(error, job.id, { ...infoOf(job.id, job.record, failed), state: 'waiting', atMs: retryMs })
    return this.#park(job, { ...failed, retryMs }, retryMs)
  }

  /** Returns null if the job must not be retried. */
  #retryDelayMs(failures: number, error: unknown): number | null {
    const { policy, reporter } = this.#context
    try {
      if (failures >= policy.attempts || !policy.retryIf(error)) return null
      const delayMs = policy.backoffMs(failures, error)
      if (typeof delayMs === 'number' && delayMs >= 0 && delayMs < Infinity) return Math.ceil(delayMs)
      throw invalid(`backoffMs must return a finite number of at least 0, not ${String(delayMs)}`)
    } catch (thrown) {
      reporter.storeError(thrown)
      return defaultBackoffMs(failures)
    }
  }

  /** Requeues the token. */
  async #park(job: HeadJob, counts: Token, dueMs?: number): Promise<void> {
    const { layout, environment } = this.#context
    const token = { ...counts, priority: job.record.priority }
    const at = (timeMs?: number): Operation[] => park(layout, this.held, token, environment.wallMs(), timeMs)
    // If the job has just been cancelled, its delay must not hold back the rest of its line.
    const holdsBack = dueMs !== undefined && groupOf(job.id) !== ''
    const moves = holdsBack ? [when([isStored(layout, job)], at(dueMs), at())] : at(dueMs)
    await this.#settle(moves)
  }

  async #markDead(job: HeadJob, token: Token, error: unknown): Promise<void> {
    const { layout, environment, policy, reporter } = this.#context
    const path = `job/${job.id}`
    // Read again, because the handler may have changed the payload that it was given.
    const stored = await environment.store.get(layout.key(path))
    const record = (stored && recordOf<JobRecord>(stored)) ?? job.record
    const dead: DeadRecord = {
      ...record,
      failures: token.failures,
      crashes: token.crashes,
      error: token.error,
      diedMs: environment.wallMs(),
    }
    const expiry = policy.keepDeadMs === Infinity ? {} : { ttlMs: policy.keepDeadMs }
    const put = (at: string, value = ''): Operation => ({ type: 'put', key: layout.key(at), value, ...expiry })
    const letter = JSON.stringify(dead)
    const kept =
      policy.keepDeadMs === 0
        ? unindexJob(layout, job.id, record)
        : [put(`dead/${job.id}`, letter), ...indexPaths(job.id, record).map((at) => put(at))]
    const operations = [
      when([isStored(layout, job)], kept),
      layout.delete(path),
      ...stopCoalescing(layout, job.id, record),
      ...dropGuard(layout, job.id, record),
    ]
    if (token.isDead !== true) reporter.failed(error, job.id, deadInfo(job.id, dead))
    try {
      if (succeeded((await this.#end(job, operations, letter))[0])) reporter.died(deadInfo(job.id, dead), error)
    } catch (refusal) {
      if (!hasCode(refusal, 'NO_SPACE')) throw refusal
      await this.#park(job, { ...token, job: job.id, isDead: true }, dead.diedMs + defaultBackoffMs(token.failures ?? 1))
    }
  }

  #removal({ id, record }: HeadJob, isGuarded = true): Operation[] {
    const { layout } = this.#context
    return [layout.delete(`job/${id}`), ...unindexJob(layout, id, record), ...(isGuarded ? dropGuard(layout, id, record) : [])]
  }

  /** Deletes the job. Returns whether this run is known to have done so. */
  async #finish(job: HeadJob): Promise<boolean> {
    const removal = this.#removal(job)
    const proceeding = job.isLast ? null : this.#context.proceed(this.held, job, removal)
    if (proceeding !== null) this.#onIdle()
    const results = (proceeding && (await proceeding)) ?? (await this.#end(job, removal))
    return results[0]?.type === 'delete' && results[0].count > 0
  }

  /** Writes the operations that end the job, and releases its token. */
  async #end(job: HeadJob, operations: readonly Operation[], letter = ''): Promise<readonly OperationResult[]> {
    const handover = new Handover(this.#context, this.held, job, 'close')
    const { results, revision } = await this.#settle([...operations, ...handover.operations], letter)
    await handover.correct(results, revision)
    return results
  }

  /**
   * Writes the run's outcome, retrying through outages. Returns the results, or none if the claim no longer holds. Throws NO_SPACE if the
   * store is too full for the dead `letter` among the operations.
   */
  async #settle(operations: readonly Operation[], letter = ''): Promise<Written> {
    const { environment, layout, reporter, halted } = this.#context
    const { held } = this
    const item = {
      build: () => ifHeld(layout, held, operations),
      isLikely: true,
      lane: layout.id,
      line: layout.lineOf(held.name),
      token: held.name,
      bytes: letter.length,
    }
    for (let failures = 0; !halted.aborted; failures++) {
      const sent = environment.writes.send(item)
      // Free the slot now, so that the next claim can share this transaction. The batcher keeps them in order.
      this.#onIdle()
      try {
        const { result, revision } = await sent
        return { results: resultsIn(result), revision }
      } catch (error) {
        if (isFinal(error)) break
        reporter.storeError(error)
        if (hasCode(error, 'NO_SPACE') && letter !== '') throw error
        await environment.backOff(failures, halted)
      }
    }
    return { results: [], revision: 0 }
  }

  async #commitOnce(job: HeadJob, operations: readonly Operation[], options: CommitOptions = {}): ReturnType<Job<unknown>['commit']> {
    if (this.#commit !== null || this.#isCommitted) throw invalid('commit: the job has been committed already')
    if (!Array.isArray(operations)) throw invalid('commit: the argument must be a list of operations')
    checkJobCall('commit', options)
    const given = { compare: options.compare ?? [], success: operations }
    toTxn(given)
    if (this.#isOver) throw fenced(job)
    const { namespace } = this.#context.layout
    const { compare = [], success = [] } = namespace?.transaction(given) ?? given
    const commit = this.#commitWrites(job, compare, success)
    this.#commit = commit
    try {
      const { revision, results } = await commit
      const outcome = { revision, results: resultsIn(results[0]) }
      return namespace?.results(outcome) ?? outcome
    } finally {
      this.#commit = null
    }
  }

  async #commitWrites(job: HeadJob, conditions: readonly Condition[], writes: readonly Operation[]): Promise<TransactionResult> {
    const { environment, layout, halted } = this.#context
    const { held } = this
    const isHeld = this.#isHeld(job)
    const { once } = job.record
    // An addition's conditions see the state before the commit. If it has this job's `once` key, the guard must be gone by then.
    const isGuarded = typeof once !== 'string' || !putsKey(writes, layout.key(guardPath(once)))
    // Such an addition is the job's successor and no duplicate, even within `onceMs`.
    const success = isGuarded ? writes : ignoringHolder(writes, layout.key(holderPath('once', once)))
    const compare = [...isHeld, ...conditions]
    const failure = conditions.length === 0 ? [] : [when(isHeld, isGuarded ? [] : restoreGuard(layout, job.id, job.record))]
    let unknown: BalsaError | null = null
    const transact = (transaction: Transaction): Promise<TransactionResult> =>
      environment.store.transaction(transaction, { deadlineMs: Infinity, signal: halted })
    for (let failures = 0; ; failures++) {
      // Never drop the token here: the caller's writes may add a job to this group, and the emptiness check would not see that job.
      const handover = new Handover(this.#context, held, job, 'requeue')
      let result: TransactionResult
      try {
        if (!isGuarded) await transact({ compare: isHeld, success: dropGuard(layout, job.id, job.record) })
        const ending = [...this.#removal(job, isGuarded), ...handover.operations]
        result = await transact({ compare, failure, success: [when([], success), when([], ending)] })
      } catch (error) {
        if (halted.aborted || !isTransient(error) || hasCode(error, 'COMPACTED', 'LEASE_NOT_FOUND')) throw unknown ?? error
        await environment.backOff(failures, halted)
        if (error instanceof BalsaError && error.family === 'unknown') unknown = error
        continue
      }
      if (!result.succeeded) throw commitFailure(job, result, unknown)
      this.#isCommitted = true
      this.#correction = handover.correct(resultsIn(result.results[1]), result.revision)
      return result
    }
  }
}

const isStored = (layout: Layout, { id, createRevision }: HeadJob): Condition => ({
  key: layout.key(`job/${id}`),
  createRevision,
})

/** Returns the error for a commit whose transaction did not succeed. `unknown` is the error of an earlier attempt without a response. */
function commitFailure(job: HeadJob, { results }: TransactionResult, unknown: BalsaError | null): BalsaError {
  const isStillHeld = succeeded(results[0])
  if (isStillHeld) return compareFailed(job)
  // After a lost response, report the unknown outcome instead of FENCED: the earlier attempt may have succeeded.
  return unknown ?? fenced(job)
}

const compareFailed = ({ id }: HeadJob): BalsaError =>
  new BalsaError('COMPARE_FAILED', `commit: a condition does not hold for job ${id}`, {
    hint: 'Nothing was written. Read again and commit, or throw to retry the job.',
  })

const fenced = ({ id }: HeadJob): BalsaError =>
  new BalsaError('FENCED', `commit: job ${id} was cancelled, handed back or taken over by another worker`, {
    hint: 'Nothing was written. Let the handler end.',
  })

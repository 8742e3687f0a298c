import { BalsaError, type Timer } from '@balsa/raft'
import { invalid } from '../../api/calls/selection.js'
import { toTxn } from '../../api/calls/transactions.js'
import { settledWithin } from '../../api/calls/waiting.js'
import { hasCode } from '../../api/convenience/budget.js'
import type { Condition, Operation, TransactionResult } from '../../api/store-types.js'
import { describe, isFinal, isTransient, type JobEnvironment, type Reporter } from './environment.js'
import type { Heads } from './heads.js'
import {
  type DeadRecord,
  groupOf,
  type JobRecord,
  lastPart,
  type Layout,
  placeOf,
  recordOf,
  resultsIn,
  succeeded,
  type Token,
  type TokenEntry,
  when,
} from './layout.js'
import { dropIfEmpty, dropToken, ifHeld, park, stopCoalescing } from './moves.js'
import { defaultBackoffMs, type Policy } from './options.js'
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
  readonly handler: (job: Job<unknown>) => unknown
  /** Whether the worker may start a handler for this token now. */
  mayStart(held: TokenEntry): boolean
  /** Called when the store is too full to requeue the token. The worker keeps the token in memory, and retries it at `dueMs`. */
  keep(held: TokenEntry, dueMs: number): void
}

/** The job that a claimed token lets the worker run: the first of its group, or a job without a group. */
export interface HeadJob {
  readonly id: string
  readonly createRevision: number
  readonly record: JobRecord
  readonly isLast: boolean
}

type Interruption = 'timeout' | 'cancelled' | 'closed' | 'lost'
type Outcome = { readonly threw: false } | { readonly threw: true; readonly error: unknown }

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
export class Run {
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
  #isCommitted = false
  #isOver = false

  constructor(context: RunContext, held: TokenEntry, onIdle: () => void) {
    this.#context = context
    this.held = held
    this.#onIdle = onIdle
  }

  interrupt(kind: Interruption, reason: unknown): void {
    // A lost lease does not end the run, so another interruption can follow it.
    if (this.#interruption !== null && this.#interruption.kind !== 'lost') return
    this.#interruption = { kind, reason }
    this.#controller?.abort(reason)
    if (kind !== 'lost') this.#onInterrupt?.()
  }

  cancel(id: string): void {
    if (this.#job === null) (this.#cancelled ??= []).push(id)
    else if (this.#job.id === id) this.interrupt('cancelled', new BalsaError('ABORTED', `job ${id} was cancelled`))
  }

  /** Runs the job. `known` saves the read if this instance has just added the job. Rejects only if the job cannot be read. */
  async start(known: HeadJob | null): Promise<void> {
    const { environment, layout, policy } = this.#context
    const job = known ?? (await this.#find())
    if (job === null) return
    this.#job = job
    if (this.#cancelled?.includes(job.id) === true) return this.#finish(job)
    const stored = this.held.token
    // The token's failure counts belong to a cancelled job. Requeue the token without them, or a crash now would count for that job.
    if (stored.job !== undefined && stored.job !== job.id) return this.#park({ after: stored.after }, null)
    const token: Token = { ...stored, job: job.id }
    if ((token.crashes ?? 0) >= policy.crashes)
      return this.#markDead(job, token, new BalsaError('LEASE_LOST', token.error ?? 'the worker died'))
    // A group's token becomes ready as soon as the previous job ends, so requeue it if this job is not due yet.
    const dueMs = Math.max(job.record.dueMs ?? 0, token.retryMs ?? 0)
    if (groupOf(job.id) !== '' && dueMs > environment.wallMs()) return this.#park(token, dueMs)
    if (job.record.coalesce !== undefined) {
      const start = when([isStored(layout, job)], stopCoalescing(layout, job.id, job.record))
      if (!succeeded((await environment.writes.send({ build: () => start })).result)) return this.#finish(job)
    }
    if (this.#interruption !== null || !this.#context.mayStart(this.held)) return this.#park(token, null)
    return this.#record(job, token, await this.#handle(job, token))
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
    const again = park(layout, held, placeOf('now', environment.wallMs()), held.token)
    const drop = dropToken(layout, held)
    if (groupOf(held.name) === '') await this.#settle(drop, null)
    else if (head.type === 'empty') await this.#settle([dropIfEmpty(layout, held, null, again)], held.token)
    else await this.#settle([when([{ key: layout.key(`line/${head.valid}`), is: '>', createRevision: 0 }], drop, again)], held.token)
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
      commit: (operations) => this.#commitOnce(job, operations),
    }
    const outcome = await new Promise<Outcome>((resolve) => {
      const call = async (): Promise<void> => {
        try {
          await handler(given)
          // Wait for a pending commit, in case the handler forgot to await it.
          if (this.#commit !== null) await this.#commit
          if (this.#interruption === null || this.#interruption.kind === 'lost') resolve({ threw: false })
        } catch (error) {
          if (this.#interruption === null || this.#interruption.kind === 'lost') resolve({ threw: true, error })
        }
      }
      let running = Promise.resolve()
      this.#onInterrupt = () => {
        const error = this.#interruption?.reason
        // Deferred, because the handler may cause the interruption before `running` is set.
        clock.defer(() => void settledWithin(clock, UNWIND_MS, running).then(() => resolve({ threw: true, error })))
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
    const { environment, policy, reporter } = this.#context
    const kind = this.#interruption?.kind
    if (this.#isCommitted) return outcome.threw && kind === undefined ? reporter.jobError(outcome.error, job.id, false) : undefined
    if (!outcome.threw || kind === 'cancelled') return this.#finish(job)
    if (kind === 'closed') return this.#park(token, null)
    if (kind === 'lost') {
      const crashed = afterCrash(token, environment.wallMs())
      return this.#park(crashed, crashed.retryMs)
    }
    const failures = (token.failures ?? 0) + 1
    const failed = { ...token, failures, error: environment.ports.describeError?.(outcome.error) ?? describe(outcome.error) }
    if (failures >= policy.attempts) return this.#markDead(job, failed, outcome.error)
    reporter.jobError(outcome.error, job.id, false)
    const retryMs = environment.wallMs() + this.#backoffMs(failures)
    return this.#park({ ...failed, retryMs }, retryMs)
  }

  #backoffMs(failures: number): number {
    try {
      const delayMs = this.#context.policy.backoffMs(failures)
      if (typeof delayMs === 'number' && delayMs >= 0 && delayMs < Infinity) return Math.ceil(delayMs)
      throw invalid(`backoffMs must return a finite number of at least 0, not ${String(delayMs)}`)
    } catch (error) {
      this.#context.reporter.storeError(error)
      return defaultBackoffMs(failures)
    }
  }

  #park(token: Token, dueMs: number | null): Promise<void> {
    const { layout, environment } = this.#context
    const place = dueMs === null ? placeOf('now', environment.wallMs()) : placeOf('at', dueMs)
    return this.#settle(park(layout, this.held, place, token), token, dueMs ?? 0).then(() => undefined)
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
    const letter: Operation = { type: 'put', key: layout.key(`dead/${job.id}`), value: JSON.stringify(dead), ...expiry }
    const unlessCancelled = when([isStored(layout, job)], policy.keepDeadMs === 0 ? [] : [letter])
    const operations = [unlessCancelled, ...stopCoalescing(layout, job.id, record), ...this.#ending(job, 'close')]
    reporter.jobError(error, job.id, true)
    await this.#settle(operations, token, environment.wallMs() + defaultBackoffMs(token.failures ?? 1), letter.value as string)
  }

  /**
   * Returns operations that delete the job and release its token. For a group, `requeue` moves the token to the back of the queue, `close`
   * does the same but drops the token if the group is empty, and `stay` leaves the token in place, which needs no free space.
   */
  #ending(job: HeadJob, mode: 'requeue' | 'close' | 'stay'): Operation[] {
    const { layout, environment, heads } = this.#context
    const { held } = this
    const deletion = layout.delete(`job/${job.id}`)
    const group = groupOf(job.id)
    if (group === '') return [deletion, ...dropToken(layout, held)]
    if (job.isLast) heads.forget(group)
    if (mode === 'stay') return [deletion]
    const again = park(layout, held, placeOf('now', environment.wallMs()), { after: [job.createRevision, job.id] })
    return mode === 'close' && job.isLast ? [deletion, dropIfEmpty(layout, held, job.id, again)] : [deletion, ...again]
  }

  async #finish(job: HeadJob): Promise<void> {
    if ((await this.#settle(this.#ending(job, 'close'), null)) !== 'full') return
    await this.#settle(this.#ending(job, 'stay'), null)
    this.#keepAfter(job)
  }

  #keepAfter(job: HeadJob): void {
    this.#context.keep({ ...this.held, token: { after: [job.createRevision, job.id], worker: this.held.token.worker } }, 0)
  }

  /** Writes the run's outcome, retrying through outages. If the store is too full for that, the worker holds the token `kept` in memory. */
  async #settle(operations: readonly Operation[], kept: Token | null, dueMs = 0, payload = ''): Promise<'done' | 'full'> {
    const { environment, layout, reporter, halted } = this.#context
    const { held } = this
    const group = groupOf(held.name)
    const item = {
      build: () => ifHeld(layout, held, operations),
      isLikely: true,
      group: group === '' ? undefined : layout.id + group,
      bytes: payload.length,
    }
    for (let failures = 0; !halted.aborted; failures++) {
      const sent = environment.writes.send(item)
      // Free the slot now, so that the next claim can share this transaction. The batcher keeps them in order.
      this.#onIdle()
      try {
        await sent
        break
      } catch (error) {
        if (isFinal(error)) break
        reporter.storeError(error)
        if (hasCode(error, 'NO_SPACE')) {
          if (kept !== null) this.#context.keep({ ...held, token: kept }, dueMs)
          return 'full'
        }
        await environment.backOff(failures, halted)
      }
    }
    return 'done'
  }

  async #commitOnce(job: HeadJob, operations: readonly Operation[]): ReturnType<Job<unknown>['commit']> {
    if (this.#commit !== null || this.#isCommitted) throw invalid('commit: the job has been committed already')
    if (!Array.isArray(operations)) throw invalid('commit: the argument must be a list of operations')
    toTxn({ success: operations })
    if (this.#isOver) throw fenced(job)
    const { namespace } = this.#context.layout
    const writes = namespace?.transaction({ success: operations }).success ?? operations
    const commit = this.#commitWrites(job, writes)
    this.#commit = commit
    try {
      const { revision, results } = await commit
      const outcome = { revision, results: resultsIn(results[0]) }
      return namespace?.results(outcome) ?? outcome
    } finally {
      this.#commit = null
    }
  }

  async #commitWrites(job: HeadJob, writes: readonly Operation[]): Promise<TransactionResult> {
    const { environment, layout, halted } = this.#context
    const { held } = this
    const compare = [layout.unchanged(held.path, held.revision), isStored(layout, job)]
    // Never drop the token here: the caller's writes may add a job to this group, and the emptiness check would not see that job.
    let mode: 'requeue' | 'stay' = 'requeue'
    let unknown: BalsaError | null = null
    for (let failures = 0; ; failures++) {
      let result: TransactionResult
      try {
        result = await environment.store.transaction(
          { compare, success: [when([], writes), ...this.#ending(job, mode)] },
          { deadlineMs: Infinity, signal: halted },
        )
      } catch (error) {
        if (hasCode(error, 'NO_SPACE') && mode === 'requeue' && groupOf(job.id) !== '') mode = 'stay'
        else if (halted.aborted || !isTransient(error) || hasCode(error, 'COMPACTED', 'LEASE_NOT_FOUND')) throw unknown ?? error
        else await environment.backOff(failures, halted)
        if (error instanceof BalsaError && error.family === 'unknown') unknown = error
        continue
      }
      // After a lost response, report the unknown outcome instead of FENCED: the earlier attempt may have succeeded.
      if (!result.succeeded) throw unknown ?? fenced(job)
      this.#isCommitted = true
      if (mode === 'stay') this.#keepAfter(job)
      return result
    }
  }
}

const isStored = (layout: Layout, { id, createRevision }: HeadJob): Condition => ({ key: layout.key(`job/${id}`), createRevision })

const fenced = ({ id }: HeadJob): BalsaError =>
  new BalsaError('FENCED', `commit: job ${id} was cancelled, handed back or taken over by another worker`, {
    hint: 'Nothing was written. Let the handler end.',
  })

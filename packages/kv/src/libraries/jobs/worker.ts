import { BalsaError, type Timer } from '@balsa/raft'
import { settledWithin } from '../../api/calls/waiting.js'
import { hasCode } from '../../api/convenience/budget.js'
import type { Condition, Operation } from '../../api/store-types.js'
import type { BatchResult } from './batcher.js'
import { type JobEnvironment, Reporter } from './environment.js'
import { Heads } from './heads.js'
import { groupOf, type JobRecord, type Layout, placeOf, resultsIn, succeeded, type Token, type TokenEntry, when } from './layout.js'
import { claim, enqueue, ifHeld, type NewJob, park, storeJob } from './moves.js'
import { graceOf, type Policy, type WorkSettings } from './options.js'
import { isSuspect, pick, STEAL_AFTER_MS } from './picker.js'
import { Presence } from './presence.js'
import { afterCrash, type HeadJob, Run, type RunContext, UNWIND_MS } from './run.js'
import type { Job, Worker } from './types.js'
import { QueueView } from './view.js'
import { type Candidate, candidateOf } from './window.js'

/** A worker slot reserved for a job that this instance is adding. One transaction both adds and claims the job. */
export interface Reservation {
  readonly operation: Operation
  settle(sent: Promise<BatchResult>): void
}

interface Claim {
  readonly candidate: Candidate
  readonly moves: readonly Operation[]
  readonly settle: (isWon: boolean, revision: number) => void
}

/** The maximum number of claims in one transaction. */
const MAX_CLAIMS = 32
/** How long `close` waits for the outcomes of the last jobs to be written. */
const SETTLE_MS = 2000
/** How long a worker pauses when the store is full and another worker is running the jobs (see `#runUnclaimed`). */
const FULL_PAUSE_MS = 1000

/** Claims the tokens of one queue, runs their jobs, and recovers those of dead workers. */
export class QueueWorker implements Worker {
  readonly stopped: Promise<BalsaError | null>
  readonly layout: Layout
  readonly #environment: JobEnvironment
  readonly #context: RunContext
  readonly #concurrency: number
  readonly #id: string
  readonly #presence: Presence
  readonly #halt = new AbortController()
  readonly #runs = new Set<Run>()
  readonly #claims = new Set<Promise<void>>()
  /** Tokens to claim or run later, by path. Either the store was too full to requeue them, or their claim failed and must be retried. */
  readonly #kept = new Map<string, Candidate>()
  /** The current session's view of the queue. Null between sessions. */
  #view: QueueView | null = null
  /** Slots in use, by claims in flight and by running handlers. */
  #busy = 0
  #hasSuspect = false
  /** If the queue has a `limit`: the view's revision at the last claim. The next claim waits for a newer view, to recount running jobs. */
  #countedRevision = 0
  #maxClaims = MAX_CLAIMS
  #pausedUntilMs = -Infinity
  #isPumpDue = false
  #timer: Timer | null = null
  #isClosing = false
  #onDrained: (() => void) | null = null
  #drained: Promise<void> | null = null
  #onStopped: (error: BalsaError | null) => void = () => undefined

  constructor(
    environment: JobEnvironment,
    layout: Layout,
    policy: Policy,
    settings: WorkSettings,
    handler: (job: Job<unknown>) => unknown,
  ) {
    this.#environment = environment
    this.layout = layout
    this.#concurrency = Math.min(settings.concurrency, policy.limit)
    this.#id = environment.newId()
    this.stopped = new Promise((resolve) => (this.#onStopped = resolve))
    const reporter = new Reporter(environment.ports, layout.name, settings.onError)
    this.#context = {
      environment,
      layout,
      policy,
      reporter,
      handler,
      heads: new Heads(environment, layout),
      halted: this.#halt.signal,
      mayStart: (held) => !this.#isClosing && (!this.#isMine(held) || (this.#presence.lease?.remainingMs ?? 0) > 0),
      keep: (held, dueMs) => this.#keep(held, dueMs),
    }
    this.#presence = new Presence(environment, {
      key: layout.key(`worker/${this.#id}`),
      ttlMs: settings.ttlMs,
      reporter,
      value: () => '',
      serve: (signal) => this.#serve(signal),
      onLost: (reason) => this.#runs.forEach((run) => run.interrupt('lost', reason)),
      onEnd: (error) => void this.stop(error),
    })
    environment.onSuspectEnd.add(this.#wake)
  }

  async close(options: { readonly graceMs?: number } = {}): Promise<void> {
    await this.handBack(graceOf(options))
    await this.stop(null)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** The first part of `close`: resolves when the worker holds no job. */
  async handBack(graceMs: number): Promise<void> {
    const { clock } = this.#environment
    this.#isClosing = true
    this.#timer?.cancel()
    const drained = (this.#drained ??= new Promise((resolve) => (this.#onDrained = resolve)))
    this.#checkDrained()
    await (graceMs === Infinity ? drained : settledWithin(clock, graceMs, drained))
    this.#interruptAll(new BalsaError('STOPPED', 'the worker is closing'))
    await settledWithin(clock, UNWIND_MS + SETTLE_MS, drained)
  }

  /** Reserves a slot for a new job if no other job is due. The job then starts after one write, without a watch event or a read. */
  reserve(job: NewJob): Reservation | null {
    const view = this.#view
    const isRegistered = this.#presence.isRegistered
    if (view === null || isRegistered === null || this.#free() <= 0 || this.#context.policy.limit !== Infinity || this.#kept.size > 0)
      return null
    const wallMs = this.#environment.wallMs()
    const hasDue = view.windows.some(({ candidates: [first], isComplete }) =>
      first === undefined ? !isComplete : !first.isTimed || first.timeMs <= wallMs,
    )
    if (hasDue) return null
    const { layout } = this
    const token: Token = { worker: this.#id, startedMs: wallMs }
    const path = `working/${job.id}`
    this.#busy += 1
    const start = ({ result, revision }: BatchResult): void => {
      if (!succeeded(result)) throw lostLease()
      const record = JSON.parse(job.value) as JobRecord
      this.#start({ path, name: job.id, revision, token }, { id: job.id, createRevision: revision, record, isLast: true })
    }
    return {
      operation: when([isRegistered], [storeJob(layout, job), layout.put(path, JSON.stringify(token))], enqueue(layout, job)),
      settle: (sent) => this.#track(sent.then(start), (error) => this.#claimFailed([], 1, error)),
    }
  }

  async stop(error: BalsaError | null): Promise<void> {
    this.#isClosing = true
    this.#timer?.cancel()
    this.#halt.abort()
    this.#environment.onSuspectEnd.delete(this.#wake)
    if (error !== null) {
      this.#interruptAll(error)
      this.#context.reporter.storeError(error)
    }
    this.#onDrained?.()
    await this.#presence.close()
    this.#onStopped(error)
  }

  #interruptAll(reason: BalsaError): void {
    for (const run of this.#runs) run.interrupt('closed', reason)
  }

  async #serve(signal: AbortSignal): Promise<void> {
    const view = new QueueView(
      this.#environment,
      this.layout,
      this.#context.policy.limit !== Infinity,
      {
        onChange: this.#wake,
        onError: (error) => this.#presence.restart(error),
        onCancel: (worker, jobId) => worker === this.#id && this.#runs.forEach((run) => run.cancel(jobId)),
        onWorkerGone: (id) => {
          if (id === this.#id) this.#presence.lose()
          else this.#recover(view, false).catch((error: unknown) => this.#presence.restart(error))
        },
      },
      signal,
    )
    // Wait for claims in flight. After that, a token that names this worker but has no run comes from a claim with an unknown outcome.
    await Promise.all(this.#claims)
    await view.load()
    if (this.#presence.lease !== null && !view.workers.includes(this.#id)) return this.#presence.lose()
    await this.#recover(view, true)
    // Drop the view when the session ends. If it outlived the lease, the worker would assume a full store and run unclaimed jobs.
    if (signal.aborted) return
    signal.addEventListener('abort', () => (this.#view = null))
    this.#view = view
    this.#countedRevision = 0
    this.#wake()
    await view.follow()
  }

  /** Requeues the tokens of dead workers. With `includesOwn`, also requeues this worker's claimed tokens that have no run. */
  async #recover(view: QueueView, includesOwn: boolean): Promise<void> {
    const { store } = this.#environment
    const { layout } = this
    const moves: Promise<unknown>[] = []
    const orphans: TokenEntry[] = []
    for await (const entry of store.entries(layout.under('working/'))) orphans.push(layout.tokenOf(entry))
    const inUse = new Set([...[...this.#runs].map(({ held }) => held), ...this.#kept.values()].map(identity))
    for (const held of orphans) {
      const { worker = '' } = held.token
      const isOwn = worker === this.#id
      if (inUse.has(identity(held)) || (isOwn ? !includesOwn : view.workers.includes(worker))) continue
      moves.push(this.#moveBack(held, worker))
    }
    await Promise.all(moves)
  }

  async #moveBack(held: TokenEntry, worker: string): Promise<void> {
    const { layout } = this
    const isOwn = worker === this.#id
    // Record which job of the group crashed. Otherwise cancelling a job would clear the crash count, or pass it to the next job.
    const isUnnamed = !isOwn && held.token.job === undefined && groupOf(held.name) !== ''
    const job = isUnnamed ? await this.#context.heads.claimedFor(held) : held.token.job
    const nowMs = this.#environment.wallMs()
    const crashed = afterCrash({ ...held.token, job }, nowMs)
    const operation = isOwn
      ? ifHeld(layout, held, park(layout, held, placeOf('now', nowMs), held.token))
      : when([layout.unchanged(`worker/${worker}`, 0)], [ifHeld(layout, held, park(layout, held, placeOf('at', crashed.retryMs), crashed))])
    try {
      await this.#environment.writes.send({ build: () => operation })
    } catch (error) {
      if (!hasCode(error, 'NO_SPACE')) throw error
      this.#keep(isOwn ? held : { ...held, token: crashed }, 0)
    }
  }

  #keep(held: TokenEntry, dueMs: number): void {
    this.#kept.set(held.path, candidateOf(held, dueMs || this.#environment.wallMs(), dueMs > 0))
    this.#wake()
  }

  #isMine({ path, token }: TokenEntry): boolean {
    return path.startsWith('working/') && token.worker === this.#id
  }

  #free(): number {
    return this.#isClosing || this.#hasSuspect ? 0 : this.#concurrency - this.#busy
  }

  /** Schedules one `#pump` in a microtask, so that results and events that arrive together are handled together. */
  readonly #wake = (): void => {
    if (this.#isPumpDue) return
    this.#isPumpDue = true
    void Promise.resolve().then(() => {
      this.#isPumpDue = false
      this.#pump()
    })
  }

  #pump(): void {
    const environment = this.#environment
    const view = this.#view
    const { limit } = this.#context.policy
    this.#timer?.cancel()
    this.#timer = null
    if (view === null) return
    let free = Math.min(this.#free(), this.#maxClaims)
    if (limit !== Infinity) {
      const reclaimed = [...this.#kept.keys()].filter((path) => view.running.has(path)).length
      free = view.revision > this.#countedRevision ? Math.min(free, limit - view.running.size + reclaimed) : 0
    }
    if (free <= 0) return
    const nowMs = environment.clock.now()
    if (nowMs < this.#pausedUntilMs) return void (this.#timer = environment.wakeIn(this.#pausedUntilMs - nowMs, this.#wake))
    const { workers } = view
    const own = workers.indexOf(this.#id)
    const { chosen, waitMs } = pick({
      candidates: [[...this.#kept.values()], ...view.windows.map(({ candidates }) => candidates)],
      free,
      nowMs,
      wallMs: environment.wallMs(),
      stealAfterMs: environment.isTest ? 0 : STEAL_AFTER_MS,
      isIdle: this.#busy === 0 && this.#runs.size === 0,
      hasSuspect: environment.hasSuspect,
      isOwn: ({ hash }) => own < 0 || hash % workers.length === own,
    })
    if (chosen.length === 0) this.#timer = environment.wakeIn(waitMs, this.#wake)
    else {
      this.#claim(view, this.#take(view, chosen))
      this.#wake()
    }
    view.refill()
  }

  /** Removes the chosen candidates from the view, and returns those that this worker is not already running or keeping. */
  #take(view: QueueView, chosen: readonly Candidate[]): Candidate[] {
    const unclaimed = new Set<string>()
    for (const { held } of this.#runs) if (!this.#isMine(held)) unclaimed.add(identity(held))
    const taken = chosen.filter((candidate) => {
      const { path, revision } = candidate
      const kept = this.#kept.get(path)
      if (kept === candidate) return this.#kept.delete(path)
      view.windows.find(({ prefix }) => path.startsWith(prefix))?.apply(path, null)
      return kept?.revision !== revision && (unclaimed.size === 0 || !unclaimed.has(identity(candidate)))
    })
    // A token in `#kept` may also be in the view, at the same path or a newer one. One transaction cannot claim it twice.
    const newest = new Map<string, Candidate>()
    for (const candidate of taken)
      if (candidate.revision > (newest.get(candidate.name)?.revision ?? 0)) newest.set(candidate.name, candidate)
    return [...newest.values()]
  }

  #claim(view: QueueView, candidates: readonly Candidate[]): void {
    if (candidates.length === 0) return
    const { layout } = this
    const { store, writes } = this.#environment
    this.#busy += candidates.length
    if (candidates.some(isSuspect)) this.#setSuspect(true)
    const isRegistered = this.#presence.isRegistered
    if (isRegistered === null) return this.#runUnclaimed(candidates)
    const startedMs = this.#environment.wallMs()
    const claimOf = (candidate: Candidate): Claim => {
      const token = { ...candidate.token, worker: this.#id, startedMs }
      const { name } = candidate
      return {
        candidate,
        moves: claim(layout, candidate, token),
        settle: (isWon, revision) => (isWon ? this.#start({ path: `working/${name}`, name, revision, token }, null) : this.#release(1)),
      }
    }
    if (this.#context.policy.limit === Infinity) {
      for (const candidate of candidates) {
        const { moves, settle } = claimOf(candidate)
        // A lost lease looks like a lost race for the token. That is safe: the watch reports it, and the next session rereads the tokens.
        const build = (): Operation => when([isRegistered, layout.unchanged(candidate.path, candidate.revision)], moves)
        const sent = writes
          .send({ build, isLikely: view.workers.length === 1 })
          .then(({ result, revision }) => settle(succeeded(result), revision))
        this.#track(sent, (error) => this.#claimFailed([candidate], 1, error))
      }
      return
    }
    // The queue limits its running jobs, so claim only if no token was claimed since the view counted them. This cannot be batched.
    const claims = candidates.map(claimOf)
    const isCounted: Condition = { key: layout.under('working/'), is: '<', modRevision: view.revision + 1 }
    this.#countedRevision = view.revision
    const success = [
      when(
        [isCounted],
        claims.map(({ candidate, moves }) => ifHeld(layout, candidate, moves)),
      ),
    ]
    const sent = store.transaction({ compare: [isRegistered], success }).then(({ succeeded: hasLease, results: [counted], revision }) => {
      if (!hasLease) throw lostLease()
      if (!succeeded(counted)) return this.#putBack(candidates)
      const won = resultsIn(counted).map(succeeded)
      // If no claim succeeded, nothing was written and no event may follow, so do not wait for the view to advance.
      if (!won.includes(true)) this.#countedRevision = 0
      claims.forEach(({ settle }, at) => settle(won[at] === true, revision))
    })
    this.#track(sent, (error) => this.#claimFailed(candidates, candidates.length, error))
  }

  #putBack(candidates: readonly Candidate[]): void {
    for (const candidate of candidates) this.#kept.set(candidate.path, candidate)
    this.#release(candidates.length)
  }

  #track(claiming: Promise<void>, onError: (error: unknown) => void): void {
    const tracked = claiming.catch(onError).then(() => {
      this.#claims.delete(tracked)
      this.#checkDrained()
    })
    this.#claims.add(tracked)
  }

  #claimFailed(candidates: readonly Candidate[], slots: number, error: unknown): void {
    if (hasCode(error, 'NO_SPACE')) {
      this.#context.reporter.storeError(error)
      this.#countedRevision = 0
      this.#release(slots - candidates.length)
      return this.#runUnclaimed(candidates)
    }
    if (hasCode(error, 'TOO_MANY_OPERATIONS') && candidates.length > 1) {
      this.#maxClaims = candidates.length >> 1
      this.#countedRevision = 0
      return this.#putBack(candidates)
    }
    // The next session finds out whether the claim took effect.
    this.#view = null
    this.#release(slots)
    this.#presence.restart(error)
  }

  /**
   * Runs jobs without claiming them, because a full store refuses claims but accepts the deletion of a finished job. Only the first
   * registered worker does this, or every worker if none is registered.
   */
  #runUnclaimed(candidates: readonly Candidate[]): void {
    const drainer = this.#view === null ? null : (this.#view.workers[0] ?? this.#id)
    for (const candidate of candidates) {
      if (drainer === this.#id || this.#isMine(candidate)) this.#start(candidate, null)
      else {
        this.#pausedUntilMs = this.#environment.clock.now() + FULL_PAUSE_MS
        this.#putBack([candidate])
      }
    }
  }

  #start(held: TokenEntry, known: HeadJob | null): void {
    let hasSlot = true
    const onIdle = (): void => {
      if (hasSlot) this.#release(1)
      hasSlot = false
    }
    const run = new Run(this.#context, held, onIdle)
    this.#runs.add(run)
    const end = (): void => {
      this.#runs.delete(run)
      onIdle()
      this.#wake()
      this.#checkDrained()
    }
    run.start(known).then(end, (error: unknown) => {
      this.#view = null
      end()
      this.#presence.restart(error)
    })
  }

  #release(slots: number): void {
    this.#busy -= slots
    if (this.#hasSuspect && this.#busy === 0) this.#setSuspect(false)
    this.#wake()
  }

  #setSuspect(isRunning: boolean): void {
    this.#hasSuspect = this.#environment.hasSuspect = isRunning
    if (!isRunning) for (const wake of this.#environment.onSuspectEnd) wake()
  }

  #checkDrained(): void {
    if (this.#halt.signal.aborted || this.#runs.size + this.#claims.size === 0) this.#onDrained?.()
  }
}

const identity = ({ path, revision }: TokenEntry): string => `${path} ${revision}`

const lostLease = (): BalsaError => new BalsaError('LEASE_NOT_FOUND', 'the key of the worker is gone')

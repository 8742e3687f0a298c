import { BalsaError, type Timer } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import { settledWithin } from '../../api/calls/waiting.js'
import { hasCode } from '../../api/calls/budget.js'
import type { Condition, Operation, OperationResult } from '../../api/store-types.js'
import type { BatchResult } from './batcher.js'
import { type JobEnvironment, MAX_BACKOFF_MS } from './environment.js'
import { afterJob } from './handover.js'
import { type HeadJob, Heads } from './heads.js'
import { JobCheck } from './job-check.js'
import {
  entriesIn,
  firstPlaceOf,
  groupOf,
  type JobRecord,
  type Layout,
  recordOf,
  resultsIn,
  succeeded,
  type Token,
  type TokenEntry,
  when,
} from './layout.js'
import { claim, ifHeld, isIdle, type NewJob, storeJob } from './moves.js'
import { graceOf, type Policy, type WorkSettings } from './options.js'
import { isSuspect, pick, stealDelayMs } from './picker.js'
import { Presence } from './presence.js'
import { evictPredecessors, moveBack } from './recovery.js'
import { Reporter } from './reporter.js'
import { JobRun, type RunContext, UNWIND_MS } from './run.js'
import type { Worker } from './types.js'
import { QueueView } from './view.js'
import type { Candidate } from './window.js'

/** A worker slot reserved for a job that this instance is adding. One transaction both adds and claims the job. */
export interface Reservation {
  readonly compare: readonly Condition[]
  readonly success: readonly Operation[]
  settle(sent: Promise<BatchResult>): void
}

interface Claim {
  readonly candidate: Candidate
  readonly moves: readonly Operation[]
  readonly settle: (isWon: boolean, revision: number) => void
}

/** A worker moves between the first two states with its sessions, and never returns from the last two. */
type WorkerState =
  /** It has no current view of the queue, and claims nothing. Its jobs keep running. */
  | { readonly type: 'connecting' }
  | Serving
  /** It is closing, and waits for its claims and jobs. */
  | { readonly type: 'draining'; readonly drained: Promise<void>; readonly onDrained: () => void }
  | { readonly type: 'stopped' }

interface Serving {
  readonly type: 'serving'
  readonly view: QueueView
  /** If the queue has a `limit`: the view's revision at the last claim. The next claim waits for a newer view, to recount running jobs. */
  countedRevision: number
  timer: Timer | null
}

/** The maximum number of claims in one transaction. */
const MAX_CLAIMS = 32
/** How long `close` waits for the outcomes of the last jobs to be written. */
const SETTLE_MS = 2000
/** How long `close` waits for listeners without a grace period. One of them may be waiting for `close` itself. */
const MAX_LISTENER_MS = 60_000
/** After an outage, a worker gives the others this long to come back before it counts their jobs as crashed. */
const RETURN_MS = MAX_BACKOFF_MS + 1000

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
  readonly #runs = new Set<JobRun>()
  readonly #jobCheck: JobCheck
  readonly #claims = new Set<Promise<void>>()
  /** The tokens whose claim must be tried again, by path. */
  readonly #kept = new Map<string, Candidate>()
  #state: WorkerState = { type: 'connecting' }
  /** Slots in use, by claims in flight and by running handlers. */
  #busy = 0
  #hasSuspect = false
  /** Other workers' jobs are recovered from this time on. Infinity from an outage until the next session. */
  #recoverFromMs = -Infinity
  /** How often this worker has lost its lease. */
  #losses = 0
  #maxClaims = MAX_CLAIMS
  #isPumpDue = false
  readonly #stopped = Promise.withResolvers<BalsaError | null>()

  constructor(environment: JobEnvironment, layout: Layout, policy: Policy, settings: WorkSettings, handler: RunContext['handler']) {
    this.#environment = environment
    this.layout = layout
    this.#concurrency = Math.min(settings.concurrency, policy.limit)
    this.#id = environment.newWorkerId()
    this.stopped = this.#stopped.promise
    const reporter = new Reporter(environment.ports, layout.name, settings)
    this.#context = {
      environment,
      layout,
      policy,
      reporter,
      handler,
      heads: new Heads(environment, layout),
      halted: this.#halt.signal,
      mayStart: () => !this.#isClosing && this.#presence.isAlive,
      proceed: (held, job, removal) => this.#proceed(held, job, removal),
    }
    this.#jobCheck = new JobCheck(this.#context, this.#runs)
    this.#presence = new Presence(environment, {
      layout,
      path: `worker/${this.#id}`,
      ttlMs: settings.ttlMs,
      reporter,
      value: () => '',
      serve: (signal) => this.#serve(signal),
      onLost: (reason, hasStalled) => {
        this.#losses += 1
        if (!hasStalled) this.#recoverFromMs = Infinity
        for (const run of this.#runs) run.interrupt(hasStalled ? 'stalled' : 'outage', reason)
      },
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

  /** The first part of `close`: resolves when the worker holds no job, and its listeners have ended or used up `graceMs`. */
  async handBack(graceMs: number): Promise<void> {
    const { clock } = this.#environment
    const { reporter } = this.#context
    reporter.ignoreCaller()
    if (!this.#isClosing) {
      const { promise: drained, resolve: onDrained } = Promise.withResolvers<void>()
      this.#enter({ type: 'draining', drained, onDrained })
    }
    if (this.#state.type !== 'draining') return
    const { drained } = this.#state
    this.#checkDrained()
    const startMs = clock.now()
    await (graceMs === Infinity ? drained : settledWithin(clock, graceMs, drained))
    const leftMs = graceMs === Infinity ? MAX_LISTENER_MS : startMs + graceMs - clock.now()
    if (leftMs > 0 && reporter.isBusy) await settledWithin(clock, leftMs, reporter.idle())
    this.#interruptAll(new BalsaError('STOPPED', 'the worker is closing'))
    await settledWithin(clock, UNWIND_MS + SETTLE_MS, drained)
  }

  /** Reserves a slot for a new job if no other job is due. The job then starts after one write, without a watch event or a read. */
  reserve(job: NewJob): Reservation | null {
    const isRegistered = this.#presence.isRegistered
    const wallMs = this.#environment.wallMs()
    if (isRegistered === null || this.#free() <= 0 || this.#context.policy.limit !== Infinity || !this.#isNothingDue(wallMs)) return null
    const { layout } = this
    const token: Token = { priority: job.record.priority, worker: this.#id, startedMs: wallMs }
    const path = `working/${job.id}`
    this.#busy += 1
    const losses = this.#losses
    const start = ({ result, revision }: BatchResult): void => {
      if (!succeeded(result)) return this.#release(1)
      const record = JSON.parse(job.value) as JobRecord
      this.#start({ path, name: job.id, revision, token }, { id: job.id, createRevision: revision, record, isLast: true }, losses)
    }
    const group = groupOf(job.id)
    const success = [storeJob(layout, job), layout.put(path, JSON.stringify(token))]
    return {
      compare: group === '' ? [isRegistered] : [isRegistered, isIdle(layout, group)],
      success: group === '' ? success : [...success, layout.put(`line/${job.id}`, firstPlaceOf(job.record))],
      settle: (sent) => this.#track(sent.then(start), (error) => this.#claimFailed([], 1, error)),
    }
  }

  /** See {@link RunContext.proceed}. A line keeps its slot while no other is waiting, so each of its jobs takes one call. */
  #proceed(held: TokenEntry, job: HeadJob, removal: readonly Operation[]): Promise<readonly OperationResult[] | null> | null {
    const { layout, heads, environment } = this.#context
    const isRegistered = this.#presence.isRegistered
    const wallMs = environment.wallMs()
    const next = heads.second(job.id)
    if (isRegistered === null || next === null || this.#hasSuspect || !this.#isNothingDue(wallMs)) return null
    const [createRevision, id] = next.position
    const token: Token = Object.assign(afterJob(job, id), { worker: this.#id, startedMs: wallMs })
    const moves = [...removal, ...claim(layout, held, token), layout.read(`job/${id}`)]
    const build = (): Operation => when([isRegistered, layout.unchanged(held.path, held.revision)], moves)
    this.#busy += 1
    const losses = this.#losses
    const sent = environment.writes.send({ lane: layout.id, token: held.name, isLikely: true, build }).then(({ result, revision }) => {
      if (!succeeded(result)) {
        this.#release(1)
        return null
      }
      const [entry] = entriesIn(resultsIn(result).at(-1))
      const record = entry?.createRevision === createRevision ? recordOf<JobRecord>(entry) : null
      heads.remaining(groupOf(id), token.after)
      this.#start({ ...held, revision, token }, record && { id, createRevision, record, isLast: next.isLast }, losses)
      return resultsIn(result)
    })
    this.#track(sent, (error) => this.#claimFailed([], 1, error))
    return sent.catch(() => null)
  }

  #isNothingDue(wallMs: number): boolean {
    return this.#state.type === 'serving' && this.#kept.size === 0 && !this.#state.view.hasDue(wallMs)
  }

  get #isClosing(): boolean {
    return this.#state.type === 'draining' || this.#state.type === 'stopped'
  }

  #enter(next: WorkerState): void {
    const state = this.#state
    invariant(!this.#isClosing || next.type === 'stopped', 'a closing worker can only stop', { from: state.type, to: next.type })
    this.#state = next
    if (state.type === 'serving') state.timer?.cancel()
    if (state.type === 'draining') state.onDrained()
  }

  async stop(error: BalsaError | null): Promise<void> {
    this.#enter({ type: 'stopped' })
    this.#halt.abort()
    this.#environment.onSuspectEnd.delete(this.#wake)
    if (error !== null) {
      this.#interruptAll(error)
      this.#context.reporter.storeError(error)
    }
    await this.#presence.close()
    this.#stopped.resolve(error)
  }

  #interruptAll(reason: BalsaError): void {
    for (const run of this.#runs) run.interrupt('closed', reason)
  }

  async #serve(signal: AbortSignal): Promise<void> {
    const { clock } = this.#environment
    const recover = (): void => void this.#recover(view, false).catch((error: unknown) => this.#presence.restart(error))
    const view = new QueueView(
      this.#environment,
      this.layout,
      this.#context.policy.limit !== Infinity,
      {
        onChange: this.#wake,
        onError: (error) => this.#presence.restart(error),
        onCancel: (worker, jobId) => worker === this.#id && this.#cancel(jobId),
        onWorkerGone: (id) => (id === this.#id ? this.#presence.lose() : recover()),
      },
      signal,
    )
    // Wait for claims in flight. After that, a token that names this worker but has no run comes from a claim with an unknown outcome.
    await Promise.all(this.#claims)
    await view.load()
    if (this.#presence.isRegistered !== null && !view.workers.includes(this.#id)) return this.#presence.lose()
    // The view's watch brings only the notices of later cancellations.
    void this.#jobCheck.now()
    await evictPredecessors(this.#context, view.workers)
    this.#recoverFromMs = Math.min(this.#recoverFromMs, clock.now() + RETURN_MS)
    const waitMs = this.#recoverFromMs - clock.now()
    await this.#recover(view, true)
    if (signal.aborted) return
    const resumeRecovery = (): void => {
      this.#recoverFromMs = -Infinity
      recover()
    }
    const timer = waitMs > 0 ? clock.setTimer(waitMs, resumeRecovery) : null
    signal.addEventListener('abort', () => {
      timer?.cancel()
      if (!this.#isClosing) this.#enter({ type: 'connecting' })
    })
    if (!this.#isClosing) this.#enter({ type: 'serving', view, countedRevision: 0, timer: null })
    this.#wake()
    await view.follow()
  }

  #cancel(jobId: string): void {
    const cancel = (): void => this.#runs.forEach((run) => run.cancel(jobId))
    cancel()
    // The watch can overtake the response to the job's claim.
    void Promise.all(this.#claims).then(cancel)
  }

  /** Requeues the tokens of dead workers. With `includesOwn`, also requeues this worker's claimed tokens that have no run. */
  async #recover(view: QueueView, includesOwn: boolean): Promise<void> {
    const { store, clock } = this.#environment
    const { layout } = this
    const claimed: TokenEntry[] = []
    for await (const entry of store.entries(layout.under('working/'))) claimed.push(layout.tokenOf(entry))
    const inUse = new Set([...this.#runs].map(({ held }) => identity(held)))
    const isDead = (worker = ''): boolean => clock.now() >= this.#recoverFromMs && !view.workers.includes(worker)
    const orphans = claimed.filter((held) => !inUse.has(identity(held)) && (this.#isMine(held) ? includesOwn : isDead(held.token.worker)))
    await Promise.all(orphans.map((held) => moveBack(this.#context, held, this.#isMine(held))))
  }

  #isMine({ path, token }: TokenEntry): boolean {
    return path.startsWith('working/') && token.worker === this.#id
  }

  #free(): number {
    return this.#hasSuspect ? 0 : this.#concurrency - this.#busy
  }

  /** Schedules one `#pump` in a microtask, so that results and events that arrive together are handled together. */
  readonly #wake = (): void => {
    if (this.#isPumpDue) return
    this.#isPumpDue = true
    void Promise.resolve().then(() => {
      this.#isPumpDue = false
      try {
        if (this.#state.type === 'serving') this.#pump(this.#state)
      } catch (error) {
        this.#presence.restart(error)
      }
    })
  }

  #pump(state: Serving): void {
    const environment = this.#environment
    const { view } = state
    const { limit, crashes } = this.#context.policy
    const slots = this.#hasSuspect ? 1 : this.#concurrency
    invariant(this.#busy >= 0 && this.#busy <= slots, 'a worker stays within its slots', { busy: this.#busy, slots })
    invariant(!this.#hasSuspect || environment.hasSuspect, 'the process knows of each running suspect')
    state.timer?.cancel()
    let free = Math.min(this.#free(), this.#maxClaims)
    if (limit !== Infinity) free = view.revision > state.countedRevision ? Math.min(free, limit - view.running.size) : 0
    const isRegistered = this.#presence.isRegistered
    if (free <= 0 || isRegistered === null) return
    const nowMs = environment.clock.now()
    const { workers } = view
    const own = workers.indexOf(this.#id)
    const { chosen, waitMs } = pick({
      candidates: [[...this.#kept.values()], ...view.windows.map(({ candidates }) => candidates)],
      free,
      nowMs,
      wallMs: environment.wallMs(),
      isIdle: this.#busy === 0 && this.#runs.size === 0,
      hasSuspect: environment.hasSuspect,
      maxCrashes: crashes,
      rankOf: ({ hash }) => (own < 0 ? 0 : (own + workers.length - (hash % workers.length)) % workers.length),
      stealAfterMs: (rank) => (environment.isTest ? 0 : stealDelayMs(rank, environment.writes.roundTripMs)),
    })
    if (chosen.length === 0) state.timer = environment.wakeIn(waitMs, this.#wake)
    else {
      this.#claim(state, this.#take(view, chosen), isRegistered)
      this.#wake()
    }
    view.refill()
  }

  /** Removes the chosen candidates from the view, and returns those that this worker is not already keeping. */
  #take(view: QueueView, chosen: readonly Candidate[]): Candidate[] {
    const taken = chosen.filter((candidate) => {
      const { path, revision } = candidate
      const kept = this.#kept.get(path)
      if (kept === candidate) return this.#kept.delete(path)
      view.windows.find(({ prefix }) => path.startsWith(prefix))?.apply(path, null)
      return kept?.revision !== revision
    })
    // A token in `#kept` may also be in the view, at the same path or a newer one. One transaction cannot claim it twice.
    const newest = new Map<string, Candidate>()
    for (const candidate of taken)
      if (candidate.revision > (newest.get(candidate.name)?.revision ?? 0)) newest.set(candidate.name, candidate)
    return [...newest.values()]
  }

  #claim(state: Serving, candidates: readonly Candidate[], isRegistered: Condition): void {
    if (candidates.length === 0) return
    const { view } = state
    const { layout } = this
    const { store, writes } = this.#environment
    this.#busy += candidates.length
    if (candidates.some((candidate) => isSuspect(candidate, this.#context.policy.crashes))) this.#setSuspect(true)
    const startedMs = this.#environment.wallMs()
    const losses = this.#losses
    const claimOf = (candidate: Candidate): Claim => {
      const token = Object.assign({}, candidate.token, { worker: this.#id, startedMs })
      const { name } = candidate
      return {
        candidate,
        moves: claim(layout, candidate, token),
        settle: (isWon, revision) =>
          isWon ? this.#start({ path: `working/${name}`, name, revision, token }, null, losses) : this.#release(1),
      }
    }
    if (this.#context.policy.limit === Infinity) {
      for (const candidate of candidates) {
        const { moves, settle } = claimOf(candidate)
        // A lost lease looks like a lost race for the token. That is safe: the watch reports it, and the next session rereads the tokens.
        const build = (): Operation => when([isRegistered, layout.unchanged(candidate.path, candidate.revision)], moves)
        const sent = writes
          .send({ lane: layout.id, token: candidate.name, build, isLikely: view.workers.length === 1 })
          .then(({ result, revision }) => settle(succeeded(result), revision))
        this.#track(sent, (error) => this.#claimFailed([candidate], 1, error))
      }
      return
    }
    // The queue limits its running jobs, so claim only if no token was claimed since the view counted them. This cannot be batched.
    const claims = candidates.map(claimOf)
    const isCounted: Condition = { key: layout.under('working/'), is: '<', modRevision: view.revision + 1 }
    state.countedRevision = view.revision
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
      if (!won.includes(true)) state.countedRevision = 0
      claims.forEach(({ settle }, at) => settle(won[at] === true, revision))
    })
    this.#track(sent, (error) => this.#claimFailed(candidates, candidates.length, error))
  }

  #putBack(candidates: readonly Candidate[]): void {
    for (const candidate of candidates) this.#kept.set(candidate.path, candidate)
    this.#release(candidates.length)
  }

  #track(claiming: Promise<unknown>, onError: (error: unknown) => void): void {
    const tracked = claiming.catch(onError).then(() => {
      this.#claims.delete(tracked)
      this.#checkDrained()
    })
    this.#claims.add(tracked)
  }

  #claimFailed(candidates: readonly Candidate[], slots: number, error: unknown): void {
    if (this.#state.type === 'serving') this.#state.countedRevision = 0
    // A full store has refused the new job for which a slot was reserved.
    if (hasCode(error, 'NO_SPACE') && candidates.length === 0) return this.#release(slots)
    if (hasCode(error, 'TOO_MANY_OPERATIONS') && candidates.length > 1) {
      this.#maxClaims = candidates.length >> 1
      return this.#putBack(candidates)
    }
    // The next session finds out whether the claim took effect.
    this.#release(slots)
    this.#presence.restart(error)
  }

  /** `losses` is the value of `#losses` when the claim was made. */
  #start(held: TokenEntry, known: HeadJob | null, losses: number): void {
    invariant(this.#isMine(held), 'a running job has a claim', { path: held.path })
    let hasSlot = true
    const onIdle = (): void => {
      if (hasSlot) this.#release(1)
      hasSlot = false
    }
    const run = new JobRun(this.#context, held, onIdle)
    this.#runs.add(run)
    this.#jobCheck.schedule()
    // If the lease ended before the claim's response came, another worker may have the token. A new lease does not bring it back.
    if (losses !== this.#losses) run.interrupt('outage', lostLease())
    const end = (): void => {
      this.#runs.delete(run)
      onIdle()
      this.#wake()
      this.#checkDrained()
    }
    run.start(known).then(end, (error: unknown) => {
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
    if (this.#state.type === 'draining' && this.#runs.size + this.#claims.size === 0) this.#state.onDrained()
  }
}

const identity = ({ path, revision }: TokenEntry): string => `${path} ${revision}`

const lostLease = (): BalsaError => new BalsaError('LEASE_NOT_FOUND', 'the key of the worker is gone')

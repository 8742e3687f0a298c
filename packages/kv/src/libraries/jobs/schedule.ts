import { MAX_LEASE_TTL_MS } from '@balsa/machine/internal'
import { BalsaError, type Timer } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { invalid } from '../../api/calls/selection.js'
import type { Condition, KeyValue, Operation } from '../../api/store-types.js'
import { forLibrary } from '../../api/calls/watch-limit.js'
import type { BatchResult } from './batcher.js'
import { type JobEnvironment, storeOf } from './environment.js'
import { hashOf, type Layout, linePrefix, recordOf, type ScheduleState, succeeded, type TickData, when } from './layout.js'
import { enqueue, storeJob } from './moves.js'
import { newJob, type WorkSettings } from './options.js'
import { Presence } from './presence.js'
import { Reporter } from './reporter.js'
import { TickRound } from './tick-round.js'
import {
  checkTicks,
  clockBehindMs,
  type Instance,
  LATE_MS,
  MEMORY_MS,
  nextStep,
  type Reading,
  type TickInput,
  type TickStep,
} from './ticks.js'
import type { Calendar, Job, Tick } from './types.js'
import type { QueueWorker } from './worker.js'

export interface Rule extends Pick<TickInput, 'missed'> {
  readonly pattern: string
  readonly timeZone: string
}

type WriteStep = Extract<TickStep, { readonly type: 'publish' | 'advance' }>

interface ParsedPattern {
  readonly next: (afterMs: number) => number
  readonly followsClock: boolean
}

interface Session {
  /** The schedule's keys at `revision`, by path. */
  readonly keys: ReadonlyMap<string, KeyValue>
  readonly signal: AbortSignal
  readonly startMs: number
  revision: number
  /** The next step waits until the watch has reached this revision. */
  awaitedRevision: number
  /**
   * The wait for the other instances since `revision`, at which this instance published or the state changed. `confirmedMs` is absent until
   * this instance has compared its clock with the store's.
   */
  poll: { readonly revision: number; readonly sinceMs: number; confirmedMs?: number | null }
  /** Null unless a tick is due. */
  round: TickRound | null
  readonly wake: () => void
  timer: Timer | null
}

/** The group of all jobs that a schedule enqueues. It is also their `coalesce` key, which identifies the one that has not started. */
const TICKS = 'ticks'
/** If the schedule last had several instances, a lone instance waits this long for the others before it trusts its own clock. */
const ALONE_MS = 5000
/** An instance that has not responded for this long is silent. */
const SILENT_MS = 500
/** The store confirms a clock that is at most this far ahead of its own. That allows for a slow write, and for etcd's whole seconds. */
const CONFIRMED_MS = 2000

const ttlOf = (fromMs: number, nextMs: number | null | undefined): number =>
  Math.min(MAX_LEASE_TTL_MS, (nextMs ?? fromMs) - fromMs + MEMORY_MS)

const nextMsOf = ({ state }: Pick<TickInput, 'state'>): number => state?.nextMs ?? Infinity

/** Returns what the schedules of one round have in common: their tick and their instances. Null if no tick is due. */
function roundKeyOf({ keys }: Session, input: Omit<TickInput, 'sharedMs'>): string | null {
  const nextMs = nextMsOf(input)
  return nextMs <= input.wallMs ? `${nextMs} ${input.instances.length} ${[...keys.keys()].map(storeOf).sort().join()}` : null
}

/** Whether to leave the vote to the round's first member, because no instance has started one for this schedule. */
const leavesVote = ({ round, wake }: Session, input: TickInput): boolean =>
  round?.agreedMs === null && round.first !== wake && input.instances.every(({ clockMs }) => clockMs < nextMsOf(input))

/** Throws INVALID unless the pattern and time zone are usable. */
export function checkRule(calendar: Calendar, { pattern, timeZone, missed }: Rule): void {
  if (!['latest', 'all', 'skip'].includes(missed)) throw invalid(`cron: missed must be latest, all or skip, not ${missed}`)
  try {
    if (calendar.parse(pattern, timeZone)(0) === Infinity) throw new Error('it matches no date')
  } catch (cause) {
    throw new BalsaError(
      'INVALID',
      `cron: cannot use ${JSON.stringify(pattern)} in the time zone ${JSON.stringify(timeZone)}: ${messageOf(cause)}`,
      { cause },
    )
  }
}

/** Runs on each instance of a schedule, and enqueues due ticks. The decisions are made in ticks.ts. */
export class Schedule {
  readonly #environment: JobEnvironment
  readonly #layout: Layout
  readonly #worker: QueueWorker
  readonly #calendar: Calendar
  readonly #rule: Rule
  readonly #ttlMs: number
  readonly #path: string
  readonly #reporter: Reporter
  readonly #presence: Presence
  readonly #patterns = new Map<string, ParsedPattern>()
  /** The id of the last job that this instance has claimed while enqueuing it. */
  #reservedJob = ''
  #isClockBehind = false

  constructor(environment: JobEnvironment, worker: QueueWorker, calendar: Calendar, rule: Rule, settings: WorkSettings) {
    const { ttlMs } = settings
    const { layout } = worker
    this.#worker = worker
    this.#environment = environment
    this.#layout = layout
    this.#calendar = calendar
    this.#rule = rule
    this.#ttlMs = ttlMs
    this.#path = `schedule/${environment.newId()}`
    this.#reporter = new Reporter(environment.ports, layout.name, settings)
    this.#presence = new Presence(environment, {
      layout,
      path: this.#path,
      ttlMs,
      reporter: this.#reporter,
      value: () => this.#reading(),
      serve: (signal) => this.#serve(signal),
      onEnd: () => void this.close(),
    })
  }

  close(): Promise<void> {
    return this.#presence.close()
  }

  /** Runs the job of a tick. */
  async run(job: Job<TickData>, isRepeat: boolean, handler: (tick: Tick) => unknown): Promise<unknown> {
    const environment = this.#environment
    const layout = this.#layout
    const { scheduledAtMs, nextMs } = job.data
    const isLateAt = (timeMs: number): boolean => timeMs - scheduledAtMs > LATE_MS
    // The store must agree, or an instance with a fast clock would drop every tick.
    if (this.#rule.missed === 'skip' && !isRepeat && isLateAt(environment.wallMs()) && isLateAt(await this.#storeTimeMs())) return
    if (job.signal.aborted) throw job.signal.reason
    const started: Operation = {
      type: 'put',
      key: layout.key('started'),
      value: JSON.stringify(job.data),
      ttlMs: ttlOf(scheduledAtMs, nextMs),
    }
    // Only monitoring reads this key, so the tick does not depend on the write.
    if (job.id !== this.#reservedJob)
      environment.writes.send({ lane: layout.id, line: `${layout.id}started`, build: () => started }).catch(() => undefined)
    const { id, attempt, signal } = job
    return handler({ id, attempt, signal, scheduledAt: this.#calendar.date(scheduledAtMs), commit: (...given) => job.commit(...given) })
  }

  /** Returns the last agreed time plus the age of its record, which the store counts for the record's expiry. Infinity without a record. */
  async #storeTimeMs(): Promise<number> {
    const { store } = this.#environment
    const options = { deadlineMs: Infinity }
    const entry = await store.get(this.#layout.key('schedule'), options)
    const state = recordOf<ScheduleState>(entry ?? undefined)
    if (entry === null || state === null) return Infinity
    const lease = entry.lease === 0n ? null : await store.leaseInfo(entry.lease, options)
    return (state.clockMs ?? state.fromMs) + (lease === null ? 0 : lease.ttlMs - lease.remainingMs)
  }

  #reading(): string {
    const { pattern, timeZone } = this.#rule
    return JSON.stringify({ pattern, timeZone, clockMs: this.#environment.wallMs() } satisfies Reading)
  }

  async #serve(signal: AbortSignal): Promise<void> {
    const { store, clock } = this.#environment
    const layout = this.#layout
    const page = await store.range(layout.under('schedule'), { signal })
    const keys = new Map(page.entries.map((entry) => [layout.pathOf(entry.key), entry]))
    const session: Session = {
      keys,
      signal,
      startMs: clock.now(),
      revision: page.revision,
      awaitedRevision: 0,
      poll: { revision: 0, sinceMs: 0 },
      round: null,
      wake: () => this.#step(session),
      timer: null,
    }
    try {
      this.#step(session)
      for await (const event of store.watch(layout.under('schedule'), forLibrary({ fromRevision: page.revision + 1, signal }))) {
        if (event.type === 'progress') continue
        if (event.type === 'put') keys.set(layout.pathOf(event.key), event.entry)
        else keys.delete(layout.pathOf(event.key))
        if (event.more) continue
        session.revision = event.revision
        this.#step(session)
      }
    } finally {
      session.timer?.cancel()
      session.awaitedRevision = Infinity
      this.#enterRound(session, null)
    }
  }

  #step(session: Session): void {
    const environment = this.#environment
    session.timer?.cancel()
    if (session.signal.aborted || session.revision < session.awaitedRevision) return
    const nowMs = environment.clock.now()
    const aloneMs = session.startMs + Math.min(ALONE_MS, this.#ttlMs) - nowMs
    const found = this.#inputOf(session, aloneMs > 0)
    if (found === null) return this.#presence.lose()
    const round = this.#enterRound(session, roundKeyOf(session, found))
    const input = { ...found, sharedMs: round?.agreedMs ?? null }
    const step = nextStep(input)
    const wakeIn = (delayMs: number): void => void (session.timer = environment.wakeIn(delayMs, session.wake))
    if (step.type === 'sleep') {
      wakeIn(step.untilMs - input.wallMs)
      return this.#checkClock(input)
    }
    let delayMs: number
    if (step.type === 'advance') delayMs = this.#enqueueDelayMs(round, step.state, input, nowMs)
    else if (step.type === 'publish') delayMs = leavesVote(session, input) ? LATE_MS : 0
    else delayMs = this.#pollDelayMs(session, input, nowMs, aloneMs)
    if (delayMs > 0) return wakeIn(delayMs)
    this.#act(session, step, input).catch((error: unknown) => session.signal.aborted || this.#presence.restart(error))
  }

  /** Reports once that the schedule waits for a clock that was set back, or that this instance's clock is slow. */
  #checkClock(input: TickInput): void {
    const behindMs = clockBehindMs(input)
    const isNew = behindMs > 0 && !this.#isClockBehind
    this.#isClockBehind = behindMs > 0
    if (!isNew) return
    const message = `this instance's clock is ${Math.round(behindMs / 1000)} s behind the schedule's last tick, so ticks may pause for that long`
    this.#reporter.storeError(invalid(`${message}: a clock is wrong, or has been corrected`))
  }

  /** Shares the agreed time with the round, and returns how long to leave the tick to the instance that it is assigned to. */
  #enqueueDelayMs(round: TickRound | null, { clockMs }: ScheduleState, input: TickInput, nowMs: number): number {
    const { instances, self } = input
    if (round === null || clockMs === undefined || clockMs < nextMsOf(input)) return 0
    round.agree(clockMs, nowMs, input.confirmedMs !== null || this.#environment.isTest)
    const rank = instances.filter(({ createRevision }) => createRevision < self.createRevision).length
    return hashOf(this.#layout.id) % instances.length === rank ? 0 : round.backupDelayMs(nowMs)
  }

  /** Returns how long to wait for the other instances' clocks. At 0 they are silent, and this instance asks the store for its time. */
  #pollDelayMs(session: Session, input: TickInput, nowMs: number, aloneMs: number): number {
    const revision = Math.max(input.stateRevision, input.self.modRevision)
    if (session.poll.revision !== revision) session.poll = { revision, sinceMs: nowMs }
    if (session.poll.confirmedMs === undefined) return Math.max(0, session.poll.sinceMs + SILENT_MS - nowMs)
    if (input.wallMs - nextMsOf(input) > 2 * this.#ttlMs + LATE_MS)
      this.#reporter.storeError(invalid("a tick is overdue on this instance's clock, but not on those of the others"))
    return aloneMs > 0 ? aloneMs : LATE_MS
  }

  async #act(session: Session, step: Exclude<TickStep, { readonly type: 'sleep' }>, input: TickInput): Promise<void> {
    const { round, poll } = session
    session.awaitedRevision = Infinity
    if (round !== null) round.writes += 1
    try {
      if (step.type === 'poll') poll.confirmedMs = input.wallMs <= (await this.#storeTimeMs()) + CONFIRMED_MS ? input.wallMs : null
      session.awaitedRevision = step.type === 'poll' ? 0 : await this.#write(session, step, input)
    } finally {
      if (round !== null) round.writes -= 1
    }
    this.#step(session)
  }

  #enterRound(session: Session, key: string | null): TickRound | null {
    const { rounds, clock } = this.#environment
    const { round, wake } = session
    if (round?.key === key) return round
    round?.leave(wake, clock.now())
    if (round !== null && round.first === undefined) rounds.delete(round.key)
    session.round = key === null ? null : (rounds.get(key) ?? new TickRound(key))
    if (session.round !== null) rounds.set(session.round.key, session.round)
    session.round?.join(wake)
    return session.round
  }

  /** Returns the revision that the watch must reach to show this write or, if its condition failed, the competing write. */
  async #write(session: Session, step: WriteStep, input: TickInput, mayReserve = true): Promise<number> {
    const layout = this.#layout
    const before = session.revision
    if (step.type === 'advance') checkTicks(input.state, step)
    const isObsolete = (): boolean => session.signal.aborted || (session.keys.get('schedule')?.modRevision ?? 0) !== input.stateRevision
    let reserved: Operation | null = null
    const sent: Promise<BatchResult> = this.#environment.writes.send({
      lane: layout.id,
      line: layout.id + linePrefix({ addedMs: 0, group: TICKS }),
      build: () => {
        if (isObsolete()) return layout.read('schedule')
        if (mayReserve) reserved ??= this.#reserve(step, input, sent)
        return reserved ?? this.#writeOf(step, input)
      },
    })
    const { result, revision } = await sent
    if (succeeded(result)) return revision
    // The watch has shown the competing write already, and no further event may follow.
    if (isObsolete()) return 0
    return reserved === null ? before + 1 : this.#write(session, step, input, false)
  }

  /** Returns a write that enqueues a tick and claims it for this instance, or null. It fails if an earlier tick is still there. */
  #reserve(step: WriteStep, { stateRevision }: TickInput, sent: Promise<BatchResult>): Operation | null {
    if (step.type !== 'advance' || step.ticks.length !== 1) return null
    const started: TickData = { scheduledAtMs: step.state.fromMs, nextMs: step.state.nextMs }
    const job = newJob(this.#environment, 'adding', started, { group: TICKS })
    const reservation = this.#worker.reserve(job)
    if (reservation === null) return null
    reservation.settle(sent)
    this.#reservedJob = job.id
    return this.#advance(stateRevision, { ...step.state, lastJob: job.id, started }, reservation.compare, reservation.success)
  }

  #advance(stateRevision: number, state: ScheduleState, compare: readonly Condition[], writes: readonly Operation[]): Operation {
    const layout = this.#layout
    const put: Operation = {
      type: 'put',
      key: layout.key('schedule'),
      value: JSON.stringify(state),
      ttlMs: ttlOf(state.fromMs, state.nextMs),
    }
    return when([layout.unchanged('schedule', stateRevision), ...compare], [...writes, put])
  }

  /** Builds the input of `nextStep` from the schedule's keys. Returns null if this instance's key is gone. */
  #inputOf({ keys, poll }: Session, expectsOthers: boolean): Omit<TickInput, 'sharedMs'> | null {
    const instances: Instance[] = []
    let self: Instance | undefined
    for (const [path, entry] of keys) {
      const reading = path === 'schedule' ? null : recordOf<Reading>(entry)
      if (reading === null || this.#patternOf(reading) === null) continue
      instances.push({ ...reading, createRevision: entry.createRevision, modRevision: entry.modRevision })
      if (path === this.#path) self = instances.at(-1)
    }
    if (self === undefined) return null
    const stored = keys.get('schedule')
    const state = recordOf<ScheduleState>(stored)
    const stateRevision = stored?.modRevision ?? 0
    if (expectsOthers && instances.length === 1 && (state?.instances ?? 0) > 1)
      instances.push({ ...self, clockMs: 0, createRevision: 0, modRevision: 0 })
    return {
      state: state !== null && Number.isFinite(state.fromMs) && this.#patternOf(state) !== null ? state : null,
      stateRevision,
      confirmedMs: poll.revision === Math.max(stateRevision, self.modRevision) ? (poll.confirmedMs ?? null) : null,
      instances,
      self,
      wallMs: this.#environment.wallMs(),
      missed: this.#rule.missed,
      next: (rule, afterMs) => this.#patternOf(rule)?.next(afterMs) ?? Infinity,
      followsClock: (rule) => this.#patternOf(rule)?.followsClock === true,
    }
  }

  /** Returns the cached pattern. Returns null if this instance cannot parse another instance's pattern or time zone. */
  #patternOf({ pattern, timeZone }: Pick<Rule, 'pattern' | 'timeZone'>): ParsedPattern | null {
    const key = `${timeZone} ${pattern}`
    try {
      if (!this.#patterns.has(key))
        this.#patterns.set(key, {
          next: this.#calendar.parse(pattern, timeZone),
          followsClock: this.#calendar.followsClock?.(pattern) === true,
        })
    } catch {
      return null
    }
    return this.#patterns.get(key) ?? null
  }

  #writeOf(step: WriteStep, input: TickInput): Operation {
    const layout = this.#layout
    if (step.type === 'publish') {
      const key = layout.key(this.#path)
      return when([{ key, is: '>', createRevision: 0 }], [{ type: 'put', key, value: this.#reading(), lease: 'keep' }])
    }
    const replaces = this.#rule.missed !== 'all'
    const options = replaces ? { group: TICKS, coalesce: TICKS } : { group: TICKS }
    const { lastJob, nextMs } = step.state
    const jobs = step.ticks.map((scheduledAtMs, at) =>
      newJob(this.#environment, 'adding', { scheduledAtMs, nextMs: step.ticks[at + 1] ?? nextMs } satisfies TickData, options),
    )
    const success: Operation[] = jobs.flatMap((job, at) => (at === 0 ? enqueue(layout, job) : [storeJob(layout, job)]))
    const newest = jobs.at(-1)
    if (replaces && newest !== undefined) {
      // Delete the previous tick's job if it has not started, because the new tick replaces it.
      if (lastJob !== null) success.push(when([{ key: layout.key(`pending/${TICKS}`), value: lastJob }], [layout.delete(`job/${lastJob}`)]))
      success.push(layout.put(`pending/${TICKS}`, newest.id))
    }
    return this.#advance(input.stateRevision, { ...step.state, lastJob: newest?.id ?? lastJob }, [], success)
  }
}

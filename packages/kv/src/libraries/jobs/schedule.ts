import { BalsaError, messageOf, type Timer } from '@balsa/raft'
import { MAX_LEASE_TTL_MS } from '../../model/limits.js'
import { invalid } from '../../api/calls/selection.js'
import type { KeyValue, Operation, Transaction } from '../../api/store-types.js'
import { type JobEnvironment, Reporter } from './environment.js'
import { type Layout, recordOf, type ScheduleState, when } from './layout.js'
import { enqueue, storeJob } from './moves.js'
import { newJob, type WorkSettings } from './options.js'
import { Presence } from './presence.js'
import { type Instance, LATE_MS, MEMORY_MS, nextStep, type Reading, type TickInput, type TickStep } from './ticks.js'
import type { Calendar } from './types.js'

export interface Rule extends Pick<TickInput, 'missed'> {
  readonly pattern: string
  readonly timeZone: string
}

/** The payload of a tick's job. */
export interface TickData {
  readonly scheduledAtMs: number
}

interface Session {
  /** The schedule's keys at `revision`, by path. */
  readonly keys: ReadonlyMap<string, KeyValue>
  readonly signal: AbortSignal
  readonly startMs: number
  revision: number
  /** The next step waits until the watch has reached this revision. */
  awaitedRevision: number
  timer: Timer | null
}

/** The group of all jobs that a schedule enqueues. It is also their `coalesce` key, which identifies the one that has not started. */
const TICKS = 'ticks'
/** If the schedule last had several instances, a lone instance waits this long for the others before it trusts its own clock. */
const ALONE_MS = 5000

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
  readonly #calendar: Calendar
  readonly #rule: Rule
  readonly #ttlMs: number
  readonly #path: string
  readonly #reporter: Reporter
  readonly #presence: Presence
  readonly #patterns = new Map<string, (afterMs: number) => number>()

  constructor(environment: JobEnvironment, layout: Layout, calendar: Calendar, rule: Rule, { ttlMs, onError }: WorkSettings) {
    this.#environment = environment
    this.#layout = layout
    this.#calendar = calendar
    this.#rule = rule
    this.#ttlMs = ttlMs
    this.#path = `schedule/${environment.newId()}`
    this.#reporter = new Reporter(environment.ports, layout.name, onError)
    this.#presence = new Presence(environment, {
      key: layout.key(this.#path),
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

  #reading(): string {
    const { pattern, timeZone } = this.#rule
    return JSON.stringify({ pattern, timeZone, clockMs: this.#environment.wallMs() } satisfies Reading)
  }

  async #serve(signal: AbortSignal): Promise<void> {
    const { store, clock } = this.#environment
    const layout = this.#layout
    const page = await store.range(layout.under('schedule'), { signal })
    const keys = new Map(page.entries.map((entry) => [layout.pathOf(entry.key), entry]))
    const session: Session = { keys, signal, startMs: clock.now(), revision: page.revision, awaitedRevision: 0, timer: null }
    try {
      this.#step(session)
      for await (const event of store.watch(layout.under('schedule'), { fromRevision: page.revision + 1, signal })) {
        if (event.type === 'progress') continue
        if (event.type === 'put') keys.set(layout.pathOf(event.key), event.entry)
        else keys.delete(layout.pathOf(event.key))
        if (event.more) continue
        session.revision = event.revision
        this.#step(session)
      }
    } finally {
      session.timer?.cancel()
    }
  }

  #step(session: Session): void {
    const environment = this.#environment
    session.timer?.cancel()
    if (session.signal.aborted || session.revision < session.awaitedRevision) return
    const input = this.#inputOf(session.keys)
    if (input === null) return this.#presence.lose()
    const step = nextStep(input)
    const wakeIn = (delayMs: number): void => void (session.timer = environment.wakeIn(delayMs, () => this.#step(session)))
    if (step.type === 'wait') {
      const overdueMs = input.wallMs - step.untilMs
      if (overdueMs > 2 * this.#ttlMs + LATE_MS)
        this.#reporter.storeError(invalid("a tick is overdue on this instance's clock, but not on those of the others"))
      return wakeIn(overdueMs < 0 ? -overdueMs : LATE_MS)
    }
    const isBackAlone = input.instances.length === 1 && (input.state?.instances ?? 0) > 1
    const waitMs = session.startMs + Math.min(ALONE_MS, this.#ttlMs) - environment.clock.now()
    if (step.type === 'advance' && isBackAlone && waitMs > 0) return wakeIn(waitMs)
    const { revision } = session
    session.awaitedRevision = Infinity
    const write = async (): Promise<void> => {
      const result = await environment.store.transaction(this.#writeOf(step, input), { signal: session.signal })
      // Wait for the watch to deliver this write or, if its condition failed, the competing write.
      session.awaitedRevision = result.succeeded ? result.revision : revision + 1
      this.#step(session)
    }
    write().catch((error: unknown) => session.signal.aborted || this.#presence.restart(error))
  }

  /** Builds the input of `nextStep` from the schedule's keys. Returns null if this instance's key is gone. */
  #inputOf(keys: Session['keys']): TickInput | null {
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
    const state = stored === undefined ? null : recordOf<ScheduleState>(stored)
    return {
      state: state !== null && Number.isFinite(state.fromMs) && this.#patternOf(state) !== null ? state : null,
      stateRevision: stored?.modRevision ?? 0,
      instances,
      self,
      wallMs: this.#environment.wallMs(),
      missed: this.#rule.missed,
      next: (rule, afterMs) => this.#patternOf(rule)?.(afterMs) ?? Infinity,
    }
  }

  /** Returns the cached next-tick function. Returns null if this instance cannot parse another instance's pattern or time zone. */
  #patternOf({ pattern, timeZone }: Pick<Rule, 'pattern' | 'timeZone'>): ((afterMs: number) => number) | null {
    const key = `${timeZone} ${pattern}`
    try {
      if (!this.#patterns.has(key)) this.#patterns.set(key, this.#calendar.parse(pattern, timeZone))
    } catch {
      return null
    }
    return this.#patterns.get(key) ?? null
  }

  #writeOf(step: Exclude<TickStep, { readonly type: 'wait' }>, input: TickInput): Transaction {
    const layout = this.#layout
    if (step.type === 'publish') {
      const key = layout.key(this.#path)
      return { compare: [{ key, is: '>', createRevision: 0 }], success: [{ type: 'put', key, value: this.#reading(), lease: 'keep' }] }
    }
    const replaces = this.#rule.missed !== 'all'
    const options = replaces ? { group: TICKS, coalesce: TICKS } : { group: TICKS }
    const jobs = step.ticks.map((scheduledAtMs) => newJob(this.#environment, 'adding', { scheduledAtMs } satisfies TickData, options))
    const success: Operation[] = jobs.flatMap((job, at) => (at === 0 ? enqueue(layout, job) : [storeJob(layout, job)]))
    const { lastJob, nextMs, fromMs } = step.state
    const newest = jobs.at(-1)
    if (replaces && newest !== undefined) {
      // Delete the previous tick's job if it has not started, because the new tick replaces it.
      if (lastJob !== null) success.push(when([{ key: layout.key(`pending/${TICKS}`), value: lastJob }], [layout.delete(`job/${lastJob}`)]))
      success.push(layout.put(`pending/${TICKS}`, newest.id))
    }
    const value = JSON.stringify({ ...step.state, lastJob: newest?.id ?? lastJob })
    success.push({
      type: 'put',
      key: layout.key('schedule'),
      value,
      ttlMs: Math.min(MAX_LEASE_TTL_MS, (nextMs ?? fromMs) - fromMs + MEMORY_MS),
    })
    return { compare: [layout.unchanged('schedule', input.stateRevision)], success }
  }
}

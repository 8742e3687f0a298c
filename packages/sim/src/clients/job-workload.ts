import type { Job, Operation, Queue, Tick, Worker } from '@balsa/kv'
import type { Calendar } from '@balsa/kv/internal'
import { BalsaError, type SeededRandom } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { violate } from '../invariants/violate.js'
import type { SimStreams } from '../network/sim-streams.js'
import { Violation } from '../world/violation.js'
import { outcomeWithin, sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { AppInstance } from './app-instance.js'
import { restartDrill } from './job-restart.js'
import { KeyedJobs } from './keyed-jobs.js'
import { ManagedJobs } from './managed-jobs.js'

interface Payload {
  readonly n: number
  /** Whether the handler commits a write. Otherwise it only returns. */
  readonly commits: boolean
  /** The number of a follow-up job, which this job's commit adds to the same group. */
  readonly next?: number
}

interface Added {
  readonly group: string | undefined
  readonly commits: boolean
  /** Whether the job was added in a transaction that also appends the job's number to `log/added/GROUP`. */
  readonly isWitnessed: boolean
  outcome: 'ok' | 'refused' | 'unknown'
}

interface Running {
  readonly line: string
  readonly instance: AppInstance
  readonly signal: AbortSignal
}

const INSTANCES = 3
const WALL_START_MS = 1_800_000_000_000
const PERIOD_MS = 700
const TTL_MS = 1500
const FAST_BY_MS = 20_000
const DRAIN_MS = 180_000

/** A calendar whose cron patterns are periods in ms, because the simulator has no dates. */
const CALENDAR: Calendar = {
  followsClock: () => true,
  parse: (pattern) => (afterMs) => (Math.floor(afterMs / Number(pattern)) + 1) * Number(pattern),
  date: (timeMs) => ({ getTime: () => timeMs }) as Date,
}

const numbersIn = (text: string | undefined): number[] => (text ?? '').split(' ').slice(0, -1).map(Number)
const append = (key: string, n: number): Operation => ({ type: 'append', key, value: `${n} ` })

/**
 * Application instances that add and run jobs and share a schedule, while they are killed and frozen. What must hold:
 *
 * - job-lost: every job whose addition took effect is completed, and no other job runs. The drained queue leaves no keys.
 * - job-once: the writes that a job commits take effect once.
 * - job-order: a group's jobs commit in the order in which they were added.
 * - job-exclusive: a job or group has one live run at a time, and the queue no more than its limit.
 * - tick-once: every tick is committed once, in order.
 * - tick-early: no tick runs before its time, although one instance's clock is fast.
 */
export class JobWorkload {
  readonly #world: World
  readonly #streams: SimStreams
  readonly #random: SeededRandom
  readonly #limit: number
  /** Whether one instance has a fast clock. If so, no instance is killed, so that the correct clocks stay in the majority. */
  readonly #hasFastClock: boolean
  readonly #instances: AppInstance[] = []
  readonly #schedules = new Map<AppInstance, Worker>()
  readonly #added = new Map<number, Added>()
  readonly #returned = new Set<number>()
  readonly #ran = new Set<number>()
  readonly #running = new Set<Running>()
  /** The jobs whose add call is still pending, each with the instance that made the call. */
  readonly #adding = new Map<number, AppInstance>()
  readonly #keyed: KeyedJobs
  readonly #managed: ManagedJobs
  /** The instances that may still add keyed or managed jobs. */
  readonly #producing = new Set<AppInstance>()
  #lives = 0
  #isRunning = true

  constructor(world: World, streams: SimStreams, seed: number) {
    this.#world = world
    this.#streams = streams
    this.#random = world.random.fork()
    this.#limit = this.#random.pick([2, 4, Infinity, Infinity])
    this.#hasFastClock = seed % 3 === 0
    this.#keyed = new KeyedJobs(world)
    this.#managed = new ManagedJobs(world)
  }

  start(): void {
    for (let at = 0; at < INSTANCES; at++) this.#launch(at)
    this.#guard(this.#disturb())
  }

  stop(): void {
    this.#isRunning = false
  }

  async finish(): Promise<void> {
    const outcome = await outcomeWithin(this.#world, DRAIN_MS, this.#drain())
    if (outcome.value === null) violate(this.#world, 'job-lost', `the queue does not drain in the healed cluster: ${outcome.describe()}`)
    const { logs, ticksUntilMs } = outcome.value
    this.#checkJobs(logs)
    const ticks = numbersIn(logs.get('ticks'))
    const wrong = ticks.findIndex((tick, at) => at > 0 && tick !== (ticks[at - 1] ?? 0) + PERIOD_MS)
    if (wrong >= 0) violate(this.#world, 'tick-once', `tick ${ticks[wrong]} follows tick ${ticks[wrong - 1]}`)
    if ((ticks.at(-1) ?? 0) < ticksUntilMs) violate(this.#world, 'tick-once', `the last tick is ${ticks.at(-1)}, before ${ticksUntilMs}`)
    this.#keyed.check(logs)
    const drill = await outcomeWithin(
      this.#world,
      DRAIN_MS,
      restartDrill(this.#world, (member) => this.#open(WALL_START_MS, member)),
    )
    if (drill.state !== 'fulfilled') throw drill.error ?? new Violation('job-slots', 'the restart drill does not end')
  }

  #checkJobs(logs: ReadonlyMap<string, string>): void {
    const world = this.#world
    const under = (prefix: string): number[] => [...logs].flatMap(([key, text]) => (key.startsWith(prefix) ? numbersIn(text) : []))
    const [done, witnessed] = [under('done/'), new Set(under('added/'))]
    const twice = done.find((n, at) => done.indexOf(n) !== at)
    if (twice !== undefined) violate(world, 'job-once', `job ${twice} has committed twice`)
    for (const [n, { commits, isWitnessed, outcome }] of this.#added) {
      const exists = isWitnessed ? witnessed.has(n) : outcome === 'unknown' ? this.#ran.has(n) : outcome === 'ok'
      if (!exists && this.#ran.has(n)) violate(world, 'job-lost', `job ${n} has run although it was not added`)
      if (exists && !(commits ? done.includes(n) : this.#returned.has(n)))
        violate(world, 'job-lost', `job ${n} was added, but not completed`)
    }
    for (const group of new Set([...this.#added.values()].map((added) => added.group))) {
      if (group === undefined) continue
      const order = numbersIn(logs.get(`done/${group}`))
      // Ignore jobs whose add call has an unknown outcome, because such a call may take effect after a later one.
      const known = order.filter((n) => this.#added.get(n)?.outcome === 'ok')
      const isInOrder = group.startsWith('shared')
        ? order.join() === numbersIn(logs.get(`added/${group}`)).join()
        : known.every((n, at) => n > (known[at - 1] ?? -1))
      if (!isInOrder)
        violate(world, 'job-order', `group ${group} ran as ${order.join()}, and was added as ${logs.get(`added/${group}`) ?? 'numbered'}`)
    }
  }

  async #drain(): Promise<{ readonly logs: ReadonlyMap<string, string>; readonly ticksUntilMs: number }> {
    const { store } = this.#open(WALL_START_MS)
    const options = { deadlineMs: Infinity }
    const ticksUntilMs = WALL_START_MS + this.#world.nowMs
    const isBusy = async (): Promise<boolean> =>
      (await store.range({ prefix: '_jobs/1/' }, options)).entries.some((entry) =>
        /^_jobs\/1\/(work|keyed)\/(?!worker|session)/.test(entry.keyText()),
      )
    const lastTick = async (): Promise<number> => numbersIn((await store.get('log/ticks', options))?.text()).at(-1) ?? 0
    for (let left = 100; left > 0 && (await lastTick()) < ticksUntilMs; left--) await sleep(this.#world, 500)
    await Promise.all(this.#instances.map(async (instance) => this.#schedules.get(instance)?.close()))
    // Wait for pending add calls first, because they could refill an empty queue.
    while ([...this.#adding.values(), ...this.#producing].some(({ alive }) => alive)) await sleep(this.#world, 100)
    await this.#managed.drain(store)
    while (await isBusy()) await sleep(this.#world, 500)
    const { entries } = await store.range({ prefix: 'log/' }, options)
    await Promise.all([store, ...this.#instances.map((instance) => instance.store)].map((each) => each.close()))
    return { logs: new Map(entries.map((entry) => [entry.keyText().slice('log/'.length), entry.text()])), ticksUntilMs }
  }

  #open(wallStartMs: number, member?: string): AppInstance {
    return new AppInstance(this.#world, this.#streams, {
      number: 200 + this.#lives++,
      wallStartMs,
      jobs: { calendar: CALENDAR, describeError: messageOf, ...(member === undefined ? {} : { member }) },
    })
  }

  #launch(at: number): void {
    const isFast = this.#hasFastClock && at === 0
    const instance = (this.#instances[at] = this.#open(WALL_START_MS + (isFast ? FAST_BY_MS : 0)))
    const retries = { attempts: Infinity, crashes: Infinity, backoffMs: 100 }
    const queue = instance.store.queue<Payload>('work', { ...retries, limit: this.#limit })
    queue.work((job) => this.#handle(instance, queue, job), { concurrency: 4, ttlMs: TTL_MS, onComplete: this.#keyed.onComplete })
    this.#producing.add(instance)
    const isProducing = (): boolean => this.#isRunning && this.#instances.includes(instance)
    const parts = [this.#keyed, this.#managed].map((part) => part.run(instance, TTL_MS, isProducing))
    this.#guard(Promise.all(parts).finally(() => this.#producing.delete(instance)))
    const schedule = async (): Promise<void> => {
      // The fast instance waits for the other two, and for the state that records their time.
      const others = { prefix: '_jobs/1/cron:tick/schedule' }
      while (isFast && (await instance.store.range(others, { deadlineMs: Infinity })).count < 3) await instance.sleep(200)
      const options = { ...retries, missed: 'all', ttlMs: this.#hasFastClock ? 600_000 : TTL_MS } as const
      if (this.#isRunning || !isFast)
        this.#schedules.set(
          instance,
          instance.store.cron('tick', String(PERIOD_MS), options, (tick) => this.#tick(instance, tick)),
        )
    }
    this.#guard(schedule())
    this.#guard(this.#produce(instance, queue, `own${this.#lives}`))
  }

  async #disturb(): Promise<void> {
    const random = this.#random
    for (;;) {
      await sleep(this.#world, 300 + random.next() * 2000)
      if (!this.#isRunning) return
      const at = random.int(INSTANCES)
      const instance = this.#instances[at] as AppInstance
      const fault = random.pick(this.#hasFastClock ? ['frozen'] : ['frozen', 'frozen', 'killed', 'closed'])
      this.#world.coverage.hit(`job instance ${fault}`)
      if (fault === 'frozen') instance.freeze(random.next() * 3 * TTL_MS)
      else {
        if (fault === 'killed') instance.kill()
        else void instance.store.close()
        this.#launch(at)
      }
    }
  }

  async #produce(instance: AppInstance, queue: Queue<Payload>, ownGroup: string): Promise<void> {
    const random = this.#random
    while (this.#isRunning && this.#instances.includes(instance)) {
      const kind = random.pick(['alone', 'own', 'shared'])
      const group = kind === 'alone' ? undefined : kind === 'own' ? ownGroup : `shared${random.int(4)}`
      const payloads = Array.from({ length: 1 + random.int(2) }, () => this.#payload(group, kind === 'shared'))
      const note = ({ n }: Payload, adding: Promise<unknown>): void => {
        const added = this.#added.get(n) as Added
        const settle = (outcome: Added['outcome']): void => {
          added.outcome = outcome
          this.#adding.delete(n)
        }
        this.#adding.set(n, instance)
        adding.then(
          () => settle('ok'),
          (error: unknown) => settle(error instanceof BalsaError && error.family === 'refused' ? 'refused' : 'unknown'),
        )
      }
      if (kind === 'shared') {
        const witness: Operation = { type: 'append', key: `log/added/${group}`, value: payloads.map(({ n }) => `${n} `).join('') }
        const sent = instance.store.transaction({
          success: [witness, ...payloads.map((payload) => queue.adding(payload, { group: group ?? '' }))],
        })
        for (const payload of payloads) note(payload, sent)
      } else {
        const options = { ...(group === undefined ? {} : { group }), delayMs: random.bool(0.2) ? random.int(500) : 0 }
        for (const payload of payloads) note(payload, queue.add(payload, options))
      }
      await instance.sleep(random.next() * 1000)
    }
  }

  #payload(group: string | undefined, isWitnessed: boolean): Payload {
    const n = this.#added.size
    const commits = isWitnessed || this.#random.bool()
    this.#added.set(n, { group, commits, isWitnessed, outcome: 'unknown' })
    if (!isWitnessed || !this.#random.bool(0.4)) return { n, commits }
    this.#added.set(n + 1, { group, commits, isWitnessed, outcome: 'unknown' })
    return { n, commits, next: n + 1 }
  }

  async #handle(instance: AppInstance, queue: Queue<Payload>, job: Job<Payload>): Promise<void> {
    const { data, group, signal } = job
    const { n, next } = data
    // Jobs without a commit leave no log, so check their order here.
    const isOvertaken = (m: number): boolean => m > n && this.#added.get(m)?.group === group
    if (
      group?.startsWith('own') === true &&
      this.#added.get(n)?.outcome === 'ok' &&
      !this.#ran.has(n) &&
      [...this.#returned].some(isOvertaken)
    )
      this.#world.fail(new Violation('job-order', `job ${n} of group ${group} started after a later one`))
    this.#ran.add(n)
    await this.#exclusively({ line: group ?? job.id, instance, signal })
    if (this.#random.bool(0.1)) throw new Error('the job has failed')
    if (!data.commits) return void this.#returned.add(n)
    const writes = [append(`log/done/${group ?? 'alone'}`, n)]
    if (next !== undefined && group !== null)
      writes.push(append(`log/added/${group}`, next), queue.adding({ n: next, commits: true }, { group }))
    await this.#commit(job, writes)
  }

  async #tick(instance: AppInstance, tick: Tick): Promise<void> {
    const [timeMs, nowMs] = [tick.scheduledAt.getTime(), WALL_START_MS + this.#world.nowMs]
    if (timeMs > nowMs) this.#world.fail(new Violation('tick-early', `a tick ran ${timeMs - nowMs} ms before its time`))
    await this.#exclusively({ line: 'tick', instance, signal: tick.signal })
    await this.#commit(tick, [append('log/ticks', timeMs)])
  }

  async #commit(job: Pick<Tick, 'commit'>, writes: readonly Operation[]): Promise<void> {
    try {
      await job.commit(writes)
      this.#world.coverage.hit('job committed')
    } catch (error) {
      if (error instanceof BalsaError && error.code === 'FENCED') this.#world.coverage.hit('job commit fenced')
      throw error
    }
  }

  /**
   * Simulates a job's work and checks its exclusivity. A run is live until its signal aborts or its instance dies. A frozen instance
   * cannot abort a signal, so its runs are exempt until it resumes. Some runs ignore their signal.
   */
  async #exclusively(run: Running): Promise<void> {
    const isLive = ({ instance, signal }: Running): boolean => instance.isAwake && !signal.aborted
    const others = run.instance.alive && !run.signal.aborted ? [...this.#running].filter(isLive) : []
    if (others.some(({ line }) => line === run.line)) this.#world.fail(new Violation('job-exclusive', `${run.line} runs twice at once`))
    if (run.line !== 'tick' && others.filter(({ line }) => line !== 'tick').length >= this.#limit)
      this.#world.fail(new Violation('job-exclusive', `more than ${this.#limit} jobs run at once`))
    this.#running.add(run)
    // Simulate a handler that blocks the event loop for longer than the lease's TTL.
    if (this.#isRunning && this.#random.bool(0.02)) run.instance.freeze(3 * TTL_MS)
    try {
      await run.instance.sleep(this.#random.next() ** 2 * 400, this.#random.bool() ? run.signal : undefined)
    } finally {
      this.#running.delete(run)
    }
  }

  #guard(work: Promise<unknown>): void {
    work.catch((error: unknown) => {
      if (!(error instanceof BalsaError && error.code === 'STOPPED')) this.#world.fail(error)
    })
  }
}

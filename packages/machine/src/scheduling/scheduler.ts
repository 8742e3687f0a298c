import type { Clock } from '@balsa/raft'
import { Fifo } from '@balsa/util/internal'

/** A clock, with the two event-loop hooks that a real host can add. Simulated clocks need neither. */
export interface SchedulerClock extends Pick<Clock, 'now' | 'defer'> {
  /** Calls back at the end of this event-loop iteration, however much deferred work is queued. */
  afterIteration?(callback: () => void): void
  /** Calls back before any further I/O. If called from a promise callback, it waits until all queued promise callbacks have run. */
  afterMicrotasks?(callback: () => void): void
}

/** `machine`: long commands, scans and snapshots. `output`: watch events and large responses. `input`: throttled connections. */
export type WorkClass = 'machine' | 'output' | 'input'

/** For how long new requests may be started in one event-loop iteration. It is a small part of the heartbeat interval. */
const REQUEST_BUDGET_MS = 20

const schedulers = new WeakMap<SchedulerClock, Scheduler>()

/**
 * Shares a member's event loop between consensus and client work.
 *
 * Long work runs in time slices, one per iteration, so consensus never waits for more than one slice. The classes of work
 * alternate, so hundreds of scans cannot starve a watch or a connection.
 *
 * New requests of all protocols share one time budget per iteration. The host delivers the input of all sockets at once, and
 * the size of a request does not predict its cost. Requests over the budget wait in one queue that later requests cannot
 * overtake; otherwise a lease could expire while its renewal waits.
 */
export class Scheduler {
  readonly #clock: SchedulerClock
  readonly #slices: Readonly<Record<WorkClass, Fifo<() => void>>> = { machine: new Fifo(), output: new Fifo(), input: new Fifo() }
  /** The classes that have waiting work, in the order in which they are served. */
  readonly #rotation = new Fifo<Fifo<() => void>>()
  readonly #requests = new Fifo<() => void>()
  #budgetStartMs: number | null = null
  #isServingRequests = false

  private constructor(clock: SchedulerClock) {
    this.#clock = clock
  }

  /** The scheduler of the member that runs on `clock`. All parts of a member share one clock, and so one scheduler. */
  static of(clock: SchedulerClock): Scheduler {
    return schedulers.getOrInsertComputed(clock, () => new Scheduler(clock))
  }

  /** Resolves in a later iteration, in which the caller may work for a few milliseconds. */
  next(workClass: WorkClass = 'output'): Promise<void> {
    return new Promise((resolve) => {
      const queue = this.#slices[workClass]
      queue.push(resolve)
      if (queue.length > 1) return
      this.#rotation.push(queue)
      if (this.#rotation.length === 1) this.#clock.defer(this.#grantSlice)
    })
  }

  readonly #grantSlice = (): void => {
    const queue = this.#rotation.shift()
    queue?.shift()?.()
    if (queue !== undefined && queue.length > 0) this.#rotation.push(queue)
    if (this.#rotation.length > 0) this.#clock.defer(this.#grantSlice)
  }

  /** Whether a new request must go through `enqueue`. The budget of an iteration starts at the first check in it. */
  get isOverBudget(): boolean {
    if (this.#isServingRequests) return true
    if (this.#budgetStartMs !== null) return this.#clock.now() - this.#budgetStartMs > REQUEST_BUDGET_MS
    this.#budgetStartMs = this.#clock.now()
    this.#afterIteration(this.#resetBudget)
    return false
  }

  /** Calls `start` after all requests that were queued before it, in an iteration that has budget left. */
  enqueue(start: () => void): void {
    this.#requests.push(start)
    if (!this.#isServingRequests) void this.#serveRequests()
  }

  /** Calls back before any further I/O. Responses that were settled together can then leave in one write. */
  afterMicrotasks(callback: () => void): void {
    if (this.#clock.afterMicrotasks === undefined) void Promise.resolve().then(callback)
    else this.#clock.afterMicrotasks(callback)
  }

  async #serveRequests(): Promise<void> {
    this.#isServingRequests = true
    while (this.#requests.length > 0) {
      await new Promise<void>((resolve) => this.#afterIteration(resolve))
      const untilMs = this.#clock.now() + REQUEST_BUDGET_MS
      do {
        this.#requests.shift()?.()
        // Wait for the microtasks that the request triggers, because they are most of its cost.
        await new Promise<void>((resolve) => this.afterMicrotasks(resolve))
      } while (this.#requests.length > 0 && this.#clock.now() <= untilMs)
    }
    this.#isServingRequests = false
  }

  #afterIteration(callback: () => void): void {
    if (this.#clock.afterIteration === undefined) this.#clock.defer(callback)
    else this.#clock.afterIteration(callback)
  }

  readonly #resetBudget = (): void => {
    this.#budgetStartMs = null
  }
}

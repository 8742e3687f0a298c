/** The process that owns an event. Its events are dropped once it has died, and held while it is paused. */
export interface EventOwner {
  readonly alive: boolean
  readonly paused: boolean
  /** Takes an event that became due during a pause. */
  hold(event: ScheduledEvent): void
}

export interface ScheduledEvent {
  readonly order: number
  readonly owner: EventOwner | null
  /** The event's callback. Null once the event has run or was cancelled. */
  run: ((what: unknown) => void) | null
  /** The argument for `run`, so that frequent events need no closure. */
  what: unknown
}

/** Cancels an event and releases its references. It stays in the queue until it is due. */
export function cancel(event: ScheduledEvent): void {
  event.run = null
  event.what = null
}

/** Enough microtask rounds for the usual promise chain between two port calls. A longer chain needs an exact `settle`. */
export const DEFAULT_IDLE_ROUNDS = 40

const SMALLEST_QUEUE = 64

/** Virtual time and its event queue, ordered by time and then by insertion. */
export class Scheduler {
  nowMs = 0
  /** Incremented by every port call of the code under test. While it grows, promise chains are still running. */
  activity = 0
  /** Set by anything that may have settled a promise. The next event then waits until the microtask queue is drained. */
  unsettled = false
  /** Set when the current event runs the Raft core. `ObservedCore` then sets `unsettled` itself if a promise may have settled. */
  quietTurn = false
  executed = 0
  /** How many microtask rounds must pass without activity before all promises count as settled. */
  idleRounds = DEFAULT_IDLE_ROUNDS
  #order = 0
  /** A heap of the future events. Their times are in a parallel array, so that comparisons need not load the events. */
  readonly #heap: ScheduledEvent[] = []
  #times = new Float64Array(SMALLEST_QUEUE)
  /** A FIFO ring buffer, with a power-of-two size, for events scheduled for the current time. These are half of all events. */
  #queue: (ScheduledEvent | null)[] = new Array<ScheduledEvent | null>(SMALLEST_QUEUE).fill(null)
  #head = 0
  #queued = 0

  at(timeMs: number, owner: EventOwner | null, run: () => void): ScheduledEvent {
    return this.give(timeMs, owner, run, null)
  }

  /** Schedules a call of `run` with `what`. */
  give<W>(timeMs: number, owner: EventOwner | null, run: (what: W) => void, what: W): ScheduledEvent {
    const event: ScheduledEvent = { order: this.#order++, owner, run: run as (what: unknown) => void, what }
    if (timeMs > this.nowMs) this.#push(timeMs, event)
    else this.#enqueue(event)
    return event
  }

  after(delayMs: number, owner: EventOwner | null, run: () => void): ScheduledEvent {
    return this.at(this.nowMs + delayMs, owner, run)
  }

  /** Hands an event that is due now to its paused owner. */
  hold(owner: EventOwner, run: () => void): void {
    owner.hold({ order: 0, owner, run, what: null })
  }

  /** Advances time to the next event and runs it. Returns false if none is due by `endMs`. */
  step(endMs: number): boolean {
    for (;;) {
      const waiting = this.#queue[this.#head] ?? null
      const first = this.#heap[0] ?? null
      const firstMs = first === null ? Infinity : (this.#times[0] ?? Infinity)
      let event = waiting
      let timeMs = this.nowMs
      // Queued events are due now, but a heap event may also be due now and have been scheduled earlier.
      if (waiting === null || (first !== null && firstMs <= timeMs && first.order < waiting.order)) {
        if (firstMs > endMs) return false
        event = first
        timeMs = firstMs
        this.#removeFirst()
      } else this.#dequeue()
      if (event === null) return false
      const { run, owner } = event
      if (run === null || (owner !== null && !owner.alive)) continue
      this.nowMs = timeMs
      if (owner !== null && owner.paused) {
        owner.hold(event)
        continue
      }
      event.run = null
      this.executed++
      run(event.what)
      return true
    }
  }

  #enqueue(event: ScheduledEvent): void {
    if (this.#queued === this.#queue.length) this.#growQueue()
    this.#queue[(this.#head + this.#queued) & (this.#queue.length - 1)] = event
    this.#queued++
  }

  #dequeue(): void {
    this.#queue[this.#head] = null
    this.#head = (this.#head + 1) & (this.#queue.length - 1)
    this.#queued--
  }

  #growQueue(): void {
    const old = this.#queue
    const larger = new Array<ScheduledEvent | null>(old.length * 2).fill(null)
    for (let at = 0; at < old.length; at++) larger[at] = old[(this.#head + at) & (old.length - 1)] ?? null
    this.#queue = larger
    this.#head = 0
  }

  #push(timeMs: number, event: ScheduledEvent): void {
    const heap = this.#heap
    let at = heap.push(event) - 1
    if (at === this.#times.length) {
      const larger = new Float64Array(at * 2)
      larger.set(this.#times)
      this.#times = larger
    }
    const times = this.#times
    // This event is the newest, so it sorts after all others with the same time.
    while (at > 0) {
      const parentAt = (at - 1) >> 1
      const parentMs = times[parentAt] ?? 0
      const parent = heap[parentAt]
      if (parent === undefined || parentMs <= timeMs) break
      heap[at] = parent
      times[at] = parentMs
      at = parentAt
    }
    heap[at] = event
    times[at] = timeMs
  }

  #removeFirst(): void {
    const heap = this.#heap
    const times = this.#times
    const last = heap.pop()
    const { length } = heap
    if (last === undefined || length === 0) return
    const lastMs = times[length] ?? 0
    let at = 0
    for (let left = 1; left < length; left = 2 * at + 1) {
      const child = left + 1 < length && this.#isBefore(left + 1, left) ? left + 1 : left
      const childMs = times[child] ?? 0
      const event = heap[child]
      if (event === undefined || childMs > lastMs || (childMs === lastMs && event.order > last.order)) break
      heap[at] = event
      times[at] = childMs
      at = child
    }
    heap[at] = last
    times[at] = lastMs
  }

  #isBefore(left: number, right: number): boolean {
    const leftMs = this.#times[left] ?? 0
    const rightMs = this.#times[right] ?? 0
    return leftMs < rightMs || (leftMs === rightMs && (this.#heap[left]?.order ?? 0) < (this.#heap[right]?.order ?? 0))
  }
}

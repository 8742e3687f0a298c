/** Whoever owns events: when it has died, its events never run; while it is paused, they wait. */
export interface EventOwner {
  readonly alive: boolean
  readonly paused: boolean
  /** Takes an event that became due during a pause. */
  hold(event: ScheduledEvent): void
}

export interface ScheduledEvent {
  readonly order: number
  readonly owner: EventOwner | null
  /** Null once it ran or was cancelled. */
  run: ((what: unknown) => void) | null
  /** Given to `run`: what comes often needs no function of its own then. */
  what: unknown
}

/** It will not happen. Its place in the order stays until its time has come, but nothing that it would have used. */
export function cancel(event: ScheduledEvent): void {
  event.run = null
  event.what = null
}

/** Covers the usual promise chain between two port calls. Without an exact `settle`, a longer one continues after the next event. */
export const USUAL_PATIENCE = 40

const SMALLEST_QUEUE = 64

/** Virtual time and everything that waits for it, in the order (time, insertion). */
export class Scheduler {
  nowMs = 0
  /** Grows with everything that the world does for the code under test: while it grows, promises are still at work. */
  activity = 0
  /** Set by whatever may have settled a promise: the next event waits until all promises have gone on. */
  unsettled = false
  /** Set by a turn or a timer of consensus, which says by itself whether it settled any promise. */
  quietTurn = false
  executed = 0
  /** Turns of the promise queue that may pass without anything happening before all promises count as settled. */
  patience = USUAL_PATIENCE
  #order = 0
  /** What is due later: a heap, with the times beside it, where comparing them takes no look at the events. */
  readonly #heap: ScheduledEvent[] = []
  #times = new Float64Array(SMALLEST_QUEUE)
  /** What is due now and came after everything that is due now: half of all events. First in, first out; a ring of 2^n places. */
  #queue: (ScheduledEvent | null)[] = new Array<ScheduledEvent | null>(SMALLEST_QUEUE).fill(null)
  #head = 0
  #queued = 0

  at(timeMs: number, owner: EventOwner | null, run: () => void): ScheduledEvent {
    return this.give(timeMs, owner, run, null)
  }

  /** Calls `run` with `what`. */
  give<W>(timeMs: number, owner: EventOwner | null, run: (what: W) => void, what: W): ScheduledEvent {
    const event: ScheduledEvent = { order: this.#order++, owner, run: run as (what: unknown) => void, what }
    if (timeMs > this.nowMs) this.#push(timeMs, event)
    else this.#enqueue(event)
    return event
  }

  after(delayMs: number, owner: EventOwner | null, run: () => void): ScheduledEvent {
    return this.at(this.nowMs + delayMs, owner, run)
  }

  /** Hands what would happen now to its owner, who is paused. */
  hold(owner: EventOwner, run: () => void): void {
    owner.hold({ order: 0, owner, run, what: null })
  }

  /** Runs the next event that is due by `endMs`; false when there is none. Time moves to the event. */
  step(endMs: number): boolean {
    for (;;) {
      const waiting = this.#queue[this.#head] ?? null
      const first = this.#heap[0] ?? null
      const firstMs = first === null ? Infinity : (this.#times[0] ?? Infinity)
      let event = waiting
      let timeMs = this.nowMs
      // What is queued is due now; something in the heap may be due now as well, and have come before.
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
    // It came last: of those with its time it is the last.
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

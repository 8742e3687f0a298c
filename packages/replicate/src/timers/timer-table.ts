/** The pending timers. They are part of the replicated state, and only the records of a batch change them. */
import TinyQueue from 'tinyqueue'

export interface StoredTimer {
  /** The Unix time that the timer was set for. */
  readonly atMs: number
  /** The encoded `CallEntry` to run. */
  readonly command: Uint8Array
  /** How many new leaders have found it overdue and first in line. It may have ended the former leaders' processes. */
  readonly suspicions?: number
  /** Present once the command has failed. */
  readonly failure?: { readonly attempts: number; readonly retryAtMs: number; readonly message: string }
}

/** Sets or replaces the timer with this key, or removes it. A number sets only its `suspicions`, and it keeps its place. */
export type TimerChange = readonly [key: string, timer: StoredTimer | null | number]

/** The timer that a change sets, if it sets one. */
export const timerSetBy = ([, timer]: TimerChange): StoredTimer | null => (typeof timer === 'number' ? null : timer)

/** Whether a change records that a timer's command has failed, or is suspected of ending a process. */
export const isFailureOrSuspicion = ([, timer]: TimerChange): boolean => typeof timer === 'number' || timer?.failure !== undefined

export interface QueuedTimer {
  readonly key: string
  timer: StoredTimer
  readonly dueMs: number
  /** Orders the timers that are due at the same time, as they were set. */
  readonly order: number
}

/** How many entries of replaced and removed timers the queue may hold, beyond one for each pending timer. */
const SLACK = 64

const earlierFirst = (a: QueuedTimer, b: QueuedTimer): number => a.dueMs - b.dueMs || a.order - b.order

export class TimerTable {
  /** By key, in the order in which they were set. */
  readonly stored: Map<string, StoredTimer>
  readonly #beforeChange: (object: object) => void
  /** An entry whose timer is no longer stored is dropped when it comes first. */
  #queue: TinyQueue<QueuedTimer>
  #lastOrder = 0

  /** `beforeChange` lets a snapshot in progress keep the timers as they were. */
  constructor(stored: Map<string, StoredTimer>, beforeChange: (object: object) => void) {
    this.stored = stored
    this.#beforeChange = beforeChange
    this.#queue = this.#newQueue()
  }

  /** When the next timer is due, or Infinity. */
  get nextDueMs(): number {
    return this.#first()?.dueMs ?? Infinity
  }

  apply(changes: readonly TimerChange[]): void {
    this.#beforeChange(this.stored)
    for (const [key, timer] of changes) {
      if (typeof timer === 'number') {
        this.stored.set(key, { ...(this.stored.get(key) as StoredTimer), suspicions: timer })
        continue
      }
      this.stored.delete(key)
      if (timer === null) continue
      this.stored.set(key, timer)
      this.#queue.push(this.#queued(key, timer))
    }
    if (this.#queue.length > 2 * this.stored.size + SLACK) this.#queue = this.#newQueue()
  }

  /** Returns up to `limit` timers that are due by `nowMs`, the earliest first. They stay in the table. */
  dueBy(nowMs: number, limit: number): QueuedTimer[] {
    const due: QueuedTimer[] = []
    for (let next = this.#first(); next !== undefined && next.dueMs <= nowMs && due.length < limit; next = this.#first()) {
      due.push(next)
      this.#queue.pop()
    }
    for (const queued of due) this.#queue.push(queued)
    return due
  }

  /** Returns the timers whose commands have failed, in the order of their failures. */
  failing(): IteratorObject<readonly [string, StoredTimer]> {
    return this.stored.entries().filter(([, { failure }]) => failure !== undefined)
  }

  #first(): QueuedTimer | undefined {
    for (let first = this.#queue.peek(); first !== undefined; first = this.#queue.peek()) {
      const timer = this.stored.get(first.key)
      // Only a change of `suspicions` keeps the same array.
      if (timer?.command === first.timer.command) return Object.assign(first, { timer })
      this.#queue.pop()
    }
    return undefined
  }

  #queued(key: string, timer: StoredTimer): QueuedTimer {
    return { key, timer, dueMs: timer.failure?.retryAtMs ?? timer.atMs, order: ++this.#lastOrder }
  }

  #newQueue(): TinyQueue<QueuedTimer> {
    return new TinyQueue(
      Array.from(this.stored, ([key, timer]) => this.#queued(key, timer)),
      earlierFirst,
    )
  }
}

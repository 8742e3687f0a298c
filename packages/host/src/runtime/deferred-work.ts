import { setImmediate } from 'node:timers'
import { Fifo } from '@balsa/util/internal'
import { scheduleOutside } from './async-context.js'

/**
 * The time that deferred work may take per event-loop iteration, about enough for one batch of commands. A single task may take longer, and
 * under load a minor garbage collection can add 3 to 6 ms.
 */
const TIME_SLICE_MS = 2

/**
 * Runs deferred tasks in order, for at most a few milliseconds per event-loop iteration, so that sockets, files and timers are served
 * promptly however much work is queued. Leftover tasks run before newer ones. As with immediates, microtasks run between any two tasks.
 */
export class DeferredWork {
  readonly #now: () => number
  /** Runs the callback in the next iteration. */
  readonly #schedule: (callback: () => void) => void
  readonly #waiting = new Fifo<() => void>()
  /** The calls of `#run` that remain in this iteration. There is always exactly one scheduled call per waiting task. */
  #left = 0
  #startMs = 0

  constructor(now: () => number, schedule: (callback: () => void) => void) {
    this.#now = now
    this.#schedule = schedule
  }

  push(callback: () => void): void {
    this.#waiting.push(callback)
    this.#schedule(this.#run)
  }

  readonly #run = (): void => {
    const isFirst = this.#left === 0
    if (isFirst) {
      this.#left = this.#waiting.length
      this.#startMs = this.#now()
    }
    this.#left -= 1
    if (isFirst || this.#now() - this.#startMs < TIME_SLICE_MS) this.#waiting.shift()?.()
    else this.#schedule(this.#run)
  }
}

/**
 * One queue for the whole event loop. It uses the imported `setImmediate`, because fake timers in a user's tests replace the global one. If
 * they swallowed a single call, the last task would wait forever.
 */
const work = new DeferredWork(
  () => performance.now(),
  (callback) => scheduleOutside(setImmediate, callback),
)

/** Runs the callback in a later event-loop iteration. */
export const defer = (callback: () => void): void => work.push(callback)

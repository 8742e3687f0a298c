import { defer } from '../runtime/deferred-work.js'

/**
 * The length of a time slice, as a fraction of the time that other work took since the previous slice. It stays between SHORTEST_MS and
 * LONGEST_MS. Slices thus grow on a busy event loop, so that long work still finishes.
 */
const SHARE = 0.3
const SHORTEST_MS = 2
const LONGEST_MS = 4

const yieldToEventLoop = (): Promise<void> => new Promise((resolve) => defer(resolve))

/** Divides long work into time slices, so that it does not block the event loop. */
export class Slice {
  #startMs = performance.now()
  #lengthMs = SHORTEST_MS

  get isOver(): boolean {
    return performance.now() - this.#startMs >= this.#lengthMs
  }

  async next(): Promise<void> {
    const endMs = performance.now()
    await yieldToEventLoop()
    this.#startMs = performance.now()
    this.#lengthMs = Math.min(LONGEST_MS, Math.max(SHORTEST_MS, SHARE * (this.#startMs - endMs)))
  }
}

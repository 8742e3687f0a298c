import type { Clock } from '@balsa/raft'

/**
 * Reads wait for the next event-loop iteration once this much time has passed since this iteration's first read. In a busy process each
 * such wait takes milliseconds, so a shorter time would slow a loop of gets.
 */
const YIELD_AFTER_MS = 1
/** The time that the reads themselves may take in one iteration. A burst of them could otherwise wait for the disk for seconds. */
const MAX_READING_MS = 4
/** A read counts as at least this long, so that a loop also yields under a test's clock that stands still. */
const LEAST_READ_MS = 0.002

/**
 * Keeps synchronous reads from starving timers and I/O. Awaiting a resolved promise does not let the event loop run.
 *
 * It delays a read, never its result. Suppose that a get of `price` read 10 now and resolved in the next iteration. Another client's write
 * of 12 could reach a watch in between. A cache that drops `price` at that event, and then stores the get's result, would keep 10.
 */
export class ReadSlice {
  readonly #clock: Clock
  readonly #postponed: (() => void)[] = []
  #hasBegun = false
  #yieldAtMs = 0
  #readingMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Runs `read` now, or in the next iteration if this one has had its share. Calls `request` instead if no time is left for `read`, or if
   * that returns undefined.
   */
  run<Result>(read: () => Result | undefined, request: () => Promise<Result>): Promise<Result> {
    const nowMs = this.#begin()
    if (nowMs < this.#yieldAtMs) return this.#serve(read, request, nowMs)
    return new Promise((resolve) => this.#postponed.push(() => resolve(this.#serve(read, request, this.#begin()))))
  }

  /** Runs the reads that wait for the next iteration. */
  flush(): void {
    if (this.#postponed.length > 0) for (const serve of this.#postponed.splice(0)) serve()
  }

  #serve<Result>(read: () => Result | undefined, request: () => Promise<Result>, startMs: number): Promise<Result> {
    if (this.#readingMs >= MAX_READING_MS) return request()
    const result = read()
    this.#readingMs += Math.max(LEAST_READ_MS, this.#clock.now() - startMs)
    return result === undefined ? request() : Promise.resolve(result)
  }

  /** Starts this iteration's slice, unless it has begun. Returns the time. */
  #begin(): number {
    const nowMs = this.#clock.now()
    if (this.#hasBegun) return nowMs
    this.#hasBegun = true
    this.#yieldAtMs = nowMs + YIELD_AFTER_MS
    this.#readingMs = 0
    this.#clock.defer(() => {
      this.#hasBegun = false
      this.flush()
    })
    return nowMs
  }
}

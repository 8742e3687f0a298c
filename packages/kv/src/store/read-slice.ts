import type { Clock } from '@balsa/raft'

/** Results wait for the next event-loop iteration once this much time has passed since this iteration's first read. */
const YIELD_AFTER_MS = 1
/** The time that the reads themselves may take in one iteration. A burst of them could otherwise wait for the disk for seconds. */
const MAX_READING_MS = 4
/** A read counts as at least this long, so that a loop also yields under a test's clock that stands still. */
const LEAST_READ_MS = 0.002

/** Keeps synchronous reads from starving timers and I/O. Awaiting a resolved promise does not let the event loop run. */
export class ReadSlice {
  readonly #clock: Clock
  /** Resolves in the next iteration. Null until this iteration's first read. */
  #next: Promise<void> | null = null
  #yieldAtMs = 0
  #readingMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns null if no time is left for `read`, or if it returns undefined. */
  run<Argument, Result>(read: (argument: Argument) => Result | undefined, argument: Argument): Promise<Result> | null {
    const startMs = this.#clock.now()
    const next = (this.#next ??= this.#begin(startMs))
    if (this.#readingMs >= MAX_READING_MS) return null
    const result = read(argument)
    const endMs = this.#clock.now()
    this.#readingMs += Math.max(LEAST_READ_MS, endMs - startMs)
    if (result === undefined) return null
    return endMs < this.#yieldAtMs ? Promise.resolve(result) : next.then(() => result)
  }

  #begin(nowMs: number): Promise<void> {
    this.#yieldAtMs = nowMs + YIELD_AFTER_MS
    this.#readingMs = 0
    return new Promise((resolve) =>
      this.#clock.defer(() => {
        this.#next = null
        resolve()
      }),
    )
  }
}

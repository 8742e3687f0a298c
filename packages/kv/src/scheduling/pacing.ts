import type { Clock } from '@balsa/raft'
import { Scheduler } from './scheduler.js'
import { StepTimer, UNTIMED } from './step-timer.js'

/**
 * Work before other work gets its turn: a share of the time that the others took since the last time, so that it comes to an end also when
 * they never rest; within these bounds.
 */
const SLICE_SHARE = 0.3
const SHORTEST_SLICE_MS = 2
const LONGEST_SLICE_MS = 4

/** Works that take several turns of the event loop: one slice in each turn, however many are under way. */
export class Pacing {
  readonly #clock: Clock | null
  readonly #scheduler: Scheduler | null
  /** What first steps have taken in this turn of the event loop. */
  #begunMs = 0

  /** Without a clock everything is done at once. */
  constructor(clock: Clock | null) {
    this.#clock = clock
    this.#scheduler = clock === null ? null : Scheduler.of(clock)
  }

  stepTimer(): StepTimer {
    return this.#clock === null ? UNTIMED : new StepTimer(this.#clock)
  }

  /** The first step of a piece of work, which does not wait for its turn. */
  begin<Result>(step: () => Result): Result {
    const clock = this.#clock
    if (clock === null) return step()
    const startMs = clock.now()
    const result = step()
    const tookMs = clock.now() - startMs
    if (this.#begunMs === 0 && tookMs > 0) clock.defer(() => (this.#begunMs = 0))
    this.#begunMs += tookMs
    return result
  }

  /** Hundreds may begin in one turn. Null = there is time for another first step; else a turn to wait for. */
  turnToBegin(): Promise<void> | null {
    return this.#scheduler === null || this.#begunMs < LONGEST_SLICE_MS ? null : this.#scheduler.next('machine')
  }

  /** For one piece of work: answers a promise to wait for whenever a slice is over. */
  pacer(shortestMs: number = SHORTEST_SLICE_MS): () => Promise<void> | null {
    const clock = this.#clock
    const scheduler = this.#scheduler
    if (clock === null || scheduler === null) return () => null
    let sliceStartMs = clock.now()
    let sliceMs = shortestMs
    return () => {
      const nowMs = clock.now()
      if (nowMs - sliceStartMs < sliceMs) return null
      return scheduler.next('machine').then(() => {
        sliceStartMs = clock.now()
        sliceMs = Math.min(LONGEST_SLICE_MS, Math.max(shortestMs, SLICE_SHARE * (sliceStartMs - nowMs)))
      })
    }
  }
}

/** Yields the chunks, and waits whenever `pause` says so. */
export async function* paced(chunks: Iterable<Uint8Array>, pause: () => Promise<void> | null): AsyncGenerator<Uint8Array, void, undefined> {
  for (const chunk of chunks) {
    yield chunk
    const pausing = pause()
    if (pausing !== null) await pausing
  }
}

import type { Clock } from '@balsa/raft'
import { Scheduler } from './scheduler.js'
import { StepTimer, UNTIMED } from './step-timer.js'

/**
 * A time slice lasts this fraction of the time that other work took since the previous slice, within the bounds below. Long work therefore
 * finishes even on a busy member.
 */
const SLICE_SHARE = 0.3
const SHORTEST_SLICE_MS = 2
const LONGEST_SLICE_MS = 4

/** Paces work that spans event-loop iterations: one slice per iteration, however many jobs are running. */
export class Pacing {
  readonly #clock: Clock | null
  readonly #scheduler: Scheduler | null
  /** The total time that the first steps of new jobs have taken in this event-loop iteration. */
  #begunMs = 0

  /** Without a clock everything is done at once. */
  constructor(clock: Clock | null) {
    this.#clock = clock
    this.#scheduler = clock === null ? null : Scheduler.of(clock)
  }

  stepTimer(): StepTimer {
    return this.#clock === null ? UNTIMED : new StepTimer(this.#clock)
  }

  /** Runs the first step of a job at once, and records its time. */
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

  /** Limits how many jobs start in one event-loop iteration. Returns null if another may start now, or else a promise to await first. */
  turnToBegin(): Promise<void> | null {
    return this.#scheduler === null || this.#begunMs < LONGEST_SLICE_MS ? null : this.#scheduler.next('machine')
  }

  /** Returns a function for one job to call between steps. It returns a promise to await when the slice is used up, and null otherwise. */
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

/** Yields the chunks, and awaits `pause` after each. */
export async function* paced(chunks: Iterable<Uint8Array>, pause: () => Promise<void> | null): AsyncGenerator<Uint8Array, void, undefined> {
  for (const chunk of chunks) {
    yield chunk
    const pausing = pause()
    if (pausing !== null) await pausing
  }
}

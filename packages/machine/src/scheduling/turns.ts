import type { Clock } from '@balsa/raft'
import { Scheduler } from './scheduler.js'

/** Bytes that one connection may send or receive in one time slice. Hundreds of clients may be catching up at once. */
export const TURN_BYTES = 64 * 1024
/** The cost of polling one watch, expressed in bytes that could have been sent instead. */
export const PULL_BYTES = 256

/** A private queue of time slices, kept for compatibility. New code shares the member's {@link Scheduler}. */
export class Turns {
  readonly #scheduler: Scheduler

  constructor(clock: Pick<Clock, 'defer'>) {
    this.#scheduler = Scheduler.of({ now: () => 0, defer: (callback) => clock.defer(callback) })
  }

  /** Resolves in a later event-loop iteration. */
  next(): Promise<void> {
    return this.#scheduler.next()
  }
}

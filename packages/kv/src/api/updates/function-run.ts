import type { SchedulerClock } from '@balsa/machine/internal'
import { asUpdateFunction } from '@balsa/raft/internal'
import type { KeyValue } from '../store-types.js'
import { isPromise } from '../calls/maybe-promise.js'
import { copyEntry, predictedEntry } from './predicted-entry.js'
import { type UpdateChanges, type Entries, runUpdater, type Seen, type Update } from './update-attempt.js'

export type RunOutcome = { readonly changes: UpdateChanges } | { readonly error: unknown }

/** The events of a function that has returned a promise. */
export interface RunListener {
  /** The promise is still pending although no microtask is left, so the function waits for I/O or a timer. */
  onPause(): void
  onEnd(): void
}

/** One call of an update's function. */
export class FunctionRun {
  readonly seen: readonly Seen[]
  readonly entries: Entries
  outcome: RunOutcome | null = null
  hasPaused = false

  /** Calls the function, and must itself be called from a microtask. The updates that it makes have `callerId` as their caller. */
  constructor(clock: SchedulerClock, update: Update, callerId: number, seen: readonly Seen[], listener: RunListener) {
    this.seen = seen
    this.entries = seen.map((one, at) => entryOf(update.keys[at] as Uint8Array, one))
    const check = (): void => {
      this.hasPaused = this.outcome === null
      if (this.hasPaused) listener.onPause()
    }
    // Schedule the check first, so that it comes before anything that the function schedules.
    if (clock.afterMicrotasks === undefined) clock.defer(check)
    else clock.afterMicrotasks(check)
    try {
      const changes = asUpdateFunction(callerId, () => runUpdater(update, this.entries))
      if (isPromise(changes)) this.#await(changes, listener)
      else this.outcome = { changes }
    } catch (error) {
      this.outcome = { error }
    }
  }

  #await(running: Promise<UpdateChanges>, listener: RunListener): void {
    const end = (outcome: RunOutcome): void => {
      this.outcome = outcome
      listener.onEnd()
    }
    running.then(
      (changes) => end({ changes }),
      (error: unknown) => end({ error }),
    )
  }
}

/** Copies the bytes, because a function may change those of its entries. */
function entryOf(key: Uint8Array, seen: Seen): KeyValue | null {
  if ('predicted' in seen) return seen.predicted && predictedEntry(new Uint8Array(key), new Uint8Array(seen.predicted), seen)
  return seen.entry && copyEntry(seen.entry, new Uint8Array(key), new Uint8Array(seen.entry.value))
}

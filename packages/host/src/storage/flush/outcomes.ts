import { BalsaError } from '@balsa/raft'
import { lmdbFailure, numberOf } from '../lmdb/lmdb-errors.js'

/** MDB_BAD_TXN: the transaction is given up, and the file is as it was. */
const GIVEN_UP = -30782
/** Once for those before it, once for itself; it may be the same again when it comes alone. */
const MOST_TIMES = 4

/**
 * Tells how writes to a file have ended that are handed over one after the other, and of which each does nothing when the one before it has
 * failed.
 *
 * LMDB (3.5.9) may give up a transaction in which nothing is wrong, when pages come free in the transaction that has taken them: its list
 * of free pages is not what it takes it for then. Large values do not lead there (see hand-over.ts), but records of that list itself can.
 * The next transaction reads the list anew and succeeds: such writes are handed over again, in their order.
 */
export class Outcomes {
  readonly #path: string
  #last: Promise<void> = Promise.resolve()

  constructor(path: string) {
    this.#path = path
  }

  /**
   * `write` hands over the next write and answers with the library's promise. It is called again when it can succeed then, at most `times`
   * in all. Throws what lmdbFailure makes of the reason (fatal).
   */
  add(write: () => Promise<boolean>, times: number = MOST_TIMES): Promise<void> {
    this.#last = this.#outcome(write, times, this.#last)
    return this.#last
  }

  async #outcome(write: () => Promise<boolean>, times: number, before: Promise<void>): Promise<void> {
    for (let left = times - 1; ; left--) {
      let failure: unknown
      try {
        if (await write()) return
        failure = new BalsaError('IO_ERROR', `write ${this.#path}: what was to be written before has failed`)
      } catch (error) {
        failure = await causeOf(error)
        if (numberOf(failure) !== GIVEN_UP) throw lmdbFailure('write', this.#path, failure)
      }
      // The reason of a failure comes later than the mere no of the writes behind it.
      await before
      if (left === 0) throw lmdbFailure('write', this.#path, failure)
    }
  }
}

/** The library rejects with an error that holds a promise that rejects with the reason. */
async function causeOf(error: unknown): Promise<unknown> {
  if (typeof error !== 'object' || error === null || !('commitError' in error)) return error
  try {
    await error.commitError
    return error
  } catch (cause) {
    return cause
  }
}

/**
 * The same for a transaction that is made in one turn. LMDB also gives up one that has changed more pages than it holds in memory, if that
 * was in nested ones (thread-job.ts). The writer thread runs this from its text: it knows nothing but its arguments.
 */
export function untilKept(write: (mayNest: boolean) => void): void {
  const givenUp = -30782
  try {
    write(true)
  } catch (error) {
    if ((error as { readonly code?: unknown } | null)?.code !== givenUp) throw error
    write(false)
  }
}

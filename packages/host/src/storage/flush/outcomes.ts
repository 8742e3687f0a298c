import { BalsaError } from '@balsa/raft'
import { lmdbFailure, numberOf, type RetryWhenFull } from '../lmdb/lmdb-errors.js'
import { GIVEN_UP } from '../lmdb/schema.js'

/** Once for those before it, once for itself; it may be the same again when it comes alone. */
const MOST_TIMES = 4

/**
 * Tells how writes to a file have ended that are handed over one after the other, and of which each does nothing when the one before it has
 * failed.
 *
 * LMDB (3.5.9) may give up a transaction in which nothing is wrong, when pages come free in the transaction that has taken them: its list
 * of free pages is not what it takes it for then. Large values do not lead there (see flush.ts), but records of that list itself can.
 * The next transaction reads the list anew and succeeds: such writes are handed over again, in their order.
 */
export class Outcomes {
  readonly #path: string
  readonly #retryWhenFull: RetryWhenFull | undefined
  readonly #classify: (error: BalsaError) => BalsaError
  #last: Promise<void> = Promise.resolve()

  constructor(path: string, retryWhenFull?: RetryWhenFull, classify = (error: BalsaError): BalsaError => error) {
    this.#classify = classify
    this.#retryWhenFull = retryWhenFull
    this.#path = path
  }

  /**
   * `write` hands over the next write and answers with the library's promise. It is called again when it can succeed then.
   * Throws what lmdbFailure makes of the reason (fatal).
   */
  add(write: () => Promise<boolean>): Promise<void> {
    const before = this.#last
    const attempt = (): Promise<void> => this.#outcome(write, before)
    this.#last = attempt().catch(async (error: unknown) => {
      if (this.#retryWhenFull === undefined || !(error instanceof BalsaError) || error.code !== 'DISK_FULL') throw error
      // If the error is that of an earlier write, this one is not repeated.
      await before
      await this.#retryWhenFull(attempt)
    })
    return this.#last
  }

  async #outcome(write: () => Promise<boolean>, before: Promise<void>): Promise<void> {
    for (let left = MOST_TIMES - 1; ; left--) {
      let failure: unknown
      try {
        if (await write()) return
        failure = new BalsaError('IO_ERROR', `write ${this.#path}: an earlier write failed`)
      } catch (error) {
        failure = await causeOf(error)
        if (numberOf(failure) !== GIVEN_UP) {
          // Looks at the free space now, and at LMDB's counters once earlier writes have ended.
          const reported = lmdbFailure('write', this.#path, failure)
          await before
          throw this.#classify(reported)
        }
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

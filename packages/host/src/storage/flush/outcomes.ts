import { BalsaError } from '@balsa/raft'
import { isAbandoned, MAX_ATTEMPTS } from '../lmdb/abandoned.js'
import { lmdbFailure, type RetryWhenFull } from '../lmdb/lmdb-errors.js'

interface Recovery {
  readonly retryWhenFull?: RetryWhenFull | undefined
  /** See fsync-check.ts. */
  readonly classify?: (error: BalsaError) => Promise<BalsaError>
  /** Commits the transaction of that name in abandoned.ts. */
  readonly shiftFreeList?: () => Promise<unknown>
}

/**
 * Tells how writes to a file have ended that are handed over one after the other, and of which each does nothing when the one before it has
 * failed. Writes that LMDB abandons (see abandoned.ts) are repeated in their order.
 */
export class Outcomes {
  readonly #path: string
  readonly #recovery: Recovery
  #last: Promise<void> = Promise.resolve()

  constructor(path: string, recovery: Recovery = {}) {
    this.#recovery = recovery
    this.#path = path
  }

  /**
   * `write` hands over the next write and answers with the library's promise. It is called again when it can succeed then.
   * Throws what lmdbFailure makes of the reason (fatal).
   */
  add(write: () => Promise<boolean>): Promise<void> {
    const before = this.#last
    const { retryWhenFull } = this.#recovery
    const attempt = (): Promise<void> => this.#outcome(write, before)
    this.#last = attempt().catch(async (error: unknown) => {
      if (retryWhenFull === undefined || !(error instanceof BalsaError) || error.code !== 'DISK_FULL') throw error
      // If the error is that of an earlier write, this one is not repeated.
      await before
      await retryWhenFull(attempt)
    })
    return this.#last
  }

  async #outcome(write: () => Promise<boolean>, before: Promise<void>): Promise<void> {
    let failure: unknown
    for (let left = MAX_ATTEMPTS - 1; ; left--) {
      try {
        if (isAbandoned(failure)) await this.#recovery.shiftFreeList?.()
        if (await write()) return
        failure = new BalsaError('IO_ERROR', `write ${this.#path}: an earlier write failed`)
      } catch (error) {
        failure = await causeOf(error)
        if (!isAbandoned(failure)) {
          // Looks at the free space now, not after earlier writes have waited for it.
          const reported = lmdbFailure('write', this.#path, failure)
          await before
          throw (await this.#recovery.classify?.(reported)) ?? reported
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

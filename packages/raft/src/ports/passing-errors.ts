/**
 * When an adapter of the FileSystem port retries an operation that failed with a transient error and changed nothing. Writes and fsyncs are
 * never retried: after a failed fsync the system may have dropped the data, and would report success the next time.
 */
import { codeOf } from '@balsa/util/internal'

export interface RetryPolicy {
  readonly codes: readonly string[]
  readonly limitMs: number
}

/** Retries a change that Windows refuses while a virus scanner, indexer or backup tool has the file open. Shared drives do this too. */
export const REFUSED_CHANGE: RetryPolicy = { codes: ['EPERM', 'EACCES', 'EBUSY'], limitMs: 30_000 }
export const REFUSED_OPEN: RetryPolicy = { codes: ['EBUSY'], limitMs: 30_000 }
/** Retries a failed read. The limit is short: a bad sector gives the same error, and a synchronous read blocks the event loop. */
export const FAILED_READ: RetryPolicy = { codes: ['EIO', 'EAGAIN', 'EBUSY', 'EINTR', 'ENOMEM', 'ETIMEDOUT'], limitMs: 2000 }

/** How long a fault must last before a member answers it with something that cannot be undone. */
export const LASTING_MS = 30_000

const LONGEST_PAUSE_MS = 100
/** After a read has used up its retries, reads are not retried for this long. Otherwise a scan would wait at every bad sector. */
const NO_READ_RETRIES_MS = 10_000

export interface RetryClock {
  now(): number
  sleep(ms: number): Promise<void>
  block(ms: number): void
}

/** Retries the operations of one file system. Call a method after a first attempt failed with `error`. It throws the last error. */
export class Retries {
  readonly #clock: RetryClock
  #readsFailUntilMs = Number.NEGATIVE_INFINITY

  constructor(clock: RetryClock) {
    this.#clock = clock
  }

  async repeat<Result>(policy: RetryPolicy, error: unknown, attempt: () => Promise<Result>): Promise<Result> {
    for (const pauseAfter = this.#pauses(policy); ;) {
      await this.#clock.sleep(pauseAfter(error))
      try {
        return await attempt()
      } catch (next) {
        error = next
      }
    }
  }

  repeatBlocking<Result>(policy: RetryPolicy, error: unknown, attempt: () => Result): Result {
    for (const pauseAfter = this.#pauses(policy); ;) {
      this.#clock.block(pauseAfter(error))
      try {
        return attempt()
      } catch (next) {
        error = next
      }
    }
  }

  /** Returns a function that gives the pause before the next attempt, or throws the error if it must not be retried. */
  #pauses(policy: RetryPolicy): (error: unknown) => number {
    const isRead = policy === FAILED_READ
    const startMs = this.#clock.now()
    let pauseMs = 0.5
    return (error) => {
      const nowMs = this.#clock.now()
      if (!policy.codes.includes(String(codeOf(error))) || (isRead && nowMs < this.#readsFailUntilMs)) throw error
      if (nowMs - startMs >= policy.limitMs) {
        if (isRead) this.#readsFailUntilMs = nowMs + NO_READ_RETRIES_MS
        throw error
      }
      pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)
      return pauseMs
    }
  }
}

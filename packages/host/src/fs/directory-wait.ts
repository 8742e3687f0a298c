import { setTimeout as sleep } from 'node:timers/promises'
import { BalsaError } from '@balsa/raft'

export interface DirectoryWait {
  readonly waitForDataDirMs?: number | undefined
  readonly signal?: AbortSignal | undefined
}

const RETRY_MS = 50
/** The wait after which a warning is logged. A normal restart frees the directory sooner. */
const WARN_AFTER_MS = 5000

/**
 * Repeats `open` while it fails with LOCKED, for up to `waitForDataDirMs`.
 * @throws CONFIG for a bad time, ABORTED, or what `open` throws.
 */
export async function whenUnlocked<Result>(
  { waitForDataDirMs: limitMs = 0, signal }: DirectoryWait,
  warn: (message: string) => void,
  open: () => Promise<Result>,
): Promise<Result> {
  if (typeof limitMs !== 'number' || !(limitMs >= 0)) throw new BalsaError('CONFIG', `waitForDataDirMs must be at least 0, not ${limitMs}`)
  const startMs = performance.now()
  for (let hasWarned = false; ;) {
    try {
      return await open()
    } catch (error) {
      if (!(error instanceof BalsaError) || error.code !== 'LOCKED' || limitMs === 0) throw error
      const waitedMs = performance.now() - startMs
      if (waitedMs >= limitMs) throw new BalsaError('LOCKED', `${error.message} (waited ${limitMs} ms)`, { hint: error.hint })
      if (waitedMs >= WARN_AFTER_MS && !hasWarned) {
        hasWarned = true
        warn(`waiting for the data directory: ${error.message}`)
      }
      await sleep(RETRY_MS)
      if (signal?.aborted === true) throw new BalsaError('ABORTED', `the wait was aborted: ${error.message}`, { cause: signal.reason })
    }
  }
}

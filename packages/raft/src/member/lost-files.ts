/** What a running member does when another program has destroyed the bytes of one of its files. */
import { BalsaError } from '@balsa/util/internal'
import type { DurableStorage } from '../log/durable-storage.js'
import { isSegmentName } from '../log/segment.js'
import { isInstalledName } from '../log/snapshot-store.js'
import type { Clock } from '../ports/clock.js'
import type { Replica } from '../replica/replica.js'
import type { SnapshotMeta } from '../base/types.js'

/** How long the log blocks new writes while it waits for its last entries to be committed and applied. */
const APPLY_TIMEOUT_MS = 3000
const POLL_MS = 10
const SAVE_TIMEOUT_MS = 60_000

/** Makes the member close and reopen its files, because a snapshot has replaced its log. */
export class LogReplacedError extends BalsaError {
  constructor(path: string) {
    super('IO_ERROR', `another program has cut or overwritten ${path}; a snapshot has replaced the log`, {
      hint: 'Open the member again: no data is lost. Keep clean-up jobs away from the data directory.',
    })
  }
}

export const lostFile = (path: string, cause?: unknown): BalsaError =>
  new BalsaError('CORRUPT', `${path} was cut or overwritten by another program`, { cause })

/** Whether the file's loss can be ignored. A temporary file is checked after its rename, and a spare segment holds only copies. */
export const isDispensable = (path: string): boolean => /\.(?:tmp|part|spare)$/.test(path)

/**
 * Replaces a lost snapshot or log with a snapshot of the state in memory. Returns the error that must end the run, or null if the run can
 * continue. CORRUPT starts self-repair.
 */
export async function replaceLostFile(path: string, replica: Replica, storage: DurableStorage, clock: Clock): Promise<BalsaError | null> {
  const name = path.slice(path.lastIndexOf('/') + 1)
  try {
    if (isInstalledName(name)) {
      if (storage.snapshots.markLost(path)) await replica.takeSnapshot()
      return null
    }
    if (!isSegmentName(name)) return lostFile(path)
    // Convert a failure to CORRUPT here, because pending writes pass it straight to the replica, and only CORRUPT starts a repair.
    const take = (index: number) => snapshotThrough(index, replica, clock).catch((cause: unknown) => Promise.reject(lostFile(path, cause)))
    await storage.replaceLog(take, new LogReplacedError(path))
    return lostFile(path)
  } catch (cause) {
    return cause instanceof LogReplacedError ? cause : lostFile(path, cause)
  }
}

/** Tries to save a state whose directory is gone, but whose files are still open, in a snapshot. Returns the error to stop with. */
export function saveState(replica: Replica, clock: Clock, gone: BalsaError): Promise<BalsaError> {
  const saved = new BalsaError(gone.code, gone.message, { hint: 'Start the member again: it has saved its state in a snapshot.' })
  return new Promise((resolve) => {
    const timer = clock.setTimer(SAVE_TIMEOUT_MS, () => resolve(gone))
    void Promise.allSettled([replica.takeSnapshot()]).then(([{ status }]) => {
      timer.cancel()
      resolve(status === 'fulfilled' ? saved : gone)
    })
  })
}

async function snapshotThrough(index: number, replica: Replica, clock: Clock): Promise<SnapshotMeta> {
  const untilMs = clock.now() + APPLY_TIMEOUT_MS
  while (replica.status().appliedIndex < index) {
    if (clock.now() >= untilMs || replica.status().state !== 'running')
      throw new BalsaError('CORRUPT', `the log was cut or overwritten before entry ${index} was applied`)
    await new Promise<void>((resolve) => clock.setTimer(POLL_MS, resolve))
  }
  return replica.takeSnapshot()
}

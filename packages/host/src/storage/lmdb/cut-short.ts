import { stat, truncate } from 'node:fs/promises'

/** Some ms for a thread of Node's pool. The system does not take the core from it meanwhile, whoever else waits for it. */
const STEP_BYTES: number = 4 * 1024 * 1024
/** LMDB's first pages stay, whoever may look at them. */
const KEPT_BYTES = 1024 * 1024

/**
 * Empties a file that is mapped into memory and that nobody reads any more, piece by piece. Who unmaps it whole holds up the process, and
 * the longer the larger it is: 0.15 s for 1.4 GB. Reading what was cut off would end the process.
 */
export async function cutShort(path: string): Promise<void> {
  try {
    const { size } = await stat(path)
    for (let end = size - STEP_BYTES; end > KEPT_BYTES; end -= STEP_BYTES) await truncate(path, end)
    if (size > KEPT_BYTES) await truncate(path, KEPT_BYTES)
  } catch {
    // Windows keeps a file whole that is mapped: there it is unmapped at once.
  }
}

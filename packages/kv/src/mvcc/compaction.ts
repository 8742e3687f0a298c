/**
 * Forgetting the past. Compacting to revision C has its effect at once: nothing below C can be read. The history itself is removed little
 * by little, from its beginning, a counted number of blocks with each command of the log: so every member removes the same ones at the same
 * index, and equal states stay equal byte for byte.
 *
 * Kept are the events of C itself, because a watch may begin there, and everything after them: so also, in the event that superseded it,
 * what each key was at C. What the events of C superseded themselves is forgotten: whoever deletes much and compacts wants the space, and
 * need not write something else first.
 */
import type { WriteBatch } from '../backend/backend.js'
import { SWEPT_BLOCKS_PER_COMMAND, SWEPT_BYTES_AT_ONCE } from '../model/limits.js'
import type { Steps } from '../scheduling/steps.js'
import type { Counters } from './counters.js'
import type { HistoryEnd } from './history.js'
import { HISTORY_KEY_BYTES, revisionOf } from './table-keys.js'

/** Goes through `most` blocks, or fewer large ones. */
export function sweep(batch: WriteBatch, counters: Counters, history: HistoryEnd, most: number): void {
  for (let at = 0, bytes = 0; at < most && bytes < SWEPT_BYTES_AT_ONCE && counters.sweepFrom !== null; at++) {
    const block = history.notes.firstFrom(batch, counters.sweepFrom)
    // The one that is still growing has the newest revision in it.
    if (block === undefined || block.key === history.key || revisionOf(block.key) > counters.compactedRevision) {
      counters.sweepFrom = null
      return
    }
    bytes += block.bytes
    if (block.lastRevision < counters.compactedRevision) {
      counters.historyBytes -= HISTORY_KEY_BYTES + block.bytes
      history.notes.remove(batch, block)
    } else counters.historyBytes -= history.notes.shorten(batch, block, counters.compactedRevision)
    counters.sweepFrom = `${block.key}\0`
  }
}

/** Whether the regular sweeps have fallen behind. */
export const isOverrun = ({ cluster }: Counters, historyBytes: number): boolean => historyBytes > 1.25 * cluster.maxHistoryBytes

/**
 * A command may add more to the history than every command sweeps. Once that has let it overrun its limit, each takes away as much as it
 * has added to the `bytesBefore`, as far as that is compacted: writes become slower, instead of filling the disk.
 */
export function* keepUp(batch: WriteBatch, counters: Counters, history: HistoryEnd, bytesBefore: number): Steps<void> {
  if (!isOverrun(counters, bytesBefore)) return
  while (counters.historyBytes > bytesBefore && counters.sweepFrom !== null) {
    sweep(batch, counters, history, SWEPT_BLOCKS_PER_COMMAND)
    yield
  }
}

/**
 * Compaction to revision C takes effect at once: nothing below C can be read. The history is then removed gradually from its start, a fixed
 * number of blocks per command. So every member removes the same blocks at the same log index, and their states stay byte-identical.
 *
 * The events of C and later are kept, because a watch may start at C. They also hold each key's version at C, in the event that superseded
 * it. The versions that C itself superseded are dropped, so that a large delete followed by a compaction frees the space without another
 * write.
 */
import { hasRule } from '@balsa/raft/internal'
import type { WriteBatch } from '../backend/backend.js'
import { SWEPT_BLOCKS_PER_COMMAND, SWEPT_BYTES_AT_ONCE } from '../model/limits.js'
import type { Steps } from '../scheduling/steps.js'
import type { Counters } from './counters.js'
import type { HistoryEnd } from './history.js'
import { HISTORY_KEY_BYTES, revisionOf } from './table-keys.js'

/** Removes or shortens up to `limit` compacted blocks, fewer if they are large. */
export function sweep(batch: WriteBatch, counters: Counters, history: HistoryEnd, limit: number): void {
  for (let at = 0, bytes = 0; at < limit && bytes < SWEPT_BYTES_AT_ONCE && counters.sweepFrom !== null; at++) {
    const block = history.summaries.firstFrom(batch, counters.sweepFrom)
    // The open block holds the latest revision, and is never removed.
    if (block === undefined || block.key === history.key || revisionOf(block.key) > counters.compactedRevision) {
      if (hasRule(counters.cluster.version, 'compactedOpenBlock'))
        counters.historyBytes -= history.shorten(batch, counters.compactedRevision)
      counters.sweepFrom = null
      return
    }
    bytes += block.bytes
    if (block.lastRevision < counters.compactedRevision) {
      counters.historyBytes -= HISTORY_KEY_BYTES + block.bytes
      history.summaries.remove(batch, block)
    } else counters.historyBytes -= history.summaries.shorten(batch, block, counters.compactedRevision)
    counters.sweepFrom = `${block.key}\0`
  }
}

/** Whether the history is far above its size limit, because the per-command removal of compacted blocks has fallen behind. */
export const isOverrun = ({ cluster }: Counters, historyBytes: number): boolean => historyBytes > 1.25 * cluster.maxHistoryBytes

/**
 * Stops the history from growing once it is far above its size limit: removes compacted blocks until its size is back at `bytesBefore`. A
 * command can add more than the regular sweep removes, so without this the disk could fill up. Writes slow down instead.
 */
export function* keepUp(batch: WriteBatch, counters: Counters, history: HistoryEnd, bytesBefore: number): Steps<void> {
  if (!isOverrun(counters, bytesBefore)) return
  while (counters.historyBytes > bytesBefore && counters.sweepFrom !== null) {
    sweep(batch, counters, history, SWEPT_BLOCKS_PER_COMMAND)
    yield
  }
}

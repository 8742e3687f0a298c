import { expect, it, vi } from 'vitest'
import { MemoryBackend } from '../backend/memory-backend.js'
import { sweep } from './compaction.js'
import { newCounters } from './counters.js'
import { HistoryEnd } from './history.js'
import { historyKey } from './table-keys.js'

const BLOCKS = 16_500

it('compaction reads only the blocks whose summaries were evicted, and finds any cached block by its key', () => {
  new MemoryBackend().write(1, (batch) => {
    // A history this short has one event in each block.
    const history = new HistoryEnd(batch, 1)
    const counters = { ...newCounters(), compactedRevision: BLOCKS, sweepFrom: '' }
    let lastBytes = 0
    for (let revision = 1; revision <= BLOCKS; revision++) {
      lastBytes = history.add(batch, revision, 0, 0, 'k', undefined)
      counters.historyBytes += lastBytes
    }
    history.flush(batch)
    const revisionAfter = (revision: number) => history.summaries.firstFrom(batch, `${historyKey(revision, 0)}\0`)?.lastRevision
    const revisions = [1, 114, 115, 116, 9000, BLOCKS - 2]
    expect(revisions.map(revisionAfter)).toEqual(revisions.map((revision) => revision + 1))
    const reads = vi.spyOn(batch, 'keys')
    sweep(batch, counters, history, 2 * BLOCKS)
    expect(reads).toHaveBeenCalledTimes(BLOCKS - 1 - 16_384)
    expect([batch.keys('history', { from: '', to: null }, 9), counters.historyBytes]).toEqual([[historyKey(BLOCKS, 0)], lastBytes])
  })
})

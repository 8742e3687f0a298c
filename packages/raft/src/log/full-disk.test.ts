/** A file that takes up one segment of space, leaving room for three log segments. */
import { expect, it } from 'vitest'
import { ManualClock } from '../testing/memory/manual-clock.js'
import { MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { SeededRandom } from '../testing/memory/seeded-random.js'
import { LOG_SPACE } from '../space/space-keeper.js'
import { logSpaceOf } from '../space/space.test-support.js'
import { waitingFileSystem } from '../space/waiting-file-system.js'
import { asIndex } from '../base/types.js'
import { LOCAL_NAME } from './snapshot-store.js'
import {
  chunksOf,
  DIRECTORY,
  describeSnapshot,
  effectOf,
  entriesOf,
  hardStateOf,
  openStorage,
  SEGMENT_BYTES,
} from './storage-support.test-support.js'

const BALLAST = '/other/ballast'
/** Each segment holds two entries. */
const ENTRIES = entriesOf(1, 8, 1, 3000)

async function filled() {
  const [disk, clock] = [new MemoryFileSystem({ capacityBytes: 4.5 * SEGMENT_BYTES }), new ManualClock()]
  await disk.makeDirectory('/other')
  const ballast = await disk.open(BALLAST, 'create')
  ballast.write(0, new Uint8Array(SEGMENT_BYTES))
  await ballast.close()
  const space = logSpaceOf(() => disk.freeBytes, clock, disk)
  const storage = await openStorage(waitingFileSystem(disk, space), { [LOG_SPACE]: space })
  await storage.persist(effectOf({ hardState: hardStateOf(1), entries: ENTRIES.slice(0, 6) }))
  return { disk, clock, space, storage }
}

it('deletes a snapshot that does not fit', async () => {
  const { disk, storage } = await filled()
  const writing = storage.snapshots.write(describeSnapshot(6, 1), chunksOf(new Uint8Array(SEGMENT_BYTES)), false, true)
  await expect(writing).rejects.toMatchObject({ code: 'DISK_FULL' })
  expect(await disk.list(DIRECTORY)).not.toContain(LOCAL_NAME)
})

it('a write that waits for a new segment triggers compaction early, and survives a power loss at every step', async () => {
  const { disk, clock, space, storage } = await filled()
  const writing = storage.persist(effectOf({ entries: ENTRIES.slice(6) }))
  await clock.advanceAsync(1000)
  expect(space.isBlocked).toBe(true)
  await storage.snapshots.write(describeSnapshot(5, 1), chunksOf(new Uint8Array(100)))
  const moments: MemoryFileSystem[] = []
  disk.beforeOperation = () => void moments.push(disk.fork())
  const compacting = storage.persist(effectOf({ compactBelow: asIndex(6) }))
  await clock.advanceAsync(1000)
  expect(space.isBlocked).toBe(false)
  await Promise.all([writing, compacting])
  expect(await storage.readEntries(asIndex(6), asIndex(8), Infinity)).toEqual(ENTRIES.slice(5))
  for (const [seed, moment] of moments.entries()) {
    // Free some space, because recovery rewrites a batch without a sync marker into a new segment.
    await moment.remove(BALLAST)
    await moment.syncDirectory('/other')
    moment.crash('torn', new SeededRandom(seed))
    const reopened = await openStorage(moment)
    expect(await reopened.readEntries(asIndex(6), asIndex(6), Infinity), `seed ${seed}`).toEqual([ENTRIES[5]])
  }
})

it.each([true, false])('opens after a power loss although no whole segment fits (state in memory: %s)', async (givesWay) => {
  const segmentBytes = 1024 * 1024
  const disk = new MemoryFileSystem({ capacityBytes: 1.25 * segmentBytes })
  const space = Object.assign(
    logSpaceOf(() => null, new ManualClock(), disk),
    { givesWay },
  )
  const open = () => openStorage(waitingFileSystem(disk, space), { segmentBytes, [LOG_SPACE]: space })
  for (const entries of [ENTRIES.slice(0, 4), ENTRIES.slice(4)]) {
    await (await open()).persist(effectOf({ hardState: hardStateOf(1), entries }))
    disk.crash('lost')
  }
  expect(await (await open()).readEntries(asIndex(1), asIndex(8), Infinity)).toEqual(ENTRIES)
})

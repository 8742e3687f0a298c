/** A log whose newest segment is small, as release 0.9.0 left it. */
import { expect, it } from 'vitest'
import { CRASH_MODES } from '../testing/memory/memory-file.js'
import { MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { SeededRandom } from '../testing/memory/seeded-random.js'
import { isSegmentName } from './segment.js'
import { DIRECTORY, effectOf, entryOf, hardStateOf, openStorage } from './storage-support.test-support.js'

const KIB = 1024
const WHOLE = { segmentBytes: 1040 * KIB }

async function smallLog(usedKib: number, diskKib: number): Promise<MemoryFileSystem> {
  const disk = new MemoryFileSystem({ capacityBytes: diskKib * KIB })
  const storage = await openStorage(disk, { segmentBytes: 64 * KIB })
  await storage.persist(effectOf({ hardState: hardStateOf(1), entries: [entryOf(1, 1, usedKib * KIB)] }))
  await storage.close()
  return disk
}

it.each([
  { usedKib: 1, diskKib: 5000, segmentsKib: [64, 1040] },
  { usedKib: 1, diskKib: 1100, segmentsKib: [64, 1024] },
  { usedKib: 1, diskKib: 200, segmentsKib: [64] },
  { usedKib: 60, diskKib: 200, segmentsKib: [64, 64] },
  { usedKib: 60, diskKib: 100, segmentsKib: [64] },
])('gets as much room as fits, and only once (%o)', async ({ usedKib, diskKib, segmentsKib }) => {
  const disk = await smallLog(usedKib, diskKib)
  await (await openStorage(disk, WHOLE)).close()
  expect((await openStorage(disk, WHOLE)).recovered.lastIndex).toBe(1)
  const names = (await disk.list(DIRECTORY)).filter(isSegmentName).sort()
  expect(names.map((name) => disk.contents(`${DIRECTORY}/${name}`).length / KIB)).toEqual(segmentsKib)
})

it.each(CRASH_MODES)('survives a crash at any step of that (mode %s)', async (mode) => {
  const disk = await smallLog(1, 5000)
  const forks: MemoryFileSystem[] = []
  let writesInRow = 0
  disk.beforeOperation = ({ operation }) => {
    // Skip the middle of the long run of zeros.
    writesInRow = operation === 'write' ? writesInRow + 1 : 0
    if (writesInRow <= 2) forks.push(disk.fork())
  }
  await openStorage(disk, WHOLE)
  for (const fork of [...forks, disk.fork()]) {
    fork.crash(mode, new SeededRandom(1))
    expect((await openStorage(fork, WHOLE)).recovered).toMatchObject({ lastIndex: 1, hardState: hardStateOf(1) })
  }
})

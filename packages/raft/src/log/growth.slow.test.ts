/** A log with the default segment size, whose first segments are small. */
import { expect, it } from 'vitest'
import { ManualClock } from '../testing/memory/manual-clock.js'
import { CRASH_MODES } from '../testing/memory/memory-file.js'
import { MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { SeededRandom } from '../testing/memory/seeded-random.js'
import { LOG_SPACE } from '../space/space-keeper.js'
import { logSpaceOf } from '../space/space.test-support.js'
import { waitingFileSystem } from '../space/waiting-file-system.js'
import { asIndex } from '../base/types.js'
import type { DurableStorage } from './durable-storage.js'
import { isSegmentName, isSpareName } from './segment.js'
import {
  chunksOf,
  DIRECTORY,
  describeSnapshot,
  effectOf,
  entryOf,
  foreignSnapshot,
  hardStateOf,
  openGrowingStorage,
  openStorage,
} from './storage-support.test-support.js'

const [KIB, MIB] = [1024, 1024 * 1024]
const SEED = Number(process.env['BALSA_SEED'] ?? '1')

async function sizesOf(disk: MemoryFileSystem, matches: (name: string) => boolean): Promise<(number | undefined)[]> {
  const names = (await disk.list(DIRECTORY)).filter(matches).sort()
  return names.map((name) => disk.contents(`${DIRECTORY}/${name}`)?.length)
}

async function append(storage: DurableStorage, from: number, sizes: readonly number[]): Promise<void> {
  for (const [at, size] of sizes.entries())
    await storage.persist(effectOf({ hardState: hardStateOf(1), entries: [entryOf(from + at, 1, size)] }))
}

async function fill(disk: MemoryFileSystem): Promise<void> {
  const ballast = await disk.open(`${DIRECTORY}/ballast`, 'create')
  ballast.write(0, new Uint8Array(disk.freeBytes))
  await ballast.close()
}

it('grows across restarts, and leaves no placeholder', async () => {
  const disk = new MemoryFileSystem()
  const seen = []
  for (const [at, size] of [100, 100 * KIB, 1000 * KIB].entries()) {
    const storage = await openGrowingStorage(disk)
    await append(storage, at + 1, [size])
    await storage.close()
    seen.push(await sizesOf(disk, (name) => isSegmentName(name) || isSpareName(name)))
  }
  expect(seen).toEqual([[64 * KIB], [64 * KIB, MIB], [64 * KIB, MIB, 16 * MIB]])
})

it('keeps its small segments through a compaction until the first whole one is retired', async () => {
  const disk = new MemoryFileSystem()
  const storage = await openGrowingStorage(disk)
  const compactThrough = async (index: number) => {
    await storage.snapshots.write(describeSnapshot(index, 1), chunksOf(new Uint8Array(1)))
    await storage.persist(effectOf({ compactBelow: asIndex(index + 1) }))
    return sizesOf(disk, isSegmentName)
  }
  await append(storage, 1, [100, 100 * KIB, 2 * MIB])
  expect(await compactThrough(3)).toEqual([64 * KIB, MIB, 16 * MIB])
  await append(storage, 4, [15 * MIB])
  expect(await compactThrough(4)).toEqual([16 * MIB])
})

it('retires its small segments when a snapshot replaces the log', async () => {
  const disk = new MemoryFileSystem()
  const storage = await openGrowingStorage(disk)
  await append(storage, 1, [100])
  const { meta, file } = await foreignSnapshot(90, 1, new Uint8Array(1))
  await storage.snapshots.receive(meta, 0, file, true)
  await storage.persist(effectOf({ installSnapshot: meta, compactBelow: asIndex(91) }))
  expect(await sizesOf(disk, isSegmentName)).toEqual([MIB])
})

it('drops a small spare that is too small for the next entry', async () => {
  const disk = new MemoryFileSystem()
  await append(await openGrowingStorage(disk), 1, [40 * KIB, 2 * MIB])
  expect([await sizesOf(disk, isSegmentName), await sizesOf(disk, isSpareName)]).toEqual([[64 * KIB, 16 * MIB], []])
})

it('grows although the placeholder has been deleted', async () => {
  const disk = new MemoryFileSystem()
  const storage = await openGrowingStorage(disk)
  await disk.remove(`${DIRECTORY}/spare-1.tmp`)
  await append(storage, 1, [2 * MIB])
  expect(await sizesOf(disk, isSegmentName)).toEqual([64 * KIB, 16 * MIB])
})

it.each([
  { givesWay: true, isReopened: false },
  { givesWay: false, isReopened: false },
  { givesWay: false, isReopened: true },
])('has the room of a whole segment when the disk fills suddenly (%o)', async ({ givesWay, isReopened }) => {
  const disk = new MemoryFileSystem({ capacityBytes: 20 * MIB })
  const space = logSpaceOf(() => 2 ** 40, new ManualClock(), disk)
  space.givesWay = givesWay
  const open = () => openGrowingStorage(waitingFileSystem(disk, space), { [LOG_SPACE]: space })
  if (isReopened) await (await open()).close()
  const storage = await open()
  await fill(disk)
  await append(storage, 1, [40 * KIB, 40 * KIB, 2 * MIB])
  expect([space.isBlocked, await sizesOf(disk, isSegmentName)]).toEqual([false, [64 * KIB, 16 * MIB]])
})

it('opens and grows on a disk that has filled while it was closed', async () => {
  const disk = new MemoryFileSystem({ capacityBytes: 20 * MIB })
  const first = await openGrowingStorage(disk)
  await append(first, 1, [60 * KIB])
  await first.close()
  await fill(disk)
  await append(await openGrowingStorage(disk), 2, [60 * KIB])
  expect(await sizesOf(disk, isSegmentName)).toEqual([64 * KIB, MIB])
})

it.each([
  { isReportTrue: true, spares: [16 * MIB] },
  { isReportTrue: false, spares: [] },
])('tries once to take its placeholder when a full disk reports free space (%o)', async ({ isReportTrue, spares }) => {
  const disk = new MemoryFileSystem({ capacityBytes: 20 * MIB })
  await (await openGrowingStorage(disk)).close()
  await fill(disk)
  let reportedBytes = MIB
  const space = logSpaceOf(() => reportedBytes, new ManualClock(), disk)
  const storage = await openGrowingStorage(waitingFileSystem(disk, space), { [LOG_SPACE]: space })
  const created = new Set<string>()
  disk.beforeOperation = ({ operation, path }) => void (operation === 'write' && path.includes('spare') && created.add(path))
  await append(storage, 1, [100, 100])
  expect(created.size).toBe(0)
  reportedBytes = 2 ** 40
  if (isReportTrue) await disk.remove(`${DIRECTORY}/ballast`)
  await append(storage, 3, [100, 100, 100, 100, 100])
  expect([await sizesOf(disk, isSpareName), created.size]).toEqual([spares, 1])
})

it.each([
  { hasKeptReserve: true, spares: [] },
  { hasKeptReserve: false, spares: [16 * MIB] },
])('only a store gives up its placeholder when it closes (%o)', async ({ hasKeptReserve, spares }) => {
  const disk = new MemoryFileSystem()
  const space = Object.assign(
    logSpaceOf(() => 2 ** 40, new ManualClock(), disk),
    { hasKeptReserve },
  )
  await (await openGrowingStorage(disk, { [LOG_SPACE]: space })).close()
  expect(await sizesOf(disk, isSpareName)).toEqual(spares)
})

it.each(CRASH_MODES)('keeps what was acknowledged after a crash at any step of its growth (mode %s)', async (mode) => {
  const disk = new MemoryFileSystem()
  const points: { readonly disk: MemoryFileSystem; readonly acknowledged: number }[] = []
  const entries = [40 * KIB, 40 * KIB, 500 * KIB, 500 * KIB].map((size, at) => entryOf(at + 1, 1, size))
  // Reopen with whole segments of little more than the second one, because every crash point copies the disk.
  const options = { segmentBytes: MIB + 16 * KIB }
  await (await openGrowingStorage(disk)).close()
  let [acknowledged, writesInRow] = [0, 0]
  disk.beforeOperation = ({ operation, path }) => {
    // Skip the middle of a long run of zeros.
    writesInRow = operation === 'write' && path.includes('spare') ? writesInRow + 1 : 0
    if (writesInRow <= 2) points.push({ disk: disk.fork(), acknowledged })
  }
  const storage = await openStorage(disk, options)
  for (const entry of entries) {
    await storage.persist(effectOf({ hardState: hardStateOf(1), entries: [entry] }))
    acknowledged++
  }
  await storage.close()
  expect(await sizesOf(disk, isSegmentName)).toEqual([64 * KIB, MIB, options.segmentBytes])
  const random = new SeededRandom(SEED)
  for (const [at, point] of points.entries()) {
    const replay = `crash point ${at}, replay: BALSA_SEED=${SEED} npx vitest run packages/raft/src/log/growth.slow.test.ts`
    point.disk.crash(mode, random)
    const reopened = await openStorage(point.disk)
    const { lastIndex } = reopened.recovered
    expect([point.acknowledged, point.acknowledged + 1], replay).toContain(lastIndex)
    for (const { index, payload } of entries.slice(0, lastIndex)) {
      const [found] = await reopened.readEntries(index, index, Infinity)
      expect(found !== undefined && Buffer.compare(found.payload, payload), replay).toBe(0)
    }
  }
})

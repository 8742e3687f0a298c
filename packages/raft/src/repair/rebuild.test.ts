import { expect, it } from 'vitest'
import { crc32 } from '../log/crc32.js'
import {
  chunksOf,
  configurationOf,
  describeSnapshot,
  effectOf,
  entriesOf,
  hardStateOf,
  openStorage,
} from '../log/storage-support.test-support.js'
import { ManualClock } from '../testing/memory/manual-clock.js'
import { MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { SeededRandom } from '../testing/memory/seeded-random.js'
import { asIndex, asMemberId, asTerm } from '../base/types.js'
import { locateFiles } from './files.js'
import { findRebuildSource, resetLog } from './rebuild.js'
import { SelfRepair } from './self-repair.js'

const OPTIONS = { directory: '/data', crc32, segmentBytes: 8192, quarantineState: () => Promise.resolve() }

async function written(snapshotBytes: number, compactBelow: number): Promise<MemoryFileSystem> {
  const disk = new MemoryFileSystem()
  const storage = await openStorage(disk)
  await storage.persist(effectOf({ hardState: hardStateOf(1), entries: entriesOf(1, 9, 1, 2000) }))
  await storage.snapshots.write(describeSnapshot(5, 1), chunksOf(new Uint8Array(snapshotBytes)))
  await storage.persist(effectOf({ compactBelow: asIndex(compactBelow) }))
  await storage.close()
  return disk
}

it.each([
  [100, 6, 'snapshot'],
  [6, 1, 'log'],
  [6, 6, null],
])('with a snapshot of %i bytes and a log that starts at index %i, the state is rebuilt from: %s', async (bytes, first, source) => {
  expect(await findRebuildSource(await locateFiles({ ...OPTIONS, fileSystem: await written(bytes, first) }))).toBe(source)
})

it('a power loss during a reset leaves the old log intact, or an empty log with its voting restrictions', async () => {
  const disk = await written(6, 6)
  const moments: MemoryFileSystem[] = []
  disk.beforeOperation = () => void moments.push(disk.fork())
  const point = { term: asTerm(3), leader: asMemberId(2), configuration: configurationOf(1, 2, 3) }
  await resetLog(await locateFiles({ ...OPTIONS, fileSystem: disk }), point, OPTIONS)
  const outcomes = new Set<string>()
  for (const [seed, fileSystem] of [...moments, disk.fork()].entries()) {
    const random = new SeededRandom(seed)
    fileSystem.crash('torn', random)
    const repair = new SelfRepair({
      ...OPTIONS,
      fileSystem,
      clock: new ManualClock(),
      random,
      createTransport: null,
      onEvent: () => undefined,
    })
    const { lastIndex, hardState, voteFloor = 0 } = (await repair.open(() => openStorage(fileSystem))).recovered
    outcomes.add(`last ${lastIndex}, term ${hardState.term}, vote ${hardState.votedFor}, floor ${voteFloor}`)
  }
  expect([...outcomes]).toEqual(['last 9, term 1, vote null, floor 0', 'last 0, term 3, vote 2, floor 3'])
})

/** A file system that reports a full disk only at the sync, as NFS does. */
import { BalsaError } from '@balsa/util/internal'
import { expect, it } from 'vitest'
import { logSpaceOf } from '../space/space.test-support.js'
import { resizeReserve } from '../space/disk-reserve.js'
import { LOG_SPACE } from '../space/space-keeper.js'
import { ManualClock } from '../testing/memory/manual-clock.js'
import { MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { SeededRandom } from '../testing/memory/seeded-random.js'
import { replaceFile } from './replace-file.js'
import {
  chunksOf,
  describeSnapshot,
  DIRECTORY,
  effectOf,
  entriesOf,
  foreignSnapshot,
  hardStateOf,
  openStorage,
  stateOf,
} from './storage-support.test-support.js'

const STATE = new Uint8Array(4000).fill(7)

/** Fails each sync of a matching file with the error of the real file system, until the returned function is called. */
function refuseSyncs(disk: MemoryFileSystem, pathContains: string): () => void {
  disk.beforeOperation = ({ operation, path }) => {
    if (operation === 'datasync' && path.includes(pathContains))
      throw new BalsaError('IO_ERROR', `datasync ${path}: ENOSPC`, { cause: new BalsaError('DISK_FULL', 'no space left') })
  }
  return () => void (disk.beforeOperation = () => undefined)
}

async function opened() {
  const [disk, clock] = [new MemoryFileSystem(), new ManualClock()]
  const space = logSpaceOf(() => null, clock, disk)
  const storage = await openStorage(disk, { [LOG_SPACE]: space })
  const filesNamed = async (start: string) => (await disk.list(DIRECTORY)).filter((name) => name.startsWith(start))
  return { disk, clock, space, storage, filesNamed }
}

it('deletes a local snapshot, and writes another once there is space', async () => {
  const { disk, storage, filesNamed } = await opened()
  const free = refuseSyncs(disk, 'snapshot')
  await expect(storage.snapshots.write(describeSnapshot(6, 1), chunksOf(STATE))).rejects.toMatchObject({ code: 'DISK_FULL' })
  expect(await filesNamed('snapshot')).toEqual([])
  free()
  expect(await stateOf(storage, await storage.snapshots.write(describeSnapshot(6, 1), chunksOf(STATE)))).toEqual(STATE)
})

it('deletes a received snapshot, and asks for it again from the start', async () => {
  const { disk, clock, storage } = await opened()
  const { meta, file } = await foreignSnapshot(6, 1, STATE)
  const free = refuseSyncs(disk, 'snapshot')
  await storage.snapshots.receive(meta, 0, file.subarray(0, 100), false)
  expect(await clock.settled(storage.snapshots.receive(meta, 100, file.subarray(100), true))).toBe(0)
  free()
  expect(await storage.snapshots.receive(meta, 0, file, true)).toBe('complete')
})

it('lets a write wait for its next segment, and loses nothing', async () => {
  const { disk, clock, space, storage } = await opened()
  const free = refuseSyncs(disk, 'spare')
  const writing = storage.persist(effectOf({ hardState: hardStateOf(1), entries: entriesOf(1, 12, 1, 3000) }))
  await clock.advanceAsync(1000)
  expect(space.isBlocked).toBe(true)
  free()
  await clock.settled(Promise.resolve(writing))
  disk.crash('lost')
  expect((await openStorage(disk)).recovered.lastIndex).toBe(12)
})

it('opens a log of release 0.9.0 that has no room for a whole segment', async () => {
  const disk = new MemoryFileSystem()
  const small = await openStorage(disk, { segmentBytes: 64 * 1024 })
  await small.persist(effectOf({ hardState: hardStateOf(1), entries: entriesOf(1, 1, 1, 100) }))
  await small.close()
  refuseSyncs(disk, 'spare')
  expect((await openStorage(disk, { segmentBytes: 1040 * 1024 })).recovered.lastIndex).toBe(1)
  expect((await disk.list(DIRECTORY)).filter((name) => name.startsWith('spare'))).toEqual([])
})

it('reports a full disk for the reserve, and for a small file that is replaced', async () => {
  const { disk } = await opened()
  refuseSyncs(disk, '.tmp')
  const ports = { fileSystem: disk, directory: DIRECTORY, random: new SeededRandom(1) }
  await expect(resizeReserve(ports, 4096)).rejects.toMatchObject({ code: 'DISK_FULL' })
  await expect(replaceFile(disk, DIRECTORY, 'small', STATE)).rejects.toMatchObject({ code: 'DISK_FULL' })
})

it('still fails for good if the sync of the log itself finds no space', async () => {
  const { disk, storage } = await opened()
  refuseSyncs(disk, 'wal-')
  const write = async () => storage.persist(effectOf({ hardState: hardStateOf(1) }))
  await expect(write()).rejects.toMatchObject({ code: 'SYNC_FAILED' })
})

it('still fails for good if the sync of a snapshot fails for another reason', async () => {
  const { disk, storage } = await opened()
  disk.failNext({ operation: 'datasync', code: 'EIO', pathContains: 'snapshot' })
  await expect(storage.snapshots.write(describeSnapshot(6, 1), chunksOf(STATE))).rejects.toMatchObject({ code: 'SYNC_FAILED' })
})

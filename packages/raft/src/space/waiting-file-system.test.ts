import { describe, expect, it } from 'vitest'
import { allEntries, effectOf, entriesOf, hardStateOf, openStorage } from '../log/storage-support.test-support.js'
import { ManualClock } from '../testing/memory/manual-clock.js'
import { type FileOperation, MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { DiskSpace } from './disk-space.js'
import { waitingFileSystem } from './waiting-file-system.js'

const ENTRIES = entriesOf(1, 5, 1, 2000)

async function blockedAt(operation: FileOperation) {
  const [disk, clock] = [new MemoryFileSystem(), new ManualClock()]
  const space = new DiskSpace(clock, () => undefined)
  const storage = await openStorage(waitingFileSystem(disk, space))
  space.start()
  disk.failNext({ operation, code: 'ENOSPC', times: Infinity })
  const outcome: unknown[] = []
  const written = Promise.resolve(storage.persist(effectOf({ hardState: hardStateOf(1), entries: ENTRIES }))).then(
    () => outcome.push('durable'),
    (error: unknown) => outcome.push(error),
  )
  await clock.advanceAsync(2000)
  return { disk, clock, space, storage, outcome, written }
}

describe('the log on a full disk', () => {
  it.each(['write', 'create', 'rename'] as const)('acknowledges nothing while %s fails, and loses nothing', async (operation) => {
    const { disk, clock, space, outcome, written } = await blockedAt(operation)
    expect([space.isFull, outcome]).toEqual([true, []])
    disk.clearFaults()
    await clock.advanceAsync(1000)
    await written
    expect([space.isFull, outcome]).toEqual([false, ['durable']])
    disk.crash()
    expect(await allEntries(await openStorage(disk), 1, 5)).toEqual(ENTRIES)
  })

  it('never repeats a failed sync', async () => {
    expect((await blockedAt('datasync')).outcome).toMatchObject([{ code: 'SYNC_FAILED' }])
  })

  it('fails the blocked write when the log is closed on a full disk', async () => {
    const { space, storage, outcome } = await blockedAt('write')
    space.close()
    await storage.close()
    expect(outcome).toMatchObject([{ family: 'fatal' }])
  })
})

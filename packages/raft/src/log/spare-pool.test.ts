import { describe, expect, it } from 'vitest'
import { MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { logSpaceOf } from '../space/space.test-support.js'
import { SparePool, syncOrFail } from './spare-pool.js'

const BYTES = 8192
const MIB = 1024 * 1024

async function poolOn(disk: MemoryFileSystem): Promise<SparePool> {
  await disk.makeDirectory('/d')
  const pool = new SparePool(disk, '/d', BYTES)
  await pool.removeLeftovers(await disk.list('/d'))
  return pool
}

describe('SparePool', () => {
  it('creates durable zero-filled files, in the background or on demand', async () => {
    const disk = new MemoryFileSystem()
    const pool = await poolOn(disk)
    pool.prepare()
    pool.prepare()
    await pool.idle()
    expect(await disk.list('/d')).toEqual(['spare-1.tmp'])
    const ready = await pool.take(BYTES)
    expect([ready.path, ready.capacity]).toEqual(['/d/spare-1.tmp', BYTES])
    const made = await pool.take(BYTES)
    const large = await pool.take(3 * BYTES)
    expect([made.path, large.path, large.capacity, await large.handle.size()]).toEqual([
      '/d/spare-2.tmp',
      '/d/spare-3.tmp',
      3 * BYTES,
      3 * BYTES,
    ])
    await disk.syncDirectory('/d')
    disk.crash('lost')
    expect(disk.contents('/d/spare-3.tmp')).toEqual(new Uint8Array(3 * BYTES))
  })

  it('syncs a file in steps in the background, but only once if the log waits for it', async () => {
    const disk = new MemoryFileSystem()
    await disk.makeDirectory('/d')
    const pool = new SparePool(disk, '/d', MIB)
    const syncsOf = async (work: () => Promise<unknown>): Promise<number> => {
      let syncs = 0
      disk.beforeOperation = ({ operation }) => void (syncs += Number(operation === 'datasync'))
      await work()
      return syncs
    }
    const prepared = (then: () => Promise<unknown>) => () => {
      pool.prepare()
      return then()
    }
    expect({
      onDemand: await syncsOf(() => pool.take(MIB)),
      awaited: await syncsOf(prepared(() => pool.take(MIB))),
      background: await syncsOf(prepared(() => pool.idle())),
    }).toEqual({ onDemand: 1, awaited: 1, background: 4 })
  })

  it('keeps only one retired segment while space is short', async () => {
    let freeBytes = 2 ** 40
    const pool = new SparePool(
      new MemoryFileSystem(),
      '/d',
      BYTES,
      logSpaceOf(() => freeBytes),
    )
    pool.recycled(['spare-1.tmp'])
    expect(pool.freeSlots).toBe(3)
    freeBytes = 2 ** 20
    expect(pool.freeSlots).toBe(0)
  })

  it('removes the spares of an earlier run, whose length may not be durable', async () => {
    const disk = new MemoryFileSystem()
    await disk.makeDirectory('/d')
    for (const name of ['spare-7.tmp', 'other']) (await disk.open(`/d/${name}`, 'create')).write(0, new Uint8Array(BYTES))
    const pool = await poolOn(disk)
    expect(await disk.list('/d')).toEqual(['other'])
    expect((await pool.take(BYTES)).path).toBe('/d/spare-8.tmp')
  })

  it('reports a background failure only when the file is needed, and leaves no file behind', async () => {
    const disk = new MemoryFileSystem()
    const pool = await poolOn(disk)
    disk.failNext({ operation: 'write', code: 'ENOSPC', times: 2 })
    pool.prepare()
    await pool.idle()
    expect(await disk.list('/d')).toEqual([])
    await expect(pool.take(BYTES)).rejects.toMatchObject({ code: 'DISK_FULL' })
    expect((await pool.take(BYTES)).capacity).toBe(BYTES)
  })

  it('does not retry creating a spare on every write while the disk is full', async () => {
    const disk = new MemoryFileSystem()
    const pool = await poolOn(disk)
    disk.failNext({ operation: 'write', code: 'ENOSPC', times: 1 })
    for (let write = 0; write < 3; write++) {
      pool.prepare()
      await pool.idle()
      expect(await disk.list('/d')).toEqual([])
    }
    await (await pool.take(BYTES)).handle.close()
    pool.prepare()
    await pool.idle()
    expect(await disk.list('/d')).toHaveLength(2)
  })

  it('syncOrFail throws SYNC_FAILED with the cause', async () => {
    const disk = new MemoryFileSystem()
    const { handle } = await (await poolOn(disk)).take(BYTES)
    disk.failNext({ operation: 'datasync', code: 'EIO' })
    await expect(syncOrFail(handle)).rejects.toMatchObject({
      code: 'SYNC_FAILED',
      family: 'fatal',
      message: expect.stringContaining('EIO'),
    })
  })
})

it('doubles small segments as they fill, up to the usual length', async () => {
  const fileSystem = new MemoryFileSystem()
  await fileSystem.makeDirectory('/log')
  const pool = new SparePool(fileSystem, '/log', 16_384, undefined, 4096)
  expect(await pool.takeAfterSmall(4096, 0)).toBeNull()
  const capacities = [(await pool.take(512)).capacity]
  for (let count = 0; count < 3; count++) {
    pool.prepare(capacities.at(-1))
    capacities.push((await pool.take(512)).capacity)
  }
  expect(capacities).toEqual([4096, 8192, 16_384, 16_384])
})

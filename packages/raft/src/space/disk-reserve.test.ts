import { expect, it } from 'vitest'
import { MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { SeededRandom } from '../testing/memory/seeded-random.js'
import { DiskReserve } from './disk-reserve.js'

const MIB = 1024 * 1024

it('keeps the reserve at its former size if it cannot grow, and recreates it after another program removes it', async () => {
  const fileSystem = new MemoryFileSystem({ capacityBytes: 3 * MIB })
  await fileSystem.makeDirectory('data')
  const reserve = new DiskReserve(fileSystem, 'data', new SeededRandom(1))
  const grow = (bytes: number) => reserve.growTo(bytes, () => false)
  expect(await grow(MIB)).toBeNull()
  expect(await grow(4 * MIB)).toMatchObject({ code: 'DISK_FULL' })
  expect([reserve.bytes, fileSystem.freeBytes]).toEqual([MIB, 2 * MIB])
  await fileSystem.remove('data/spare-0.tmp')
  expect([await grow(2 * MIB), fileSystem.freeBytes]).toEqual([null, MIB])
  expect(new Set(fileSystem.contents('data/spare-0.tmp').subarray(0, 4096)).size).toBe(256)
})

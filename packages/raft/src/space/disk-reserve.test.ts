import { expect, it } from 'vitest'
import { MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { SeededRandom } from '../testing/memory/seeded-random.js'
import { resizeReserve } from './disk-reserve.js'

const MIB = 1024 * 1024

it('keeps the reserve at its former size if it cannot grow, and recreates it after another program removes it', async () => {
  const fileSystem = new MemoryFileSystem({ capacityBytes: 3 * MIB })
  await fileSystem.makeDirectory('data')
  const resize = (bytes: number) => resizeReserve({ fileSystem, directory: 'data', random: new SeededRandom(1) }, bytes)
  await resize(MIB)
  await expect(resize(4 * MIB)).rejects.toMatchObject({ code: 'DISK_FULL' })
  expect(fileSystem.freeBytes).toBe(2 * MIB)
  await fileSystem.remove('data/spare-0.tmp')
  await resize(2 * MIB)
  expect(fileSystem.freeBytes).toBe(MIB)
  expect(new Set(fileSystem.contents('data/spare-0.tmp').subarray(0, 4096)).size).toBe(256)
})

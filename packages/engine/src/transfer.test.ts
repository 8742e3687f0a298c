import { MemoryFileSystem, SeededRandom } from '@balsa/raft'
import { expect, test } from 'vitest'
import { dump, fill, open, pathsOf, send } from './engine.test-support.js'

async function filled() {
  const fileSystem = new MemoryFileSystem()
  const engine = await open(fileSystem)
  await fill(engine, new SeededRandom(7), 40)
  const segments = (await pathsOf(fileSystem)).filter((path) => path.endsWith('.seg'))
  /** Flips a bit in the padding at the end of each segment, which nothing refers to. */
  const corruptGarbage = async (): Promise<void> => {
    for (const path of await pathsOf(fileSystem)) {
      const bytes = fileSystem.contents(path)
      if (path.endsWith('.seg') && bytes.subarray(-40).every((byte) => byte === 0)) fileSystem.flipBit(path, bytes.length - 1, 0)
    }
  }
  return { fileSystem, engine, segments, corruptGarbage, follower: await open(new MemoryFileSystem()) }
}

test('a transfer that finds corrupt garbage fails, and the next one finds it repaired', async () => {
  const { engine, follower, corruptGarbage } = await filled()
  await corruptGarbage()
  await expect(send(engine, follower)).rejects.toMatchObject({ code: 'UNAVAILABLE', cause: { code: 'CORRUPT' } })
  expect(await send(engine, follower)).toBe(true)
  expect(await follower.transfer.adopt(engine.appliedIndex)).toBe(true)
  expect(dump(follower)).toBe(dump(engine))
})

test('a transfer that finds unreadable data fails, and so does the engine', async () => {
  const { fileSystem, engine, follower, segments } = await filled()
  for (const path of segments) fileSystem.cut(path, 10)
  await expect(send(engine, follower)).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  expect(await engine.failed).toMatchObject({ code: 'CORRUPT' })
})

test('a read error during a transfer leaves the engine running', async () => {
  const { fileSystem, engine, follower } = await filled()
  const shared = await engine.transfer.share()
  fileSystem.failNext({ operation: 'read', code: 'EIO', times: 1, pathContains: '.seg' })
  await expect(shared.read(0, shared.sizeBytes)).rejects.toMatchObject({ code: 'UNAVAILABLE', cause: { code: 'IO_ERROR' } })
  shared.close()
  expect(await send(engine, follower)).toBe(true)
})

test('corruption that occurs after that scrub fails the engine', async () => {
  const { engine, follower, corruptGarbage } = await filled()
  await corruptGarbage()
  await expect(send(engine, follower)).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  const shared = await engine.transfer.share()
  await corruptGarbage()
  await expect(shared.read(0, shared.sizeBytes)).rejects.toMatchObject({ code: 'CORRUPT' })
  expect(await engine.failed).toMatchObject({ code: 'CORRUPT' })
})

test('a buffer that was given back serves a later read', async () => {
  const { engine } = await filled()
  const shared = await engine.transfer.share()
  const whole = await shared.read(0, shared.sizeBytes)
  const first = await shared.read(0, 4000)
  shared.giveBack?.(first)
  const second = await shared.read(4000, 4000)
  expect(second).toBe(first)
  expect(second).toEqual(whole.subarray(4000, 8000))
})

test('a receiver stages nothing if the fsync of any segment fails', async () => {
  const { engine, segments } = await filled()
  for (const path of segments) {
    const fileSystem = new MemoryFileSystem()
    const follower = await open(fileSystem)
    fileSystem.failNext({ operation: 'datasync', code: 'EIO', times: 1, pathContains: path.slice(path.lastIndexOf('-')) })
    await expect(send(engine, follower), path).rejects.toMatchObject({ code: 'IO_ERROR' })
    expect(await follower.transfer.adopt(engine.appliedIndex)).toBe(false)
  }
})

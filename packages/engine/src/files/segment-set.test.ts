import { MemoryFileSystem, SeededRandom } from '@balsa/raft'
import { expect, test } from 'vitest'
import { diskBytes, dump, fill, open } from '../engine.test-support.js'

test('a snapshot keeps the files that it reads until it is closed', async () => {
  const fileSystem = new MemoryFileSystem()
  const engine = await open(fileSystem)
  await fill(engine, new SeededRandom(1), 40)
  const [snapshot, expected] = [engine.snapshot(), dump(engine)]
  await fill(engine, new SeededRandom(2), 40)
  await engine.defragment()
  expect(dump(snapshot)).toBe(expected)
  const pinnedBytes = await diskBytes(fileSystem)
  snapshot.close()
  expect(await diskBytes(fileSystem)).toBeLessThan(pinnedBytes)
  await engine.close()
})

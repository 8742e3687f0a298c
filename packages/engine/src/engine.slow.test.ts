import { backendConformance } from '@balsa/machine/internal'
import { ManualClock, MemoryFileSystem, SeededRandom } from '@balsa/raft'
import { describe, expect, test } from 'vitest'
import { ALL, dump, filesOf, fill, idle, open, pathsOf, randomBatch, send, TINY } from './engine.test-support.js'
import { quarantineFiles } from './files/directory.js'

describe.each([
  ['default limits', {}],
  ['small nodes', { ...TINY, chunkBytes: 65_536, segmentBytes: 300_000, slackBytes: 1_000_000 }],
])('conformance with %s', (_, limits) => {
  const create = async () => {
    const fileSystem = new MemoryFileSystem()
    let engine = await open(fileSystem, { limits })
    const restart = async (flush: boolean) => {
      await engine.close({ flush })
      fileSystem.crash()
      engine = await open(fileSystem, { limits })
      return engine
    }
    return { backend: engine, reopen: () => restart(true), losePower: () => restart(false), dispose: () => engine.close({ flush: false }) }
  }
  for (const each of backendConformance(create, { canReopen: true, canLosePower: true, canTransfer: true }))
    test(each.name, () => each.run())
})

async function filled(batches = 60) {
  const fileSystem = new MemoryFileSystem()
  const engine = await open(fileSystem)
  await fill(engine, new SeededRandom(batches), batches)
  return { fileSystem, engine }
}

function readsOf(fileSystem: MemoryFileSystem) {
  const reads: string[] = []
  fileSystem.beforeOperation = ({ operation, path }) => {
    if (operation === 'read') reads.push(path)
  }
  return reads
}

test('opening the engine reads only the manifest and the spare files', async () => {
  const { fileSystem, engine } = await filled()
  await engine.close()
  const reads = readsOf(fileSystem)
  await open(fileSystem)
  expect(new Set(reads.filter((path) => !path.endsWith('.spare')))).toEqual(new Set(['state/MANIFEST']))
})

test('a change becomes durable after maxDelayMs, and an idle engine has no timer', async () => {
  const clock = new ManualClock()
  const engine = await open(new MemoryFileSystem(), { clock, limits: {} })
  engine.write(1, randomBatch(new SeededRandom(1)))
  await idle()
  expect(engine.durableIndex).toBe(0)
  clock.advance(5000)
  await idle()
  expect([engine.durableIndex, clock.pending]).toEqual([1, 0])
})

test.each([
  { limits: { replayEntries: 100 }, keysEach: 1, durableIndex: 200 },
  { limits: { replayEntries: 100 }, keysEach: 20, durableIndex: 0 },
  { limits: {}, keysEach: 1, durableIndex: 0 },
])('a checkpoint follows replayEntries only if it is cheap: %j', async ({ limits, keysEach, durableIndex }) => {
  const engine = await open(new MemoryFileSystem(), { limits })
  for (let index = 1; index <= 250; index++) {
    engine.write(index, (batch) => {
      for (let key = 0; key < keysEach; key++) batch.put('current', `${index}/${key}`, new Uint8Array(100))
    })
    await idle()
  }
  expect(engine.durableIndex).toBe(durableIndex)
})

test('a flush completes even if `limitDurability` always stays behind the applied index', async () => {
  const engine = await open(new MemoryFileSystem())
  const random = new SeededRandom(1)
  for (let index = 1; index <= 20; index++) {
    engine.limitDurability(index - 3)
    engine.write(index, randomBatch(random))
    if (index === 5) void engine.flush()
    await idle()
    expect(engine.durableIndex).toBeLessThanOrEqual(Math.max(0, index - 3))
  }
  expect(engine.durableIndex).toBeGreaterThanOrEqual(5)
})

test('finds the first key with one disk read after all lower keys were deleted', async () => {
  const fileSystem = new MemoryFileSystem()
  const engine = await open(fileSystem)
  const keys = Array.from({ length: 2000 }, (_, at) => String(10_000 + at))
  engine.write(1, (batch) => keys.forEach((key) => batch.put('current', key, new Uint8Array(1))))
  await engine.flush()
  engine.write(2, (batch) => keys.slice(0, -1).forEach((key) => batch.delete('current', key)))
  await engine.close()
  const reopened = await open(fileSystem)
  const reads = readsOf(fileSystem)
  expect(reopened.keys('current', ALL, 1)).toEqual(['11999'])
  expect(reads).toHaveLength(1)
})

test('deletes a received state transfer once the engine has checkpointed the same index itself', async () => {
  const [{ engine: leader }, { engine, fileSystem }] = [await filled(20), await filled(10)]
  expect(await send(leader, engine)).toBe(true)
  await fill(engine, new SeededRandom(2), 10)
  expect((await pathsOf(fileSystem)).filter((path) => path.startsWith('state/2'))).toEqual([])
})

test('refuses to open a directory that has lost its manifest, and opens it empty after quarantineFiles', async () => {
  const { fileSystem, engine } = await filled()
  await engine.close()
  await fileSystem.remove('state/MANIFEST')
  const paths = await pathsOf(fileSystem)
  await expect(open(fileSystem)).rejects.toMatchObject({ code: 'CORRUPT' })
  await quarantineFiles(filesOf(fileSystem))
  expect(await pathsOf(fileSystem)).toEqual(paths.map((path) => `${path}.damaged`))
  expect(dump(await open(fileSystem))).toBe('')
})

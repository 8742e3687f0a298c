import { ManualClock, MemoryFileSystem, SeededRandom } from '@balsa/raft'
import { expect, test } from 'vitest'
import type { Engine } from './engine.js'
import { diskBytes, dump, forSeeds, idle, open, pathsOf, stillClock, TINY } from './engine.test-support.js'

/** `slackBytes` and the related limits below are the defaults divided by 4,096. */
const SLACK_BYTES = 16_384
const limits = {
  ...TINY,
  leafBytes: 1024,
  fanout: 16,
  sectorBytes: 1,
  segmentBytes: SLACK_BYTES / 4,
  dirtyBytes: SLACK_BYTES,
  slackBytes: SLACK_BYTES,
}
const KEYS = 600

/** Writes as fast as back-pressure allows. Returns the largest size of the files. */
async function churn(engine: Engine, random: SeededRandom, puts: number, valueBytes = 1000) {
  let peak = 0
  for (let count = 0; count < puts; count++) {
    const ready = engine.ready()
    if (ready !== null) await ready
    const key = `key${engine.appliedIndex < KEYS ? engine.appliedIndex : random.int(KEYS)}`
    engine.write(engine.appliedIndex + 1, (batch) => batch.put('current', key, new Uint8Array(valueBytes).fill(count)))
    peak = Math.max(peak, engine.totalBytes)
  }
  return peak
}

test.each([20, 200, 1000])('overwriting %d-byte values keeps the files within twice the data plus 4 * slackBytes', (valueBytes) =>
  forSeeds(1, async (random) => {
    const fileSystem = new MemoryFileSystem()
    const engine = await open(fileSystem, { limits })
    const peak = await churn(engine, random, 8 * KEYS, valueBytes)
    expect(Math.max(peak, await diskBytes(fileSystem))).toBeLessThan(2 * engine.usedBytes + 4 * SLACK_BYTES)
  }),
)

test('an open snapshot keeps its own files from being deleted, but not files written later', async () => {
  const [engine, random] = [await open(new MemoryFileSystem(), { limits }), new SeededRandom(1)]
  await churn(engine, random, KEYS)
  const [snapshot, content, pinnedBytes] = [engine.snapshot(), dump(engine), engine.totalBytes]
  expect(await churn(engine, random, 6 * KEYS)).toBeLessThan(pinnedBytes + 2 * engine.usedBytes + 8 * SLACK_BYTES)
  expect(dump(snapshot)).toBe(content)
  snapshot.close()
  await engine.defragment()
  expect(engine.totalBytes).toBeLessThan(1.1 * engine.usedBytes)
})

test('defragment fails with UNAVAILABLE on a full disk, and succeeds once space is free', async () => {
  let freeBytes = 0
  const engine = await open(new MemoryFileSystem(), { limits, freeBytes: async () => freeBytes })
  await churn(engine, new SeededRandom(1), 3 * KEYS)
  await expect(engine.defragment()).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  freeBytes = 200_000
  await engine.defragment()
  expect(engine.totalBytes).toBeLessThan(1.1 * engine.usedBytes)
})

test('reclamation that found the disk full resumes by itself when space is free', async () => {
  let freeBytes = 0
  const timers = new ManualClock()
  const clock = { ...stillClock(), setTimer: timers.setTimer.bind(timers) }
  const engine = await open(new MemoryFileSystem(), { limits, clock, freeBytes: async () => freeBytes })
  await churn(engine, new SeededRandom(1), 4 * KEYS)
  await engine.flush()
  await timers.advanceAsync(20_000)
  const bytesBefore = engine.totalBytes
  freeBytes = 1_000_000
  await timers.advanceAsync(20_000)
  await idle()
  expect(engine.totalBytes).toBeLessThan(bytesBefore - SLACK_BYTES)
})

test('reclamation stops on an idle store even if each pass creates as much garbage as it frees', () =>
  forSeeds(2, async (random) => {
    let [isQuiet, passes] = [false, 0]
    // A failed assertion here fails the engine, which stops an endless series of passes.
    const onReclaimed = () => {
      if (isQuiet) expect(++passes).toBeLessThan(30)
    }
    const engine = await open(new MemoryFileSystem(), { limits: { ...limits, fanout: 6, sectorBytes: 512 }, onReclaimed })
    for (let index = 1; index <= 700; index++) {
      await engine.ready()
      engine.write(index, (batch) => batch.put('current', `${'p'.repeat(100)}${random.int(400)}`, new Uint8Array(20)))
    }
    isQuiet = true
    await engine.flush()
    await idle()
    expect(passes).toBeGreaterThan(0)
    expect(passes).toBeLessThan(30)
  }))

test('garbage that was tolerated in a small store is no longer tolerated once the store has grown', () =>
  forSeeds(2, async (random) => {
    const engine = await open(new MemoryFileSystem(), { limits: { ...limits, fanout: 6, sectorBytes: 512 } })
    let index = 0
    const fill = async (count: number, keyOf: (at: number) => string, valueBytes: number): Promise<void> => {
      for (let at = 0; at < count; at++) {
        await engine.ready()
        engine.write(++index, (batch) => batch.put('current', keyOf(at), new Uint8Array(valueBytes)))
      }
      await engine.flush()
      await idle()
    }
    await fill(700, () => `${'p'.repeat(100)}${random.int(400)}`, 20)
    await fill(1500, () => `key${random.int(KEYS)}`, 1000)
    expect(engine.totalBytes).toBeLessThan(2 * engine.usedBytes + 4 * SLACK_BYTES)
  }))

test('many restarts do not leave many files', async () => {
  const fileSystem = new MemoryFileSystem()
  for (let start = 0; start < 100; start++) {
    const engine = await open(fileSystem, { limits: { chunkBytes: 4096 } })
    await churn(engine, new SeededRandom(start), 1)
    await engine.close()
  }
  await idle()
  expect((await pathsOf(fileSystem)).length).toBe(4)
})

test('the number of files is bounded while the store grows', async () => {
  const fileSystem = new MemoryFileSystem()
  const engine = await open(fileSystem, { limits: { ...limits, segmentBytes: 256 } })
  for (let index = 1; index <= 3000; index++) {
    await engine.ready()
    engine.write(index, (batch) => batch.put('current', String(10_000 + index), new Uint8Array(300)))
  }
  await idle()
  expect((await pathsOf(fileSystem)).length).toBeLessThan(100)
})

test('writers wait while the disk is stalled', async () => {
  const fileSystem = new MemoryFileSystem()
  const engine = await open(fileSystem, { limits })
  fileSystem.beforeSync = () => new Promise(() => undefined)
  void churn(engine, new SeededRandom(1), 10 * KEYS)
  await idle()
  expect(engine.appliedIndex).toBeLessThan(KEYS)
})

test.each([true, false])('a large open batch spills leaves to disk and leaks no space (committed: %s)', async (isCommitted) => {
  const [fileSystem, random] = [new MemoryFileSystem(), new SeededRandom(1)]
  const engine = await open(fileSystem, { limits })
  await churn(engine, random, KEYS, 20)
  const [batch, bytesBefore] = [engine.begin(KEYS + 1), await diskBytes(fileSystem)]
  for (let count = 0; count < 2 * KEYS; count++) {
    batch.put('current', `key${random.int(KEYS)}`, new Uint8Array(20).fill(count))
    batch.delete('current', `key${random.int(KEYS)}`)
  }
  await engine.flush()
  expect(await diskBytes(fileSystem)).toBeGreaterThan(2 * bytesBefore)
  const content = dump(isCommitted ? batch : engine)
  if (isCommitted) batch.commit()
  await engine.close()
  const reopened = await open(fileSystem, { limits })
  expect(dump(reopened)).toBe(content)
  reopened.write(KEYS + 2, (last) => last.keys('current', { from: '', to: null }, KEYS).forEach((key) => last.delete('current', key)))
  await reopened.defragment()
  expect(await pathsOf(fileSystem)).toEqual(['state/MANIFEST'])
})

import { MemoryFileSystem, SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { countValueReads, locate, markedValue } from '../counted-reads.test-support.js'
import { ALL, open, textOf } from '../engine.test-support.js'

const KEYS = Array.from({ length: 160 }, (_, at) => `k${1000 + at}`)
const textsOf = (keys: readonly string[]) => keys.map((key) => textOf(markedValue(key)))

async function written(keys: readonly string[]) {
  const fileSystem = new MemoryFileSystem()
  const first = await open(fileSystem, { limits: {} })
  first.write(1, (batch) => {
    for (const key of keys) batch.put('current', key, markedValue(key))
  })
  await first.close()
  const disk = countValueReads(fileSystem)
  const engine = await open(fileSystem, { limits: {} })
  const list = (range = {}, limit = 1000, maxBytes?: number) =>
    engine.page('current', { ...ALL, ...range }, limit, maxBytes).map(({ value }) => textOf(value))
  return { fileSystem, disk, engine, list }
}

describe('the values of a page', () => {
  it.each([
    ['ascending', KEYS],
    ['descending', KEYS.toReversed()],
  ])('share reads of 16 KiB if they were written in %s order', async (_, order) => {
    const { disk, list } = await written(order)
    expect(list()).toEqual(textsOf(KEYS))
    expect(disk).toMatchObject({ reads: 10, bytes: 160_000 })
    expect(list({ reverse: true })).toEqual(textsOf(KEYS.toReversed()))
    expect(disk).toMatchObject({ reads: 20, bytes: 320_000 })
  })

  it('cost only their own bytes if they are scattered', async () => {
    const { disk, list } = await written(new SeededRandom(1).shuffle([...KEYS]))
    expect(list({ to: KEYS[50] })).toEqual(textsOf(KEYS.slice(0, 50)))
    expect(disk.bytes).toBe(50_000)
  })

  it('are not read beyond a limit of entries or bytes', async () => {
    const { disk, list } = await written(KEYS)
    expect(list({}, 3)).toEqual(textsOf(KEYS.slice(0, 3)))
    expect(list({}, 100, 1500)).toEqual(textsOf(KEYS.slice(0, 2)))
    expect(disk).toMatchObject({ reads: 2, bytes: 5000 })
  })

  it('can lie partly in the file and partly in memory', async () => {
    const engine = await open(new MemoryFileSystem(), { limits: { chunkBytes: 2500 } })
    for (const [at, key] of KEYS.slice(0, 12).entries()) {
      engine.write(at + 1, (batch) => batch.put('current', key, markedValue(key)))
      if (at === 5) await new Promise((resolve) => setImmediate(resolve))
    }
    expect(engine.page('current', ALL, 100).map(({ value }) => textOf(value))).toEqual(textsOf(KEYS.slice(0, 12)))
  })

  it('are read one by one after a shared read has failed', async () => {
    const { fileSystem, list } = await written(KEYS)
    fileSystem.failNext({ operation: 'read', code: 'EIO', pathContains: (await locate(fileSystem, 'k1000')).path })
    expect(list()).toEqual(textsOf(KEYS))
  })

  it.each(['a flipped bit', 'an unreadable sector'])('fail the engine for %s in one of them, and not in a neighbour', async (damage) => {
    const { fileSystem, disk, engine, list } = await written(KEYS)
    const place = await locate(fileSystem, 'k1005')
    if (damage === 'a flipped bit') fileSystem.flipBit(place.path, place.offset, 0)
    else disk.unreadable = place
    expect([...list({}, 5), ...list({ from: 'k1006' })]).toEqual(textsOf(KEYS.toSpliced(5, 1)))
    expect(list).toThrow(expect.objectContaining({ code: 'CORRUPT' }))
    expect(await engine.failed).toMatchObject({ code: 'CORRUPT' })
  })
})

import { describe, expect, it } from 'vitest'
import type { LmdbBackend } from '../lmdb-backend.js'
import { newDirectory, open } from '../lmdb-backend.test-support.js'
import { markerOf, placesOf, prefixesOf, TAG_BYTES, WHOLE_KEY_BYTES } from './long-keys.js'

describe('long keys', () => {
  it('are cut into pieces that the engine takes, with a marker for each but the last', () => {
    for (const length of [WHOLE_KEY_BYTES + 1, 3937, 3938, 3939, 20_480]) {
      const key = String.fromCharCode(...Array.from({ length }, (_, at) => (at * 7) & 0xff))
      const { markers, end } = placesOf('past', key)
      expect(markers.length).toBe(prefixesOf(key).length)
      for (const { key: place } of [...markers, end]) expect(place.length).toBeLessThanOrEqual(WHOLE_KEY_BYTES + 1)
      const pieces = [...markers.map(({ space, key: place }) => place.slice(space.tag.length, -1)), end.key.slice(end.space.tag.length)]
      expect(pieces.join('')).toBe(key)
      expect(prefixesOf(key).map((prefix) => markerOf('past', prefix))).toEqual(markers)
    }
  })

  it('of different tables, and behind different pieces, are apart', () => {
    const key = 'k'.repeat(3000)
    const tags = [placesOf('past', key), placesOf('current', key), placesOf('past', `j${key}`)].map(({ end }) => end.space.tag)
    expect(new Set(tags).size).toBe(3)
    for (const tag of tags) expect(tag).toHaveLength(TAG_BYTES)
  })
})

describe('long keys in a data file', () => {
  const keys = Array.from({ length: 400 }, (_, at) => String(1000 + at).padEnd(4000))
  const everything = { from: '', to: null }

  async function filled(): Promise<LmdbBackend> {
    const backend = await open(await newDirectory())
    backend.write(1, (batch) => keys.forEach((key) => batch.put('current', key, Uint8Array.of(1))))
    return backend
  }

  it('are counted few at a time, before they are in it and afterwards', async () => {
    const backend = await filled()
    const before = backend.countSome('current', everything, 4096)
    await backend.flush()
    expect([before, backend.countSome('current', everything, 4096)]).toEqual([0, 1].map(() => ({ keys: 33, rest: `${keys[32]}\0` })))
  })

  it('are not counted while a large batch goes to the disk that has put and deleted the last one', async () => {
    const backend = await open(await newDirectory())
    const [long, value] = ['a'.repeat(2000), Uint8Array.of(1)]
    backend.write(1, (batch) =>
      [long, ...Array.from({ length: 100 }, (_, at) => `a${at}`)].forEach((key) => batch.put('current', key, value)),
    )
    await backend.flush()
    backend.write(2, (batch) => {
      batch.put('current', long, value)
      for (let at = 0; at < 20_000; at++) batch.put('current', `b${at}`, value)
      batch.delete('current', long)
    })
    const counts = new Set<number>()
    for (void backend.flush(); backend.durableIndex < 2; await new Promise((resolve) => setImmediate(resolve)))
      counts.add(backend.countSome('current', { from: 'a', to: 'az' }, 1000).keys)
    expect([...counts]).toEqual([100])
  })

  it('are not counted step by step to nothing when all were deleted', async () => {
    const backend = await filled()
    await backend.flush()
    backend.write(2, (batch) => keys.forEach((key) => batch.delete('current', key)))
    expect(backend.countSome('current', everything, 4096)).toEqual({ keys: 0, rest: null })
  })
})

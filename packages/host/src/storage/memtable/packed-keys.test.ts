import { OrderedMap, type OrderedMapReader } from '@balsa/kv'
import { SeededRandom } from '@balsa/raft'
import { expect, it } from 'vitest'
import { Memtable } from './memtable.js'
import { KeyArena, PackedMap } from './packed-keys.js'

it.each([1, 2])('behaves as an ordered map, and its views never change (seed %i)', (seed) => {
  const random = new SeededRandom(seed)
  const below = (limit: number): number => Math.floor(random.next() * limit)
  const keyOf = (at: number): string => String.fromCharCode(at >> 8, at & 255).padEnd(at % 300, '\u00ff')
  const [packed, model] = [new PackedMap(new KeyArena()), new OrderedMap<number>()]
  const views: [OrderedMapReader<number>, OrderedMapReader<number>][] = [[packed, model]]
  for (let step = 0; step < 6000; step++) {
    if (step % 700 === 0) views.push([packed.cut(), model.cut()])
    const key = keyOf(step < 1100 ? 3 * step : below(5000))
    for (const map of [packed, model]) map.set(key, 2 ** 33 - step)
  }
  for (const [actual, expected] of views) {
    for (let probe = 0; probe < 20; probe++) {
      const [from, to, limit] = [
        probe < 2 ? '' : keyOf(below(5100)),
        probe < 4 ? null : keyOf(below(5100)),
        probe < 2 ? 9999 : 1 + below(600),
      ]
      const read = (map: OrderedMapReader<number>) =>
        JSON.stringify([map.size, map.get(from), map.count(from, to, limit), map.page(from, to, probe % 2 === 1, limit)])
      expect(read(actual)).toBe(read(expected))
    }
  }
})

it('lists the same changes whether or not a unit has moved them off the heap', () => {
  const [packed, plain] = [true, false].map((isPacked) => {
    const memtable = new Memtable(null, { isPacked })
    memtable.begin(1, 1)
    for (let at = 0; at < 60_000; at++)
      memtable.set(at % 2 === 0 ? 'current' : 'past', `k${at % 25_000}`, at % 7 === 0 ? null : Uint8Array.of(at))
    const parts = memtable.units.flatMap((unit) => [...unit.parts()])
    expect(parts.length > 1).toBe(isPacked)
    return [
      memtable.changes,
      parts
        .flatMap(({ tables, keys, places, slab }) => places.map((place, at) => [tables[at], keys[at], slab.read(place)?.[0]].join()))
        .join(),
    ]
  })
  expect(packed).toEqual(plain)
})

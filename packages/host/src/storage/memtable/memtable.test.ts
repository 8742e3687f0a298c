import { describe, expect, it } from 'vitest'
import { Memtable } from './memtable.js'
import { REMOVED } from './slab.js'

const valueOf = (length: number, fill: number): Uint8Array => new Uint8Array(length).fill(fill)

describe('Memtable', () => {
  it('hands over the last change of a key alone, in each unit', () => {
    const memtable = new Memtable()
    memtable.begin(1, 10)
    for (let at = 0; at < 5; at++) memtable.set('current', 'hot', valueOf(100, at))
    memtable.set('current', 'gone', valueOf(3, 9))
    memtable.set('current', 'gone', null)
    // Behind the limit: a unit of its own.
    memtable.begin(11, 10)
    memtable.set('current', 'hot', valueOf(2000, 7))
    memtable.set('current', 'hot', valueOf(3000, 8))
    const handed = memtable.units.map(({ keys, places, slab }) =>
      keys.map((key, at) => [key, slab.read(Number(places[at]))?.length ?? null, slab.read(Number(places[at]))?.[0] ?? null]),
    )
    expect(handed).toEqual([
      [
        ['hot', 100, 4],
        ['gone', null, null],
      ],
      [['hot', 3000, 8]],
    ])
    expect(memtable.changes).toBe(3)
    expect(memtable.places.current.get('gone')).toBe(REMOVED)
  })

  it('sets a key anew that was removed in the same unit', () => {
    const memtable = new Memtable()
    memtable.begin(1, 10)
    memtable.set('past', 'key', null)
    memtable.set('past', 'key', valueOf(5, 1))
    expect(memtable.units[0]?.keys).toEqual(['key', 'key'])
    expect(memtable.slab.read(memtable.places.past.get('key') as number)?.length).toBe(5)
  })

  it('has the changes of a key in their order when it asks for order meanwhile', () => {
    const memtable = new Memtable()
    memtable.begin(1, 10)
    memtable.set('current', 'b', valueOf(1, 1))
    memtable.set('current', 'b', valueOf(2, 1))
    const read = (): unknown[] =>
      memtable.places.current.page('', null, false, 10).map(({ key, value }) => [key, memtable.slab.lengthAt(value)])
    expect(read()).toEqual([['b', 2]])
    memtable.set('current', 'b', valueOf(3, 1))
    memtable.set('current', 'a', valueOf(4, 1))
    expect(read()).toEqual([
      ['a', 4],
      ['b', 3],
    ])
  })
})

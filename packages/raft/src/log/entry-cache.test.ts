/// <reference types="node" />
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { describe, expect, it } from 'vitest'
import { EntryCache } from './entry-cache.js'
import { entriesOf, entryOf } from './storage-support.test-support.js'

describe('EntryCache', () => {
  it('reads contiguous entries up to a byte limit, but at least one', () => {
    const cache = new EntryCache()
    for (const entry of entriesOf(5, 14, 1, 100)) cache.push(entry, 141)
    expect(cache.read(5, 14, 250)).toEqual(entriesOf(5, 6, 1, 100))
    expect(cache.read(7, 9, 10_000)).toEqual(entriesOf(7, 9, 1, 100))
    expect(cache.read(14, 99, 1)).toEqual([entryOf(14, 1, 100)])
    expect([cache.read(4, 9, 100), cache.read(15, 20, 100)]).toEqual([null, null])
  })

  it('drops entries at both ends, and tracks its size', () => {
    const cache = new EntryCache()
    for (const entry of entriesOf(1, 3000, 1, 1)) cache.push(entry, 10)
    cache.dropBelow(2500)
    cache.truncateFrom(2990)
    expect([cache.firstIndex, cache.length, cache.bytes]).toEqual([2500, 490, 4900])
    expect(cache.evict(1000, 2600)).toBe(1000)
    expect(cache.firstIndex).toBe(2600)
    expect(cache.evict(1000, Number.POSITIVE_INFINITY)).toBe(2900)
    expect([cache.firstIndex, cache.bytes]).toEqual([2890, 1000])
    cache.truncateFrom(5)
    expect([cache.length, cache.bytes]).toEqual([0, 0])
    cache.push(entryOf(7, 1), 81)
    expect(() => cache.push(entryOf(9, 1), 81)).toThrow(expect.objectContaining({ code: 'INVARIANT' }))
  })

  it('releases an evicted entry for garbage collection while others remain', async () => {
    const cache = new EntryCache()
    const dropped = [1, 2, 3].map((index) => {
      const entry = entryOf(index, 1, 100)
      cache.push(entry, 141)
      return new WeakRef(entry)
    })
    cache.push(entryOf(4, 1, 100), 141)
    expect(cache.evict(0, 4)).toBe(3 * 141)
    // The target of a new WeakRef stays alive until the current job ends.
    await new Promise((resolve) => setImmediate(resolve))
    setFlagsFromString('--expose-gc')
    runInNewContext('gc')()
    expect(dropped.map((entry) => entry.deref())).toEqual([undefined, undefined, undefined])
    expect(cache.read(4, 4, 100)).toEqual([entryOf(4, 1, 100)])
  })
})

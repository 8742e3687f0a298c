import { describe, expect, it } from 'vitest'
import { RangeTombstones } from './range-tombstones.js'

const of = (...tombstones: readonly (readonly [string, string])[]): RangeTombstones => {
  const all = new RangeTombstones()
  for (const [from, to] of tombstones) all.add({ from, to })
  return all
}

const listed = (tombstones: RangeTombstones): string[] => {
  const found: string[] = []
  for (let tombstone = tombstones.after(''); tombstone !== undefined; tombstone = tombstones.after(tombstone.to))
    found.push(`${tombstone.from}-${tombstone.to}`)
  return found
}

describe('RangeTombstones', () => {
  it('joins what touches or overlaps', () => {
    expect(listed(of(['c', 'e'], ['a', 'b'], ['g', 'k']))).toEqual(['a-b', 'c-e', 'g-k'])
    expect(listed(of(['a', 'b'], ['b', 'c']))).toEqual(['a-c'])
    expect(listed(of(['a', 'c'], ['e', 'g'], ['i', 'k'], ['b', 'h']))).toEqual(['a-h', 'i-k'])
    expect(listed(of(['a', 'z'], ['c', 'd']))).toEqual(['a-z'])
  })

  it('opens where a key lives again, and nowhere else', () => {
    const tombstones = of(['b', 'd'], ['f', 'h'])
    for (const key of ['a', 'd', 'e', 'h']) tombstones.open(key)
    expect(listed(tombstones)).toEqual(['b-d', 'f-h'])
    tombstones.open('b')
    tombstones.open('g')
    expect(listed(tombstones)).toEqual(['b\0-d', 'f-g', 'g\0-h'])
  })

  it('tells the next one in both directions', () => {
    const tombstones = of(['b', 'd'], ['f', 'h'])
    expect(['a', 'b', 'c', 'd', 'g', 'h'].map((key) => tombstones.after(key)?.from)).toEqual(['b', 'b', 'b', 'f', 'f', undefined])
    expect(['b', 'c', 'f', 'g', null].map((key) => tombstones.before(key)?.from)).toEqual([undefined, 'b', 'b', 'f', 'f'])
  })

  it('a copy stays as it is', () => {
    const tombstones = of(['b', 'd'])
    const copy = tombstones.cut()
    tombstones.open('c')
    tombstones.add({ from: 'x', to: 'z' })
    expect(listed(copy)).toEqual(['b-d'])
  })

  it('is not cut into more pieces than it can remember', () => {
    const tombstones = of(['a', 'b'])
    for (let at = 0; at < 5000; at++) tombstones.open(`a${String((at * 7919) % 5000).padStart(4, '0')}`)
    expect(tombstones.size).toBeLessThan(1026)
    for (let at = 0; at < 5000; at++) {
      const key = `a${String(at).padStart(4, '0')}`
      const tombstone = tombstones.after(key)
      expect(tombstone === undefined || tombstone.from > key).toBe(true)
    }
  })
})

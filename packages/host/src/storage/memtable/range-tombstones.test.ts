import { describe, expect, it } from 'vitest'
import { Gaps } from './range-tombstones.js'

const of = (...gaps: readonly (readonly [string, string])[]): Gaps => {
  const all = new Gaps()
  for (const [from, to] of gaps) all.add({ from, to })
  return all
}

const listed = (gaps: Gaps): string[] => {
  const found: string[] = []
  for (let gap = gaps.after(''); gap !== undefined; gap = gaps.after(gap.to)) found.push(`${gap.from}-${gap.to}`)
  return found
}

describe('Gaps', () => {
  it('joins what touches or overlaps', () => {
    expect(listed(of(['c', 'e'], ['a', 'b'], ['g', 'k']))).toEqual(['a-b', 'c-e', 'g-k'])
    expect(listed(of(['a', 'b'], ['b', 'c']))).toEqual(['a-c'])
    expect(listed(of(['a', 'c'], ['e', 'g'], ['i', 'k'], ['b', 'h']))).toEqual(['a-h', 'i-k'])
    expect(listed(of(['a', 'z'], ['c', 'd']))).toEqual(['a-z'])
  })

  it('opens where a key lives again, and nowhere else', () => {
    const gaps = of(['b', 'd'], ['f', 'h'])
    for (const key of ['a', 'd', 'e', 'h']) gaps.open(key)
    expect(listed(gaps)).toEqual(['b-d', 'f-h'])
    gaps.open('b')
    gaps.open('g')
    expect(listed(gaps)).toEqual(['b\0-d', 'f-g', 'g\0-h'])
  })

  it('tells the next one in both directions', () => {
    const gaps = of(['b', 'd'], ['f', 'h'])
    expect(['a', 'b', 'c', 'd', 'g', 'h'].map((key) => gaps.after(key)?.from)).toEqual(['b', 'b', 'b', 'f', 'f', undefined])
    expect(['b', 'c', 'f', 'g', null].map((key) => gaps.before(key)?.from)).toEqual([undefined, 'b', 'b', 'f', 'f'])
  })

  it('a copy stays as it is', () => {
    const gaps = of(['b', 'd'])
    const copy = gaps.cut()
    gaps.open('c')
    gaps.add({ from: 'x', to: 'z' })
    expect(listed(copy)).toEqual(['b-d'])
  })

  it('is not cut into more pieces than it can remember', () => {
    const gaps = of(['a', 'b'])
    for (let at = 0; at < 5000; at++) gaps.open(`a${String((at * 7919) % 5000).padStart(4, '0')}`)
    expect(gaps.size).toBeLessThan(1026)
    for (let at = 0; at < 5000; at++) {
      const key = `a${String(at).padStart(4, '0')}`
      const gap = gaps.after(key)
      expect(gap === undefined || gap.from > key).toBe(true)
    }
  })
})

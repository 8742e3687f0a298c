import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { SeededRandom } from './seeded-random.js'

const draw = (random: SeededRandom, count: number) => Array.from({ length: count }, () => random.next())

describe('SeededRandom', () => {
  it('gives the same numbers for the same seed, in every release', () => {
    expect(draw(new SeededRandom(42), 5)).toEqual(draw(new SeededRandom(42), 5))
    // A change to these values would invalidate every recorded seed.
    expect(draw(new SeededRandom(1), 3).map((value) => Math.floor(value * 2 ** 32))).toMatchInlineSnapshot(`
      [
        1671201782,
        297139370,
        2284610165,
      ]
    `)
  })

  it('gives different numbers for different seeds, even if only their high bits differ', () => {
    const seeds = [0, 1, 2, -1, 2 ** 32, 2 ** 32 + 1, 2 ** 53 - 1]
    const first = new Set(seeds.map((seed) => draw(new SeededRandom(seed), 2).join()))
    expect(first.size).toBe(seeds.length)
  })

  it('stays in [0, 1) and fills it evenly', () => {
    const buckets = new Array<number>(16).fill(0)
    for (const value of draw(new SeededRandom(7), 16_000)) {
      expect(value >= 0 && value < 1).toBe(true)
      const at = Math.floor(value * 16)
      buckets[at] = (buckets[at] ?? 0) + 1
    }
    // Each bucket expects 1000, with a standard deviation of 31. The seed is fixed, so this cannot flake.
    for (const count of buckets) expect(Math.abs(count - 1000)).toBeLessThan(150)
  })

  it('int, bool, pick and shuffle return only valid values', async () => {
    await fc.assert(
      fc.property(fc.maxSafeInteger(), fc.integer({ min: 1, max: 2 ** 32 }), fc.array(fc.nat(), { minLength: 1 }), (seed, limit, items) => {
        const random = new SeededRandom(seed)
        const value = random.int(limit)
        expect(value >= 0 && value < limit && Number.isInteger(value)).toBe(true)
        expect(random.bool(0)).toBe(false)
        expect(random.bool(1)).toBe(true)
        expect(items).toContain(random.pick(items))
        const ascending = (left: number, right: number) => left - right
        expect(random.shuffle(items).sort(ascending)).toEqual([...items].sort(ascending))
      }),
    )
  })

  it('forks into independent generators', () => {
    const one = new SeededRandom(5)
    const fork = one.fork()
    const rest = draw(one, 3)
    const other = new SeededRandom(5)
    draw(other.fork(), 100)
    expect(draw(other, 3)).toEqual(rest)
    expect(draw(fork, 3)).not.toEqual(rest)
  })

  it('refuses invalid arguments', () => {
    const invalid = expect.objectContaining({ code: 'INVALID' })
    expect(() => new SeededRandom(0.5)).toThrowError(invalid)
    expect(() => new SeededRandom(1).int(0)).toThrowError(invalid)
    expect(() => new SeededRandom(1).pick([])).toThrowError(invalid)
  })
})

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { Bounds } from './key-range.js'
import { covers, merged } from './intervals.js'

const LETTERS = 'abcdefgh'
const letter = fc.integer({ min: 0, max: LETTERS.length }).map((at) => LETTERS[at] ?? null)
const bounds: fc.Arbitrary<Bounds> = fc.record({ from: letter.map((from) => from ?? 'h'), to: letter })
const has = ({ from, to }: Bounds, key: string): boolean => key >= from && (to === null || key < to)

describe('intervals', () => {
  it('merges only ranges that overlap or touch', () => {
    expect(merged([{ from: 'c', to: 'd' }, { from: 'a', to: 'b' }])).toEqual([{ from: 'a', to: 'b' }, { from: 'c', to: 'd' }]) // biome-ignore format: pairs
    expect(merged([{ from: 'b', to: 'c' }, { from: 'a', to: 'b' }])).toEqual([{ from: 'a', to: 'c' }]) // biome-ignore format: pairs
    expect(merged([{ from: 'b', to: null }, { from: 'a', to: 'c' }, { from: 'x', to: 'z' }])).toEqual([{ from: 'a', to: null }]) // biome-ignore format: pairs
    expect(merged([{ from: 'b', to: 'a' }])).toEqual([])
  })

  it('covers() is true exactly when the merged ranges contain every key of the requested range', async () => {
    await fc.assert(
      fc.property(fc.array(bounds, { maxLength: 6 }), bounds, (all, asked) => {
        // Include keys between two letters, and after the last one.
        const keys = [...LETTERS, 'i'].flatMap((key) => [key, `${key}!`])
        const wanted = keys.filter((key) => has(asked, key))
        expect(covers(merged(all), asked)).toBe(wanted.every((key) => all.some((one) => has(one, key))))
      }),
    )
  })
})

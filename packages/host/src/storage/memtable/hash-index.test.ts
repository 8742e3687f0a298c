import fc from 'fast-check'
import { expect, it } from 'vitest'
import { HashIndex } from './hash-index.js'

it('finds what a search through all finds, while it grows', () => {
  // Many want the same slot, and the last one.
  const hash = fc.oneof(fc.integer(), fc.constantFrom(0, -1, 2 ** 31 - 1, -(2 ** 31)))
  const property = fc.property(fc.array(fc.tuple(hash, hash, fc.nat(200)), { maxLength: 200, size: 'max' }), (steps) => {
    const index = new HashIndex()
    const hashes: number[] = []
    for (const [added, asked, below] of steps) {
      index.add(added, hashes.push(added) - 1)
      for (const each of [added, asked]) expect(index.highest(each, below)).toBe(hashes.slice(0, below).lastIndexOf(each))
    }
  })
  fc.assert(property)
})

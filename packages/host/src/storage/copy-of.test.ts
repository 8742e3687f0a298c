import { expect, it } from 'vitest'
import { copyOf } from './copy-of.js'

it('copies stay as they are, of all lengths, while others are made and the original changes', () => {
  const original = new Uint8Array(5000)
  const copies = [0, 1, 300, 1024, 1025, 5000, 300, 1024].map((length, at) => {
    original.fill(at + 1)
    return { copy: copyOf(original.subarray(5000 - length)), expected: new Uint8Array(length).fill(at + 1) }
  })
  original.fill(0)
  for (const { copy, expected } of copies) expect(copy).toEqual(expected)
  // Small ones side by side, and not more than a few in one chunk.
  const small = Array.from({ length: 1000 }, () => copyOf(original.subarray(0, 100)).buffer)
  expect(new Set(small).size).toBeLessThan(20)
  expect(Math.max(...small.map(({ byteLength }) => byteLength))).toBeLessThan(10_000)
})

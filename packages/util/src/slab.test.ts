import { expect, test } from 'vitest'
import { Slab } from './slab.js'

test('small arrays share a buffer until it is full, and never overlap', () => {
  const slab = new Slab(8, 4)
  const arrays = [3, 4, 2, 4].map((length, at) => slab.allocate(length).fill(at + 1))
  expect(arrays.map((bytes) => bytes.join(''))).toEqual(['111', '2222', '33', '4444'])
  expect(arrays.map(({ byteOffset }) => byteOffset)).toEqual([0, 3, 0, 2])
  expect(new Set(arrays.map(({ buffer }) => buffer)).size).toBe(2)
})

test('an empty array and a long one keep no shared buffer alive', () => {
  const slab = new Slab(8, 4)
  slab.allocate(1)
  expect({ empty: slab.allocate(0).buffer.byteLength, long: slab.allocate(5).buffer.byteLength }).toEqual({ empty: 0, long: 5 })
})

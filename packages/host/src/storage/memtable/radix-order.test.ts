import fc from 'fast-check'
import { expect, it } from 'vitest'
import { radixOrder } from './radix-order.js'

it('orders as a stable sort does, by every bit', () => {
  const bit = fc.nat(51).map((place) => 2 ** place)
  const number = fc.oneof(fc.nat(3), bit, fc.integer({ min: 0, max: 2 ** 52 - 1 }))
  const property = fc.property(fc.array(number, { maxLength: 200, size: 'max' }), (numbers) => {
    const expected = [...numbers.entries()].sort(([, a], [, b]) => a - b).map(([place]) => place)
    expect([...radixOrder(Float64Array.from(numbers))]).toEqual(expected)
  })
  fc.assert(property)
})

import { expect, it } from 'vitest'
import { fromPublicId, toPublicId } from './public-id.js'
import { formatId } from './types.js'

it('shows ids from 2^48 on with 16 digits and smaller ids unchanged, and round-trips 64-bit ids', () => {
  expect([1, 2 ** 48 - 1, 2 ** 48, 2 ** 52 - 1].map(formatId)).toEqual([
    '000000000001',
    'ffffffffffff',
    '1000000000000000',
    'fffffffffffff000',
  ])
  for (const id of [0n, 1n << 48n, 1n << 52n, 1n << 60n, (1n << 64n) - 1n]) expect(toPublicId(fromPublicId(id))).toBe(id)
})

import { expect, it } from 'vitest'
import { majorityBounds } from './majority-clock.js'

it.each([
  ['a single node', [5], 1, { minMs: 5, maxMs: 5 }],
  ['three clocks, of which one is ahead', [0, 900, 1], 3, { minMs: 1, maxMs: 1 }],
  ['three clocks, of which one is behind', [0, -900, 1], 3, { minMs: 0, maxMs: 0 }],
  ['two of three clocks', [0, 900], 3, { minMs: 0, maxMs: 900 }],
  ['two clocks of two', [0, 900], 2, { minMs: 0, maxMs: 900 }],
  ['four of five clocks, of which one is wrong', [0, 1, 2, 900], 5, { minMs: 1, maxMs: 2 }],
  ['one of three clocks', [0], 3, null],
  ['two of four clocks', [0, 0], 4, null],
])("bounds the majority's time from %s", (_, offsetsMs, voters, expected) => {
  const responses = offsetsMs.map((offsetMs) => ({ minMs: offsetMs, maxMs: offsetMs }))
  expect(majorityBounds(responses, voters)).toEqual(expected)
})

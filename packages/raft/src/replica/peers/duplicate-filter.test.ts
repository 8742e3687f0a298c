import { expect, it } from 'vitest'
import { DuplicateFilter } from './duplicate-filter.js'

it.each(['accept', 'drop'] as const)('drops only the second copy of a recent message, if it is to %s late ones', (late) => {
  const filter = new DuplicateFilter({ late })
  const arrivals = [2, 1, 2, 3, 1]
  expect(arrivals.filter((sequence) => filter.isFirstCopy({ stream: 7, sequence }))).toEqual([2, 1, 3])
  expect(filter.isFirstCopy({ stream: 8, sequence: 1 }), 'the first message after a restart').toBe(true)
})

it.each([
  ['accept', true],
  ['drop', false],
] as const)('can %s a message that thousands of others have overtaken', (late, isAccepted) => {
  const filter = new DuplicateFilter({ late })
  for (let sequence = 2; sequence < 5000; sequence++) filter.isFirstCopy({ stream: 7, sequence })
  expect(filter.isFirstCopy({ stream: 7, sequence: 1 })).toBe(isAccepted)
})

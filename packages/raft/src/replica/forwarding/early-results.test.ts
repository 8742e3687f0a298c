import { expect, it } from 'vitest'
import { asIndex, asTerm, EntryType } from '../../base/types.js'
import { EarlyResults, MAX_EARLY_RESULTS } from './early-results.js'

it('EarlyResults proves that a command was not applied unless it has evicted entries, and drops unneeded results', () => {
  const early = new EarlyResults<number>()
  const [ours, theirs] = [Uint8Array.of(1), Uint8Array.of(2)]
  const record = (index: number) =>
    early.record({ index: asIndex(index), term: asTerm(1), type: EntryType.command, timeMs: 0, payload: theirs }, index, 2)
  early.expect(ours)
  for (let index = 1; index <= MAX_EARLY_RESULTS; index++) record(index)
  expect([early.absenceTest()(1, ours), early.absenceTest()(1, theirs), early.at(asIndex(1))?.result]).toEqual([true, false, 1])
  record(MAX_EARLY_RESULTS + 1)
  expect([early.absenceTest()(1, ours), early.at(asIndex(1))]).toEqual([false, undefined])
  early.release(ours, 2)
  expect(early.at(asIndex(2))).toBeUndefined()
})

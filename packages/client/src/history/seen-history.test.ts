import { expect, test } from 'vitest'
import { SeenHistory } from './seen-history.js'

const EMPTY = new Uint8Array(0)
const watchFrom = (startRevision: number) => ({
  key: EMPTY,
  rangeEnd: EMPTY,
  startRevision,
  previous: false,
  noPut: false,
  noDelete: false,
})
const progress = (revision: number) => ({ revision, position: revision, more: false, events: [] })

test('keeps only the newest epoch, and resets the seen revision when the epoch changes', () => {
  const seen = new SeenHistory()
  seen.recordEpoch({ number: 1, id: 11 })
  seen.recordEvents(watchFrom(0), progress(7))
  expect(seen.checkpoint).toEqual({ epoch: { number: 1, id: 11 }, revision: 7 })
  expect([{ number: 2, id: 22 }, { number: 1, id: 11 }, null].map((epoch) => seen.recordEpoch(epoch))).toEqual([true, false, false])
  expect(seen.checkpoint).toEqual({ epoch: { number: 2, id: 22 }, revision: 0 })
})

test('records no revision from a watch that starts in the future', () => {
  const seen = new SeenHistory()
  seen.recordEvents(watchFrom(1000), progress(999))
  expect(seen.isEmpty).toBe(true)
})

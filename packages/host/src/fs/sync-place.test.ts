import { expect, it } from 'vitest'
import { SyncPlace } from './sync-place.js'

const SMALL = 64 * 1024
const LARGE = SMALL + 1
/** The number of consecutive fast fsyncs that SyncPlace requires. */
const PROOF = 4

function quickDisk(mayWait: () => boolean = () => true): SyncPlace {
  const place = new SyncPlace(mayWait)
  for (let round = 0; round < PROOF; round++) {
    expect(place.isHere(SMALL)).toBe(false)
    place.took(SMALL, 0.2)
  }
  return place
}

it('blocks the event loop only after several fast fsyncs', () => {
  expect(quickDisk().isHere(SMALL)).toBe(true)
})

it('uses a thread for a large fsync, and does not count it as evidence of a fast disk', () => {
  expect(quickDisk().isHere(LARGE)).toBe(false)
  const place = new SyncPlace(() => true)
  for (let round = 0; round < 100; round++) place.took(LARGE, 0.2)
  expect(place.isHere(SMALL)).toBe(false)
})

it('returns to a thread after one slow fsync, until several fast ones follow', () => {
  for (const bytes of [SMALL, LARGE]) {
    const place = quickDisk()
    place.took(bytes, 30)
    for (let round = 0; round < PROOF - 1; round++) place.took(SMALL, 0.2)
    expect(place.isHere(SMALL)).toBe(false)
    place.took(SMALL, 0.2)
    expect(place.isHere(SMALL)).toBe(true)
  }
})

it('calls mayWait before every fsync', () => {
  let mayWait = false
  const place = quickDisk(() => mayWait)
  expect(place.isHere(SMALL)).toBe(false)
  mayWait = true
  expect(place.isHere(SMALL)).toBe(true)
})

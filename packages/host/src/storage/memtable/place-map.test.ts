import { expect, it } from 'vitest'
import { collidingKeys } from './hash-index.test-support.js'
import { PlaceMap, SEED } from './place-map.js'

it('keeps keys apart that have the same hash', () => {
  const [one, other] = collidingKeys(SEED)
  const map = new PlaceMap()
  map.set(one, 1)
  expect(map.get(other)).toBeUndefined()
  map.set(other, 0)
  map.set(one, -1)
  expect([map.get(one), map.get(other), map.size]).toEqual([-1, 0, 2])
})

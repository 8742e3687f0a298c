import { expect, it } from 'vitest'
import { MemoryBackend } from '../backend/memory-backend.js'
import { compareStates } from './compare-states.js'

it('counts keys outside a lost range, or beyond its number, as deleted since', () => {
  const earlier = new MemoryBackend()
  earlier.write(1, (batch) => {
    for (const key of ['a', 'b1', 'b2', 'b3', 'c', 'd']) batch.put('current', key, new Uint8Array(0))
  })
  const lost = [
    { from: 'b', to: 'c', keys: 1 },
    { from: 'd', to: null, keys: 5 },
  ]
  expect(compareStates(new MemoryBackend(), lost, earlier)).toEqual({ regained: 2, outdated: 4 })
})

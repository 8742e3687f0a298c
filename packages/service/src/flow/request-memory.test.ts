import { ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import { RequestMemory } from './request-memory.js'

it('refuses a request that does not fit while the others are recent, and evicts the oldest once they are stale', () => {
  const clock = new ManualClock()
  const memory = new RequestMemory(100, clock)
  const evicted: string[] = []
  const holder = (name: string) => ({ evict: () => void evicted.push(name) })
  const [a, b, c, late] = [holder('a'), holder('b'), holder('c'), holder('late')]
  expect([a, b, c].map((each) => memory.hold(each, 30))).toEqual([true, true, true])
  clock.advance(4999)
  expect([memory.hold(late, 50), memory.hold(late, 0), memory.bytes]).toEqual([false, true, 90])
  // Receiving a few more bytes does not reset a request's age.
  memory.hold(a, 31)
  clock.advance(1)
  expect([memory.hold(late, 50), evicted, memory.bytes]).toEqual([true, ['a', 'b'], 80])
  expect([memory.hold(c, 60), evicted]).toEqual([false, ['a', 'b']])
})

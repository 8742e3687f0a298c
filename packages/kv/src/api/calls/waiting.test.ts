import { ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import { Waiting } from './waiting.js'

it('reports the first end once, also through a signal that is read afterwards', () => {
  const clock = new ManualClock()
  const caller = new AbortController()
  const waiting = new Waiting(clock, 'update', { signal: caller.signal, deadlineMs: 100 })
  let ends = 0
  waiting.onEnd = () => (ends += 1)
  clock.advance(100)
  caller.abort()
  expect([ends, waiting.isOver, waiting.error.code]).toEqual([1, true, 'DEADLINE'])
  expect([waiting.signal.aborted, waiting.signal.reason]).toEqual([true, waiting.error])
})

it('aborts a signal that was read before the end', () => {
  const caller = new AbortController()
  const waiting = new Waiting(new ManualClock(), 'lock', { signal: caller.signal })
  const { signal } = waiting
  caller.abort('enough')
  expect([signal.reason, waiting.error.code, waiting.error.cause]).toEqual(['enough', 'ABORTED', 'enough'])
})

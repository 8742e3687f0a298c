import type { Clock } from '@balsa/raft'
import { expect, it, vi } from 'vitest'
import { ReadSlice } from './read-slice.js'

/** A slice whose clock moves only when the test says so. */
function started() {
  const time = { nowMs: 0 }
  const deferred: (() => void)[] = []
  const clock: Pick<Clock, 'now' | 'defer'> = { now: () => time.nowMs, defer: (callback) => void deferred.push(callback) }
  const slice = new ReadSlice(clock as Clock)
  const run = (read: () => string | undefined): Promise<string> => slice.run(read, async () => 'requested')
  return { time, run, nextIteration: () => deferred.splice(0).forEach((callback) => callback()) }
}

it('reads once, when it delivers the result', async () => {
  const { time, run, nextIteration } = started()
  const read = vi.fn(() => 'old')
  expect(await run(read)).toBe('old')
  time.nowMs = 5
  const postponed = run(read)
  read.mockReturnValue('new')
  nextIteration()
  expect([await postponed, read.mock.calls.length]).toEqual(['new', 2])
})

it('sends a request for a postponed read that fails, and for those that exceed the time for reading', async () => {
  const { time, run, nextIteration } = started()
  await run(() => 'first')
  time.nowMs = 5
  const slow = (): string => `read until ${(time.nowMs += 3)}`
  const results = Promise.all([run(() => undefined), run(slow), run(slow), run(slow)])
  nextIteration()
  expect(await results).toEqual(['requested', 'read until 8', 'read until 11', 'requested'])
})

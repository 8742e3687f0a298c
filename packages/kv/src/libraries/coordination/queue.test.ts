import { expect, it } from 'vitest'
import { currentLog, LinkedStore } from '../mirror/linked-store.test-support.js'

// The holder gives up after nine tenths of the TTL.
it.each([8000, 8999, 9001])('gives a lock that lasts, although the response to its request takes %i ms', async (delayMs) => {
  const log = currentLog()
  const store = new LinkedStore(log)
  await log.run(store.put('session', ''))
  store.link.responses.close()
  const locking = store.lock('jobs', { ttlMs: 10_000, deadlineMs: 60_000 })
  await log.pass(delayMs)
  store.link.responses.open()
  const held = await log.run(locking)
  await log.pass(20_000)
  expect(held.signal.aborted).toBe(false)
})

it('stops repeating a release although every response takes longer than the default deadline', async () => {
  const log = currentLog()
  const store = new LinkedStore(log, 'Balsa', { deadlineMs: 100, sessionTtlMs: 600_000 })
  const held = await log.run(store.lock('jobs'))
  store.link.roundTripMs = 1000
  store.link.requests = 0
  void held.release()
  await log.pass(30_000)
  expect(store.link.requests).toBeLessThanOrEqual(3)
})

import { expect, it, onTestFinished, vi } from 'vitest'
import { testStore } from '../../node/src/test-store/test-store.js'
import { openStore } from './adapters.test-support.js'
import { fakeTime, hit, holdIncrement, limiter } from './limiters.test-support.js'

it("ends a hit that waits in an adapter at the deadline of a namespace's store", async () => {
  const store = await testStore({ deadlineMs: 50_000 })
  onTestFinished(() => store.close())
  const limits = limiter(store.namespace('app/'), 600_000)
  await hit(limits)
  fakeTime()
  const release = holdIncrement(store)
  const [first, waiting] = [hit(limits), hit(limits).catch(String)]
  await vi.advanceTimersByTimeAsync(50_000)
  release()
  expect([await first, await waiting]).toEqual([2, expect.stringContaining('within 50000 ms')])
})

it("ends a block on the store's clock", async () => {
  const store = await openStore()
  const limits = limiter(store, 600_000, { blockSize: 10 })
  await hit(limits)
  await store.advance(600_000)
  expect(await hit(limits)).toBe(1)
})

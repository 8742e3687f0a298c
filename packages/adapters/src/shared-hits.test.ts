import { rm } from 'node:fs/promises'
import { setImmediate } from 'node:timers/promises'
import type { Namespace } from '@balsa/kv'
import { expect, it, onTestFinished, vi } from 'vitest'
import { fastifyRateLimitStore } from './fastify-rate-limit.js'
import { temporaryDirectory } from '../../node/src/local-cluster.test-support.js'
import { openStore as openOnDisk } from '../../node/src/open-store.js'
import { openStore } from './adapters.test-support.js'
import { entriesDuring, fakeTime, hit, holdIncrement, limiter, times } from './limiters.test-support.js'

const MINUTE_MS = 60_000

it('writes at most 0.1 log entries for each hit of 96 callers at three instances, and gives each hit its own count', async () => {
  const store = await openStore()
  const instances = times(3, () => limiter(store, MINUTE_MS))
  const counts: number[] = []
  const entries = await entriesDuring(store, () => {
    const callers = instances.flatMap((limits) => times(32, () => limits))
    return Promise.all(
      callers.map(async (limits) => {
        for (let sent = 0; sent < 10; sent++) {
          // Each request arrives in an event of its own.
          await setImmediate()
          counts.push(await hit(limits))
        }
      }),
    )
  })
  expect(counts.sort((a, b) => a - b)).toEqual(times(960, (at) => at + 1))
  expect(entries / 960).toBeLessThanOrEqual(0.1)
})

it("sends a lone hit at once, and puts one write of a flood before other clients' hits", async () => {
  const store = await openStore()
  const limits = limiter(store, MINUTE_MS)
  await hit(limits)
  const increment = vi.spyOn(store, 'increment')
  const flood = times(5000, () => hit(limits, 'flood'))
  const other = hit(limits)
  expect(increment.mock.calls.map(([, by]) => by)).toEqual([1, 1])
  expect([await other, await Promise.all(flood)]).toEqual([2, times(5000, (at) => at + 1)])
  expect(increment).toHaveBeenCalledTimes(3)
})

it('keeps waiting hits in order with reads, refunds and resets', async () => {
  const limits = limiter(await openStore(), MINUTE_MS)
  await hit(limits)
  const three = () => Promise.all(times(3, () => hit(limits)))
  const calls = [three(), limits.decrement('ann'), three(), limits.resetKey('ann'), three(), limits.resetAll(), three(), limits.get('ann')]
  expect((await Promise.all(calls)).filter(Boolean)).toMatchObject([[2, 3, 4], [4, 5, 6], [1, 2, 3], [1, 2, 3], { totalHits: 3 }])
})

it('counts waiting hits in the new window if the old one ends before their write', async () => {
  const store = await openStore()
  const limits = limiter(store, MINUTE_MS)
  await hit(limits)
  const release = holdIncrement(store)
  const hits = times(3, () => hit(limits))
  await store.advance()
  await store.advance(MINUTE_MS)
  release()
  expect(await Promise.all(hits)).toEqual([2, 1, 2])
})

it.each([
  ['continueExceeding', [9000, 9000, 10_000, 10_000, 10_000]],
  ['exponentialBackoff', [9000, 9000, 10_000, 20_000, 40_000]],
])('gives each hit of a shared write its own time with %s', async (option, ttls) => {
  const store = await openStore()
  const limits = new (fastifyRateLimitStore(store))({ timeWindow: 10_000, max: 3, [option]: true })
  const count = () => new Promise((resolve) => limits.incr('ann', (error, window) => resolve(error ?? window), 10_000, 3))
  await count()
  await store.advance(1000)
  expect(await Promise.all(times(5, count))).toEqual(ttls.map((ttl, at) => ({ current: at + 2, ttl })))
  expect((await store.getWithTtl('rate-limit/global ann'))?.remainingMs).toBe(ttls.at(-1))
})

it('extends the window once for each shared write with resetExpiryOnChange', async () => {
  const store = await openStore()
  const limits = limiter(store, MINUTE_MS, { resetExpiryOnChange: true })
  await hit(limits)
  await store.advance(1000)
  expect(await entriesDuring(store, () => Promise.all(times(50, () => hit(limits))))).toBe(4)
  expect(await store.json().getWithTtl('rate-limit/ann')).toEqual({ value: 51, remainingMs: MINUTE_MS })
})

it('ends each hit at its own deadline, and counts none that was still waiting', async () => {
  const store = await openStore()
  const limits = limiter(store, MINUTE_MS, { deadlineMs: 10_000 })
  await hit(limits)
  fakeTime()
  const outcomes: unknown[] = []
  const send = () => hit(limits).then(Number, ({ code }) => code)
  let release = holdIncrement(store)
  const first = send()
  for (const at of [0, 1, 2]) {
    void send().then((outcome) => (outcomes[at] = outcome))
    await vi.advanceTimersByTimeAsync(4000)
  }
  expect(outcomes).toEqual(['DEADLINE'])
  release()
  release = holdIncrement(store)
  expect(await first).toBe(2)
  await vi.advanceTimersByTimeAsync(2000)
  expect(outcomes).toEqual(['DEADLINE', 'OUTCOME_UNKNOWN'])
  expect(vi.mocked(store.increment).mock.lastCall?.[2]).toMatchObject({ deadlineMs: 6000 })
  release()
  expect([await hit(limits), outcomes[2]]).toEqual([5, 4])
})

it('fails the hits of a failed write, and still sends the next', async () => {
  const store = await openStore()
  const limits = limiter(store, MINUTE_MS)
  await hit(limits)
  vi.spyOn(store as Namespace, 'increment').mockRejectedValueOnce(new Error('outage'))
  expect(await Promise.all(times(3, () => hit(limits).catch(String)))).toEqual(['Error: outage', 2, 3])
})

it('counts waiting hits before the store closes', async () => {
  const dataDir = await temporaryDirectory()
  onTestFinished(() => rm(dataDir, { recursive: true }))
  const store = await openOnDisk({ dataDir, worker: false })
  const limits = limiter(store, MINUTE_MS)
  await hit(limits)
  expect(await Promise.all([...times(3, () => hit(limits)), store.close()])).toEqual([2, 3, 4, undefined])
})

import fastifyRateLimit from '@fastify/rate-limit'
import fastify from 'fastify'
import { expect, it, vi } from 'vitest'
import { ExpressRateLimitStore } from './express-rate-limit.js'
import { fastifyRateLimitStore } from './fastify-rate-limit.js'
import type { TestStore } from '../../node/src/test-store/test-store.js'
import { openStore } from './adapters.test-support.js'
import { HitBlocks } from './hit-blocks.js'
import { entriesDuring, fakeTime, hit, holdIncrement, limiter, times } from './limiters.test-support.js'

const MINUTE_MS = 60_000
const inBlocks = (store: TestStore) => limiter(store, MINUTE_MS, { blockSize: 10 })
const pass = (store: TestStore, ms: number) => (vi.advanceTimersByTime(ms), store.advance(ms))

it('writes once for each block, and shares the counter with instances that take none', async () => {
  const store = await openStore()
  const [one, other, exact] = [inBlocks(store), inBlocks(store), limiter(store, MINUTE_MS)]
  expect([await hit(one), await hit(other), await hit(exact), await hit(one), await hit(other)]).toEqual([1, 11, 21, 2, 12])
  const counts: number[] = []
  const entries = await entriesDuring(store, async () => {
    for (let sent = 0; sent < 18; sent++) counts.push(await hit(one))
  })
  expect([counts, entries]).toEqual([[...times(8, (at) => at + 3), ...times(10, (at) => at + 22)], 1])
})

it('serves the hits that waited for a block from it, in call order', async () => {
  const store = await openStore()
  const limits = inBlocks(store)
  expect(await Promise.all(times(25, () => hit(limits)))).toEqual(times(25, (at) => at + 1))
  expect(await store.json().get('rate-limit/ann')).toBe(25)
})

it('ends a block with its window, however late the response that reported the time left', async () => {
  const store = await openStore()
  fakeTime()
  const limits = inBlocks(store)
  await hit(limits, 'bob')
  await hit(limiter(store, MINUTE_MS))
  await pass(store, 20_000)
  const release = holdIncrement(store)
  const slow = hit(limits)
  await store.advance()
  await pass(store, 30_000)
  release()
  expect([await slow, await hit(limits)]).toEqual([2, 3])
  await pass(store, 10_000)
  expect(await hit(limits)).toBe(1)
})

it('gives hits back to their block without a write, and the others to the store', async () => {
  const store = await openStore()
  await hit(limiter(store, MINUTE_MS))
  const limits = inBlocks(store)
  await hit(limits)
  // The first read of an expiring key may log the time.
  await limits.get('ann')
  const entries = await entriesDuring(store, async () => {
    for (let sent = 0; sent < 30; sent++) expect(await Promise.all([limits.decrement('ann'), hit(limits)])).toEqual([undefined, 2])
  })
  await Promise.all([limits.decrement('ann'), limits.decrement('ann')])
  expect([entries, await store.json().get('rate-limit/ann')]).toEqual([0, 10])
})

it("frees none of a block's counts for the refund of a hit that was written after it", async () => {
  const limits = inBlocks(await openStore())
  await hit(limits, 'bob')
  expect((await Promise.all([hit(limits), hit(limits), limits.get('ann')])).slice(0, 2)).toEqual([1, 11])
  await limits.decrement('ann')
  expect(await hit(limits)).toBe(2)
})

it.each(['resetKey', 'resetAll'] as const)('drops its block at %s, also one whose write is in flight', async (reset) => {
  const limits = inBlocks(await openStore())
  await hit(limits)
  const calls = [hit(limits), limits[reset]('ann'), hit(limits), limits[reset]('ann')]
  expect([...(await Promise.all(calls)).filter(Boolean), await hit(limits)]).toEqual([2, 1, 1])
})

it('uses up a block that was counted before a reset at another instance, and then counts in the new window', async () => {
  const store = await openStore()
  const limits = limiter(store, MINUTE_MS, { blockSize: 2 })
  await hit(limits)
  await limiter(store, MINUTE_MS).resetKey('ann')
  expect([await hit(limits), await hit(limits)]).toEqual([2, 1])
})

it('notices a reset at another instance although each refused hit is given back', async () => {
  const store = await openStore()
  const limits = inBlocks(store)
  await Promise.all(times(1000, () => hit(limits)))
  const request = (): Promise<number> => hit(limits).then((count) => (count > 1000 ? limits.decrement('ann').then(() => count) : count))
  expect(await request()).toBe(1001)
  await limiter(store, MINUTE_MS).resetKey('ann')
  const counts = []
  for (let sent = 0; sent < 100; sent++) counts.push(await request())
  expect(counts).toEqual([...times(9, () => 1001), ...times(91, (at) => at + 1)])
})

it.each([true, false])('counts from one again after a burst has been given back, with the last hit awaited: %s', async (isAwaited) => {
  const limits = inBlocks(await openStore())
  await Promise.all(times(30, () => hit(limits)))
  const last = hit(limits)
  if (isAwaited) await last
  await Promise.all([last, ...times(31, () => limits.decrement('ann'))])
  expect([await hit(limits), await hit(limits)]).toEqual([1, 2])
})

it("keeps a block's low counts at a check, and serves from it if the check fails", async () => {
  const store = await openStore()
  const limits = inBlocks(store)
  await hit(limits)
  await hit(inBlocks(store))
  const get = vi.spyOn(store, 'get').mockRejectedValueOnce(new Error('unreachable'))
  for (let sent = 0; sent < 30; sent++) expect(await limits.decrement('ann').then(() => hit(limits))).toBe(1)
  expect(get).toHaveBeenCalledTimes(3)
})

it('has no room past 50,000 blocks, keeps those, and has room again when their windows end', () => {
  let nowMs = 0
  const [blocks, clock] = [new HitBlocks(), { now: () => nowMs }]
  let added = 0
  while (blocks.hasRoom() && added < 60_000)
    blocks.add(`client ${added++}`, { count: 1, highest: 10, lowest: 0, hitsUntilCheck: 9, clock, endMs: 100 })
  expect([added, blocks.take('client 0')]).toEqual([50_000, { value: 2, remainingMs: 100 }])
  nowMs = 100
  expect([blocks.hasRoom(), blocks.take('client 1')]).toEqual([true, null])
})

it("takes blocks for Fastify's own limit, and for a route only if that asks for them", async () => {
  const [store, app] = [await openStore(), fastify()]
  await app.register(fastifyRateLimit, { max: () => 2, store: fastifyRateLimitStore(store, { blockSize: 10 }) })
  const search = { max: 2, blockSize: 5 }
  app.get('/', () => '')
  app.get('/login', { config: { rateLimit: { max: 2 } } }, () => '')
  app.get('/search', { config: { rateLimit: search } }, () => '')
  for (const url of ['/', '/login', '/search'])
    for (const status of [200, 200, 429]) expect((await app.inject(url)).statusCode).toBe(status)
  const keys = ['global', 'GET /login', 'GET /search'].map((scope) => `rate-limit/${scope} 127.0.0.1`)
  expect(await store.json().getMany(keys)).toEqual([10, 3, 5])
})

it('refuses a bad size, and blocks for a limit that extends its windows', async () => {
  const store = await openStore()
  for (const blockSize of [0, 1.5, -1, Infinity]) {
    expect(() => new ExpressRateLimitStore(store, { blockSize })).toThrow('blockSize must')
    expect(() => fastifyRateLimitStore(store, { blockSize })).toThrow('blockSize must')
  }
  expect(() => new ExpressRateLimitStore(store, { blockSize: 2, resetExpiryOnChange: true })).toThrow('resetExpiryOnChange')
  const Store = fastifyRateLimitStore(store, { blockSize: 2, prefix: 'a/' })
  for (const option of ['continueExceeding', 'exponentialBackoff']) {
    expect(() => new Store({ [option]: true })).toThrow(option)
    expect(() => new Store({}).child({ [option]: true })).not.toThrow()
  }
})

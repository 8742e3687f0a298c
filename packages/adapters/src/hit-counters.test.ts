import fastifyRateLimit from '@fastify/rate-limit'
import fastify from 'fastify'
import { expect, it } from 'vitest'
import { ExpressRateLimitStore } from './express-rate-limit.js'
import { fastifyRateLimitStore } from './fastify-rate-limit.js'
import { openStore, recordWarnings } from './adapters.test-support.js'
import { hit, limiter } from './limiters.test-support.js'

it.each([
  [8, [2]],
  [9, [2, -1]],
  [9, [2, 7]],
  [10, [60_000, 2]],
])('understands version %d of @fastify/rate-limit, which passes %j', async (_, rest) => {
  for (const max of [2, () => 2]) {
    const store = await openStore()
    const limits = new (fastifyRateLimitStore(store))({ timeWindow: 60_000, max, continueExceeding: true })
    for (const [at, ttl] of [60_000, 59_000, 60_000].entries()) {
      const window = await new Promise((resolve) =>
        limits.incr('ann', (error, got) => resolve(error ?? got), ...(rest as [number, number])),
      )
      expect(window).toEqual({ current: at + 1, ttl })
      await store.advance(1000)
    }
  }
})

it.each(['registrations', 'handlers'])("keeps Fastify's %s with different windows apart", async (kind) => {
  const [store, app, warnings] = [await openStore(), fastify(), recordWarnings()]
  if (kind === 'handlers') await app.register(fastifyRateLimit, { global: false, store: fastifyRateLimitStore(store) })
  for (const [url, limit] of Object.entries({ '/api': { max: 1000, timeWindow: 1000 }, '/login': { max: 2, timeWindow: 900_000 } }))
    await app.register(async (scope) => {
      if (kind === 'registrations') await scope.register(fastifyRateLimit, { ...limit, store: fastifyRateLimitStore(store) })
      scope.get(url, kind === 'handlers' ? { preHandler: app.rateLimit(limit) } : {}, () => '')
    })
  for (const status of [200, 200, 429]) {
    expect([(await app.inject('/api')).statusCode, (await app.inject('/login')).statusCode]).toEqual([200, status])
    await store.advance(1000)
  }
  expect(warnings).toEqual([])
})

it('warns that nameSpace does not separate registrations, unless they have a prefix', async () => {
  const [store, warnings] = [await openStore(), recordWarnings()]
  const register = async (prefix?: string) => fastify().register(fastifyRateLimit, { store: fastifyRateLimitStore(store, { prefix }) })
  for (const prefix of ['a/', 'a/', undefined]) await register(prefix)
  expect(warnings).toEqual([])
  await register()
  expect(warnings).toEqual([expect.stringContaining('nameSpace')])
})

it("warns once if two registrations with different windows share a handler's counter", async () => {
  const [store, warnings] = [await openStore(), recordWarnings()]
  const register = async (timeWindow: number) => {
    const app = fastify()
    await app.register(fastifyRateLimit, { timeWindow, store: fastifyRateLimitStore(store) })
    return app
  }
  const [one, other] = [await register(1000), await register(2000)]
  for (const timeWindow of [5000, 5000, 6000]) one.rateLimit({ timeWindow })
  expect(warnings).toEqual([])
  for (const timeWindow of [5000, 6000]) other.rateLimit({ timeWindow })
  expect(warnings).toEqual([expect.stringContaining('nameSpace')])
})

it('warns once if two Express limiters share their counters without a prefix', async () => {
  const [store, warnings] = [await openStore(), recordWarnings()]
  const limit = (windowMs: number, prefix?: string) => new ExpressRateLimitStore(store, { prefix }).init({ windowMs })
  for (const prefix of ['a/', 'a/', undefined]) limit(1000, prefix)
  limit(2000)
  expect(warnings).toEqual([])
  for (const windowMs of [1000, 2000]) limit(windowMs)
  expect(warnings).toEqual([expect.stringContaining('1000 ms and no prefix')])
})

it('warns once if two functions compute the windows of one counter', async () => {
  const [app, warnings] = [fastify(), recordWarnings()]
  await app.register(fastifyRateLimit, { store: fastifyRateLimitStore(await openStore()) })
  const [short, long] = [() => 1000, () => 9000]
  app.rateLimit({ timeWindow: short })
  app.rateLimit({ timeWindow: short })
  app.rateLimit({ timeWindow: long, keyGenerator: ({ ip }) => `login ${ip}` })
  app.get('/', { config: { rateLimit: { timeWindow: long } } }, () => '')
  expect(warnings).toEqual([])
  app.rateLimit({ timeWindow: long })
  app.rateLimit({ timeWindow: long })
  expect(warnings).toEqual([expect.stringContaining('is a function')])
})

it('keeps one counter for a window that a function computes', async () => {
  const app = fastify()
  let leftMs = 60_000
  await app.register(fastifyRateLimit, { max: 1, timeWindow: () => leftMs--, store: fastifyRateLimitStore(await openStore()) })
  app.get('/', () => '')
  expect([(await app.inject('/')).statusCode, (await app.inject('/')).statusCode]).toEqual([200, 429])
})

it('continues the counters of 0.6.0, and lets instances agree on each window in any order', async () => {
  const store = await openStore()
  await store.increment('rate-limit/ann', 5, { windowMs: 1000 })
  const [short, long] = [limiter(store, 1000), limiter(store, 9000)]
  expect([await hit(short), await hit(long), await hit(limiter(store, 9000)), await hit(limiter(store, 1000))]).toEqual([6, 1, 2, 7])
  await short.resetAll()
  expect(await hit(short, '#window ')).toBe(1)
  expect([await hit(limiter(store, 9000)), await hit(long), await hit(limiter(store, 1000)), await hit(short)]).toEqual([1, 2, 1, 2])
  await new ExpressRateLimitStore(store).resetKey('ann')
  expect([await hit(short), await hit(long)]).toEqual([1, 1])
})

it.each([true, false])('resetExpiryOnChange: %s', async (resetExpiryOnChange) => {
  const store = await openStore()
  const limits = limiter(store, 10_000, { resetExpiryOnChange })
  for (const count of [1, 2, resetExpiryOnChange ? 3 : 1]) {
    expect(await hit(limits)).toBe(count)
    await store.advance(6000)
  }
})

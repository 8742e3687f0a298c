import { createServer } from 'node:http'
import type { Namespace } from '@balsa/kv'
import fastifyRateLimit from '@fastify/rate-limit'
import express, { type Request, type Response } from 'express'
import { rateLimit } from 'express-rate-limit'
import fastify from 'fastify'
import { expect, it, vi } from 'vitest'
import { ExpressRateLimitStore } from './express-rate-limit.js'
import { fastifyRateLimitStore } from './fastify-rate-limit.js'
import { listen, openStore, recordWarnings } from './adapters.test-support.js'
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

it.each(['search', 'login'])('gives Fastify limits that differ only in max their own counts, if /%s comes first', async (first) => {
  const store = await openStore()
  const instance = async () => {
    const app = fastify()
    await app.register(fastifyRateLimit, { global: false, store: fastifyRateLimitStore(store, { prefix: 'rate-limit/' }) })
    for (const [name, max] of Object.entries({ search: 100, login: 3 }))
      app.get(`/${name}`, { preHandler: app.rateLimit({ max }) }, () => '')
    return async (name: string) => Number((await app.inject(`/${name}`)).headers['x-ratelimit-remaining'])
  }
  const [one, other] = [await instance(), await instance()]
  await one(first)
  for (let search = 0; search < 5; search++) await other('search')
  expect({ login: await other('login'), search: await one('search') }).toEqual(
    first === 'login' ? { login: 1, search: 94 } : { login: 2, search: 93 },
  )
})

const NEEDS_PREFIX = { code: 'INVALID', message: expect.stringContaining('prefix') }

it('refuses a registration that nameSpace would not separate, unless it has a prefix', async () => {
  const store = await openStore()
  const register = async (nameSpace: string, prefix?: string) => {
    await fastify().register(fastifyRateLimit, { nameSpace, store: fastifyRateLimitStore(store, { prefix }) })
  }
  for (const prefix of ['a/', 'a/', undefined, 'rate-limit/']) await register('search', prefix)
  await expect(register('login')).rejects.toMatchObject(NEEDS_PREFIX)
})

it("refuses a handler's limit whose counter belongs to another registration", async () => {
  const store = await openStore()
  const register = async (timeWindow: number) => {
    const app = fastify()
    await app.register(fastifyRateLimit, { timeWindow, store: fastifyRateLimitStore(store) })
    return app
  }
  const [one, other] = [await register(1000), await register(2000)]
  for (const timeWindow of [5000, 5000, 6000]) one.rateLimit({ timeWindow })
  expect(() => other.rateLimit({ timeWindow: 5000 })).toThrow('nameSpace')
})

it('fails the second Express limiter with one window and no prefix, and leaves the first alone', async () => {
  const store = await openStore()
  const logger = { warn: vi.fn(), error: vi.fn() }
  const limit = (prefix?: string) => rateLimit({ windowMs: 60_000, limit: 5, logger, store: new ExpressRateLimitStore(store, { prefix }) })
  const app = express()
  const limiters = { search: limit(), login: limit(), own: limit('own/'), shared: limit('rate-limit/') }
  for (const [path, limiter] of Object.entries(limiters)) app.get(`/${path}`, limiter, (_, response) => void response.end())
  app.use((error: Error, _: Request, response: Response, _next: unknown) => void response.status(500).send(error.message))
  const url = await listen(createServer(app))
  for (let hit = 0; hit < 5; hit++) expect((await fetch(`${url}/search`)).status).toBe(200)
  const login = await fetch(`${url}/login`)
  expect({ status: login.status, text: await login.text() }).toEqual({ status: 500, text: expect.stringContaining('prefix') })
  expect(logger.error.mock.calls[0]?.[0]).toMatchObject(NEEDS_PREFIX)
  expect((await fetch(`${url}/own`)).status).toBe(200)
  expect((await fetch(`${url}/shared`)).status).toBe(429)
})

it('compares the stores and key prefixes of limiters, not their objects', async () => {
  const [store, other] = [await openStore(), await openStore()]
  const start = (keys: Namespace) => () => new ExpressRateLimitStore(keys).init({ windowMs: 1000 })
  for (const keys of [store, store.namespace('web/'), store.namespace('api/'), other.namespace('web/')]) start(keys)()
  for (const keys of [store.namespace('web/'), store.namespace('we').namespace('b/'), store.namespace('')])
    expect(start(keys)).toThrow('would share their counts')
})

it('fails the second of two limiters whose promises turn out to give the same keys', async () => {
  const store = await openStore()
  const promised = async () => store.namespace('web/')
  const [first, second] = [new ExpressRateLimitStore(promised()), new ExpressRateLimitStore(promised())]
  for (const limits of [first, second]) limits.init({ windowMs: 1000 })
  expect(await hit(first)).toBe(1)
  await expect(hit(second)).rejects.toMatchObject(NEEDS_PREFIX)
  const statusOfApplication = async () => {
    const app = fastify()
    await app.register(fastifyRateLimit, { store: fastifyRateLimitStore(promised()) })
    return (await app.get('/', () => '').inject('/')).statusCode
  }
  expect({ first: await statusOfApplication(), second: await statusOfApplication() }).toEqual({ first: 200, second: 500 })
})

it('warns if two functions compute the max of one counter', async () => {
  const [app, warnings] = [fastify(), recordWarnings()]
  await app.register(fastifyRateLimit, { store: fastifyRateLimitStore(await openStore()) })
  app.rateLimit({ max: () => 100 })
  app.rateLimit({ max: () => 3 })
  expect(warnings).toEqual([expect.stringContaining('max is a function')])
})

it('refuses one Express store for limiters with different windows', async () => {
  const limits = new ExpressRateLimitStore(await openStore())
  for (let again = 0; again < 2; again++) limits.init({ windowMs: 1000 })
  expect(() => limits.init({ windowMs: 2000 })).toThrow('different windows')
  await expect(limits.increment('ann')).rejects.toMatchObject({ code: 'INVALID' })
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

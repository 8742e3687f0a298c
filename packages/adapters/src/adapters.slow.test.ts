/** Runs each adapter under its framework, on `testStore`. `npm run compat -- redis` compares them with their counterparts on a cluster. */
import { createServer } from 'node:http'
import cookie from '@fastify/cookie'
import fastifyRateLimit from '@fastify/rate-limit'
import fastifySession from '@fastify/session'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import session, { type SessionData } from 'express-session'
import fastify from 'fastify'
import { expect, it, vi } from 'vitest'
import { ExpressRateLimitStore } from './express-rate-limit.js'
import { ExpressSessionStore } from './express-session.js'
import { fastifyRateLimitStore } from './fastify-rate-limit.js'
import { FastifySessionStore } from './fastify-session.js'
import type { TestStore } from '../../node/src/test-store/test-store.js'
import { listen, openStore } from './adapters.test-support.js'

const secret = 's'.repeat(32)
const HOUR_MS = 3_600_000

it('express-rate-limit reports the time left, and starts a new window after a late refund', async () => {
  const store = await openStore()
  const limits = new ExpressRateLimitStore(store)
  const limiter = rateLimit({ windowMs: HOUR_MS, limit: 1, store: limits, keyGenerator: () => 'ann' })
  const url = await listen(createServer(express().use(limiter, (_, response) => void response.end())))
  expect((await fetch(url)).status).toBe(200)
  await store.advance(HOUR_MS - 600_000)
  const { status, headers } = await fetch(url)
  expect([status, Math.ceil(Number(headers.get('retry-after')) / 300)]).toEqual([429, 2])
  await store.advance(600_000)
  await limits.decrement('ann')
  expect([await limits.get('ann'), (await fetch(url)).status, (await fetch(url)).status]).toEqual([undefined, 200, 429])
  await Promise.all([1, 2, 3, 4].map(() => limits.decrement('ann')))
  expect(await store.json().getWithTtl('rate-limit/ann')).toEqual({ value: 0, remainingMs: HOUR_MS })
})

it('counts every key that a request can produce separately', async () => {
  const limits = new ExpressRateLimitStore(await openStore())
  const keys = ['', 'x'.repeat(100_000), `${'x'.repeat(100_000)}y`, '\ud800', '\ud801', undefined as never]
  for (const totalHits of [1, 2]) for (const key of keys) expect(await limits.increment(key)).toMatchObject({ totalHits })
})

it('@fastify/rate-limit keeps routes apart, and backs off', async () => {
  const app = fastify()
  await app.register(fastifyRateLimit, { max: 1, timeWindow: 10_000, store: fastifyRateLimitStore(await openStore()) })
  app.get('/', () => '')
  app.get('/login', { config: { rateLimit: { exponentialBackoff: true } } }, () => '')
  const waits = []
  for (const url of ['/', '/', '/login', '/login', '/login', '/login']) waits.push((await app.inject(url)).headers['retry-after'])
  expect(waits.map((wait) => Number(wait ?? 0))).toEqual([0, 10, 0, 10, 20, 40])
})

it('express-session keeps a session until its cookie expires', async () => {
  const store = await openStore()
  const sessions = session({
    store: new ExpressSessionStore(store),
    secret,
    cookie: { maxAge: HOUR_MS },
    resave: false,
    saveUninitialized: true,
  })
  const url = await listen(createServer(express().use(sessions, (request, response) => void response.end(request.sessionID))))
  const first = await fetch(url)
  const [id, headers] = [await first.text(), { cookie: first.headers.get('set-cookie')?.split(';')[0] ?? '' }]
  const isKeptAfter = async (ms: number): Promise<boolean> => {
    await store.advance(ms)
    const isKept = (await (await fetch(url, { headers })).text()) === id
    if (isKept)
      await expect
        .poll(async () => (await store.getWithTtl(`sessions/${id}`))?.remainingMs, { timeout: 20_000 })
        .toBeGreaterThan(0.9 * HOUR_MS)
    return isKept
  }
  expect([await isKeptAfter(0.7 * HOUR_MS), await isKeptAfter(0.7 * HOUR_MS), await isKeptAfter(1.01 * HOUR_MS)]).toEqual([
    true,
    true,
    false,
  ])
})

const expiringIn = (ms: number) => ({ cookie: { expires: new Date(Date.now() + ms), originalMaxAge: 24 * HOUR_MS } }) as SessionData
const hoursLeft = async (store: TestStore) => Math.round(((await store.getWithTtl('sessions/id'))?.remainingMs ?? 0) / HOUR_MS)

it.each([ExpressSessionStore, FastifySessionStore])('stores a session for no longer than its cookie has left (%#)', async (Class) => {
  const store = await openStore()
  const sessions = new Class(store)
  await sessions.set('id', expiringIn(HOUR_MS))
  expect(await hoursLeft(store)).toBe(1)
  await sessions.set('id', expiringIn(-1000))
  expect(await sessions.get('id')).toBe(null)
})

it('saves a session that was kept alive past its stored date, without giving it more time', async () => {
  const store = await openStore()
  const sessions = new ExpressSessionStore(store)
  await store.put('sessions/id', JSON.stringify(expiringIn(-1000)), { ttlMs: HOUR_MS })
  const loaded = await new Promise<SessionData>((resolve) => sessions.load('id', (_, found) => resolve(found as SessionData)))
  await sessions.set('id', Object.assign(loaded, { user: 'ann' }))
  expect([await sessions.get('id'), await hoursLeft(store)]).toMatchObject([{ user: 'ann' }, 1])
  await store.advance(HOUR_MS)
  await expect(sessions.set('id', Object.assign(loaded, { user: 'bob' }))).rejects.toMatchObject({ code: 'KEY_NOT_FOUND' })
  expect(await sessions.get('id')).toBe(null)
})

it('renews a session for as long as its cookie says, and never a destroyed one', async () => {
  const store = await openStore()
  const sessions = new ExpressSessionStore(store, { ttlMs: 2 * HOUR_MS })
  await sessions.set('id', { cookie: {} } as SessionData)
  await store.advance(HOUR_MS)
  const loaded = (await sessions.get('id')) as SessionData
  await sessions.touch('id', loaded)
  expect(await hoursLeft(store)).toBe(2)
  for (const hours of [5, 1]) {
    await sessions.touch('id', Object.assign(loaded, expiringIn(hours * HOUR_MS)))
    expect(await hoursLeft(store)).toBe(hours)
  }
  await sessions.destroy('id')
  await sessions.touch('id', loaded)
  expect(await sessions.get('id')).toBe(null)
})

it('with disableTouch, renews no session, but ends one whose cookie the application has expired', async () => {
  const store = await openStore()
  const sessions = new ExpressSessionStore(store, { disableTouch: true })
  await sessions.set('id', expiringIn(HOUR_MS))
  await sessions.touch('id', expiringIn(5 * HOUR_MS))
  expect(await hoursLeft(store)).toBe(1)
  await sessions.touch('id', expiringIn(-1))
  expect(await sessions.get('id')).toBe(null)
})

it('lets no save of @fastify/session 10 undo a logout that is pending', async () => {
  const sessions = new FastifySessionStore(await openStore())
  const data = { cookie: {}, encryptedSessionId: 'signed', touch: () => undefined }
  await sessions.set('id', data)
  const read = await new Promise<object | null | undefined>((resolve) => void sessions.get('id', (_, found) => resolve(found)))
  await Promise.all([sessions.destroy('id'), sessions.set('id', Object.assign({ user: 'ann' }, data, read))])
  expect(await sessions.get('id')).toBe(null)
})

it('lists, counts and clears sessions, and revives none', async () => {
  const store = await openStore()
  await store.put('other', '')
  const sessions = new ExpressSessionStore(store, { ttlMs: 5000, exactExpiry: true })
  const data = { cookie: {} } as SessionData
  await Promise.all(Array.from({ length: 1001 }, (_, at) => sessions.set(`s${at}`, data)))
  await sessions.set('expired', { cookie: { expires: new Date(0) } } as SessionData)
  await sessions.touch('destroyed', data)
  expect([await sessions.length(), (await sessions.all())?.[0]]).toEqual([1001, { ...data, id: 's0' }])
  expect((await store.getWithTtl('sessions/s0'))?.remainingMs).toBe(5000)
  await sessions.clear()
  expect((await store.range({ from: '', to: '~logouts/' })).count).toBe(1)
})

it.each(['destroy', 'regenerate'] as const)('@fastify/session lets no slow request undo %s', async (ending) => {
  const app = fastify()
  await app.register(cookie)
  await app.register(fastifySession, { store: new FastifySessionStore(await openStore()), secret, cookie: { secure: false } })
  app.get('/id', (request) => request.session.sessionId)
  app.get('/end', async (request) => String(await request.session[ending]()))
  app.get('/slow', async (request) => (await app.inject({ url: '/end', headers: request.headers })).body)
  const first = await app.inject('/id')
  const headers = { cookie: String(first.headers['set-cookie']).split(';')[0] }
  expect((await app.inject({ url: '/id', headers })).body).toBe(first.body)
  expect((await app.inject({ url: '/slow', headers })).statusCode).toBe(200)
  expect((await app.inject({ url: '/id', headers })).body).not.toBe(first.body)
})

it('@fastify/session saves a busy session without conflicts, and takes over one without a generation', async () => {
  const store = await openStore()
  const sessions = new FastifySessionStore(store)
  const of = (generation: string) => ({ cookie: {}, __fastifySessionMetadata: { generation } })
  await sessions.set('id', { cookie: {} })
  await sessions.compareAndSet('id', 'id', of('one'))
  const update = vi.spyOn(store, 'update')
  await Promise.all([1, 2, 3].map(() => sessions.compareAndSet('id', 'one', of('one'))))
  expect(update).not.toHaveBeenCalled()
  for (const other of ['id', 'on', 'ond', 'one1', 'onf'])
    await expect(sessions.compareAndSet('id', other, of('two'))).rejects.toMatchObject({ code: 'ENOENT' })
  expect(await sessions.get('id')).toEqual(of('one'))
})

it('refuses what is no store, and unknown options', async () => {
  const store = await openStore()
  const classes = [ExpressSessionStore, ExpressRateLimitStore, FastifySessionStore]
  const factories = classes.map((Class) => (given: TestStore, options?: object) => new Class(given, options))
  for (const create of [...factories, fastifyRateLimitStore]) {
    expect(() => create({} as never)).toThrow('open store')
    expect(() => create(store, { prefx: '' } as object)).toThrow('did you mean prefix')
  }
})

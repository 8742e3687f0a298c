/** What a request costs and how long its session lasts, through the real libraries. */
import cookie from '@fastify/cookie'
import fastifySession, { type FastifySessionObject } from '@fastify/session'
import type express from 'express'
import fastify from 'fastify'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { openStore } from './adapters.test-support.js'
import { ExpressSessionStore } from './express-session.js'
import { FastifySessionStore } from './fastify-session.js'
import {
  type Action,
  call,
  DAY_MS,
  delaySaves,
  HOUR_MS,
  MINUTE_MS,
  secret,
  type Setup,
  siteOf,
  type TestSession,
} from './sessions.test-support.js'

describe.each(['Express', 'Express with resave', 'Fastify'] as const)('%s', (library) => {
  it.each([
    { cookie: { maxAge: HOUR_MS }, lifetimeMs: HOUR_MS, slackMs: 1000 },
    { cookie: { maxAge: 30 * DAY_MS }, lifetimeMs: 30 * DAY_MS, slackMs: 1000 },
    { cookie: {}, lifetimeMs: DAY_MS, slackMs: 1000 },
  ])('writes an unchanged session only when its slack is used up, with $cookie', async ({ lifetimeMs, slackMs, ...setup }) => {
    const site = await siteOf({ library, ...setup })
    await site.logIn()
    const entries = []
    for (let request = 0; request < 10; request++) {
      await site.pass(Math.ceil(slackMs / 6))
      entries.push(await site.entriesOf(async () => expect(await site.visit()).toBe('ann')))
      expect(await site.leftMs()).toBeGreaterThanOrEqual(lifetimeMs)
      expect(await site.leftMs()).toBeLessThanOrEqual(lifetimeMs + slackMs)
    }
    expect(entries).toEqual([0, 0, 0, 0, 1, 0, 0, 0, 0, 1])
  })

  it('asks only its own member for the time that an unchanged session has left', async () => {
    const site = await siteOf({ library })
    await site.request((session) => (session.user = 'ann'))
    const [get, leaseInfo] = [vi.spyOn(site.store, 'get'), vi.spyOn(site.store, 'leaseInfo')]
    await site.request()
    // Fastify's save must also notice a logout since the read. That second read reports the time left.
    const consistencies = library === 'Fastify' ? [undefined, undefined] : [undefined]
    expect(get.mock.calls.map(([, options]) => options?.consistency)).toEqual(consistencies)
    expect(leaseInfo.mock.calls.map(([, options]) => options)).toEqual(library === 'Fastify' ? [] : [{ consistency: 'stale' }])
  })

  it('keeps a session for its whole lifetime after a request that wrote nothing', async () => {
    const site = await siteOf({ library })
    await site.logIn()
    await site.pass(700)
    expect(await site.entriesOf(site.visit)).toBe(0)
    await site.pass(HOUR_MS - 1)
    expect(await site.visit()).toBe('ann')
    await site.pass(HOUR_MS + 1000)
    expect(await site.visit()).toBe('nobody')
  })

  it('writes each change once, also one that is taken back after a save', async () => {
    const site = await siteOf({ library })
    await site.logIn()
    expect(await site.entriesOf(() => site.visit((session) => call(Object.assign(session, { user: 'bob' }), 'save')))).toBe(1)
    const takeBack: Action = (session) => call(Object.assign(session, { user: 'cy' }), 'save').then(() => (session.user = 'bob'))
    expect([await site.entriesOf(() => site.visit(takeBack)), await site.visit()]).toEqual([2, 'bob'])
  })

  it("only renews the application's save of an unchanged session, and writes a change that comes after the request", async () => {
    const site = await siteOf({ library })
    await site.logIn()
    const kept: TestSession[] = []
    await site.visit((session) => site.logIn('bob').then(() => call(session, 'save').then(() => kept.push(session))))
    expect(await site.visit()).toBe('bob')
    for (const session of kept) await call(Object.assign(session, { user: 'cy' }), 'save')
    expect(await site.visit()).toBe('cy')
  })

  it.each([
    { idleMs: 2000, entries: { awaited: 0, later: 1 } },
    { idleMs: HOUR_MS - 20_000, entries: { awaited: 0, later: 1 } },
    { idleMs: HOUR_MS - 10_000, entries: { awaited: 1, later: 0 } },
  ])('a page waits for its renewal only if the session is about to end: after $idleMs ms', async ({ idleMs, entries }) => {
    const site = await siteOf({ library })
    await site.logIn()
    await site.pass(idleMs)
    const awaited = await site.entriesOf(() => site.request().then(() => site.request()))
    expect({ awaited, later: await site.entriesOf(site.sendRenewals) }).toEqual(entries)
    expect(await site.leftMs()).toBe(HOUR_MS + 900)
  })

  it('a renewal that leaves late ends the session with the cookie of its request', async () => {
    const site = await siteOf({ library })
    await site.logIn()
    await site.pass(MINUTE_MS)
    await site.request()
    await site.pass(500)
    await site.sendRenewals()
    expect(await site.leftMs()).toBe(HOUR_MS + 400)
  })

  it.each<[string, Action, number]>([
    ['a logout', (session) => call(session, 'destroy'), 0],
    ['a shorter lifetime', (session) => [(session.user = 'bob'), (session.cookie.maxAge = MINUTE_MS)], MINUTE_MS + 540],
    ['a longer lifetime', (session) => [(session.user = 'bob'), (session.cookie.maxAge = DAY_MS)], DAY_MS + 900],
  ])('a postponed renewal does not undo %s', async (_, act, leftMs) => {
    const site = await siteOf({ library })
    await site.logIn()
    await site.pass(MINUTE_MS)
    await site.request()
    await site.visit(act)
    expect(await site.leftMs()).toBe(leftMs)
  })

  it.each([20_000, 58_000])('only Fastify keeps an unchanged session that expires in a request that began after %i ms', async (idleMs) => {
    const site = await siteOf({ library, cookie: { maxAge: MINUTE_MS } })
    await site.logIn()
    await site.pass(idleMs)
    await site.visit(() => site.wait(50_000))
    expect(await site.visit()).toBe(library === 'Fastify' ? 'ann' : 'nobody')
    await site.wait(MINUTE_MS + 1000)
    expect(await site.visit()).toBe('nobody')
  })

  it('stores a change that such a request makes, or fails', async () => {
    const site = await siteOf({ library, cookie: { maxAge: MINUTE_MS } })
    await site.logIn()
    await site.pass(58_000)
    const response = await site.visit((session) => site.wait(5000).then(() => (session.user = 'bob')))
    const expected = library === 'Fastify' ? { response: 'ann', next: 'bob' } : { response: '503', next: 'nobody' }
    expect({ response, next: await site.visit() }).toEqual(expected)
  })

  it.each<[string, Action]>([
    ['changes', (session) => (session.user = 'bob')],
    ['saves', (session) => call(session, 'save')],
    ['changes and saves', (session) => call(Object.assign(session, { user: 'bob' }), 'save')],
  ])('undoes no logout in a request that %s its session', async (_, act) => {
    const site = await siteOf({ library })
    await site.logIn()
    const found = await site.visit(async (session, request) => {
      await site.visit((other) => call(other, 'destroy'))
      await act(session, request)
    })
    expect({ found, leftMs: await site.leftMs(), next: await site.visit() }).toEqual({ found: 'ann', leftMs: 0, next: 'nobody' })
    await site.logIn('cy')
    expect(await site.visit()).toBe('cy')
  })

  it('stores a change to a session whose key has no TTL', async () => {
    const site = await siteOf({ library })
    await site.logIn()
    for (const { key, value } of (await site.store.range({ prefix: 'sessions/' })).entries) await site.store.put(key, value)
    await site.visit((session) => call(Object.assign(session, { user: 'bob' }), 'save'))
    expect(await site.visit()).toBe('bob')
  })

  it.each([true, false])('ends a session on time although requests keep coming that are cut, after the headers: %s', async (isStream) => {
    const site = await siteOf({ library, cookie: { maxAge: MINUTE_MS } })
    await site.logIn()
    const users = []
    for (let request = 0; request < 4; request++) users.push(await site.abandon(isStream, () => site.wait(25_000)))
    expect(users).toEqual(['ann', 'ann', 'ann', 'nobody'])
  })

  it.each([0, 8000])('undoes no logout that comes %i ms into such a request', async (afterMs) => {
    const site = await siteOf({ library, cookie: { maxAge: MINUTE_MS } })
    await site.logIn()
    await site.pass(50_000)
    await site.visit(async () => {
      await site.wait(afterMs)
      await site.visit((session) => call(session, 'destroy'))
      await site.wait(20_000)
    })
    expect([await site.leftMs(), await site.visit()]).toEqual([0, 'nobody'])
  })

  it('writes once for a quick request to a session that has nearly expired', async () => {
    const site = await siteOf({ library, cookie: { maxAge: MINUTE_MS } })
    await site.logIn()
    await site.pass(58_000)
    await site.visit()
    await site.wait(55_000)
    expect((await site.store.range({ prefix: 'sessions/' })).entries[0]?.version).toBe(2)
  })

  it.each([MINUTE_MS, 5 * HOUR_MS])('follows a maxAge that a request sets to %i', async (maxAge) => {
    const site = await siteOf({ library })
    await site.logIn()
    await site.visit((session) => (session.cookie.maxAge = maxAge))
    expect(await site.leftMs()).toBeGreaterThanOrEqual(maxAge)
    expect(await site.leftMs()).toBeLessThanOrEqual(maxAge + 1000)
  })

  it('with exactExpiry, renews in every request', async () => {
    const site = await siteOf({ library, options: { exactExpiry: true } })
    await site.logIn()
    for (let request = 0; request < 3; request++) {
      await site.pass(1000)
      expect([await site.entriesOf(site.visit), await site.leftMs()]).toEqual([1, HOUR_MS])
    }
  })

  it.each([{}, { exactExpiry: true }])('lets no renewal undo a save, a shorter lifetime or a logout, with %o', async (options) => {
    const site = await siteOf({ library, options })
    const during = async (action: Action): Promise<unknown> => site.pass(50_000).then(() => site.visit(() => site.visit(action)))
    await site.logIn()
    await during((session) => (session.user = 'bob'))
    expect(await site.visit()).toBe('bob')
    await during((session) => Object.assign(session, { user: 'cy' }, { cookie: Object.assign(session.cookie, { maxAge: MINUTE_MS }) }))
    expect(await site.leftMs()).toBeLessThanOrEqual(1.01 * MINUTE_MS)
    await during((session) => call(session, 'destroy'))
    expect([await site.leftMs(), await site.visit()]).toEqual([0, 'nobody'])
  })

  it.each([{ maxAge: HOUR_MS }, {}])('with fixedLifetime, only a regeneration starts the lifetime again, with %o', async (settings) => {
    const site = await siteOf({ library, cookie: settings, options: { fixedLifetime: true, ttlMs: HOUR_MS } })
    await site.logIn()
    await site.pass(20 * MINUTE_MS)
    expect([await site.entriesOf(site.visit), await site.logIn('bob'), await site.visit()]).toEqual([0, 'ann', 'bob'])
    expect(await site.leftMs()).toBe(40 * MINUTE_MS)
    await site.visit((session, request) => call(session, 'regenerate').then(() => (request.session.user = 'cy')))
    expect(await site.leftMs()).toBe(HOUR_MS)
    await site.pass(HOUR_MS - 1000)
    expect(await site.visit((session) => site.pass(2000).then(() => (session.user = 'dan')))).toBe(library === 'Fastify' ? 'cy' : '503')
    expect([await site.leftMs(), await site.visit()]).toEqual([0, 'nobody'])
  })
})

it('a postponed renewal does not undo a maxAge that a later Express request shortens', async () => {
  const site = await siteOf({ library: 'Express' })
  await site.logIn()
  await site.pass(MINUTE_MS)
  await site.request()
  await site.visit((session) => (session.cookie.maxAge = MINUTE_MS))
  expect(await site.leftMs()).toBe(MINUTE_MS + 540)
})

it('with disableTouch, a change renews the session, as in connect-redis', async () => {
  const site = await siteOf({ library: 'Express', options: { disableTouch: true, exactExpiry: true } })
  await site.logIn()
  await site.pass(20 * MINUTE_MS)
  await site.visit()
  expect(await site.leftMs()).toBe(40 * MINUTE_MS)
  await site.logIn('bob')
  expect(await site.leftMs()).toBe(HOUR_MS)
})

it('never moves the date of a Fastify cookie that has no maxAge', async () => {
  const expires = new Date(Date.now() + HOUR_MS)
  const site = await siteOf({ library: 'Fastify', cookie: { expires } })
  await site.logIn()
  await site.pass(20 * MINUTE_MS)
  expect([await site.entriesOf(site.visit), await site.logIn('bob')]).toEqual([0, 'ann'])
  const [entry] = (await site.store.range({ prefix: 'sessions/' })).entries
  expect(entry?.json()).toMatchObject({ user: 'bob', cookie: { expires: expires.toJSON() } })
  expect([entry?.text().includes('balsa'), await site.leftMs()]).toEqual([false, expires.getTime() - Date.now()])
})

it('writes a new date of a Fastify cookie that has no maxAge before the response', async () => {
  const site = await siteOf({ library: 'Fastify', cookie: { expires: new Date(Date.now() + HOUR_MS) } })
  await site.logIn()
  const expires = new Date(Date.now() + 30 * DAY_MS)
  await site.request((session) => {
    ;(session as unknown as FastifySessionObject).options({ expires })
    return call(session, 'save')
  })
  const [entry] = (await site.store.range({ prefix: 'sessions/' })).entries
  expect(entry?.json()).toMatchObject({ cookie: { expires: expires.toJSON() } })
  expect(await site.leftMs()).toBe(30 * DAY_MS)
})

it.each([false, true])('fails the save of an unchanged Fastify session only if the logout came first: %s', async (isLogoutFirst) => {
  const site = await siteOf({ library: 'Fastify' })
  await site.logIn()
  await site.pass(MINUTE_MS)
  const logOut: Action = (session) => call(session, 'destroy')
  let outcome: unknown
  await site.visit(async (session) => {
    if (isLogoutFirst) await site.visit(logOut)
    ;[outcome] = await Promise.all([call(session, 'save'), isLogoutFirst || logOut(session, { session })])
  })
  expect([(outcome as { code: string } | undefined)?.code, await site.leftMs()]).toEqual([isLogoutFirst ? 'ENOENT' : undefined, 0])
})

it('does not write an unchanged session in the form of @fastify/session 6', async () => {
  const { store } = await siteOf({ library: 'Fastify' })
  const sessions = new FastifySessionStore(store)
  const dated = (read: object | null | undefined, ms: number) => {
    const expires = new Date(Date.now() + ms)
    return { ...read, expires, cookie: { maxAge: DAY_MS, expires }, encryptedSessionId: 'signed', touch: () => undefined }
  }
  await sessions.set('id', dated(null, DAY_MS))
  const read = await new Promise<object | null | undefined>((resolve) => void sessions.get('id', (_, found) => resolve(found)))
  await sessions.set('id', dated(read, DAY_MS + 100))
  expect((await store.get('sessions/id'))?.version).toBe(1)
})

it.each(['destroy', 'regenerate'] as const)('fails the save of a Fastify session that needs no renewal, after a %s', async (method) => {
  const site = await siteOf({ library: 'Fastify' })
  await site.logIn()
  let outcome: unknown
  await site.visit(async (session) => {
    await site.visit((other) => call(other, method))
    outcome = await call(session, 'save')
  })
  expect(outcome).toMatchObject({ code: 'ENOENT' })
})

it.each([{}, { exactExpiry: true }])("with resave, moves the cookie's stored date, so that a copy can be stored: %o", async (options) => {
  const site = await siteOf({ library: 'Express with resave', cookie: { maxAge: 3000 }, options })
  const leftMs: number[] = []
  await site.logIn()
  for (let request = 0; request < 5; request++) {
    await site.pass(1000)
    await site.visit((session) => leftMs.push(session.cookie.maxAge))
  }
  const sessions = new ExpressSessionStore(site.store)
  for (const { id, ...copy } of (await sessions.all()) ?? []) await sessions.set(id, copy)
  expect([leftMs, await site.visit()]).toEqual([Array(5).fill(2000), 'ann'])
})

it.each<Setup>([
  { library: 'Fastify', rolling: false },
  { library: 'Fastify', options: { fixedLifetime: true } },
  { library: 'Express', options: { fixedLifetime: true } },
  { library: 'Express', options: { disableTouch: true } },
])('a slow request does not prolong a session that it would not renew: %o', async (setup) => {
  const site = await siteOf({ ...setup, cookie: { maxAge: MINUTE_MS } })
  await site.logIn()
  await site.pass(55_000)
  expect([await site.visit(() => site.wait(7000)), await site.visit()]).toEqual(['ann', 'nobody'])
})

describe.each(['Express', 'Express with resave'] as const)('%s, when a session has expired during a request', (library) => {
  type Site = Awaited<ReturnType<typeof siteOf>>

  /** Returns the user of the next page. */
  async function userAfter(act: (site: Site, request: express.Request) => unknown): Promise<string> {
    const site = await siteOf({ library, cookie: { maxAge: MINUTE_MS } })
    await site.logIn()
    await site.pass(58_000)
    await site.visit((_, request) => site.wait(5000).then(() => act(site, request as unknown as express.Request)))
    return site.visit()
  }

  it('leaves it ended, even if the application touches and saves it', async () => {
    expect(await userAfter((_, { session }) => new Promise((done) => [session.touch(), session.save(done)]))).toBe('nobody')
  })

  it('reports no error if the session is unchanged', async () => {
    const save = vi.fn<(error?: unknown) => void>()
    await userAfter((_, { session }) => new Promise((done) => session.touch().save((error) => done(save(error)))))
    expect(save).toHaveBeenCalledExactlyOnceWith(null)
  })

  it('stores the session that replaces it', async () => {
    const logIn = (request: express.Request): unknown => Object.assign(request.session, { user: 'bob' })
    expect(await userAfter((_, request) => new Promise((done) => request.session.regenerate(() => done(logIn(request)))))).toBe('bob')
  })

  it.each<[string, Parameters<typeof userAfter>[0]]>([
    ["the store's destroy", (site, { sessionID }) => new ExpressSessionStore(site.store).destroy(sessionID)],
    ['clear', (site) => new ExpressSessionStore(site.store).clear()],
    ['a logout', (site) => site.visit((session) => call(session, 'destroy'))],
  ])('does not undo %s that follows the expiry', async (_, act) => {
    expect(await userAfter(act)).toBe('nobody')
  })
})

describe.each<Setup>([
  { library: 'Express' },
  { library: 'Express with resave' },
  { library: 'Express', forwards: ['get', 'set', 'touch', 'destroy'] },
])('a stream that outlasts the cookie in its headers: %o', (setup) => {
  /** Runs `act` 80 seconds after the headers. `meanwhile` runs halfway. */
  async function streamed(meanwhile: 'a page' | 'nothing', act: (session: TestSession) => unknown) {
    const site = await siteOf({ ...setup, cookie: { maxAge: MINUTE_MS } })
    await site.logIn()
    await site.pass(1000)
    let outcome: unknown
    await site.visit(async (session, request) => {
      ;(request as unknown as express.Request).res?.write('event')
      await site.wait(40_000)
      if (meanwhile === 'a page') await site.visit()
      await site.wait(40_000)
      outcome = await act(session)
    })
    return { outcome, leftMs: await site.leftMs(), next: await site.visit() }
  }
  const change = (session: TestSession) => call(Object.assign(session, { user: 'bob' }), 'save')

  it('leaves a session alone that other pages have renewed', async () => {
    expect(await streamed('a page', () => null)).toEqual({ outcome: null, leftMs: 20_540, next: 'ann' })
  })

  it('stores a change to such a session, and keeps its end', async () => {
    expect(await streamed('a page', change)).toEqual({ outcome: null, leftMs: 20_540, next: 'bob' })
  })

  it('fails a change to a session that has expired', async () => {
    expect(await streamed('nothing', change)).toMatchObject({ outcome: { code: 'KEY_NOT_FOUND' }, leftMs: 0, next: 'nobody' })
  })
})

it('Express ends a session whose request shortens its lifetime, and then outlasts it', async () => {
  const site = await siteOf({ library: 'Express' })
  await site.logIn()
  await site.visit((session, request) => {
    session.cookie.maxAge = 1000
    ;(request as unknown as express.Request).res?.write('event')
    return site.wait(2000)
  })
  expect(await site.visit()).toBe('nobody')
})

it.each(['Express', 'Fastify'] as const)('%s ends a session whose cookie the application dates back', async (library) => {
  const site = await siteOf({ library })
  await site.logIn()
  await site.visit((session) => Object.assign(session.cookie, { expires: new Date(Date.now() - 1) }))
  expect(await site.visit()).toBe('nobody')
})

describe.each(['compareAndSet', 'set'])('a Fastify session object that outlasts its cookie, and is saved with %s', (method) => {
  /** Keeps a request's session for 80 seconds, as a WebSocket's handler does. Another page renews the session halfway. */
  async function kept(act: (session: TestSession) => unknown, atFirst: (session: TestSession) => unknown = () => null) {
    const site = await siteOf({ library: 'Fastify', cookie: { maxAge: MINUTE_MS } })
    // Before 11.2, the plugin calls only `set`.
    const asSet = function (this: FastifySessionStore, id: string, _: string, session: object, done?: (error: Error | null) => void) {
      return this.set(id, session, done)
    }
    const spy = method === 'set' ? vi.spyOn(FastifySessionStore.prototype, 'compareAndSet').mockImplementation(asSet) : null
    onTestFinished(() => spy?.mockRestore())
    await site.logIn()
    const session = await new Promise<TestSession>((resolve) => void site.visit(resolve))
    await site.wait(5000)
    await atFirst(session)
    await site.wait(40_000)
    await site.visit()
    await site.wait(40_000)
    await act(session)
    return { outcome: await call(session, 'save'), leftMs: await site.leftMs(), next: await site.visit() }
  }
  const touch = (session: TestSession) => (session as unknown as { touch(): void }).touch()
  const change = (session: TestSession) => Object.assign(session, { user: 'bob' })

  it('leaves the session alone', async () => {
    expect(await kept(() => null)).toEqual({ outcome: undefined, leftMs: 20_540, next: 'ann' })
  })

  it('leaves it alone if it had renewed the cookie', async () => {
    const renew = (session: TestSession) => (touch(session), call(session, 'save'))
    expect(await kept(() => null, renew)).toEqual({ outcome: undefined, leftMs: 20_540, next: 'ann' })
  })

  it('leaves it alone if it had touched the cookie without a save', async () => {
    expect(await kept(() => null, touch)).toEqual({ outcome: undefined, leftMs: 20_540, next: 'ann' })
  })

  it.each([
    ['', () => null],
    [' long after a touch', touch],
  ])('fails a change%s', async (_, atFirst) => {
    const code = method === 'set' ? 'KEY_NOT_FOUND' : 'ENOENT'
    expect(await kept(change, atFirst)).toMatchObject({ outcome: { code }, leftMs: 20_540, next: 'ann' })
  })

  it('stores a change after a touch', async () => {
    expect(await kept((session) => touch(change(session)))).toEqual({ outcome: undefined, leftMs: 60_540, next: 'bob' })
  })

  it('ends the session if the application dates the cookie back', async () => {
    const logOut = (session: TestSession) => Object.assign(session.cookie, { expires: new Date(Date.now() - 1) })
    expect(await kept(logOut)).toEqual({ outcome: undefined, leftMs: 0, next: 'nobody' })
  })

  it.each<[string, (cookie: { expires: Date }) => unknown]>([
    ['replaces', (dated) => (dated.expires = new Date(Date.now() - 1))],
    ['changes', (dated) => dated.expires.setTime(Date.now() - 1)],
  ])('ends the session if the application %s the date of a touch', async (_, logOut) => {
    const act = (session: TestSession) => logOut(session.cookie as unknown as { expires: Date })
    expect(await kept(act, touch)).toEqual({ outcome: undefined, leftMs: 0, next: 'nobody' })
  })
})

it.each(['Express', 'Express with resave'] as const)('%s keeps a session that a slow upload renews at its start', async (library) => {
  const site = await siteOf({ library, cookie: { maxAge: MINUTE_MS } })
  await site.logIn()
  await site.pass(58_000)
  await site.visit(async (session) => {
    ;(session as unknown as express.Request['session']).touch()
    await call(session, 'save')
    await site.wait(30_000)
    session.user = 'bob'
  })
  expect(await site.visit()).toBe('bob')
})

it.each([
  { changeMs: -1, outcome: 'bob' },
  { changeMs: 1, outcome: 'bob' },
  { changeMs: 5000, outcome: 'ann' },
])('with resave, a lifetime that is off by $changeMs ms counts as a change only if that is no drift', async ({ changeMs, outcome }) => {
  const site = await siteOf({ library: 'Express with resave' })
  await site.logIn()
  await site.visit(async (session) => {
    await site.logIn('bob')
    Object.assign(session.cookie, { originalMaxAge: HOUR_MS + changeMs })
  })
  expect(await site.visit()).toBe(outcome)
})

it("Fastify's store hides an ended session whose key was kept for a slow request", async () => {
  const site = await siteOf({ library: 'Fastify', rolling: false, cookie: { maxAge: MINUTE_MS } })
  await site.logIn()
  const id = (await site.store.namespace('sessions/').range({ prefix: '' })).entries[0]?.keyText() ?? ''
  await site.pass(55_000)
  await site.visit(() => site.wait(7000))
  expect(await site.store.get(`sessions/${id}`)).not.toBeNull()
  expect(await new FastifySessionStore(site.store).get(id)).toBeNull()
})

it('a slow Fastify request does not move back the date that an earlier release has stored meanwhile', async () => {
  const site = await siteOf({ library: 'Fastify' })
  await site.logIn()
  const stored = async () => (await site.store.range({ prefix: 'sessions/' })).entries[0]?.json<{ cookie: object }>()
  const key = (await site.store.range({ prefix: 'sessions/' })).entries[0]?.keyText() ?? ''
  const expires = new Date(Date.now() + HOUR_MS + MINUTE_MS).toJSON()
  await site.visit(async () => {
    const session = await site.pass(MINUTE_MS).then(stored)
    await site.store.put(key, JSON.stringify({ ...session, cookie: { ...session?.cookie, expires } }), { ttlMs: HOUR_MS })
  })
  expect(await stored()).toMatchObject({ cookie: { expires } })
})

it('adds no further slack to a copy of a Fastify session', async () => {
  const site = await siteOf({ library: 'Fastify' })
  await site.logIn()
  const [sessions, leftMs] = [new FastifySessionStore(site.store), await site.leftMs()]
  const id = (await site.store.namespace('sessions/').range({ prefix: '' })).entries[0]?.keyText() ?? ''
  for (let copy = 0; copy < 3; copy++) await sessions.set(id, { ...(await sessions.get(id)) })
  expect(await site.leftMs()).toBe(leftMs)
})

it('Fastify keeps a session that would end minutes into its request', async () => {
  const site = await siteOf({ library: 'Fastify', cookie: { maxAge: 5 * MINUTE_MS } })
  await site.logIn()
  await site.pass(2.5 * MINUTE_MS)
  expect([await site.visit(() => site.wait(3 * MINUTE_MS)), await site.visit()]).toEqual(['ann', 'ann'])
})

describe.each(['Express with resave', 'Fastify'] as const)('%s, through a store that awaits before it saves', (library) => {
  it('neither writes an unchanged session, nor undoes a change or a logout', async () => {
    const site = await siteOf({ library, delaysSaves: true })
    await site.logIn()
    expect(await site.entriesOf(() => site.visit())).toBe(0)
    await site.visit(() => site.logIn('bob'))
    expect(await site.visit()).toBe('bob')
    await site.visit(() => site.visit((session) => call(session, 'destroy')))
    expect(await site.visit()).toBe('nobody')
  })
})

it.each([
  { library: 'Express', forwards: ['touch'] },
  { library: 'Express with resave', forwards: ['touch', 'createSession'] },
  { library: 'Express with resave', forwards: [] },
] as const)('$library undoes no logout through a wrapper that forwards $forwards', async ({ library, forwards }) => {
  const site = await siteOf({ library, forwards: ['get', 'set', 'destroy', ...forwards] })
  await site.logIn()
  expect([await site.visit(() => site.visit((session) => call(session, 'destroy'))), await site.visit()]).toEqual(['ann', 'nobody'])
})

it('renews a session, and stores one that expires in a request, if a wrapper has only the required methods and relies on resave', async () => {
  const site = await siteOf({ library: 'Express with resave', cookie: { maxAge: MINUTE_MS }, forwards: ['get', 'set', 'destroy'] })
  await site.logIn()
  await site.pass(58_000)
  const renewing = await site.visit()
  await site.pass(58_000)
  const outlasting = await site.visit(() => site.wait(5000))
  expect({ renewing, outlasting, next: await site.visit() }).toEqual({ renewing: 'ann', outlasting: 'ann', next: 'ann' })
})

it('writes no unchanged session in fastify.inject through a store that awaits', async () => {
  const store = await openStore()
  const adapter = new FastifySessionStore(store)
  delaySaves(adapter)
  const app = fastify().register(cookie)
  await app.register(fastifySession, { secret, store: adapter, cookie: { secure: false, maxAge: DAY_MS } })
  app.get('/', () => 'page')
  const { cookies } = await app.inject('/')
  const before = await store.range({ prefix: 'sessions/' })
  await app.inject({ url: '/', cookies: Object.fromEntries(cookies.map(({ name, value }) => [name, value])) })
  expect(await store.range({ prefix: 'sessions/' })).toMatchObject({ count: 1, revision: before.revision })
})

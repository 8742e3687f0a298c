/** A request does not undo a logout, also if a wrapper of the Express store hides which sessions were read. */
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { callbackify } from 'node:util'
import express from 'express'
import session, { type SessionData, type SessionOptions, type Store } from 'express-session'
import { describe, expect, it } from 'vitest'
import { listen, openStore } from './adapters.test-support.js'
import { ExpressSessionStore } from './express-session.js'

type Wrap = (adapter: ExpressSessionStore) => Store

const storeWith = (methods: object): Store => Object.assign(Reflect.construct(session.Store, []) as Store, methods)

function forwarding(adapter: ExpressSessionStore, prefix = ''): Store {
  const forward =
    (name: string) =>
    (id: string, ...rest: unknown[]) =>
      Reflect.get(adapter, name).call(adapter, prefix + id, ...rest)
  return storeWith(Object.fromEntries(['get', 'set', 'touch', 'destroy'].map((name) => [name, forward(name)])))
}

const copying =
  (copy: (data: SessionData) => SessionData): Wrap =>
  (adapter) => {
    const set = adapter.set.bind(adapter)
    return Object.assign(adapter, { set: (id: string, data: SessionData, done: () => void) => set(id, copy(data), done) })
  }

/** Stands for encryption: no object passes through it in either direction. */
const encoding: Wrap = (adapter) =>
  storeWith({
    get: callbackify(async (id: string) => JSON.parse(Reflect.get((await adapter.get(id)) ?? {}, 'text') ?? 'null')),
    set: callbackify((id: string, data: SessionData) => adapter.set(id, { text: JSON.stringify(data) } as never)),
    destroy: callbackify((id: string) => adapter.destroy(id)),
  })

const hashing: Wrap = (adapter) =>
  storeWith({
    get: callbackify(async (id: string) => structuredClone(await adapter.get(hash('sha256', id)))),
    set: callbackify((id: string, data: SessionData) => adapter.set(hash('sha256', id), JSON.parse(JSON.stringify(data)))),
    destroy: callbackify((id: string) => adapter.destroy(hash('sha256', id))),
  })

/** Serves a session from memory once it has been saved, so that the adapter sees no read of it. */
const caching: Wrap = (adapter) => {
  const cache = new Map<string, string>()
  return storeWith({
    get: callbackify(async (id: string) => JSON.parse(cache.get(id) ?? 'null') ?? adapter.get(id)),
    set: callbackify(async (id: string, data: SessionData) => {
      await adapter.set(id, data)
      if (Reflect.get(data, 'user') === 'changed') cache.delete(id)
      else cache.set(id, JSON.stringify(data))
    }),
    destroy: callbackify((id: string) => adapter.destroy(id).then(() => cache.delete(id))),
  })
}

async function siteWith(store: Store, options: Partial<SessionOptions> = {}) {
  const slow = { began: Promise.withResolvers<void>(), mayEnd: Promise.withResolvers<void>(), saved: Promise.withResolvers<void>() }
  const app = express()
  app.use('/slow', (request, response, next) => {
    if (request.query['gone'] === undefined) next()
    else response.once('close', () => setImmediate(() => next())).destroy()
  })
  app.use(session({ secret: 's'.repeat(32), resave: false, saveUninitialized: false, store, ...options }))
  app.get('/listeners', (_, response) => void response.send(String(response.listenerCount('close'))))
  app.get('/', (request, response) => void response.send(Reflect.get(request.session, 'user') ?? 'nobody'))
  app.get('/logout', (request, response) => void request.session.destroy(() => response.end()))
  app.get('/login/:user', (request, response) => {
    request.session.regenerate(() => {
      Object.assign(request.session, { user: request.params.user })
      response.end()
    })
  })
  app.get('/switch/:user', (request, response) => {
    request.session.destroy(() => {
      request.sessionStore.generate(request)
      Object.assign(request.session, { user: request.params.user })
      response.end()
    })
  })
  app.get('/stream', (request, response) => {
    Object.assign(request.session, { user: 'changed' })
    response.on('close', () => request.session.save(() => slow.saved.resolve())).write('event')
    slow.began.resolve()
  })
  app.get('/slow', async (request, response) => {
    if (request.query['ended'] !== undefined) response.end()
    slow.began.resolve()
    await slow.mayEnd.promise
    if (request.query['abandoned'] !== undefined && !response.closed) await once(response, 'close')
    Object.assign(request.session, { user: 'changed' }).save(() => {
      response.end()
      slow.saved.resolve()
    })
  })
  const url = await listen(createServer(app))
  let cookie = ''
  async function visit(path: string, signal: AbortSignal | null = null): Promise<string> {
    const response = await fetch(url + path, { headers: { cookie }, signal })
    cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie
    return response.text()
  }
  /** Makes a request that changes the session after `meanwhile` has ended. */
  async function visitSlowly(meanwhile: () => Promise<unknown>, query = ''): Promise<void> {
    const controller = new AbortController()
    const visiting = visit(`/slow?${query}`, controller.signal).catch(() => undefined)
    await slow.began.promise
    if (query === 'abandoned') controller.abort()
    if (query === 'ended') await visiting
    await meanwhile()
    slow.mayEnd.resolve()
    await Promise.all([visiting, slow.saved.promise])
  }
  /** Opens an event stream whose handler saves the session when the client leaves, which it does after `meanwhile`. */
  async function stream(meanwhile: () => Promise<unknown>): Promise<void> {
    const controller = new AbortController()
    const visiting = visit('/stream', controller.signal).catch(() => undefined)
    await slow.began.promise
    await meanwhile()
    controller.abort()
    await Promise.all([visiting, slow.saved.promise])
  }
  return { visit, visitSlowly, stream }
}

describe.each<[string, Wrap]>([
  ['no wrapper', (adapter) => adapter],
  ['a wrapper that spreads the session', copying((data) => ({ ...data }))],
  ['a wrapper that does not forward createSession', (adapter) => forwarding(adapter)],
  ['a wrapper that changes the id', (adapter) => forwarding(adapter, 'tenant:')],
  ['a wrapper that hashes the id and copies the session', hashing],
  ['a wrapper with a read cache', caching],
  ['a wrapper that copies the session as JSON', copying((data) => JSON.parse(JSON.stringify(data)))],
  ['a wrapper that encodes the session, and uses promises', encoding],
])('with %s', (_, wrap) => {
  async function loggedIn() {
    const adapter = new ExpressSessionStore(await openStore())
    const site = await siteWith(wrap(adapter))
    await site.visit('/login/ann')
    expect(await site.visit('/')).toBe('ann')
    return { ...site, adapter }
  }

  it.each(['open', 'abandoned', 'ended'])('a slow request that is %s does not undo a logout', async (query) => {
    const { visit, visitSlowly } = await loggedIn()
    await visitSlowly(() => visit('/logout'), query)
    expect(await visit('/')).toBe('nobody')
  })

  it('a slow request does not undo clear', async () => {
    const { visit, visitSlowly, adapter } = await loggedIn()
    await visitSlowly(() => adapter.clear())
    expect(await adapter.length()).toBe(0)
    await visit('/login/bob')
    expect(await visit('/')).toBe('bob')
  })

  it('the end of an event stream does not undo a logout', async () => {
    const { visit, stream } = await loggedIn()
    await stream(() => visit('/logout'))
    expect(await visit('/')).toBe('nobody')
  })

  it('a slow request changes a session that goes on', async () => {
    const { visit, visitSlowly } = await loggedIn()
    await visitSlowly(() => visit('/'))
    expect(await visit('/')).toBe('changed')
  })
})

it('without a wrapper, a new session is stored if genid repeats the id of the ended one', async () => {
  const { visit } = await siteWith(new ExpressSessionStore(await openStore()), { genid: () => 'always' })
  await visit('/login/ann')
  await visit('/login/bob')
  expect(await visit('/')).toBe('bob')
  await visit('/logout')
  await visit('/login/cy')
  expect(await visit('/')).toBe('cy')
})

it('a request whose client left before the session was read does not undo a logout through a deep copy', async () => {
  const { visit, visitSlowly } = await siteWith(
    copying((data) => JSON.parse(JSON.stringify(data)))(new ExpressSessionStore(await openStore())),
  )
  await visit('/login/ann')
  await visitSlowly(() => visit('/logout'), 'gone')
  expect(await visit('/')).toBe('nobody')
})

it('reading a session adds no listener to the response, where the eleventh would print a warning', async () => {
  const { visit } = await siteWith(new ExpressSessionStore(await openStore()))
  const withoutSession = await visit('/listeners')
  await visit('/login/ann')
  expect(await visit('/listeners')).toBe(withoutSession)
})

it('stores a session that a request generates under the id that it has destroyed', async () => {
  const { visit } = await siteWith(new ExpressSessionStore(await openStore()), { genid: () => 'always' })
  await visit('/login/ann')
  await visit('/switch/bob')
  expect(await visit('/')).toBe('bob')
})

it('stores a session that a wrapper has read from another store', async () => {
  const [adapter, former] = [new ExpressSessionStore(await openStore()), new session.MemoryStore()]
  let target: Store = former
  const { visit, visitSlowly } = await siteWith(
    storeWith({
      get: (id: string, done: never) =>
        void adapter.get(id, (error, found) => (found ? Reflect.apply(done, null, [error, found]) : former.get(id, done))),
      set: (id: string, data: SessionData, done: () => void) => target.set(id, data, done),
      destroy: adapter.destroy.bind(adapter),
    }),
  )
  await visit('/login/ann')
  target = adapter
  await visitSlowly(() => visit('/'))
  expect(await adapter.all()).toMatchObject([{ user: 'changed' }])
})

/** A wrapper that hides which sessions were read lets a request undo a logout, so the store warns of it. */
import { createServer } from 'node:http'
import express from 'express'
import session, { type SessionData, type Store } from 'express-session'
import { expect, it } from 'vitest'
import { listen, openStore, recordWarnings } from './adapters.test-support.js'
import { ExpressSessionStore } from './express-session.js'

type Wrap = (adapter: ExpressSessionStore) => Store

function forwarding(adapter: ExpressSessionStore, names: readonly ('get' | 'set' | 'destroy' | 'createSession')[]): Store {
  const methods = Object.fromEntries(names.map((name) => [name, adapter[name].bind(adapter)]))
  return Object.assign(Reflect.construct(session.Store, []) as Store, methods)
}

function copying(adapter: ExpressSessionStore): Store {
  const set = adapter.set.bind(adapter)
  return Object.assign(adapter, { set: (id: string, data: SessionData, done: () => void) => set(id, { ...data }, done) })
}

/** Starts a session, changes it twice, regenerates it, and then returns with the cookie of the ended session. */
async function warningsWith(wrap: Wrap): Promise<string[]> {
  const warnings = recordWarnings()
  const store = wrap(new ExpressSessionStore(await openStore()))
  const app = express().use(session({ secret: 's'.repeat(32), resave: false, saveUninitialized: false, store }))
  app.get('/', (request, response) => {
    Object.assign(request.session, { cart: Math.random() })
    response.end()
  })
  app.get('/login', (request, response) => void request.session.regenerate(() => request.session.save(() => response.end())))
  const url = await listen(createServer(app))
  const first = await fetch(url)
  await first.text()
  const headers = { cookie: first.headers.get('set-cookie')?.split(';')[0] ?? '' }
  for (const path of ['/', '/', '/login', '/']) await (await fetch(url + path, { headers })).text()
  return warnings
}

it.each<[string, Wrap]>([
  ['copies the session', copying],
  ['does not forward createSession', (adapter) => forwarding(adapter, ['get', 'set', 'destroy'])],
])('warns once of a wrapper that %s', async (_, wrap) => {
  expect(await warningsWith(wrap)).toEqual([expect.stringContaining('can undo a logout')])
})

it.each<[string, Wrap]>([
  ['without a wrapper', (adapter) => adapter],
  ['of a wrapper that forwards createSession', (adapter) => forwarding(adapter, ['get', 'set', 'destroy', 'createSession'])],
])('does not warn %s', async (_, wrap) => {
  expect(await warningsWith(wrap)).toEqual([])
})

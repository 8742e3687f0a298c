/** Alternates a user's requests between an instance with the current adapters and one with those of the previous release. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fastifyRateLimit from '@fastify/rate-limit'
import { testStore } from 'balsa'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import fastify from 'fastify'
import { listen, send } from '../compat/redis/generated/http.mjs'
import { PREVIOUS, releasedBuild } from './released-build.mjs'
import { adaptersOf, currentAdapters as current, SESSION_APPLICATIONS } from './web-applications.mjs'

const earlier = adaptersOf(releasedBuild())

/** Returns a function that sends a user's requests to the applications in turn. */
async function visitorOf(t, store, apps) {
  const servers = await Promise.all(apps.map(listen))
  t.after(() => Promise.all([...servers, store].map(async (each) => each.close())))
  const headers = { cookie: '' }
  let sent = 0
  return async (path) => {
    const response = await send(servers[sent++ % servers.length], path, { headers })
    headers.cookie = response.headers['set-cookie']?.[0].split(';')[0] ?? headers.cookie
    return response
  }
}

for (const [library, create] of Object.entries(SESSION_APPLICATIONS))
  test(`${library} shares sessions with ${PREVIOUS}`, async (t) => {
    const store = await testStore()
    // With exactExpiry, each read is followed by a renewal.
    const apps = [create(current, store, { exactExpiry: true }), create(earlier, store), create(current, store)]
    const visit = await visitorOf(t, store, apps)
    for (let round = 0; round < apps.length; round++) {
      const carts = []
      for (const action of ['add', 'read', 'add', 'save', 'read', 'destroy', 'read']) carts.push((await visit(`/${action}`)).body)
      assert.equal(carts.join(), '1,1,2,2,2,2,0')
    }
  })

for (const [library, create] of Object.entries(SESSION_APPLICATIONS))
  for (const [name, slow, other] of [
    ['this build', earlier, current],
    [PREVIOUS, current, earlier],
  ])
    test(`a slow request of ${library} on the other release does not undo a logout on ${name}`, async (t) => {
      const store = await testStore()
      const [began, loggedOut] = [Promise.withResolvers(), Promise.withResolvers()]
      const slowApp = create(slow, store).get('/slow/add', ({ session }, response) => {
        began.resolve()
        void loggedOut.promise.then(() => response.send(String((session.cart += 1))))
      })
      if (library === 'Express') slowApp.set('env', 'test')
      const visit = await visitorOf(t, store, [create(other, store), slowApp])
      await visit('/add')
      const adding = visit('/slow/add')
      await began.promise
      await visit('/destroy')
      loggedOut.resolve()
      await adding
      assert.equal((await store.range({ prefix: 'sessions/' })).count, 0)
    })

test(`${PREVIOUS} does not take a tombstone for a session`, async (t) => {
  const store = await testStore()
  t.after(() => store.close())
  const [ours, theirs] = [current, earlier].map((load) => new (load('express-session').ExpressSessionStore)(store))
  for (const id of ['ann', 'bob']) await ours.set(id, { cookie: {} })
  await ours.destroy('bob')
  const found = { bob: await theirs.get('bob'), all: await theirs.all(), length: await theirs.length() }
  assert.deepEqual(found, { bob: null, all: [{ cookie: {}, id: 'ann' }], length: 1 })
})

test(`the first of Fastify's limits without a route shares its counter with ${PREVIOUS}`, async (t) => {
  const store = await testStore()
  const limited = async (load) => {
    const app = fastify()
    await app.register(fastifyRateLimit, {
      global: false,
      store: load('fastify-rate-limit').fastifyRateLimitStore(store, { prefix: 'a/' }),
    })
    return app.get('/', { preHandler: app.rateLimit({ max: 3 }) }, () => '')
  }
  const visit = await visitorOf(t, store, [await limited(earlier), await limited(current)])
  const statuses = []
  for (let sent = 0; sent < 5; sent++) statuses.push((await visit('/')).status)
  assert.deepEqual(statuses, [200, 200, 200, 429, 429])
})

test(`a limit with blocks and refunds shares its counter with ${PREVIOUS}`, async (t) => {
  const store = await testStore()
  const limited = (load, options) => {
    const limits = new (load('express-rate-limit').ExpressRateLimitStore)(store, { prefix: 'api/', ...options })
    return express().use(rateLimit({ limit: 12, skipFailedRequests: true, store: limits }), (_, response) => response.end())
  }
  const visit = await visitorOf(t, store, [limited(current, { blockSize: 3 }), limited(earlier)])
  let admitted = 0
  for (let sent = 0; sent < 41; sent++) admitted += Number((await visit('/')).status === 200)
  assert.equal(admitted, 12)
})

/** Alternates a user's requests between an instance with the current adapters and one with those of an earlier release. */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { test } from 'node:test'
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import { testStore } from 'balsa'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import expressSession from 'express-session'
import fastify from 'fastify'
import { listen, send } from '../compat/redis/generated/http.mjs'
import { releasedBuild, releasesSince } from './released-build.mjs'

const OPTIONS = { secret: 's'.repeat(32), cookie: { secure: false, maxAge: 3_600_000 }, rolling: true, saveUninitialized: false }
const current = (name) => createRequire(import.meta.url)(`balsa/${name}`)

const APPLICATIONS = {
  Express: (load, store, options) =>
    express().use(expressSession({ ...OPTIONS, resave: true, store: new (load('express-session').ExpressSessionStore)(store, options) })),
  Fastify: (load, store, options) =>
    fastify()
      .register(fastifyCookie)
      .register(fastifySession, { ...OPTIONS, store: new (load('fastify-session').FastifySessionStore)(store, options) }),
}

function handle({ session, params: { action } }, response) {
  if (action === 'add') session.cart = (session.cart ?? 0) + 1
  const respond = () => void response.send(String(session.cart ?? 0))
  if (action === 'save' || action === 'destroy') session[action](respond)
  else respond()
}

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

for (const release of releasesSince('0.6.0')) {
  const earlier = (name) => createRequire(releasedBuild(release).index)(`./${name}.cjs`)

  for (const [library, create] of Object.entries(APPLICATIONS))
    test(`${library} shares sessions with ${release}`, async (t) => {
      const store = await testStore()
      // With exactExpiry, each read is followed by a renewal.
      const apps = [create(current, store, { exactExpiry: true }), create(earlier, store), create(current, store)]
      for (const app of apps) app.get('/:action', handle)
      const visit = await visitorOf(t, store, apps)
      for (let round = 0; round < apps.length; round++) {
        const carts = []
        for (const action of ['add', 'read', 'add', 'save', 'read', 'destroy', 'read']) carts.push((await visit(`/${action}`)).body)
        assert.equal(carts.join(), '1,1,2,2,2,2,0')
      }
    })

  test(`a limit with blocks and refunds shares its counter with ${release}`, async (t) => {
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
}

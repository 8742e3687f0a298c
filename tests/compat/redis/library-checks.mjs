/**
 * Checks one adapter with the installed version of its library, on two instances that each have the promise of a store. The suite copies
 * this file into its project. Its argument is `LIBRARY@VERSION`.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createRequire } from 'node:module'

const load = createRequire(import.meta.url)
const spec = process.argv[2]
const clients = [0, 1].map(() => load('balsa').connect({ endpoints: [process.env['ENDPOINT']] }))
const stores = clients.map(async (client) => (await client).namespace(`${spec}/`))
const secret = 's'.repeat(32)
const MINUTE_MS = 60_000

/** Returns a function that sends a user's requests to the instances in turn. It resolves at the headers, as a browser does. */
async function visitor(create) {
  const servers = await Promise.all(stores.map(async (store) => listening(await create(store))))
  const headers = { cookie: '' }
  let sent = 0
  return async (path) => {
    const response = await fetch(`http://127.0.0.1:${servers[sent++ % 2].address().port}${path}`, { headers })
    headers.cookie = response.headers.get('set-cookie')?.split(';')[0] ?? headers.cookie
    return response
  }
}

async function listening(app) {
  await app.ready?.()
  const server = (app.server ?? app).listen(0, '127.0.0.1')
  await once(server, 'listening')
  return server
}

async function minutesLeft(prefix, slackMs = 0) {
  const store = await stores[0]
  const entries = await Promise.all((await store.range({ prefix })).entries.map(({ key }) => store.getWithTtl(key)))
  return new Set(entries.map(({ remainingMs }) => Math.ceil((remainingMs - slackMs) / MINUTE_MS)).filter(Number.isFinite))
}

/** Each path allows two requests, in a window of its own. */
async function checkLimits(visit, minutesByPath) {
  for (const path of Object.keys(minutesByPath)) for (const status of [200, 200, 429, 429]) assert.equal((await visit(path)).status, status)
  assert.deepEqual(await minutesLeft('rate-limit/'), new Set(Object.values(minutesByPath)))
}

/** The path allows five requests, in blocks of four. The instances get the counts 1 to 4 and 5 to 8. */
async function checkBlocks(visit, path) {
  for (const status of [200, 200, 200, 429, 200, 429, 200, 429, 429, 429]) assert.equal((await visit(path)).status, status)
}

async function lastWrite() {
  const { entries } = await (await stores[0]).range({ prefix: 'sessions/' })
  return Math.max(...entries.map(({ modRevision }) => modRevision))
}

async function checkSessions(visit, keyMinutes) {
  let skipped = 0
  for (let round = 0; round < 20; round++) {
    await visit('/login')
    assert.equal(await (await visit('/user')).text(), 'ann')
    assert.deepEqual(await minutesLeft('sessions/', 1000), new Set([keyMinutes]))
    const before = await lastWrite()
    await visit('/user')
    skipped += Number((await lastWrite()) === before)
    await visit('/save')
    assert.ok((await lastWrite()) > before, 'a change is written')
    await visit('/logout')
    assert.equal(await (await visit('/user')).text(), 'nobody')
  }
  assert.ok(skipped > 0, "the library's own save of an unchanged session is not written")
}

function withSessionRoutes(app) {
  app.get('/login', (request, response) => void response.send((request.session.user = 'ann')))
  app.get('/user', (request, response) => void response.send(request.session.user ?? 'nobody'))
  app.get('/save', ({ session, sessionStore }, response) => {
    session.saves = (session.saves ?? 0) + 1
    const respond = () => response.send('saved')
    if (session.save) session.save(respond)
    else sessionStore.set(session.sessionId, session, respond)
  })
  app.get('/logout', (request, response) => {
    if (request.destroySession) request.destroySession(() => undefined)
    else request.session.destroy()
    response.send('bye')
  })
  return app
}

const sendOk = (_, response) => void response.send('OK')

const CHECKS = {
  async '@fastify/rate-limit'(plugin) {
    const visit = await visitor(async (store) => {
      const app = load('fastify')()
      const limits = load('balsa/fastify-rate-limit').fastifyRateLimitStore(store)
      await app.register(plugin, { max: 2, timeWindow: '10 minutes', store: limits })
      app.get('/global', sendOk)
      app.get('/own', { config: { rateLimit: { max: () => 2, timeWindow: '20 minutes', continueExceeding: true } } }, sendOk)
      app.get('/blocks', { config: { rateLimit: { max: 5, blockSize: 4 } } }, sendOk)
      for (const minutes of [30, 40])
        app.get(`/${minutes}`, { config: { rateLimit: false }, preHandler: app.rateLimit({ timeWindow: minutes * MINUTE_MS }) }, sendOk)
      return app
    })
    await checkLimits(visit, { '/global': 10, '/own': 20, '/30': 30, '/40': 40 })
    await checkBlocks(visit, '/blocks')
  },
  async 'express-rate-limit'(rateLimit) {
    const { ExpressRateLimitStore } = load('balsa/express-rate-limit')
    if (spec.startsWith('express-rate-limit@1.')) {
      rateLimit({ store: new ExpressRateLimitStore(stores[0]) })
      return assert.match((await once(process, 'warning'))[0].message, /needs express-rate-limit 6 or later/)
    }
    if (/^express-rate-limit@[2-5]\./.test(spec)) {
      const app = load('express')().use(rateLimit({ store: new ExpressRateLimitStore(stores[0]) }), sendOk)
      const visitOld = await visitor(() => app)
      return assert.fail(await (await visitOld('/')).text())
    }
    const visit = await visitor((store) => {
      const app = load('express')()
      const limit = (minutes, more) =>
        rateLimit({ max: 2, windowMs: minutes * MINUTE_MS, store: new ExpressRateLimitStore(store), ...more })
      for (const minutes of [10, 20]) app.get(`/${minutes}`, limit(minutes), sendOk)
      app.get('/refunded', limit(30, { skipSuccessfulRequests: true }), sendOk)
      app.get('/blocks', limit(50, { max: 5, store: new ExpressRateLimitStore(store, { blockSize: 4 }) }), sendOk)
      app.get('/close', limit(40, { skipSuccessfulRequests: true }), async (request, response) => {
        for (const client of clients) await (await client).close()
        sendOk(request, response)
      })
      return app
    })
    await checkLimits(visit, { '/10': 10, '/20': 20 })
    await checkBlocks(visit, '/blocks')
    for (let sent = 0; sent < 10; sent++) assert.equal((await visit('/refunded')).status, 200)
    const [[warning]] = await Promise.all([once(process, 'warning'), visit('/close')])
    assert.match(warning.message, /refund.*closed/)
  },
  async '@fastify/session'(plugin) {
    const { FastifySessionStore } = load('balsa/fastify-session')
    for (const rolling of [true, false]) {
      const options = { secret, rolling, cookie: { secure: false, maxAge: 10 * MINUTE_MS }, saveUninitialized: false }
      const visit = await visitor(async (store) => {
        const app = load('fastify')()
        await app.register(load('@fastify/cookie'))
        await app.register(plugin, { ...options, store: new FastifySessionStore(store) })
        return withSessionRoutes(app)
      })
      // From version 10 the plugin ends a session at its stored date, and the key stays longer for slow requests.
      await checkSessions(visit, /@[689]\./.test(spec) ? 10 : 20)
    }
  },
  async 'express-session'(session) {
    const { ExpressSessionStore } = load('balsa/express-session')
    for (const resave of [true, false]) {
      const options = { secret, cookie: { maxAge: 10 * MINUTE_MS }, resave, saveUninitialized: false }
      const create = (store) => withSessionRoutes(load('express')().use(session({ ...options, store: new ExpressSessionStore(store) })))
      await checkSessions(await visitor(create), 10)
    }
  },
  async keyv(library) {
    const Keyv = library.Keyv ?? library
    const [one, other] = stores.map((store) => new Keyv({ store: new (load('balsa/keyv').KeyvBalsa)(store), namespace: 'n' }))
    for (const value of [1, 2, 3]) {
      void one.set('a', value, 10 * MINUTE_MS)
      assert.deepEqual([await one.get('a'), await other.get('a'), await other.has('a')], [value, value, true])
    }
    assert.deepEqual(await minutesLeft('keyv/'), new Set([10]))
    // Keyv 4 offers an iterator only for a fixed list of databases.
    if (spec.startsWith('keyv@4.')) assert.equal(other.iterator, undefined)
    else assert.deepEqual((await other.iterator().next()).value, ['a', 3])
    void one.clear()
    assert.equal(await one.get('a'), undefined)
  },
}

const name = spec.slice(0, spec.lastIndexOf('@'))
await CHECKS[name](load(name))
process.exit(0)

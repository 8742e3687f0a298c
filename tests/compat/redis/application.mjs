/**
 * One application with Socket.IO, sessions and rate limits, on Express and on Fastify. The suite copies this file into its project. Its
 * argument says where the state is kept, and gives the two ports of each instance in this process.
 */
import { createServer } from 'node:http'
import { createRequire } from 'node:module'

const load = createRequire(import.meta.url)
const { valkey, balsa, instances, deadlineMs } = JSON.parse(process.argv[2])
const secret = 's'.repeat(32)
const [WINDOW_MS, MAX_AGE_MS] = [600_000, 3_600_000]

/** connect-redis lacks the `compareAndSet` that @fastify/session requires. */
const COMPARE_AND_SET = `local stored = redis.call('GET', KEYS[1])
if not stored or cjson.decode(stored).__fastifySessionMetadata.generation ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[2], 'PX', ARGV[3])
return 1`

async function withRedis() {
  const client = await load('redis')
    .createClient({ url: `redis://${valkey}` })
    .connect()
  const ioredis = new (load('ioredis'))(valkey)
  // connect-redis exports nothing to `require`, so this names its file.
  const { RedisStore } = load('./node_modules/connect-redis/dist/connect-redis.js')
  const compareAndSet = async (id, generation, session, done) => {
    const isSet = await ioredis.eval(COMPARE_AND_SET, 1, `sess:${id}`, generation, JSON.stringify(session), MAX_AGE_MS)
    done(isSet ? null : Object.assign(new Error('changed'), { code: 'ENOENT' }))
  }
  return {
    socketAdapter: () => load('@socket.io/redis-adapter').createAdapter(ioredis, ioredis.duplicate()),
    expressSessions: (options) => new RedisStore({ client, ...options }),
    msLeft: (id) => client.pTTL(`sess:${id}`),
    expressLimits: (prefix) => new (load('rate-limit-redis').RedisStore)({ prefix, sendCommand: (...args) => client.sendCommand(args) }),
    fastifySessions: () => Object.assign(new RedisStore({ client }), { compareAndSet }),
    fastifyLimits: () => ({ redis: ioredis }),
    close: () => process.exit(0),
  }
}

async function withBalsa() {
  const store = await load('balsa')['endpoints' in balsa ? 'connect' : 'openStore'](balsa)
  return {
    socketAdapter: () => load('balsa/socket-io').createAdapter(store),
    expressSessions: (options) => new (load('balsa/express-session').ExpressSessionStore)(store, options),
    msLeft: async (id) => (await store.getWithTtl(`sessions/${id}`)).remainingMs,
    expressLimits: (prefix, more) => new (load('balsa/express-rate-limit').ExpressRateLimitStore)(store, { prefix, ...more }),
    fastifySessions: () => new (load('balsa/fastify-session').FastifySessionStore)(store),
    fastifyLimits: () => ({ store: load('balsa/fastify-rate-limit').fastifyRateLimitStore(store, { prefix: 'rate-limit/' }) }),
    leader: async () => (await store.status()).leader,
    close: () => store.close(),
  }
}

/** Every other round changes the session in another way. Only a regeneration is awaited. */
const SESSION_ACTIONS = {
  async login(request, round) {
    if (round % 2) await new Promise((resolve) => request.session.regenerate(resolve))
    request.session.user = `user${round}`
  },
  flash({ session }, round) {
    session.news = 'saved'
    if (round % 2) session.save()
  },
  nothing: () => undefined,
  logout: ({ session }, round) => void session.destroy(round % 2 ? () => undefined : undefined),
}

function servePages(app) {
  app.get('/do/:action', async (request, response) => {
    await SESSION_ACTIONS[request.params.action](request, Number(request.query.round))
    return response.redirect(`http://127.0.0.1:${Number(request.query.next)}/page`)
  })
  app.get('/page', ({ session }, response) => {
    const text = `${session.user ?? 'nobody'}: ${session.news ?? 'no news'}`
    delete session.news
    // A request for an icon would run beside the next action. On Valkey, @fastify/session saves in every request.
    response.type('text/html').send(`<link rel="icon" href="data:,">${text}`)
  })
}

/** The minutes that a session has left under `disableTouch`: at first, after a touch, and after a change. */
async function minutesWithoutTouch(backend) {
  const [sessions, minutes] = [backend.expressSessions({ disableTouch: true }), []]
  for (const [at, method] of ['set', 'touch', 'set'].entries()) {
    await sessions[method]('untouched', { cookie: { expires: new Date(Date.now() + (at + 1) * WINDOW_MS) }, at })
    minutes.push(Math.round((await backend.msLeft('untouched')) / 60_000))
  }
  await sessions.destroy('untouched')
  return minutes
}

function expressApp(backend) {
  const app = load('express')()
  const limited = (name, options) =>
    app.get(
      `/${name}`,
      load('express-rate-limit').rateLimit({
        windowMs: WINDOW_MS,
        limit: 3,
        standardHeaders: 'draft-8',
        store: backend.expressLimits(`${name}/`),
        ...options,
      }),
      (request, response) => response.sendStatus(Number(request.query.status ?? 200)),
    )
  limited('limited')
  limited('refunded', { skipSuccessfulRequests: true })
  limited('busy', { limit: 60 })
  if (deadlineMs) limited('lenient', { passOnStoreError: true, store: backend.expressLimits('lenient/', { deadlineMs }) })
  app.get('/leader', async (_, response) => response.json(await backend.leader?.()))
  app.get('/untouched', async (_, response) => response.json(await minutesWithoutTouch(backend)))
  app.use(
    load('express-session')({
      store: backend.expressSessions(),
      secret,
      cookie: { maxAge: MAX_AGE_MS },
      resave: false,
      rolling: true,
      saveUninitialized: false,
    }),
  )
  app.get('/cart', (request, response) => response.json(request.session.cart ?? []))
  app.get('/cart/:item', (request, response) =>
    response.json((request.session.cart = [...(request.session.cart ?? []), request.params.item])),
  )
  app.get('/login', (request, response) => request.session.regenerate(() => response.json((request.session.cart = ['gift']))))
  app.get('/logout', (request, response) => request.session.destroy(() => response.json([])))
  app.get('/sessions', (request, response) =>
    request.sessionStore.all((_, sessions) =>
      response.json(sessions.flatMap(({ cart, __fastifySessionMetadata: other }) => (other ? [] : [cart]))),
    ),
  )
  servePages(app)
  return app
}

async function fastifyApp(backend) {
  const app = load('fastify')()
  await app.register(load('@fastify/rate-limit'), { global: false, max: 3, timeWindow: WINDOW_MS, ...backend.fastifyLimits() })
  await app.register(load('@fastify/cookie'))
  await app.register(load('@fastify/session'), {
    store: backend.fastifySessions(),
    secret,
    cookie: { maxAge: MAX_AGE_MS, secure: false },
    saveUninitialized: false,
  })
  const limits = { limited: {}, busy: { max: 60 }, extended: { continueExceeding: true }, backoff: { exponentialBackoff: true } }
  for (const [name, rateLimit] of Object.entries(limits)) app.get(`/${name}`, { config: { rateLimit } }, () => 'OK')
  const manual = app.createRateLimit({ max: 3 })
  app.get('/refunded', async (request) => {
    const results = [await manual(request), await manual(request, { increment: false })]
    if (request.query.status === undefined) results.push(await manual(request, { refund: true }))
    return results.map(({ remaining, isExceeded }) => [remaining, isExceeded])
  })
  app.get('/cart', (request) => request.session.cart ?? [])
  app.get('/cart/:item', (request) => (request.session.cart = [...(request.session.cart ?? []), request.params.item]))
  app.get('/login', (request) => request.session.regenerate().then(() => (request.session.cart = ['gift'])))
  app.get('/logout', (request) => request.session.destroy().then(() => []))
  servePages(app)
  return app
}

const byText = (a, b) => String(a).localeCompare(String(b))

/** What a client can make its server do. */
const ACTIONS = {
  join: (_, socket, room) => socket.join(room),
  emit: (io, _, ...values) => io.emit('news', ...values),
  others: (_, socket, value) => socket.broadcast.emit('news', value),
  to: (io, _, rooms, except, value) => io.to(rooms).except(except).emit('news', value),
  local: (io, _, value) => io.local.emit('news', value),
  thenDirect: (io, socket) => [io.emit('news', 'to all'), socket.emit('news', 'direct')],
  date: (io) => io.emit('news', { at: new Date(0), missing: undefined }),
  ask: async (io, _, value) => (await io.timeout(20_000).emitWithAck('ask', value)).sort((a, b) => a.name.localeCompare(b.name)),
  async fetch(io, _, rooms) {
    const sockets = await io.in(rooms).fetchSockets()
    return sockets.map(({ id, data, rooms: own }) => [data.name, [...own].filter((room) => room !== id).sort(byText)]).sort(byText)
  },
  socketsJoin: (io, _, from, room) => io.in(from).socketsJoin(room),
  socketsLeave: (io, _, from, room) => io.in(from).socketsLeave(room),
  servers: async (io, _, value) => (await io.serverSideEmitWithAck('ping', value)).sort(byText),
  disconnect: (io, _, room) => [io.to(room).emit('news', 'bye'), io.in(room).disconnectSockets()],
}

function serveSockets(server, backend, name) {
  const io = new (load('socket.io').Server)(server, { adapter: backend.socketAdapter() })
  for (const namespace of [io.of('/'), io.of('/other')]) {
    namespace.on('ping', (value, reply) => reply(`${name} got ${value}`))
    namespace.on('connection', (socket) => {
      socket.data.name = socket.handshake.auth.name
      socket.on('do', async (action, args, reply) =>
        reply(await Promise.resolve(ACTIONS[action](namespace, socket, ...args)).catch(String)),
      )
    })
  }
  return io
}

const backend = await (valkey === undefined ? withBalsa() : withRedis())
const servers = []
for (const { name, ports } of instances) {
  const [server, fastify] = [createServer(expressApp(backend)), await fastifyApp(backend)]
  servers.push(serveSockets(server, backend, name), fastify)
  await Promise.all([
    new Promise((resolve) => server.listen(ports[0], '127.0.0.1', resolve)),
    fastify.listen({ host: '127.0.0.1', port: ports[1] }),
  ])
}
process.once('SIGINT', () => void Promise.all(servers.map((server) => server.close())).then(backend.close))
console.log('ready')

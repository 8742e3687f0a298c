/**
 * One instance of the application of bench/web.ts. Each page has a rate limit, a session and a cached read, and Socket.IO has rooms.
 * Its argument describes its backend. It responds to each message with its member's last log index, and its memory.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import type { Request, Response } from 'express'
import type { Socket } from 'socket.io'
import { HOST } from '../../tests/support/ports.mjs'
import { untilDurable } from './valkey.ts'

interface BalsaBackend {
  kind: 'balsa'
  /** The built checkout. */
  from: string
  options: object
  blockSize?: number
  hasMirror?: boolean
}

interface ValkeyBackend {
  kind: 'valkey'
  endpoint: string
  isDurable: boolean
}

export interface WebApp {
  backend: BalsaBackend | ValkeyBackend
  /** Where the frameworks and the Redis packages resolve. */
  libraries: string
  port: number
}

interface Parts {
  sessions: unknown
  limits: (prefix: string, mayUseBlocks: boolean) => unknown
  adapter: unknown
  get: (key: string) => unknown
  set: (key: string, value: unknown) => Promise<unknown>
  lastIndex: () => Promise<number | null>
}

type Visit = Request<{ id: string }> & { session: { user?: string; cart?: string[] } }

const HOUR_MS = 3_600_000
const TEXT = 'x'.repeat(200)

const { backend, libraries, port }: WebApp = JSON.parse(process.argv[2] ?? '{}')
const load = createRequire(join(libraries, 'package.json'))
process.on('disconnect', () => process.exit())

async function balsaParts({ from, options, blockSize, hasMirror }: BalsaBackend): Promise<Parts> {
  const balsa = createRequire(join(from, 'package.json'))
  const store = await balsa('balsa').openStore(options)
  const cache = store.namespace('cache/').json()
  const reader = hasMirror ? await cache.mirror({ prefix: '' }) : cache
  const { ExpressRateLimitStore } = balsa('balsa/express-rate-limit')
  return {
    sessions: new (balsa('balsa/express-session').ExpressSessionStore)(store),
    limits: (prefix, mayUseBlocks) => new ExpressRateLimitStore(store, mayUseBlocks && blockSize ? { prefix, blockSize } : { prefix }),
    adapter: balsa('balsa/socket-io').createAdapter(store),
    get: (key) => reader.get(key),
    set: (key, value) => cache.put(key, value, { ttlMs: HOUR_MS }),
    lastIndex: async () => Number(/^balsa_log_last_index\S* (.*)/m.exec(await store.metrics())?.[1]),
  }
}

/**
 * Returns a function that waits until the connection's writes are on the disks of the primary and of a replica. The writes that end during
 * one wait share the next.
 */
function barrierOf(connection: { sendCommand(command: string[]): Promise<number[]> }) {
  let current: Promise<void> | undefined
  let next: Promise<void> | undefined
  return () =>
    (next ??= Promise.all([current, setImmediate()]).then(() => {
      next = undefined
      return (current = untilDurable((command) => connection.sendCommand(command)))
    }))
}

async function valkeyParts({ endpoint, isDurable }: ValkeyBackend): Promise<Parts> {
  // Ignore connection errors: the client reconnects until the server listens, and a later failure rejects a call.
  const connect = () =>
    load('redis')
      .createClient({ url: `redis://${endpoint}` })
      .on('error', () => undefined)
      .connect()
  const writer = await connect()
  // WAITAOF blocks its connection, so reads have their own.
  const reader = isDurable ? await connect() : writer
  while (((await writer.info('replication')).match(/state=online/g)?.length ?? 0) < (isDurable ? 2 : 0)) await sleep(100)
  const synced = barrierOf(writer)
  const durably =
    (command: string) =>
    async (...given: unknown[]) => {
      const result = await writer[command](...given)
      await synced()
      return result
    }
  const client = isDurable
    ? { get: reader.get.bind(reader), ...Object.fromEntries(['set', 'expire', 'del', 'sendCommand'].map((name) => [name, durably(name)])) }
    : writer
  const sendCommand = (...command: string[]) => client.sendCommand(command)
  return {
    // connect-redis exports nothing to `require`, so this names its file.
    sessions: new (load('./node_modules/connect-redis/dist/connect-redis.js').RedisStore)({ client }),
    limits: (prefix) => new (load('rate-limit-redis').RedisStore)({ prefix, sendCommand }),
    adapter: load('@socket.io/redis-adapter').createAdapter(await connect(), await connect()),
    get: async (key) => JSON.parse(await client.get(`cache/${key}`)) ?? undefined,
    set: (key, value) => client.set(`cache/${key}`, JSON.stringify(value), { expiration: { type: 'PX', value: HOUR_MS } }),
    lastIndex: async () => null,
  }
}

const parts = await (backend.kind === 'balsa' ? balsaParts(backend) : valkeyParts(backend))

function limiter(limit: number, store: unknown) {
  const keyGenerator = (request: Request) => request.get('x-user')
  return load('express-rate-limit').rateLimit({ windowMs: 900_000, limit, keyGenerator, store })
}

function logIn({ session, headers }: Visit, response: Response) {
  Object.assign(session, { user: headers['x-user'], profile: TEXT })
  response.json({ user: session.user })
}

async function showProduct({ params: { id }, query, session }: Visit, response: Response) {
  let product = await parts.get(id)
  if (product === undefined) {
    product = { id, description: TEXT.repeat(5) }
    await parts.set(id, product)
  }
  if (query['add']) session.cart = [...(session.cart ?? []).slice(-4), id]
  response.json({ user: session.user, product })
}

const app = load('express')()
const sessionOptions = { secret: 's'.repeat(32), resave: false, saveUninitialized: false, cookie: { maxAge: 24 * HOUR_MS } }
app.get('/password', limiter(10, parts.limits('passwords/', false)), (_: Request, response: Response) => response.json({}))
// No user reaches this limit, however long the benchmark runs.
app.use(limiter(1_000_000, parts.limits('requests/', true)))
app.use(load('express-session')({ ...sessionOptions, store: parts.sessions }))
app.get('/login', logIn)
app.get('/product/:id', showProduct)

// Connections stay open while the other sides are measured.
const server = createServer({ keepAliveTimeout: 0 }, app)
const io = new (load('socket.io').Server)(server, { adapter: parts.adapter, pingInterval: HOUR_MS })
io.on('connection', (socket: Socket) => {
  const room = String(socket.handshake.query['room'])
  void socket.join(room)
  socket.on('say', (message: unknown) => io.to(room).emit('said', message))
})
await once(server.listen(port, HOST), 'listening')
process.on('message', () => void parts.lastIndex().then((lastIndex) => process.send?.({ lastIndex, rss: process.memoryUsage.rss() })))
process.send?.({ lastIndex: null })

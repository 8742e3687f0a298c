/** The two sides of a comparison: the adapters on `testStore`, and the Redis packages on Valkey. On both, time moves only with `pass`. */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { root } from '../../../../scripts/processes.mjs'
import { succeed } from '../../checks.mjs'
import { iterations, StoreCalls } from './http.mjs'

/** @fastify/session 11.1 is the last that takes connect-redis as it is. The other libraries are those of the checkout. */
const PACKAGES = ['redis@6.4.0', 'ioredis@6.2.0', 'connect-redis@11.0.0', 'rate-limit-redis@6.0.2', '@fastify/session@11.1.1']
/** Every call to Balsa takes this many event-loop iterations, so that a handler's next steps find its write pending. */
const LATENCY_ITERATIONS = 8
const FASTIFY_GRACE_MS = 600_000
const REAL_TIMERS = { setTimeout, clearTimeout }
const PASS_TIME = `for _, key in ipairs(redis.call('KEYS', '*')) do redis.call('PEXPIRE', key, redis.call('PTTL', key) - ARGV[1]) end`
const SET_IF_GENERATION = `local stored = redis.call('GET', KEYS[1])
if tonumber(ARGV[3]) <= 0 or not stored or cjson.decode(stored).__fastifySessionMetadata.generation ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[2])
return redis.call('EXPIRE', KEYS[1], ARGV[3])`
const SET_KEEPING_TTL = `if redis.call('SET', KEYS[1], ARGV[1], 'XX', 'KEEPTTL') then return 1 end
redis.call('SET', KEYS[1], ARGV[1])
return redis.call('EXPIRE', KEYS[1], ARGV[2])`

/** Installs PACKAGES once, and returns a `require` for them. */
export async function installPackages() {
  const cwd = join(root, 'node_modules/.cache/redis-packages')
  const installed = join(cwd, encodeURIComponent(PACKAGES.join('_')))
  if (!existsSync(installed)) {
    mkdirSync(cwd, { recursive: true })
    writeFileSync(join(cwd, 'package.json'), '{ "private": true }')
    await succeed(['npm', 'install', '--prefix', cwd, '--no-audit', '--no-fund', '--ignore-scripts', '--legacy-peer-deps', ...PACKAGES])
    writeFileSync(installed, '')
  }
  return createRequire(join(cwd, 'package.json'))
}

/** Replaces `setTimeout` and `clearTimeout`. Returns the timers that are set. */
function holdTimers() {
  const timers = new Set()
  globalThis.clearTimeout = (timer) => {
if (!(timers.delete(timer))) REAL_TIMERS.clearTimeout(timer);
}
  globalThis.setTimeout = (run, ms) => {
    const timer = { run, dueMs: performance.now() + Math.ceil(ms), unref: () => timer }
    timers.add(timer)
    return timer
  }
  return timers
}

/** Runs `work` on a side, while this process's clocks stand still. The adapters' timers run during `pass`. */
export async function inVirtualTime(side, work) {
  const [dateNow, startMs] = [Date.now, Math.ceil(performance.now())]
  let passedMs = 0
  Date.now = () => Date.UTC(2100, 0) + passedMs
  performance.now = () => startMs + passedMs
  const timers = side.hasTimers ? holdTimers() : new Set()
  const passUntil = (endMs) => {
    const ms = endMs - performance.now()
    passedMs += ms
    return side.pass(ms)
  }
  const pass = async (ms) => {
    const endMs = performance.now() + ms
    for (;;) {
      const [next] = [...timers].filter(({ dueMs }) => dueMs <= endMs).sort((one, other) => one.dueMs - other.dueMs)
      if (next === undefined) return passUntil(endMs)
      await passUntil(next.dueMs)
      if (timers.delete(next)) next.run()
      await side.settle()
    }
  }
  try {
    return await work({ ...side, pass })
  } finally {
    Date.now = dateNow
    delete performance.now
    Object.assign(globalThis, REAL_TIMERS)
    await side.close()
  }
}

/** `loadBalsa` returns an entry point of the build under test, by a name such as `index`. */
export async function balsaSide(loadBalsa) {
  const store = await loadBalsa('index').testStore()
  const names = ['get', 'getWithTtl', 'leaseInfo', 'put', 'delete', 'touch', 'increment', 'transaction']
  for (const name of names) {
    const call = store[name].bind(store)
    store[name] = (...given) => iterations(LATENCY_ITERATIONS).then(() => call(...given))
  }
  const calls = new StoreCalls()
  calls.watch(store, names)
  return {
    hasTimers: true,
    settle: () => calls.ended(),
    expressSessions: (options) => new (loadBalsa('express-session').ExpressSessionStore)(store, options),
    fastifySessions: (options) => new (loadBalsa('fastify-session').FastifySessionStore)(store, options),
    expressLimits: (blockSize) => new (loadBalsa('express-rate-limit').ExpressRateLimitStore)(store, { blockSize, prefix: 'limits/' }),
    fastifyLimits: (blockSize) => ({
      store: loadBalsa('fastify-rate-limit').fastifyRateLimitStore(store, { blockSize, prefix: 'limits/' }),
    }),
    // DIFFERENCES.slowRequest.
    sessionLeftMs: async (id, hasGrace) => (await store.getWithTtl(`sessions/${id}`)).remainingMs - (hasGrace ? FASTIFY_GRACE_MS : 0),
    pass: (ms) => store.advance(ms),
    close: () => store.close(),
  }
}

/**
 * Applies DIFFERENCES.saveAlone: connect-redis goes back to the date that was read, and deletes the session if that has passed. Also applies
 * DIFFERENCES.outlasted: it does the same with the date of a request that has ended long ago, although later ones have renewed the session.
 */
function keepingExpiry(sessions) {
  const [set, createSession, readDates] = [sessions.set.bind(sessions), sessions.createSession.bind(sessions), new WeakSet()]
  return Object.assign(sessions, {
    createSession(request, stored) {
      const session = createSession(request, stored)
      if (session.cookie.expires) readDates.add(session.cookie.expires)
      return session
    },
    set(id, session, done) {
      const isOutlasted = session.req !== undefined && sessions.getTTL(session) <= 0
      if (!readDates.has(session.cookie.expires) && !isOutlasted) return set(id, session, done)
      const values = [JSON.stringify(session), String(sessions.getTTL(session))]
      return sessions.client.sendCommand(['EVAL', SET_KEEPING_TTL, '1', `sess:${id}`, ...values]).then(() => done(null), done)
    },
  })
}

const dataOf = (session) => JSON.parse(JSON.stringify(session), (name, value) => (/^(original)?expires$/i.test(name) ? undefined : value))

/**
 * Applies DIFFERENCES.staysEnded: a session that was read or stored before is stored only while its key exists. The save of a
 * change fails otherwise, unless the session was destroyed while it was stored. Also applies DIFFERENCES.keptTooLong.
 */
function stayingEnded(sessions, { destroyedIds, refusals }) {
  const destroy = sessions.destroy.bind(sessions)
  const [get, set, storedAs] = [sessions.get.bind(sessions), sessions.set.bind(sessions), new WeakMap()]
  // The libraries copy this property into their session. JSON leaves it out.
  const marked = (session, id) => session && Object.assign(session, { readAs: { id, data: dataOf(session), toJSON: () => undefined } })
  return Object.assign(sessions, {
    get: (id, done) => (done ? get(id, (error, session) => done(error, marked(session, id))) : get(id)),
    destroy(id, done) {
      void sessions.client.exists(`sess:${id}`).then((count) => count === 1 && destroyedIds.add(id))
      return destroy(id, done)
    },
    set(id, session, done) {
      const before = storedAs.get(session) ?? session.readAs
      const hasBeenStored = before?.id === id || (destroyedIds.has(id) && session.isPersisted?.() !== false)
      const isUnchanged = isDeepStrictEqual(before?.data, dataOf(session))
      storedAs.set(session, { id, data: dataOf(session) })
      if (!hasBeenStored || done === undefined) return set(id, session, done)
      const refuse = () => {
        if (destroyedIds.has(id) || isUnchanged) return done(null)
        storedAs.set(session, { id })
        refusals.push(id)
        return done(new Error('the session has ended'))
      }
      if (session.req === undefined && sessions.getTTL(session) <= 0) return sessions.client.ping().then(refuse)
      // Write at once, because the session may change later. Take the write back if the key was missing.
      const checked = [sessions.client.exists(`sess:${id}`), new Promise((resolve) => set(id, session, resolve))]
      return Promise.all(checked).then(([count, error]) => (count === 1 ? done(error) : destroy(id, refuse)))
    },
  })
}

/** Adds the method that @fastify/session requires from 11.2, with DIFFERENCES.keptTooLong. */
function withCompareAndSet(sessions) {
  sessions.compareAndSet = async (id, generation, session, done) => {
    const values = [generation, JSON.stringify(session), String(sessions.getTTL(session))]
    const isSet = await sessions.client.sendCommand(['EVAL', SET_IF_GENERATION, '1', `sess:${id}`, ...values])
    done(isSet ? null : Object.assign(new Error('changed'), { code: 'ENOENT' }))
  }
  return sessions
}

/** Empties the Valkey at `endpoint`. */
export async function redisSide(load, endpoint) {
  // ioredis reconnects until the server listens, and a later failure rejects a call.
  const ioredis = new (load('ioredis'))(endpoint).on('error', () => undefined)
  await ioredis.flushall()
  const client = load('redis').createClient({ url: `redis://${endpoint}` })
  await client.connect()
  // connect-redis exports nothing to `require`, so this names its file.
  const { RedisStore } = load('./node_modules/connect-redis/dist/connect-redis.js')
  const ended = { destroyedIds: new Set(), refusals: [] }
  return {
    isQuick: true,
    refusals: ended.refusals,
    expressSessions: ({ disableTouch }) => stayingEnded(keepingExpiry(new RedisStore({ client, disableTouch })), ended),
    fastifySessions: () => withCompareAndSet(stayingEnded(new RedisStore({ client }), ended)),
    expressLimits: () => new (load('rate-limit-redis').RedisStore)({ sendCommand: (...command) => client.sendCommand(command) }),
    fastifyLimits: () => ({ redis: ioredis }),
    sessionLeftMs: (id) => client.pTTL(`sess:${id}`),
    pass: (ms) => client.sendCommand(['EVAL', PASS_TIME, '0', String(ms)]),
    close: () => Promise.all([client.close(), ioredis.quit()]),
  }
}

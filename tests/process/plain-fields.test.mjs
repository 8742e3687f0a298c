/** Tests that the bundler gives plain fields to internal classes, and to no object that an application can reach. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { connect, openStore, Replica, replicate, testStore } from 'balsa'
import { ExpressRateLimitStore } from 'balsa/express-rate-limit'
import { ExpressSessionStore } from 'balsa/express-session'
import { FastifySessionStore } from 'balsa/fastify-session'
import { KeyvBalsa } from 'balsa/keyv'
import { withPlainFields } from '../../scripts/bundle/plain-fields.ts'
import { root } from '../../scripts/processes.mjs'
import { appDirectory } from './apps.mjs'

const LIMIT = { timeout: 120_000 }
const SECRET = 'a secret that no log may ever show'
const BUNDLE = join(root, 'packages/balsa/dist/bundle')

const evaluate = (code) => import(`data:text/javascript,${encodeURIComponent(withPlainFields(code, (name) => name !== 'Shown'))}`)

test('a subclass and its ancestors keep separate members of one name', async () => {
  const { value } = await evaluate(`
    class A { #x = 'a'; #name() { return this.#x } get a() { return this.#name() } }
    class B extends A { #x = 'b'; #name() { return this.#x } get b() { return this.#name() } }
    class C extends B { #x = 'c'; x = 'public'; get c() { return this?.#x } }
    export const value = new C()`)
  assert.deepEqual({ a: value.a, b: value.b, c: value.c, x: value.x }, { a: 'a', b: 'b', c: 'c', x: 'public' })
  assert.deepEqual(Object.keys(value), ['$x', '$x$B', '$x$C', 'x'])
})

test('a nested class reaches the members of the class around it', async () => {
  const { value } = await evaluate(`
    class Shown {
      #outer = 1
      sum() { return new (class Inner { #inner = 2; add(other) { return this.#inner + other.#outer } })().add(this) }
    }
    export const value = new Shown()`)
  assert.deepEqual({ sum: value.sum(), keys: Object.keys(value) }, { sum: 3, keys: [] })
})

test('errors, and classes that test for a private name, stay private', async () => {
  const { error, Brand } = await evaluate(`
    export const error = new (class Failure extends Error { #detail = 1 })()
    export class Brand { #mark; static has(object) { return #mark in object } }`)
  assert.deepEqual(Object.keys(error), [])
  assert.deepEqual({ own: Brand.has(new Brand()), lookalike: Brand.has({ $mark: 1 }) }, { own: true, lookalike: false })
})

test('the server, the thread and the library have plain fields', () => {
  for (const stem of ['balsad.js', 'worker-source-', 'connect-kv-', 'replica-raft-', 'store-machine-']) {
    const file = readdirSync(BUNDLE).find((name) => name.startsWith(stem))
    assert.ok(readFileSync(join(BUNDLE, file), 'utf8').includes('this.$'), file)
  }
})

/** Lists the paths of the plain members that properties, getters and prototypes lead to. */
function plainMembersOf(value, path, seen = new Set()) {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value) || seen.has(value)) return []
  seen.add(value)
  const names = new Set()
  for (let holder = value; holder !== null && holder !== Object.prototype; holder = Object.getPrototypeOf(holder))
    for (const name of Reflect.ownKeys(holder)) names.add(name)
  const elements = value instanceof Map || value instanceof Set ? plainMembersOf([...value], path, seen) : []
  const below = (name) => {
    const at = `${path}.${String(name)}`
    return String(name).startsWith('$') ? [at] : plainMembersOf(valueOf(value, name), at, seen)
  }
  return [...elements, ...[...names].flatMap(below)]
}

function valueOf(object, name) {
  try {
    return object[name]
  } catch (error) {
    return error
  }
}

/** @param {Record<string, unknown>} objects */
function assertOpaque(objects) {
  assert.deepEqual(plainMembersOf(objects, ''), [])
  assert.ok(!inspect(objects, { depth: Infinity, showHidden: true }).includes(SECRET), 'the secret is visible')
}

/** Collects what a store hands out. */
async function objectsOf(store) {
  const [queue, election, channel] = [store.queue('jobs'), store.election('leader'), store.channel('news')]
  const [watch, started] = [store.watch('key'), await store.startWatch('key')]
  const iterators = { watching: watch[Symbol.asyncIterator](), listing: store.entries({ prefix: '' })[Symbol.asyncIterator]() }
  const written = await store.put('key', '1')
  const mirror = await store.mirror({ prefix: '' })
  let onJob
  const job = new Promise((resolve) => (onJob = resolve))
  const updating = []
  await store.update('key', (...given) => String(updating.push(given)))
  return {
    store,
    namespace: store.namespace('part/'),
    json: store.json(),
    views: { queue, election, channel, watch, started, ...iterators, mirror, parsed: mirror.json() },
    results: { written, updating, entry: await store.get('key'), event: await started.next(), status: await store.status() },
    worker: queue.work(onJob),
    added: await queue.add(1),
    job: await job,
    schedule: store.cron('yearly', '0 0 1 1 *', () => undefined),
    subscription: await channel.subscribe(),
    lock: await store.lock('lock'),
    lease: await store.lease(10_000),
    leadership: await election.campaign('me'),
    pending: store.get('key'),
    errors: await Promise.allSettled([store.put('', '1'), store.get('key', { signal: AbortSignal.abort() })]),
    adapters: [ExpressSessionStore, FastifySessionStore, ExpressRateLimitStore, KeyvBalsa].map((Adapter) => new Adapter(store)),
  }
}

const asMember = ({ directory, members }) => ({ dataDir: join(directory, 'a'), id: 'a', members: { a: members.a }, secret: SECRET })

const STORES = {
  'a test store': () => testStore(),
  'a single node': ({ directory }) => openStore({ dataDir: join(directory, 'a') }),
  'a shared store': ({ directory }) => openStore({ dataDir: join(directory, 'a'), shared: true }),
  'a member': (app) => openStore(asMember(app)),
  async 'a client'(app, keep) {
    keep(await openStore(asMember(app)))
    return connect({ members: { a: app.members.a }, secret: SECRET })
  },
}

/** Runs `use` with a directory, and closes what it keeps. */
const withApp = (use) => async (context) => {
  const kept = []
  try {
    await use(await appDirectory(context), (each) => kept.unshift(each) && each)
  } finally {
    for (const each of kept) await each.close()
  }
}

for (const [name, open] of Object.entries(STORES))
  test(
    `${name} shows no private member`,
    LIMIT,
    withApp(async (app, keep) => assertOpaque(await objectsOf(keep(await open(app, keep))))),
  )

test(
  'a replica shows no private member',
  LIMIT,
  withApp(async (app, keep) => {
    const applied = []
    const apply = (commands) => applied.push(commands) && commands.map(() => null)
    const stateMachine = { apply, query: () => null, snapshot: () => [], restore: async () => undefined }
    const replica = keep(await Replica.open({ ...asMember(app), stateMachine }))
    await replica.waitFor('caught-up')
    const result = await replica.propose(Uint8Array.of(1))
    assertOpaque({ replica, applied, result, status: replica.status(), events: replica.events()[Symbol.asyncIterator]() })
  }),
)

test(
  'a replicated object shows no private member',
  LIMIT,
  withApp(async (app, keep) => {
    const commands = { add: (state, item) => state.items.push(item) && assertOpaque({ state }) }
    const replicated = keep(await replicate({ ...asMember(app), version: 1, initial: { items: [] }, commands }))
    await replicated.commands.add({ name: 'first' })
    assertOpaque({ replicated, state: await replicated.read((state) => state), status: replicated.status() })
  }),
)

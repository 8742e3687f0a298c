// @ts-check
/** Runs the recipes' code with the real frameworks. This test installs them, so that installing Balsa from git does not fetch them. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { succeed } from '../compat/checks.mjs'
import { until } from '../support/local-cluster.mjs'
import { root } from '../../scripts/processes.mjs'
import { codeOf } from './blocks.mjs'
import { evaluate } from './evaluate.mjs'
import { install } from './terminal.mjs'

const FRAMEWORKS = ['express@5.3.0', '@nestjs/common@12.9.0', '@nestjs/core@12.9.0']
const project = mkdtempSync(join(tmpdir(), 'balsa-recipes-'))
const load = createRequire(join(project, 'app.js'))
before(async () => {
  await install(project, ['--ignore-scripts', ...FRAMEWORKS])
  for (const name of ['balsa', 'fastify']) symlinkSync(join(root, 'node_modules', name), join(project, 'node_modules', name))
})
after(() => rmSync(project, { recursive: true, force: true }))

const eventually = (/** @type {() => unknown} */ probe) => until(probe, { what: String(probe) })

/** @param {import('node:test').TestContext} t */
async function application(t) {
  const store = await load('balsa').openStore({ dataDir: mkdtempSync(join(project, 'data-')) })
  t.after(() => store.close())
  const [stop, express] = [new AbortController(), load('express')]
  const app = express()
  const run = (/** @type {string} */ code, scope = {}) =>
    evaluate(code, { store, stop, express, app, sleep, randomUUID, ...scope }, project)
  return { store, stop, app, run }
}

test('the leader recipe leads, and stops when it is aborted', async (t) => {
  const { stop, run } = await application(t)
  const { logged } = await run(codeOf('docs/recipes/leader.md#plain-nodejs', 'js'), { name: 'a', sendOneMail: () => stop.abort() })
  assert.match(logged.join(), /^I lead, with token \d+,I stop$/)
})

test('the config and presence recipes follow changes', async (t) => {
  const { store, run } = await application(t)
  const [used, lists] = [new Set(), new Set()]
  await store.put('config/limits', '1')
  await run(codeOf('docs/recipes/mirrors.md#live-configuration', 'js'), { validate: Number, use: used.add.bind(used) })
  const show = (/** @type {string[]} */ names) => lists.add(names.join())
  await run(codeOf('docs/recipes/mirrors.md#a-presence-list', 'js'), { name: 'ann', show })
  await Promise.all([store.put('config/limits', '2'), store.delete('presence/ann'), store.put('presence/bob', '')])
  assert.deepEqual(
    [[...used], [...lists]],
    [
      [1, 2],
      ['ann', '', 'bob'],
    ],
  )
})

test('the cache recipe loads an entry once for all instances, and falls back to the source', async (t) => {
  const { store, run } = await application(t)
  const rows = new Map([['tea', { price: 3 }]])
  const database = { loadProduct: t.mock.fn((/** @type {string} */ id) => rows.get(id)), saveProduct: rows.set.bind(rows) }
  const start = () => run(`${codeOf('docs/recipes/mirrors.md#a-cache', 'js')}\nexport { mirror }`, { database })
  const [one, other] = [await start(), await start()]
  const both = (/** @type {any} */ { getProduct }) => Promise.all([getProduct('tea'), getProduct('none')])
  assert.deepEqual(await both(one), [{ price: 3 }, null])
  await eventually(() => other.mirror.size === 2)
  assert.deepEqual([await both(other), database.loadProduct.mock.callCount()], [[{ price: 3 }, null], 2])
  assert.ok((await store.getWithTtl('cache/products/tea')).remainingMs <= 60_000)

  await other.setProduct('tea', { price: 4 })
  assert.deepEqual(await other.getProduct('tea'), { price: 4 })

  rows.set('tea', { price: 5 })
  t.mock.method(one.mirror, 'get', () => assert.fail(Object.assign(new Error('behind'), { code: 'TOO_STALE' })))
  await store.close()
  assert.deepEqual(await one.getProduct('tea'), { price: 5 })
  await eventually(() => one.logged.includes('not cached: STOPPED'))
})

test('the Express routes serve config, leader-only requests and presence', async (t) => {
  const { store, app, run } = await application(t)
  const [lead, lease] = [await store.election('mailer').campaign('a'), await store.lease(60_000)]
  const config = await store.namespace('config/').json().mirror()
  await store.put('config/limits', '{"rps":5}')
  await run(codeOf('docs/recipes/mirrors.md#configuration-in-a-web-server', 'js'), { config })
  await run(codeOf('docs/recipes/leader.md#express-and-fastify', 'js', 2), { lead })
  await run(codeOf('docs/recipes/mirrors.md#connected-users', 'js'), { lease })
  await run("app.request.user = { id: 'ann' }; app.post('/limits', (request, response) => response.json(request.limits))")
  const server = app.listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const url = `http://127.0.0.1:${server.address().port}`
  const post = (/** @type {string} */ path) =>
    fetch(url + path, { method: 'POST', body: '{"id":7}', headers: { 'content-type': 'application/json' } })

  assert.deepEqual(await (await post('/limits')).json(), { rps: 5 })
  assert.equal((await post('/mails')).status, 202)
  assert.equal((await store.get('mails/7')).text(), '{"id":7}')
  await lead.resign()
  assert.deepEqual(await (await post('/mails')).json(), { leader: null })

  const tab = new AbortController()
  const closed = assert.rejects(fetch(`${url}/events`, { signal: tab.signal }))
  await eventually(async () => (await store.range({ prefix: 'presence/ann/' })).count === 1)
  tab.abort()
  await closed
  await eventually(async () => (await store.range({ prefix: 'presence/' })).count === 0)
})

for (const [name, code] of Object.entries({
  Express: codeOf('docs/recipes/leader.md#express-and-fastify', 'js', 0).replace('3000', "0, '127.0.0.1'"),
  Fastify: codeOf('docs/recipes/leader.md#express-and-fastify', 'js', 1),
})) {
  test(`${name} lets the leader finish before it closes the store`, { timeout: 60_000 }, async (t) => {
    const { store, run } = await application(t)
    const [process, fastify] = [new EventEmitter(), load('fastify')()]
    const body = t.mock.fn((/** @type {any} */ { signal }) => once(signal, 'abort').then(() => store.increment('finished')))
    await run(code, { process, fastify, body })
    await eventually(() => body.mock.callCount() === 1)
    process.emit('SIGTERM')
    await fastify.close()
    assert.deepEqual([await body.mock.calls[0]?.result, await store.stopped], [1, null])
  })
}

test('NestJS admits requests only on the leader', async (t) => {
  const { store, run } = await application(t)
  const other = await store.election('mailer').campaign('other')
  const { Leadership, LeaderOnly } = await run(codeOf('docs/recipes/leader.md', 'ts'))
  const module = { module: function App() {}, providers: [Leadership, LeaderOnly, { provide: 'STORE', useFactory: () => store }] }
  const nest = await load('@nestjs/core').NestFactory.createApplicationContext(module, { logger: false, abortOnError: false })
  try {
    assert.throws(() => nest.get(LeaderOnly).canActivate(), { status: 503 })
    await other.resign()
    await eventually(() => nest.get(Leadership).lead !== null)
    assert.equal(nest.get(LeaderOnly).canActivate(), true)
  } finally {
    await nest.close()
  }
  assert.equal(await store.election('mailer').leader(), null)
})

test('the SQL statement rejects an older fencing token', async () => {
  const program = `import sqlite3, sys
db = sqlite3.connect(':memory:')
db.execute('CREATE TABLE mailer AS SELECT 0 AS token')
print([db.execute(sys.argv[1], {'1': token}).rowcount for token in (5, 5, 4, 6)])`
  assert.equal(await succeed(['python3', '-c', program, codeOf('docs/recipes/leader.md', 'sql')]), '[1, 1, 0, 1]\n')
})

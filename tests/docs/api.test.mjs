// @ts-check
/** Runs the examples of the API pages, and every example in an API comment. */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { succeed } from '../compat/checks.mjs'
import { until } from '../support/local-cluster.mjs'
import { root } from '../../scripts/processes.mjs'
import { apiExamplesOf, codeOf } from './blocks.mjs'
import { evaluate } from './evaluate.mjs'
import { localAddresses } from './terminal.mjs'

// The examples take the cluster's secret from the environment.
process.env['BALSA_SECRET'] = 's'.repeat(32)

const balsa = await evaluate(`export * from 'balsa'
  export { parseConfig } from 'balsa/server'
  export { MaintenanceService } from 'balsa/proto/etcdserverpb'`)
const { Counter } = await evaluate(`export ${/^class Counter.*?^}/ms.exec(codeOf('docs/testing.md#a-state-machine', 'ts'))?.[0]}`)
const directory = mkdtempSync(join(tmpdir(), 'balsa-api-'))
const newDirectory = () => mkdtempSync(join(directory, 'data-'))
after(() => rmSync(directory, { recursive: true, force: true }))

/**
 * Returns Balsa's exports, set up to use free ports. Whatever they open is closed when the test ends.
 * @param {import('node:test').TestContext} t
 */
async function library(t) {
  const local = await localAddresses()
  /** @type {any[]} */
  const opened = []
  t.after(async () => {
    for (const one of opened) await (one.close ?? one.stop).call(one)
  })
  const tracked = (/** @type {Function} */ open) => async (/** @type {object} */ options) => {
    opened.unshift(await open(options))
    return opened[0]
  }
  const urls = local('--listen-client-urls=http://127.0.0.1:2379 --listen-peer-urls=http://127.0.0.1:2380').split(' ')
  const api = {
    ...balsa,
    openStore: tracked(balsa.openStore),
    connect: tracked(balsa.connect),
    replicate: tracked(balsa.replicate),
    Replica: { open: tracked(balsa.Replica.open) },
    Member: { start: tracked(balsa.Member.start.bind(balsa.Member)) },
    parseConfig: (/** @type {string[]} */ flags, /** @type {object} */ env) => balsa.parseConfig([...flags, ...urls], env),
  }
  const place = () => ({ dataDir: newDirectory(), id: 'a', members: { a: local('127.0.0.1:7101') } })
  /** Starts a member, and connects to it. @param {string} [protocol] */
  const remote = async (protocol = 'balsa') => {
    await api.openStore({ ...place(), clientAddress: local('127.0.0.1:2379'), worker: false })
    return api.connect({ endpoints: [local('127.0.0.1:2379')], protocol })
  }
  /** Opens these instances of a cluster of three. @param {string[]} ids */
  const instances = (...ids) => {
    const members = { a: local('host1:7001'), b: local('host2:7001'), c: local('host3:7001') }
    const clientAddress = (/** @type {string} */ id) => local(`host${' abc'.indexOf(id)}:2379`)
    return Promise.all(
      ids.map((id) => api.openStore({ dataDir: newDirectory(), id, members, clientAddress: clientAddress(id), worker: false })),
    )
  }
  return { api, local, place, remote, instances }
}

for (const kind of ['embedded', 'balsa', 'etcd']) {
  test(`runs the examples of store.md and of Keyv: ${kind}`, async (t) => {
    const { api, remote } = await library(t)
    const store = await (kind === 'embedded' ? api.openStore({ dataDir: newDirectory() }) : remote(kind))
    await evaluate(codeOf('docs/store.md', 'js'), { store, equal: assert.deepEqual })
    assert.deepEqual((await evaluate(codeOf('docs/adapters.md#keyv', 'js'), { store })).logged, [{ admin: true }])
  })
}

test('runs the examples of socket-io.md', async (t) => {
  const { api } = await library(t)
  const store = await api.openStore({ dataDir: newDirectory() })
  const scope = { store, httpServer: createServer(), process: new EventEmitter() }
  const { io } = await evaluate(`${codeOf('docs/socket-io.md', 'js')}\nexport { io }`, scope)
  assert.deepEqual(await io.fetchSockets(), [])
  assert.equal((await store.range({ prefix: 'socket.io/instances/' })).count, 1)
  scope.process.emit('SIGTERM')
  assert.equal(await store.stopped, null)
})

test('runs the examples of sessions and rate limits in adapters.md', async (t) => {
  const { api } = await library(t)
  const [store, secret] = [await api.openStore({ dataDir: newDirectory() }), 's'.repeat(32)]
  const { express, fastify } = await evaluate(`export const [express, fastify] = [require('express'), require('fastify')()]`)
  const app = express()
  const httpServer = createServer(app)
  await evaluate(codeOf('docs/adapters.md#a-fixed-lifetime', 'js'), { store, secret, app })
  const limits = codeOf('docs/adapters.md#rate-limits', 'js') + codeOf('docs/adapters.md#blocks', 'js')
  for (const code of [codeOf('docs/adapters.md#sessions', 'js'), limits]) await evaluate(code, { store, secret, app, fastify })
  await evaluate(`${codeOf('docs/adapters.md#history-and-backups', 'js')}\nawait store.close()`, { dataDir: newDirectory() })
  t.after(() => httpServer.close())
  app.get(['/', '/admin', '/api'], (/** @type {any} */ request, /** @type {any} */ response) =>
    response.json((request.session.user = 'ann')),
  )
  fastify.get('/', (/** @type {any} */ request) => (request.session.user = 'bob'))
  await once(httpServer.listen(0, '127.0.0.1'), 'listening')
  const { port } = /** @type {import('node:net').AddressInfo} */ (httpServer.address())
  for (const path of ['/', '/admin', '/api'])
    await (await fetch(`http://127.0.0.1:${port}${path}`, { headers: { connection: 'close' } })).text()
  await fastify.inject('/')
  const countOf = async (/** @type {string} */ prefix) => (await store.range({ prefix })).count
  assert.deepEqual(await Promise.all(['sessions/', 'rate-limit/127', 'rate-limit/global', 'api/127'].map(countOf)), [3, 1, 1, 1])
  assert.equal(await countOf('admin-sessions/'), 1)
})

test('runs the etcd example of connect.md', async (t) => {
  const { local, remote } = await library(t)
  await remote()
  assert.match((await evaluate(local(codeOf('docs/connect.md#using-the-client-with-etcd', 'js')))).logged.join(' '), /^3\.\S+ \d+$/)
})

test('runs the replicate examples of replicate.md and the README', async (t) => {
  const { place } = await library(t)
  const end = 'export const { n } = await counter.read((state) => state)\nawait counter.close()'
  assert.equal((await evaluate(codeOf('docs/replicate.md', 'ts') + end, place())).n, 2)
  assert.deepEqual((await evaluate(codeOf('README.md', 'ts', 0).replace("'./data/counter'", 'dataDir'), place())).logged, ['n is', 2])
})

/** Creates the variables and servers that an example assumes. @param {string} code @param {Awaited<ReturnType<typeof library>>} given */
async function contextOf(code, { api, local, place, remote, instances }) {
  const own = { ...place(), Counter, stateMachine: new Counter(), command: Uint8Array.of(1), query: 'value' }
  if (code.includes('connect(')) return { remote: await remote() }
  if (code.includes('host2')) return { peers: instances('b', 'c') }
  if (code.includes('store.client')) return { store: await remote('etcd') }
  if (code.includes('addMember')) return { store: await api.openStore({ ...place(), worker: false }) }
  if (code.includes('client.')) {
    await instances('a', 'b', 'c')
    const client = await api.connect({ endpoints: [local('host1:2379')] })
    return { client, id: (await client.admin.members()).members.find((/** @type {any} */ { name }) => name === 'c').id }
  }
  if (/await (openStore|replicate|testCluster|Replica|Member)\b/.test(code)) return own
  if (code.includes('replica.')) {
    const replica = await api.Replica.open({ ...place(), stateMachine: new Counter() })
    await replica.waitFor('caught-up')
    return { ...own, replica }
  }
  const store = await api.openStore({ dataDir: newDirectory() })
  const [{ id }, { revision }] = [await store.grantLease(60_000), await store.put('app/name', 'shop')]
  const sendMails = (/** @type {AbortSignal} */ signal, /** @type {object} */ fence) => store.put('mail', 'sent', { signal, fence })
  return { store, id, revision, sendMails, hostname, text: 'text', ip: '127.0.0.1' }
}

const files = await succeed(['git', 'grep', '-l', '--untracked', '@example', 'packages/*.ts'], { cwd: root })
const examples = files
  .trim()
  .split('\n')
  .flatMap((file) => apiExamplesOf(readFileSync(join(root, file), 'utf8')).map((code) => ({ file, code })))

// Run the examples concurrently, because they mostly wait for elections.
test('runs every example in an API comment', { concurrency: 6 }, async (parent) => {
  assert.notDeepEqual(examples, [])
  await Promise.all(
    examples.map(({ file, code }) => parent.test(`${file}: ${code.split('\n')[0]}`, { timeout: 60_000 }, (t) => runExample(t, code))),
  )
})

/** @param {import('node:test').TestContext} t @param {string} code */
async function runExample(t, code) {
  const given = await library(t)
  const context = /** @type {any} */ (await contextOf(code, given))
  const log = t.mock.fn()
  const process = Object.assign(new EventEmitter(), { env: {} })
  const scope = { ...given.api, ...context, process, console: { log } }
  const running = evaluate(given.local(code).replaceAll('./', `${newDirectory()}/`), scope)
  await Promise.all([running, context.peers, code.startsWith('for await') && feedLoop(context.store, () => log.mock.callCount() > 0)])
  if (process.emit('SIGTERM')) assert.equal(await context.store.stopped, null)
}

/** Changes keys until an example's loop has printed something, then ends the loop. @param {any} store @param {() => boolean} printed */
async function feedLoop(store, printed) {
  const change = (/** @type {string} */ key) => store.put(key, '').then(() => store.delete(key))
  await until(() => Promise.all(['app/1', 'jobs/1'].map(change)).then(printed), { what: 'output of the loop' })
  await store.close()
}

// @ts-check
/** Runs the tutorial's shop from the installed tarball, with the settings of its deployment files. Needs the npm registry. */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import { root } from '../../scripts/processes.mjs'
import { install } from './terminal.mjs'
import { sleep } from '../support/local-cluster.mjs'
import { whyNoPrivateNetwork } from '../support/private-network.mjs'
import { packTarball } from '../support/tarball.mjs'
import { scratch } from '../process/deployment.mjs'
import { eventually, platform } from './shop-platform.mjs'

/** @typedef {Awaited<ReturnType<typeof platform>>} Shop */

const MEMBERS = ['a', 'b', 'c']
const CLIENTS = ['web1', 'web2', 'web3']
const ALL = [...MEMBERS, ...CLIENTS]
const OLD_SECRET = '0123456789abcdef'.repeat(4)
const NEW_SECRET = 'fedcba9876543210'.repeat(4)
const FIRST_START = { BALSA_SECRET: OLD_SECRET, JOIN: 'false' }
const BUYERS = 3
const STOCK = 1_000_000
const ORDER = { item: 'tea', email: 'ann@example.com' }

const options = { skip: await whyNoPrivateNetwork(), timeout: 780_000 }
const project = mkdtempSync(join(tmpdir(), 'balsa-shop-'))
const read = (/** @type {string} */ name) => readFileSync(join(project, name), 'utf8')
before(async () => {
  await install(project, [await packTarball(project)])
  symlinkSync(join(root, 'node_modules/fastify'), join(project, 'node_modules/fastify'))
  cpSync(join(project, 'node_modules/balsa/examples/fastify'), project, { recursive: true })
  mkdirSync(join(project, 'data'))
})
after(() => rmSync(project, { recursive: true, force: true }))

/** An instance's service in compose.yaml, with its variables filled in. @param {string} id @param {Record<string, string>} env */
function service(id, env) {
  const text = read('compose.yaml').replace(/\$\{(\w+):[-?](.*?)\}/g, (_, name, fallback) => JSON.stringify(env[name] ?? fallback))
  const { services } = parse(text, { merge: true })
  return Object.values(services).find(({ hostname }) => hostname === id) ?? services.web
}

/** Buys tea and restocks cups at every serving instance. It repeats no request, because that could hide a lost write. @param {Shop} shop */
function startLoad({ serving, call }) {
  const seen = { orders: new Set(), unknownOrders: new Set(), cups: /** @type {number[]} */ ([]), unknownCups: 0 }
  const waiting = new Set()
  const stop = new AbortController()
  let next = 0
  const loops = Array.from({ length: BUYERS }, async () => {
    for (; !stop.signal.aborted; await sleep(300)) {
      const ids = [...(waiting.size > 0 ? waiting : serving)]
      const id = ids[next % ids.length]
      const [name, isAwaited] = [String(next++), waiting.has(id)]
      const [order, cups] = await Promise.all([call(id, 'PUT', `/orders/${name}`, ORDER), call(id, 'POST', '/stock/cups', { add: 1 })])
      if (order.status === 200) seen.orders.add(name)
      else if (order.body?.outcome !== 'not-applied') seen.unknownOrders.add(name)
      if (cups.status === 200) seen.cups.push(cups.body)
      else if (cups.body?.outcome !== 'not-applied') seen.unknownCups++
      if (order.status === 200 && isAwaited) waiting.delete(id)
    }
  })
  return {
    /** Waits until every serving instance has taken a new order. @param {string} when */
    async sells(when) {
      for (const id of serving) waiting.add(id)
      await eventually(`orders at every instance ${when}`, () => waiting.size === 0)
    },
    async end() {
      stop.abort()
      await Promise.all(loops)
      return { ...seen, sent: next }
    },
  }
}

/** @param {Shop} shop @param {ReturnType<typeof startLoad>} load */
async function disturb({ start, stop, loseHost, call, serving, processOf }, { sells }) {
  const settings = { ...FIRST_START }
  const launch = (/** @type {string} */ id) => start(id, service(id, settings).environment)
  const leader = () => eventually('a leader', async () => (await call('a', 'GET', '/ready')).body?.leader)
  await sells('at the start')

  await Promise.all([stop('web1', 'SIGINT'), stop('web2', 'SIGTERM'), stop('web3', 'SIGKILL')])
  await sells('without clients')
  await Promise.all(CLIENTS.map(launch))
  await sells('with new clients')

  // The leader goes first, and with the JOIN of the first start. The next host is lost as soon as the last one sells.
  for (const id of new Set([await leader(), ...MEMBERS])) {
    await loseHost(id)
    await launch(id)
    await sells(`after ${id} has lost its disk`)
    Object.assign(settings, { JOIN: 'true' })
  }

  const frozen = await leader()
  serving.delete(frozen)
  void processOf(frozen).end('SIGSTOP')
  await sells('while the leader is frozen')
  void processOf(frozen).end('SIGCONT')
  serving.add(frozen)

  for (const previous of [OLD_SECRET, '']) {
    Object.assign(settings, { BALSA_SECRET: NEW_SECRET, BALSA_PREVIOUS_SECRET: previous })
    // In the first round, one client goes before all members and one after them.
    const steps = previous ? [['web1'], ['a'], ['b', 'web2'], ['c'], ['web3']] : MEMBERS.map((id, at) => [id, `web${at + 1}`])
    for (const step of steps) {
      await Promise.all(step.map((id) => stop(id, 'SIGINT').then(() => launch(id))))
      await sells(`after ${step.join()} restarted ${previous ? 'with' : 'without'} the old secret`)
    }
  }

  await Promise.all(MEMBERS.map((id) => stop(id, 'SIGKILL')))
  await Promise.all(MEMBERS.map(launch))
  await sells('after kill -9 of all members')
}

/** @param {Shop} shop @param {Awaited<ReturnType<ReturnType<typeof startLoad>['end']>>} seen */
async function audit({ hub, call, volumeOf }, { orders, unknownOrders, cups, unknownCups }) {
  /** @param {string} secret @param {...string} args @returns {Promise<any>} */
  const ctl = async (secret, ...args) => {
    const command = [join(project, 'node_modules/.bin/balsactl'), '--endpoints=peer://a:7000,peer://b:7000,peer://c:7000', '-o', 'json']
    return JSON.parse(await hub.run([...command, ...args], { BALSA_SECRET: secret }))
  }
  /** @param {string} prefix @returns {Promise<Map<string, number>>} the number of writes to each key */
  const versions = async (prefix) => {
    const { entries } = await ctl(NEW_SECRET, 'get', '--prefix', prefix, '--timeout=30s')
    return new Map(entries.map((/** @type {any} */ { key, version }) => [key.slice(prefix.length), version]))
  }
  const stored = await versions('orders/')
  for (const name of orders) assert.equal(stored.get(name), 1, `the writes of the acknowledged order ${name}`)
  for (const name of stored.keys()) assert.ok(orders.has(name) || unknownOrders.has(name), `the refused order ${name} is stored`)
  await eventually('all mails', async () => (await versions('mailed/')).size >= stored.size)
  assert.deepEqual(await versions('mailed/'), stored, 'each mail is recorded once')

  // A lost increment would return a number twice. A doubled one would make the total exceed the number of requests.
  const total = (await call('a', 'POST', '/stock/cups', { add: 1 })).body
  assert.equal(new Set(cups).size, cups.length)
  assert.ok(total > Math.max(...cups) && total <= cups.length + unknownCups + 1, `${total} cups of ${cups.length} + ${unknownCups} + 1`)
  for (const id of ALL) {
    await eventually(`the mirror of ${id}`, async () => (await call(id, 'GET', '/stock')).body?.cups === total)
    assert.deepEqual((await call(id, 'GET', '/stock')).body, { cups: total, tea: STOCK - stored.size })
    assert.deepEqual((await call(id, 'GET', `/orders/${[...orders][0]}`)).body, { ...ORDER, mailed: true })
    assert.deepEqual(readdirSync(volumeOf(id)), MEMBERS.includes(id) ? [id] : [])
  }

  const { members } = await ctl(NEW_SECRET, 'member', 'list', '--timeout=30s')
  assert.deepEqual(members.map((/** @type {any} */ { name, role }) => `${name} ${role}`).sort(), ['a voter', 'b voter', 'c voter'])
  await assert.rejects(ctl(OLD_SECRET, 'get', 'stock/tea'), /secret/)
}

test('six instances of compose.yaml lose no order through scaling, lost hosts, a new secret and kill -9', options, async (t) => {
  const shop = await platform(scratch(t), project, [...ALL, '', '', ''])
  await Promise.all(ALL.map((id) => shop.start(id, service(id, FIRST_START).environment)))
  assert.equal((await shop.call('web1', 'POST', '/stock/tea', { add: STOCK })).body, STOCK)
  const load = startLoad(shop)
  try {
    await disturb(shop, load)
    const seen = await load.end()
    await audit(shop, seen)
    t.diagnostic(`${seen.sent} orders: ${seen.orders.size} acknowledged, ${seen.unknownOrders.size} of unknown outcome`)
  } catch (error) {
    console.error(shop.logs())
    await load.end()
    throw error
  }
  await shop.hostOf('web1').run(service('web1', {}).healthcheck.test.slice(1))
  await Promise.all(ALL.map((id) => shop.stop(id, 'SIGINT')))
})

/** @param {ReturnType<Shop['launch']>} instance @param {RegExp} error */
async function fails(instance, error) {
  assert.equal(await instance.ended, 1)
  assert.match(instance.err, error)
}

test('the usual mistakes stop a deploy of compose.yaml, and lose nothing', options, async (t) => {
  const shop = await platform(scratch(t), project, [...MEMBERS, 'web1'])
  const shipped = (/** @type {string} */ id) => service(id, { BALSA_SECRET: OLD_SECRET }).environment
  await Promise.all(MEMBERS.map((id) => shop.start(id, service(id, FIRST_START).environment)))
  assert.equal((await shop.call('a', 'POST', '/stock/tea', { add: 1 })).body, 1)
  await fails(shop.launch('web1', { ...shipped('web1'), MEMBERS: '' }), /members is missing/)

  await shop.stop('c', 'SIGINT')
  const inMemory = ['sh', '-ec', 'mount -t tmpfs tmpfs data; exec "$@"', 'sh']
  await fails(shop.launch('c', shipped('c'), inMemory), /not on a volume/)
  await shop.start('c', shipped('c'))

  await Promise.all(MEMBERS.map((id) => shop.stop(id, 'SIGINT')))
  for (const id of MEMBERS) renameSync(shop.volumeOf(id), `${shop.volumeOf(id)}.kept`)
  await Promise.all(MEMBERS.map((id) => shop.launch(id, shipped(id)).until('no running cluster to join', 90_000)))
  for (const id of MEMBERS) {
    await shop.stop(id, 'SIGKILL')
    rmSync(shop.volumeOf(id), { recursive: true })
    renameSync(`${shop.volumeOf(id)}.kept`, shop.volumeOf(id))
  }
  await Promise.all(MEMBERS.map((id) => shop.start(id, shipped(id))))
  assert.equal((await shop.call('b', 'POST', '/stock/tea', { add: 1 })).body, 2)

  await shop.stop('c', 'SIGINT')
  await shop.launch('c', { ...shipped('c'), REQUIRE_VOLUME: 'false' }, inMemory).until('Server listening', 90_000)
  assert.equal((await shop.call('c', 'POST', '/stock/tea', { add: 1 })).body, 3)
})

test('the pods of kubernetes.yaml form one shop, and pass their probes', options, async (t) => {
  const objects = parseAllDocuments(read('kubernetes.yaml')).map((document) => document.toJS())
  const { ConfigMap, StatefulSet, Deployment } = Object.fromEntries(objects.map((object) => [object.kind, object]))
  const pods = [...Array(StatefulSet.spec.replicas).fill(StatefulSet), Deployment]
  const ids = pods.map(({ metadata }, at) => `${metadata.name}-${at}`)
  const shop = await platform(scratch(t), project, ids, `.${StatefulSet.spec.serviceName}`)
  await Promise.all(ids.map((id) => shop.start(id, { ...ConfigMap.data, ...FIRST_START })))
  for (const [at, id] of ids.entries()) {
    assert.equal((await shop.call(id, 'POST', '/stock/tea', { add: 1 })).body, at + 1)
    const { port, path } = pods[at].spec.template.spec.containers[0].readinessProbe.httpGet
    await eventually(`the probe of ${id}`, () => shop.hub.get(`http://${shop.hostOf(id).ip}:${port}${path}`).catch(() => false))
  }
})

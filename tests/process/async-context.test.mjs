/** Tests in which `AsyncLocalStorage` context each callback of the public API runs, and that Balsa keeps no context alive. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { execFileSync } from 'node:child_process'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { dialerFor } from '@balsa/host/internal'
import { until } from '../support/local-cluster.mjs'
import { appDirectory } from './apps.mjs'

const LIMIT = { timeout: 120_000 }
const USERS = ['ann', 'bob', 'eve']
const storage = new AsyncLocalStorage()
const user = () => storage.getStore()?.name
const as = (name, run) => storage.run({ name }, run)
const eventually = (what, holds) => until(async () => (await holds()) || undefined, { what, timeoutMs: 30_000 })
// Frameworks load modules during the first request that needs them.
const { connect, diskMachineConformance, Host, openStore, Replica, replicate, testCluster, testStore } = as('loader', () =>
  createRequire(import.meta.url)('balsa'),
)

/** Runs `use` for all users at once. Each passes `spy` to Balsa, and must see only its own context there. */
async function checkCallback(what, use) {
  const seen = USERS.map(() => new Set())
  const spyOf = (at) => () => {
    seen[at].add(user())
    storage.enterWith({ name: 'an earlier callback' })
  }
  await Promise.all(USERS.map((name, at) => as(name, () => use(spyOf(at), `${name}-${what.split(' ')[0]}`))))
  await eventually(what, () => seen.every(({ size }) => size > 0))
  assert.deepEqual(
    seen,
    USERS.map((name) => new Set([name])),
    what,
  )
}

const other = (run) => as('other', run)
const fail = () => assert.fail('expected')
const addTwo = (queue) => other(() => Promise.all([queue.add(1), queue.add(2)]))
const work = (queue, ...args) => queue.work(...args) && addTwo(queue)

/** Each key lists the declarations that its function tests. */
const STORE_CALLBACKS = {
  'Store.update.updater SessionStore.update.updater': (store, spy) => store.update('shared', () => spy() ?? '1'),
  'Store.updateMany.updater SessionStore.updateMany.updater': (store, spy) => store.updateMany(['shared'], () => [spy() ?? '1']),
  'JsonStore.updateMany.updater ConvertingJsonStore.updateMany.updater': (store, spy) =>
    store.json().updateMany(['shared'], () => [spy() ?? 1]),
  'JsonStore.update.updater ConvertingJsonStore.update.updater': (store, spy) => store.json().update('shared', () => spy() ?? 1),
  'Store.json.parse SessionStore.json.parse': (store, spy) => {
    const view = store.json(spy)
    return other(() => view.get('shared'))
  },
  // A schema is shared by all users, so it runs in the context of the call whose value it checks.
  'StandardSchema.validate': (store, spy) => {
    const view = other(() => store.json({ '~standard': { version: 1, validate: (value) => spy() ?? { value } } }))
    return view.put('shared', 1)
  },
  'Coordination.lead.body SessionStore.lead.body': (store, spy) => store.lead('leader', async () => spy()),
  'Store.channel.parse SessionStore.channel.parse': (store, spy) => {
    const channel = store.channel('shared', spy)
    return other(() => channel.publish(1))
  },
  'Mirror.json.parse': async (store, spy) => {
    const view = (await other(() => store.mirror('shared'))).json(spy)
    other(() => view.get('shared'))
  },
  'MirrorBase.onChange.listener': async (store, spy, key) => {
    const [bytes, json] = await other(() => Promise.all([store.mirror(key), store.json().mirror(key)]))
    for (const mirror of [bytes, bytes.json(), json]) mirror.onChange(spy)
    for (const value of '12') await other(() => store.put(key, value))
  },
  'Queue.work.handler': (store, spy, name) => work(store.queue(name), spy),
  'WorkOptions.onError': (store, spy, name) => work(store.queue(name, { attempts: 1 }), fail, { onError: spy }),
  'QueueOptions.backoffMs': (store, spy, name) => {
    const queue = store.queue(name, { attempts: 2, backoffMs: () => spy() ?? 60_000 })
    return other(() => work(queue, fail, { onError() {} }))
  },
  'WorkOptions.onComplete': (store, spy, name) => work(store.queue(name), () => {}, { onComplete: spy }),
  'WorkOptions.onDead': (store, spy, name) => work(store.queue(name, { attempts: 1 }), fail, { onDead: spy, onError() {} }),
  'QueueOptions.retryIf': (store, spy, name) => {
    const queue = store.queue(name, { retryIf: () => spy() ?? false })
    return other(() => work(queue, fail, { onError() {} }))
  },
  'Jobs.cron.handler': (store, spy, name) => store.cron(name, '* * * * * *', spy) && other(() => store.advance?.(2000)),
}

const REPLICATE_CALLBACKS = {
  'Replicated.read.reader': (app, spy) => Promise.all([app.read(spy), app.read(spy, { consistency: 'stale' })]),
  'Replicated.subscribe.select': (app, spy) => app.subscribe(spy, () => {}) && other(app.commands.add),
  'Replicated.subscribe.listener': (app, spy) => app.subscribe(({ n }) => n, spy) && other(app.commands.add),
  'Replica.on.listener': (app, spy) => app.on('commit', spy) && other(app.commands.add),
}

const REPLICA_CALLBACKS = {
  'Replica.on.listener': ([a], spy) => a.on('commit', spy) && other(() => a.propose(Uint8Array.of(1))),
  'Replica.handlePeerCalls.handler': ([a, b], spy, name) =>
    a.handlePeerCalls(name, async (bytes) => spy() ?? bytes) && other(() => b.callPeer(a.id, name, Uint8Array.of(1))),
}

const HOST_CALLBACKS = {
  'Host.on.listener': (host, spy, name) => host.on('opened', spy) && other(() => host.create(name)),
}

const TENANT_CALLBACKS = {
  'TenantMember.read.reader': (member, spy) => member.read(spy),
}

const TEST_CLUSTER_CALLBACKS = {
  'ReplicatedTestCluster.read.reader': (cluster, spy) => cluster.read(spy),
  'ReplicatedTestCluster.query.reader': (cluster, spy) => cluster.query(1, spy),
  'TestCluster.call.begin': (cluster, spy) => cluster.call({}, 'UNAVAILABLE', async () => spy()),
  'TestCluster.until.condition': (cluster, spy) => {
    const untilMs = cluster.nowMs + 50
    return cluster.until(() => spy() ?? cluster.nowMs > untilMs)
  },
}

/** Callbacks outside the tables. */
const OTHERS = [
  // The tests below check these options.
  /^(Logger|GivenMigration|Definition\.(commands|queries|migrations)|(NodeReplica|Host)Options\.stateMachine|TestClusterOptions\.(machine|opened|fingerprint))\b/,
  /^(DiskTestOptions\.(open|fingerprint)|DiskMachineFixture\.open|Replica\.onSnapshotFailure\.listener)$/,
  // The parts of a state machine, which only the member's own loops call.
  /^(StateMachine|DiskStateMachine|DiskState|ResultCodec|DurableState|StateTransfer|IncomingState|SharedState)\./,
  // A conformance case calls these itself, like `open`, and shares no queue with other callers.
  /^(StateMachineFixture\.(dispose|equal)|diskMachineConformance\.fixture)$/,
  // One of the commands, which only names it.
  /^Timers\.set\.command$/,
  // Needs a disk that hangs. It is guarded like every method of a replica.
  /^Replica\.onStall\.listener$/,
]

/** Ports, and the internals that a few objects expose. They are not application code, and get no context of their own. */
const PORTS = [
  ...['QueryCaller.working', 'ReadTime.isBehind', 'ReadTime.onUndecided', 'TxnQuery.found', 'TableRange.isTimeUp'],
  ...['Member.service', 'Member.metrics', 'Member.replica', 'Member.store', 'EtcdClient.channel', 'CoreOptions.disk'],
  ...['AbortSignalLike.addEventListener', 'AbortSignalLike.removeEventListener', 'TestClusterOptions.opened.ports'],
  ...[
    'MemberOptions.fileSystem',
    'MemberOptions.stateMachine',
    'JwtTokens.read',
    'JwtTokens.sign',
    'TlsSource.onChange',
    'RpcMethod.request',
    'RpcMethod.response',
  ],
]

test('this file lists every callback of the public API', async () => {
  const { publicCallbacks } = await import('./public-callbacks.mjs')
  const tables = {
    ...STORE_CALLBACKS,
    ...REPLICATE_CALLBACKS,
    ...REPLICA_CALLBACKS,
    ...HOST_CALLBACKS,
    ...TENANT_CALLBACKS,
    ...TEST_CLUSTER_CALLBACKS,
  }
  const listed = Object.keys(tables).flatMap((names) => names.split(' '))
  assert.deepEqual(
    publicCallbacks(PORTS).filter((name) => !OTHERS.some((pattern) => pattern.test(name))),
    listed.sort(),
  )
})

async function checkAll(callbacks, target) {
  for (const [what, use] of Object.entries(callbacks)) await checkCallback(what, (spy, name) => use(target, spy, name))
}

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc')

/** Runs `use` as a request, and waits until that request's context has been collected. */
async function released(what, use) {
  const context = new WeakRef({ name: what })
  const result = await storage.run(context.deref(), use)
  await eventually(`the release of the context of ${what}`, () => collectGarbage() ?? context.deref() === undefined)
  return result
}

const loggerTo = (seen) => Object.fromEntries(['debug', 'info', 'warn', 'error'].map((level) => [level, () => seen.add(user())]))

/** Returns a directory and addresses, and `keep`, which closes a store or member before the directory is removed. */
async function site(context) {
  const opened = []
  context.after(async () => {
    for (const each of opened) await each.close()
  })
  return { ...(await appDirectory(context)), keep: (each) => opened.unshift(each) && each }
}

const clientOf =
  (protocol) =>
  async ({ directory, members, keep }) => {
    keep(await openStore({ dataDir: join(directory, 'a'), clientAddress: members.a }))
    return connect({ endpoints: [members.a], protocol })
  }

const STORES = {
  testStore: () => testStore(),
  'a single node': ({ directory }) => openStore({ dataDir: join(directory, 'a') }),
  'a member': ({ directory, members }) => openStore({ dataDir: join(directory, 'a'), id: 'a', members: { a: members.a }, insecure: true }),
  async 'an unlisted instance'({ directory, members, keep }) {
    const cluster = { members: { a: members.a }, secret: 's'.repeat(32), clientIfUnlisted: true }
    keep(await openStore({ ...cluster, dataDir: join(directory, 'a'), id: 'a' }))
    return openStore(cluster)
  },
  connect: clientOf('balsa'),
  'connect to etcd': clientOf('etcd'),
}

for (const [kind, open] of Object.entries(STORES)) {
  test(`${kind}: callbacks run in their caller's context, and the store keeps no other`, LIMIT, async (context) => {
    const place = await site(context)
    const store = await released('opening', async () => place.keep(await open(place)))
    await released('calls', async () => {
      await store.queue('first').add(1)
      await store.put('first', '1', { ttlMs: 60_000 })
      await Promise.all([store.lock('lock'), store.lease(5000), store.election('e').campaign('v'), store.namespace('n').mirror('k')])
      await store.watch('first', { fromRevision: 1 })[Symbol.asyncIterator]().next()
    })
    await Promise.all([store, store.namespace('a/').namespace('b/')].map((each) => checkAll(STORE_CALLBACKS, each)))
    const seen = new Set()
    const value = { toJSON: () => seen.add(user()).size }
    await as('ann', () => Promise.all([store.json().put('k', value), store.json().update('j', () => value), store.queue('q').add(value)]))
    assert.deepEqual([...seen], ['ann'])
  })
}

test('a client from balsa/client follows the rule, and keeps its class and spies', LIMIT, async (context) => {
  const [{ Client }, { crc32, NodeClock, NodeRandom }] = await Promise.all([import('balsa/client'), import('balsa/host')])
  const { directory, members, keep } = await site(context)
  keep(await openStore({ dataDir: join(directory, 'a'), clientAddress: members.a }))
  const clock = new NodeClock()
  const client = keep(Client.open({ endpoints: [members.a], clock, random: new NodeRandom(), crc32, dialer: dialerFor(clock, null) }))
  await checkCallback('onChange', (spy, key) => STORE_CALLBACKS['MirrorBase.onChange.listener'](client, spy, key))
  const spies = [Client.prototype, client].map((object) => context.mock.method(object, 'get').mock)
  await client.get('k')
  assert.deepEqual([client instanceof Client, ...spies.map((spy) => spy.callCount())], [true, 1, 1])
})

test('options may be an instance with private fields', LIMIT, async (context) => {
  const store = (await site(context)).keep(await testStore())
  const errors = []
  class Options {
    #concurrency = 2
    get concurrency() {
      return this.#concurrency
    }
    onError = (error) => errors.push(error)
  }
  await work(store.queue('q', { attempts: 1 }), fail, new Options())
  await eventually('both failures', () => errors.length === 2)
})

test('a logger runs in the context of the opening call', LIMIT, async (context) => {
  const { directory, members } = await site(context)
  const seen = new Set()
  for (const cluster of [{}, { id: 'a', members: { a: members.a }, insecure: true }]) {
    const store = await as('opener', () =>
      openStore({ dataDir: join(directory, cluster.id ?? 'single'), ...cluster, logger: loggerTo(seen) }),
    )
    await other(() => store.close())
  }
  assert.deepEqual([...seen], ['opener'])
})

const PROGRAM = { initial: { n: 0 }, commands: { add: (state) => ++state.n, user } }

test('replicate: commands and migrations see no context, and other callbacks that of their caller', LIMIT, async (context) => {
  const { directory, keep } = await site(context)
  const options = { ...PROGRAM, dataDir: join(directory, 'a') }
  const first = await released('opening', async () => keep(await replicate(options)))
  await released('calls', () => Promise.all([first.commands.add(), first.read(user)]))
  await first.close()
  const [logged, migrated] = [new Set(), []]
  const migrations = { note: () => migrated.push(user()) }
  const app = keep(await as('opener', () => replicate({ ...options, migrations, logger: loggerTo(logged) })))
  await checkAll(REPLICATE_CALLBACKS, app)
  assert.deepEqual(await Promise.all(USERS.map((name) => as(name, app.commands.user))), [undefined, undefined, undefined])
  assert.deepEqual([[...logged], migrated], [['opener'], [undefined]])
})

const machineFor = (seen) => ({
  apply: (batch) => batch.map(() => void seen.add(user())),
  query: (query) => seen.add(user()) && query(),
  snapshot: () => seen.add(user()) && (async function* () {})(),
  restore: async () => void seen.add(user()),
})

test('Replica: the state machine sees no context, and callbacks that of their caller', LIMIT, async (context) => {
  const { directory, members, keep } = await site(context)
  const [given, applied] = [new Set(), new Set()]
  const stateMachine = () => given.add(user()) && machineFor(applied)
  const options = { members: { a: members.a, b: members.b }, insecure: true, stateMachine, exactlyOnce: true, logger: loggerTo(given) }
  const open = async (id) => keep(await Replica.open({ ...options, id, dataDir: join(directory, id) }))
  const replicas = await as('opener', () => Promise.all(['a', 'b'].map(open)))
  await released('calls', () => Promise.all(replicas.map((each) => each.propose(Uint8Array.of(1)).then(() => each.takeSnapshot()))))
  await checkAll(REPLICA_CALLBACKS, replicas)
  await checkCallback('a function as a query', (spy) => replicas[0].read(spy))
  assert.deepEqual([[...given], [...applied]], [['opener'], [undefined]])
})

test("Host: a group's machine is made in the opener's context, and runs in none", LIMIT, async (context) => {
  const { directory, members, keep } = await site(context)
  const [given, applied] = [new Set(), new Set()]
  const stateMachine = () => given.add(user()) && machineFor(applied)
  const options = { id: 'a', hosts: { a: members.a }, insecure: true, dataDir: directory, stateMachine, exactlyOnce: true }
  const host = keep(await as('opener', () => Host.open({ ...options, logger: loggerTo(given) })))
  await other(() => host.create('acme'))
  await other(async () => (await host.group('acme')).propose(Uint8Array.of(1)))
  assert.deepEqual({ given: [...given], applied: [...applied] }, { given: ['opener'], applied: [undefined] })
  await checkAll(HOST_CALLBACKS, host)
})

test("Host: a program's commands and queries see no context, and its logger that of the opener", LIMIT, async (context) => {
  const { directory, members, keep } = await site(context)
  const logged = new Set()
  const options = { ...PROGRAM, version: 1, queries: { user }, id: 'a', hosts: { a: members.a }, insecure: true, dataDir: directory }
  const host = keep(await as('opener', () => Host.open({ ...options, logger: loggerTo(logged) })))
  await other(() => host.create('acme'))
  const acme = host.tenant('acme')
  const firstValue = async () => (await acme.subscribe('user', []).next()).value
  await released('calls', () => Promise.all([acme.commands.add(), acme.queries.user(), firstValue()]))
  const seen = { command: await other(acme.commands.user), query: await other(acme.queries.user), subscription: await other(firstValue) }
  assert.deepEqual({ ...seen, logged: [...logged] }, { command: undefined, query: undefined, subscription: undefined, logged: ['opener'] })
  await checkAll(TENANT_CALLBACKS, await host.group('acme'))
})

test('testCluster follows the same rule', LIMIT, async () => {
  const cluster = await testCluster(PROGRAM)
  await checkAll(TEST_CLUSTER_CALLBACKS, cluster)
  assert.equal(await other(cluster.commands.user), undefined)
  const [given, applied] = [new Set(), new Set()]
  const note = () => given.add(user()) && 'same'
  const plain = await as('opener', () => testCluster({ machine: () => note() && machineFor(applied), opened: note, fingerprint: note }))
  await other(() => plain.propose(Uint8Array.of(1)))
  assert.deepEqual([[...given], [...applied]], [['opener'], [undefined]])
})

test('state on disk: its tools and a failed snapshot follow the same rule', LIMIT, async (context) => {
  const { directory, members, keep } = await site(context)
  const [given, applied] = [new Set(), new Set()]
  const note = () => given.add(user()) && 'same'
  const open = () => note() && { ...machineFor(applied), durable: { appliedIndex: 0, flush: () => applied.add(user()) } }
  const cluster = keep(await as('opener', () => testCluster({ open, fingerprint: note })))
  await other(() => cluster.propose(Uint8Array.of(1)))
  const stateMachine = () => ({ ...open(), snapshot: fail })
  const options = { id: 'a', members: { a: members.a }, insecure: true, dataDir: directory, stateMachine, logger: loggerTo(given) }
  const replica = keep(await as('opener', () => Replica.open(options)))
  await replica.waitFor('caught-up')
  await other(() => replica.propose(Uint8Array.of(1)))
  await checkCallback('onSnapshotFailure', (spy) => replica.onSnapshotFailure(spy) && other(() => assert.rejects(replica.takeSnapshot())))
  assert.deepEqual([[...given], [...applied]], [['opener'], [undefined]])
  const commands = Array.from({ length: 20 }, () => Uint8Array.of(1))
  await checkCallback('diskMachineConformance', (spy) =>
    assert.rejects(diskMachineConformance(() => ({ open: () => spy() ?? fail(), commands, queries: [0] }))[0].run()),
  )
})

test("a command does not see the loader's context with either implementation of AsyncLocalStorage", LIMIT, () => {
  const program = `
    const storage = new (require('node:async_hooks').AsyncLocalStorage)()
    const { testCluster } = storage.run('loader', () => require('balsa'))
    testCluster({ initial: {}, commands: { user: () => storage.getStore() ?? 'none' } })
      .then((cluster) => cluster.commands.user())
      .then(console.log)`
  for (const flags of [[], ['--no-async-context-frame']])
    assert.equal(execFileSync(process.execPath, [...flags, '-e', program], { encoding: 'utf8' }), 'none\n', flags.join())
})

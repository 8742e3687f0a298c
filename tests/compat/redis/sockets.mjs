/** Socket.IO: each version of the library, a comparison with the Redis adapter under faults and load, and a deploy of Balsa. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { dirname } from 'node:path'
import { PREVIOUS, releasedBuild } from '../../release/released-build.mjs'
import { until } from '../../support/local-cluster.mjs'
import { pickPort } from '../../support/ports.mjs'
import { Project } from '../apps/project.mjs'
import { usersAt, withWorkers } from './socket-deployment.mjs'
import { SOCKET_SCENARIOS } from './socket-scenarios.mjs'

const NAMES = ['a', 'b', 'c']
const REFUSED = ['2.5.1', '3.1.2']
const ACCEPTED = ['4.0.0', '4.1.3', '4.2.0', '4.3.2', '4.4.1', '4.5.4', '4.6.2', '4.7.5', '4.8.4']

/** Returns the workers' options for a new cluster of three members. */
async function newMembers() {
  const members = Object.fromEntries(await Promise.all(NAMES.map(async (name) => [name, `127.0.0.1:${await pickPort()}`])))
  const folder = randomUUID()
  return (id) => ({ balsa: { dataDir: `./${folder}/${id}`, id, members, insecure: true, electionTimeoutMs: 1000 } })
}

async function stopCleanly(workers) {
  for (const worker of workers) assert.deepEqual(await worker.end('SIGTERM'), [0, ''])
}

/** Makes each call from each worker. Socket.IO has `serverSideEmit` from 4.1, and acknowledged broadcasts from 4.5. */
async function checkCalls(workers, minor = Infinity) {
  const names = workers.map(({ name }) => name)
  // Socket.IO 4.1 and 4.2 garble a binary broadcast, even with their default adapter.
  const eventOf = (name) => (minor === 1 || minor === 2 ? name : Buffer.from(name))
  const users = await usersAt(workers)
  for (const worker of workers) {
    await worker.does('emit', eventOf(worker.name))
    assert.deepEqual(await worker.does('users'), names)
    if (minor >= 1)
      assert.deepEqual(
        await worker.does('servers'),
        names.filter((name) => name !== worker.name),
      )
    if (minor >= 5) assert.deepEqual(await worker.does('ask'), names)
  }
  for (const { received, socket } of users) {
    assert.deepEqual(await received(names.length), names.map(eventOf))
    socket.close()
  }
  await until(async () => (await workers[0].does('users')).length === 0, { what: 'the users to leave' })
}

/** Socket.IO from 4.6 uses this socket.io-adapter, the oldest that it allows. Earlier versions bring their own, and do not fit this one. */
async function versions(setup) {
  const project = new Project({ ...setup, name: 'socket-versions' })
  await project.install('socket.io-adapter@2.5.2', ...[...REFUSED, ...ACCEPTED].map((version) => `io-${version}@npm:socket.io@${version}`))
  const on = (version, work) =>
    withWorkers(project.cwd, ['a', 'b'], () => ({ library: `io-${version}`, balsa: { endpoints: setup.endpoints } }), work)
  for (const version of REFUSED)
    await project.check(`Socket.IO ${version} fails at the start, naming the version needed`, () =>
      assert.rejects(on(version, checkCalls), /needs socket\.io 4\.0 or later/),
    )
  for (const version of ACCEPTED)
    await project.check(`Socket.IO ${version} works`, () =>
      on(version, async (workers) => {
        await assert.rejects(workers[0].does('emitBigInt'), /BigInt/)
        await checkCalls(workers, Number(version.split('.')[1]))
        await workers[1].connect({ user: 'bob' })
        await workers[0].does('join', 'room:1')
        assert.deepEqual(await workers[0].does('rooms'), ['room:1', 'user:bob'])
        await stopCleanly(workers)
      }),
    )
}

const finds = (worker, namespace, count) =>
  until(async () => (await worker.does('users', namespace)).length === count, { what: `${count} users in ${namespace}` })

/** Replaces three workers of the previous release one by one. One of them crashes, and one new worker restarts. */
async function rollingDeploy(workers, fork) {
  for (const [step, [at, signal]] of [
    [0, 'SIGTERM'],
    [0, 'SIGTERM'],
    [1, 'SIGKILL'],
    [2, 'SIGTERM'],
  ].entries()) {
    await workers[at].end(signal)
    assert.equal((await workers[at === 0 ? 2 : 0].does('servers')).length, 1)
    workers[at] = await fork(NAMES[at], { oldBundle: undefined })
    await workers[at].does('ready')
    const namespace = `/doc-${step}`
    const readers = await usersAt(workers, namespace)
    for (const worker of workers) await finds(worker, namespace, 3)
    for (const worker of workers) await worker.does('emit', worker.name, namespace)
    for (const { received } of readers) assert.deepEqual(new Set(await received(3)), new Set(NAMES))
    await checkCalls(workers)
  }
}

/** The Redis adapter has unsubscribed by the time of these requests, so there is nothing to compare with. */
async function asksAtShutdown([a, b]) {
  const observer = await b.connect({ user: 'ann' })
  await Promise.all(['ann', 'bob'].map((user) => a.connect({ user, onLeave: 'ask' })))
  await stopCleanly([a])
  await b.does('users')
  assert.deepEqual(await observer.received(1), ['bob left'])
}

export async function sockets(setup, valkey) {
  await versions(setup)
  const project = new Project({ ...setup, name: 'sockets' })
  await project.install('socket.io@4.8.4', 'ioredis@6.2.0', '@socket.io/redis-adapter@8.3.0')
  const run = (optionsOf, work) => withWorkers(project.cwd, NAMES, optionsOf, work)
  const client = (protocol) => () => ({ balsa: { endpoints: setup.endpoints, protocol } })
  for (const [name, scenario] of Object.entries(SOCKET_SCENARIOS)) {
    const expected = await run(() => ({ valkey }), scenario)
    for (const [kind, optionsOf] of Object.entries({ members: await newMembers(), clients: client('balsa') }))
      await project.check(`${name}: three ${kind} do what Valkey does`, async () =>
        assert.deepEqual(await run(optionsOf, scenario), expected),
      )
  }
  await project.check('a disconnect handler can await fetchSockets during a shutdown', async () => run(await newMembers(), asksAtShutdown))
  await project.check('broadcasts and requests work over the etcd API', () =>
    run(client('etcd'), (workers) => checkCalls(workers).then(() => stopCleanly(workers))),
  )
  const [memberOf, oldBundle] = [await newMembers(), dirname(releasedBuild().index)]
  await project.check(`broadcasts and requests work throughout a deploy from ${PREVIOUS}`, () =>
    run((name) => ({ ...memberOf(name), oldBundle }), rollingDeploy),
  )
}

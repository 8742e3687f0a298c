/** Each scenario gets the workers a, b and c, and returns what an application would observe. */
import { setTimeout as sleep } from 'node:timers/promises'
import { until } from '../../support/local-cluster.mjs'
import { usersAt } from './socket-deployment.mjs'

const upTo = (count) => Array.from({ length: count }, (_, at) => at)

/** Kills the worker whose member leads, if the workers are members. Users leave meanwhile, and each handler awaits `fetchSockets`. */
async function killed(workers, fork) {
  const leader = await workers[0].does('leader')
  const victim = workers.find(({ name }) => name === leader)
  const survivors = workers.filter((worker) => worker !== victim)
  const [observer] = await Promise.all([...survivors, victim].map((worker, at) => worker.connect({ user: `resident ${at}` })))
  const guests = await Promise.all(upTo(20).map((at) => survivors[at % 2].connect({ user: `guest ${at}`, onLeave: 'ask' })))
  await victim.end('SIGKILL')
  for (const { socket } of guests) socket.close()
  const [users, servers] = await Promise.all([survivors[0].does('users'), survivors[1].does('servers')])
  const left = new Set(await observer.received(20))
  const successor = await fork(victim.name)
  await successor.connect({ user: 'newcomer' })
  await successor.does('ready')
  return {
    users: users.filter((user) => user.startsWith('resident')),
    servers: servers.length,
    left,
    after: await survivors[0].does('ask'),
  }
}

async function shutdown([a, b]) {
  const observer = await b.connect({ user: 'observer' })
  await Promise.all(upTo(300).map((at) => a.connect({ user: `guest ${at}`, onLeave: 'emit' })))
  return { exit: await a.end('SIGTERM'), left: new Set(await observer.received(300)), users: await b.does('users') }
}

async function namespaces([a, b, c]) {
  const connectAll = (worker, auth) => {
    const connection = worker.connection()
    return Promise.all(upTo(1000).map((at) => worker.connect(auth, `/doc-${at}`, connection)))
  }
  const [leaving, staying] = await Promise.all([connectAll(a, { user: 'ann', onLeave: 'emit' }), connectAll(b, { user: 'bob' })])
  await until(async () => (await c.does('writes')) !== null, { what: 'the channels to be idle', timeoutMs: 60_000 })
  const before = await c.does('writes')
  await sleep(6000)
  const idleWrites = (await c.does('writes')) - before
  const users = await Promise.all(upTo(100).map((at) => a.does('users', `/doc-${10 * at}`)))
  for (const { socket } of leaving) socket.close()
  return { idleWrites, users, left: await Promise.all(staying.map(({ received }) => received(1))) }
}

async function burst(workers) {
  const [, receiver] = await usersAt(workers)
  return { ...(await workers[0].does('burst', 'b', 10_000)), events: await receiver.received(10_000) }
}

/** The handshakes are as large as a browser's. */
async function crowd([a, b]) {
  for (const group of upTo(20))
    await Promise.all(upTo(100).map((at) => b.connect({ user: `guest ${group}-${at}`, token: 'x'.repeat(1000) })))
  return { users: await a.does('users'), rooms: await a.does('rooms') }
}

export const SOCKET_SCENARIOS = {
  'kill -9 of a worker': killed,
  'a graceful shutdown': shutdown,
  '1,000 dynamic namespaces': namespaces,
  'a burst of 10,000 broadcasts': burst,
  '2,000 sockets on one worker': crowd,
}

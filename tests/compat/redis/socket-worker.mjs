/**
 * A Socket.IO server, as a worker of `node:cluster`. It listens before its store is open, and catches no rejection in its handlers. Its
 * primary makes it run ACTIONS.
 */
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { promisify } from 'node:util'

const load = createRequire(join(process.cwd(), 'package.json'))
const { name, port, valkey, balsa, oldBundle, library = 'socket.io' } = JSON.parse(process.env.WORKER)

function withRedis() {
  const publisher = new (load('ioredis'))(valkey).setMaxListeners(0)
  const subscriber = publisher.duplicate().setMaxListeners(0)
  return {
    adapter: load('@socket.io/redis-adapter').createAdapter(publisher, subscriber),
    ready: () => subscriber.ping(),
    put: () => publisher.set('other', 'value'),
    lock: () => publisher.set('lock', name, 'PX', 60_000).then(() => async () => (await publisher.getdel('lock')) === name),
    writes: async () => Number(/cmdstat_publish:calls=(\d+)/.exec(await publisher.info('commandstats'))?.[1] ?? 0),
    leader: () => name,
    close: () => Promise.all([publisher.quit(), subscriber.quit()]),
  }
}

async function withBalsa() {
  const modules =
    oldBundle === undefined ? ['balsa', 'balsa/socket-io'] : ['index.cjs', 'socket-io.cjs'].map((file) => join(oldBundle, file))
  const [{ connect, openStore }, { createAdapter }] = modules.map((module) => load(module))
  const opening = 'endpoints' in balsa ? connect(balsa) : openStore(balsa)
  return {
    adapter: createAdapter(opening),
    ready: () => ACTIONS.users(),
    put: async () => (await opening).put('other', 'value'),
    async lock() {
      const store = await opening
      const held = await store.lock('lock', { ttlMs: 5000 })
      return () => store.put('other', 'value', { fence: held.fence }).then(() => !held.signal.aborted)
    },
    async writes() {
      const { count, revision } = await (await opening).range({ prefix: 'socket.io/_channels/' })
      // The expiry of a channel's key is still to come.
      return count > 0 ? null : revision
    },
    leader: async () => ('members' in balsa ? (await (await opening).status()).leader : name),
    close: async () => (await opening).close(),
  }
}

const backend = valkey === undefined ? await withBalsa() : withRedis()
const http = createServer()
const io = load(library)(http, { adapter: backend.adapter, cleanupEmptyChildNamespaces: true })
const sorted = (names) => [...names].sort((a, b) => a.localeCompare(b))

function welcome(socket) {
  const { user, onLeave } = socket.handshake.auth
  socket.data.user = user
  socket.join(`user:${user}`)
  socket.on('disconnect', async () => {
    if (onLeave === 'ask' && (await socket.nsp.in(`user:${user}`).fetchSockets()).length > 0) return
    if (onLeave !== undefined) socket.nsp.emit('news', `${user} left`)
  })
}
io.on('connection', welcome).on('name', (reply) => reply(name))
io.of(/^\/doc-\d+$/).on('connection', welcome)

const ACTIONS = {
  ready: backend.ready,
  leader: backend.leader,
  writes: backend.writes,
  emit: (value, namespace = '/') => io.of(namespace).emit('news', value),
  emitBigInt: () => io.emit('news', { id: 1n }),
  users: async (namespace = '/') => sorted((await io.of(namespace).fetchSockets()).map(({ data }) => data.user)),
  ask: () => promisify((done) => io.timeout(20_000).emit('ask', done))().then(sorted),
  servers: () => promisify((done) => void io.serverSideEmit('name', done))().then(sorted),
  join: (room) => io.socketsJoin(room),
  rooms: async () => sorted(await io.of('/').adapter.allRooms()).filter((room) => room.includes(':')),
  async burst(user, count) {
    const isStillHeld = await backend.lock()
    for (let at = 0; at < count; at++) io.to(`user:${user}`).emit('news', at)
    await backend.put()
    return { users: await ACTIONS.users(), hasLock: await isStillHeld() }
  },
}

async function respond({ id, action, args }) {
  try {
    process.send({ id, result: await ACTIONS[action](...args) })
  } catch (error) {
    process.send({ id, error: String(error) })
  }
}
process.on('message', (message) => void respond(message))
process.once('SIGTERM', () =>
  io.close(async () => {
    await backend.close()
    // Unlike a disconnect, this lets the worker exit only if it has nothing left open.
    process.channel.unref()
  }),
)
http.listen(port, '127.0.0.1')

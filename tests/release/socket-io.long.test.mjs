/** Runs the Socket.IO adapters and the subscribers of the previous release beside the current ones. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { openStore, testStore } from 'balsa'
import { createAdapter, createEmitter } from 'balsa/socket-io'
import { Server } from 'socket.io'
import { io as connectSocket } from 'socket.io-client'
import { appDirectory } from '../process/apps.mjs'
import { until } from '../support/local-cluster.mjs'
import { PREVIOUS, releasedBuild } from './released-build.mjs'

const releasedIndex = pathToFileURL(releasedBuild().index)
const released = await import(new URL('socket-io.js', releasedIndex).href)

/** Starts a server with two clients. Each socket has `dataBytes` of data. */
async function serve(t, name, adapter, dataBytes) {
  const http = createServer()
  const io = new Server(http, { adapter })
  t.after(() => io.close())
  io.on('name', (reply) => reply(name)).on('connection', (socket) => (socket.data = 'x'.repeat(dataBytes)))
  await once(http.listen(0, '127.0.0.1'), 'listening')
  const options = { transports: ['websocket'], forceNew: true, reconnection: false }
  const clients = [1, 2].map(() => connectSocket(`http://127.0.0.1:${http.address().port}`, options).on('ask', (reply) => reply(name)))
  const events = []
  clients[0].on('news', (news) => events.push(news))
  await Promise.all(clients.map((client) => new Promise((resolve) => client.once('connect', resolve))))
  return { io, events }
}

test(`Socket.IO servers of ${PREVIOUS} exchange broadcasts and requests with current ones`, async (t) => {
  const store = await testStore()
  t.after(() => store.close())
  const current = await serve(t, 'current', createAdapter(store), 1_000_000)
  const old = await serve(t, 'old', released.createAdapter(store), 1)
  await until(async () => (await old.io.of('/').adapter.serverCount()) === 2, { what: 'the old server to find the current one' })
  for (const [other, { io }] of Object.entries({ old: current, current: old })) {
    io.emit('news', Buffer.from(other))
    assert.equal((await io.fetchSockets()).length, 4)
    assert.deepEqual(await io.serverSideEmitWithAck('name'), [other])
    assert.equal((await io.timeout(20_000).emitWithAck('ask')).length, 4)
  }
  assert.equal((await current.io.of('/').adapter.allRooms()).size, 4)
  assert.deepEqual(await old.io.of('/only-old').fetchSockets(), [])
  await createEmitter(store).emit('news', [new Date(0), Infinity])
  for (const { events } of [current, old]) {
    await until(() => events.length === 3, { what: 'the events' })
    assert.deepEqual(events, [Buffer.from('old'), Buffer.from('current'), [new Date(0).toJSON(), null]])
  }

  // What a closed server sends must not make the old one wait for it.
  await current.io.close()
  current.io.emit('news', 'late')
  for (const { io } of [current, old]) assert.equal((await io.fetchSockets()).length, 2)
})

test(`subscribers and servers of ${PREVIOUS} miss no message that shares a log entry, also if they start during a burst`, async (t) => {
  const { directory, members } = await appDirectory(t)
  const access = { members: { a: members.a }, secret: 's'.repeat(32), deadlineMs: 60_000 }
  const store = await openStore({ ...access, dataDir: join(directory, 'a'), id: 'a' })
  const oldStore = await (await import(releasedIndex.href)).connect(access)
  const current = await serve(t, 'current', createAdapter(store), 1)
  const servers = [current.io]
  /** Returns what a new subscriber and a new server receive, and how many messages had been sent before they were ready. */
  const listen = async () => {
    const messages = await oldStore.channel('news').subscribe()
    const { io, events } = await serve(t, 'old', released.createAdapter(oldStore), 1)
    servers.push(io)
    await io.of('/').adapter.serverCount()
    const received = []
    const reading = (async () => {
      for await (const message of messages) received.push(message)
    })()
    return { lists: [received, events], readyAt: sent, reading }
  }
  let sent = 0
  const sendSome = () => {
    const numbers = Array.from({ length: 100 }, () => sent++)
    for (const number of numbers) current.io.emit('news', number)
    return Promise.all(numbers.map((number) => store.channel('news').publish(number)))
  }
  try {
    const early = await listen()
    const before = (await store.status()).appliedIndex
    await sendSome()
    let late = null
    const starting = listen().then((listener) => (late = listener))
    while (late === null) await Promise.race([sendSome(), starting])
    for (let round = 0; round < 5; round++) await sendSome()
    for (const { lists, readyAt } of [early, late]) {
      for (const list of lists) {
        await until(() => list.at(-1) === sent - 1, { what: 'the last message' })
        assert.ok(list[0] <= readyAt)
        assert.deepEqual(
          list,
          Array.from({ length: sent - list[0] }, (_, at) => list[0] + at),
        )
      }
    }
    const entries = (await store.status()).appliedIndex - before
    assert.ok(entries <= 0.1 * 2 * sent, `${entries} entries for ${2 * sent} messages`)
  } finally {
    for (const io of servers) await io.close()
    await oldStore.close()
    await store.close()
  }
})

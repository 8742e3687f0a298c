/** Runs the Socket.IO adapter of 0.6.0 beside the current one, on one store. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { testStore } from 'balsa'
import { createAdapter, createEmitter } from 'balsa/socket-io'
import { Server } from 'socket.io'
import { io as connectSocket } from 'socket.io-client'
import { until } from '../support/local-cluster.mjs'
import { releasedBuild } from './released-build.mjs'

const released = await import(new URL('socket-io.js', pathToFileURL(releasedBuild('0.6.0').index)).href)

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

test('Socket.IO servers of 0.6.0 exchange broadcasts and requests with current ones', async (t) => {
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
  await createEmitter(store).emit('news', 'emitter')
  for (const { events } of [current, old]) {
    await until(() => events.length === 3, { what: 'the events' })
    assert.deepEqual(events, [Buffer.from('old'), Buffer.from('current'), 'emitter'])
  }

  // What a closed server sends must not make the old one wait for it.
  await current.io.close()
  current.io.emit('news', 'late')
  for (const { io } of [current, old]) assert.equal((await io.fetchSockets()).length, 2)
})

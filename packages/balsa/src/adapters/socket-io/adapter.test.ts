/** Runs the adapter under Socket.IO, on `testStore`. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { Server } from 'socket.io'
import { io as connectSocket } from 'socket.io-client'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createAdapter } from '../socket-io.js'
import type { TestStore } from '../test-store/test-store.js'
import { listen, openStore } from './adapters.test-support.js'

async function socketServer(store: TestStore) {
  const http = createServer()
  const io = new Server(http, { adapter: createAdapter(store) })
  onTestFinished(() => io.of('/').adapter.close())
  const client = connectSocket(await listen(http), { transports: ['websocket'], forceNew: true, reconnection: false })
  onTestFinished(() => void client.close())
  const events: unknown[] = []
  client.on('news', (news: unknown) => events.push(news)).on('ask', (reply: (id: unknown) => void) => reply(client.id))
  await new Promise<void>((resolve) => client.once('connect', resolve))
  return { io, client, events }
}

it('Socket.IO servers share events, rooms and acknowledgements, and leave no key behind', async () => {
  const store = await openStore()
  const [a, b] = [await socketServer(store), await socketServer(store)]
  const ids = new Set([a.client.id, b.client.id])
  await vi.waitFor(async () => expect(new Set((await b.io.fetchSockets()).map(({ id }) => id))).toEqual(ids), 20_000)
  expect(new Set(await a.io.timeout(20_000).emitWithAck('ask'))).toEqual(ids)
  a.io.socketsJoin('room')
  a.io.to('room').emit('news', { bytes: Buffer.from([0, 255]) })
  a.io.emit('news', 'bye')
  a.io.disconnectSockets()
  for (const { events } of [a, b]) await vi.waitFor(() => expect(events).toEqual([{ bytes: Buffer.from([0, 255]) }, 'bye']), 20_000)
  for (const { io } of [a, b]) await io.close()
  await store.advance(1000)
  expect((await store.range({ prefix: '' })).count).toBe(0)
})

it('a new Socket.IO server finds the sockets of the others at once', async () => {
  const store = await openStore()
  const { io, client } = await socketServer(store)
  await io.fetchSockets()
  const late = new Server({ adapter: createAdapter(store) })
  onTestFinished(() => late.of('/').adapter.close())
  expect((await late.fetchSockets()).map(({ id }) => id)).toEqual([client.id])
})

it('a Socket.IO adapter reports an event that it cannot publish, and serves its own sockets without the store', async () => {
  const store = await openStore()
  const { io, events } = await socketServer(store)
  const failed = once(io.of('/').adapter, 'error')
  io.to('nobody').emit('news', 'x'.repeat(3_000_000))
  expect(await failed).toMatchObject([{ code: 'TOO_LARGE' }])
  await store.close()
  io.emit('news', 'local')
  await vi.waitFor(() => expect(events).toEqual(['local']), 20_000)
  await expect(io.fetchSockets()).rejects.toMatchObject({ code: 'STOPPED' })
})

it('refuses what is no store, and unknown options', async () => {
  const store = await openStore()
  expect(() => createAdapter({} as never)).toThrow('open store')
  expect(() => createAdapter(store, { prefx: '' } as object)).toThrow('did you mean prefix')
})

/** What other servers receive is current, in order and unchanged. */
import { expect, it, onTestFinished, vi } from 'vitest'
import type { SocketAdapter } from '../socket-io.js'
import { openStore } from '../adapters.test-support.js'
import { encodeCommand, fromJson, toAudience, TYPE } from './messages.js'
import { ServerRequest } from './request.js'
import { eventually, idsOf, twoServers } from './servers.test-support.js'

it('finds the sockets that have connected while a request waited for a dead server', async () => {
  const store = await openStore()
  const { a, b, ann, bob } = await twoServers(store)
  const asked = vi.spyOn(b.io.of('/').adapter, 'fetchSockets')
  await a.io.fetchSockets()
  expect(asked).toHaveBeenCalledTimes(1)
  await store.put('socket.io/instances/dead', 'true', { lease: (await store.grantLease(4000)).id })
  const found = [(a.io.of('/').adapter as SocketAdapter).allRooms(), a.io.fetchSockets().then(idsOf)]
  await eventually(() => asked.mock.calls.length, 2)
  const all = idsOf([ann, bob, await a.connect(), await b.connect()])
  await store.advance(4000)
  expect(await Promise.all(found)).toEqual([all, all])
})

it.each([
  [900, null],
  [1100, 'slow server'],
])('judges responses that are %i ms apart: %s', async (apartMs, delay) => {
  const now = vi.spyOn(performance, 'now').mockReturnValue(0)
  onTestFinished(() => now.mockRestore())
  const request = new ServerRequest(() => undefined)
  request.published(['a', 'b'])
  request.receive('a', { type: TYPE.noResult, data: {} })
  request.departed('a')
  now.mockReturnValue(apartMs)
  request.receive('b', { type: TYPE.noResult, data: {} })
  expect(await request.done).toBe(delay)
})

it.each([1, 300])("delivers a listener's %i broadcasts before its acknowledgement", async (count) => {
  const { a, b, ann } = await twoServers(await openStore())
  const news = Array.from({ length: count }, (_, at) => at)
  b.io.on('tell', (acknowledge: () => void) => {
    for (const each of news) b.io.emit('news', each)
    acknowledge()
  })
  await a.io.serverSideEmitWithAck('tell')
  a.io.emit('news', 'told')
  await eventually(() => ann.events.length, count + 1)
  expect(ann.events).toEqual([...news, 'told'])
})

it("gives another server's parser the Dates and numbers of a broadcast", async () => {
  const { a, b, bob } = await twoServers(await openStore())
  const news = { '\0at': new Date(5), limits: [Infinity, -Infinity, Number.NaN, null], text: new Date(5).toJSON() }
  const outgoing = vi.fn()
  b.io.of('/').sockets.get(bob.id)?.onAnyOutgoing(outgoing)
  a.io.emit('news', news)
  await eventually(() => bob.events, [JSON.parse(JSON.stringify(news))])
  expect(outgoing.mock.calls).toEqual([['news', news]])
})

it('sends plain JSON if the list of exact values would make a message too large', () => {
  const data = { packet: Array<number>(60_000).fill(Number.NaN), opts: toAudience({ rooms: new Set() }) }
  const message = { nsp: '/', uid: 'a', type: TYPE.broadcast, data }
  expect(encodeCommand(message).json).toBe(JSON.stringify(message))
})

it('restores no value outside its message', () => {
  fromJson('{"exact":[[["__proto__","valueOf"],1],[["missing","a"],1]]}')
  expect(typeof {}.valueOf).toBe('function')
})

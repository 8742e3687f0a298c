import { once } from 'node:events'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createEmitter } from '../socket-io.js'
import { openStore } from '../adapters.test-support.js'
import { eventually, twoServers } from './servers.test-support.js'

it('reaches rooms, namespaces and servers without counting as a server', async () => {
  const store = await openStore()
  const { a, b, ann, bob } = await twoServers(store, { prefix: 'chat/' })
  const reader = await b.connect('/doc-1')
  const emitter = createEmitter(Promise.resolve(store), { prefix: 'chat/' })
  const heard = once(a.io, 'reload')
  await emitter.socketsJoin('room')
  await emitter
    .to('room')
    .except(bob.id)
    .compress(false)
    .emit('news', Buffer.from([1]))
  await emitter.in([ann.id]).socketsLeave(['room'])
  await emitter.to('room').emit('news', 'room')
  await emitter.of('doc-1').emit('news', 'document')
  await emitter.serverSideEmit('reload', 7)
  await emitter.in(bob.id).disconnectSockets()
  await eventually(() => [ann.events, bob.events, reader.events, bob.socket.connected], [[Buffer.from([1])], ['room'], ['document'], false])
  expect([await heard, await a.io.of('/').adapter.serverCount()]).toEqual([[7], 2])
})

it('throws for what a client could not take', async () => {
  const emitter = createEmitter(await openStore())
  expect(() => emitter.emit('disconnect')).toThrow('reserved')
  expect(() => emitter.emit({} as never)).toThrow('must be a string')
  expect(() => emitter.emit('news', () => undefined)).toThrow('acknowledgements')
  expect(() => emitter.volatile.emit('news', 1n)).toThrow('cannot encode')
})

it('sends a burst before the store closes, and warns once of later events', async () => {
  const store = await openStore()
  const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => warn.mockRestore())
  const emitter = createEmitter(store)
  await Promise.all([...Array.from({ length: 500 }, () => emitter.emit('news')), store.close()])
  void emitter.emit('news')
  await expect(emitter.emit('news')).rejects.toMatchObject({ code: 'STOPPED' })
  expect(warn).toHaveBeenCalledOnce()
})

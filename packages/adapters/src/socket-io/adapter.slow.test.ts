/** Runs the adapter under Socket.IO, on `testStore`. `npm run compat -- redis` adds processes, other versions and the Redis adapter. */
import { once } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import { Server } from 'socket.io'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createAdapter, type SocketAdapter } from '../socket-io.js'
import type { TestStore } from '../../../node/src/test-store/test-store.js'
import { openStore } from '../adapters.test-support.js'
import { eventually, idsOf, socketServer, twoServers } from './servers.test-support.js'

const HOUR_MS = 3_600_000
const revisionOf = async (store: TestStore): Promise<number> => (await store.range('any')).revision

describe('broadcasts', () => {
  it('share events, rooms and acknowledgements, and leave no key behind', async () => {
    const store = await openStore()
    const { a, b, ann, bob } = await twoServers(store)
    expect(new Set(await a.io.timeout(20_000).emitWithAck('ask'))).toEqual(idsOf([ann, bob]))
    expect(await a.io.local.timeout(20_000).emitWithAck('ask')).toEqual([ann.id])
    expect(await a.io.of('/').adapter.serverCount()).toBe(2)
    a.io.socketsJoin('room')
    a.io.to('room').emit('news', { bytes: Buffer.from([0, 255]) })
    a.io.emit('news', 'bye')
    a.io.disconnectSockets()
    for (const { events } of [ann, bob]) await eventually(() => events, [{ bytes: Buffer.from([0, 255]) }, 'bye'])
    for (const { io } of [a, b]) await io.close()
    await store.advance(1000)
    expect([(await store.range({ prefix: '' })).count, await store.leases()]).toEqual([0, []])
  })

  it('throw at the caller if they cannot be encoded, and publish nothing', async () => {
    const store = await openStore()
    const { a, ann, bob } = await twoServers(store)
    const before = await revisionOf(store)
    const circle: unknown[] = []
    circle.push(circle)
    for (const value of [{ id: 1n }, circle]) {
      expect(() => a.io.emit('news', value)).toThrow('cannot encode')
      expect(() => a.io.local.emit('news', value)).toThrow(/BigInt|stack|circular/)
      expect(() => a.io.serverSideEmit('news', value)).toThrow('cannot encode')
      await expect(a.io.timeout(1).emitWithAck('news', value)).rejects.toThrow('cannot encode')
      await expect(a.io.serverSideEmitWithAck('news', value)).rejects.toThrow('cannot encode')
    }
    a.io.emit('news', 'good')
    for (const { events } of [ann, bob]) await eventually(() => events, ['good'])
    expect(await revisionOf(store)).toBe(before + 1)
  })

  it('report what they cannot publish, and reach own sockets without the store', async () => {
    const store = await openStore()
    const { a, ann } = await twoServers(store)
    a.io.of('/doc-1').emit('news', 'x'.repeat(3_000_000))
    await store.close()
    a.io.emit('news', 'local')
    await eventually(() => ann.events, ['local'])
    expect(a.errors).toMatchObject([{ code: 'TOO_LARGE' }, { code: 'STOPPED' }])
    await expect(a.io.fetchSockets()).rejects.toMatchObject({ code: 'STOPPED' })
  })

  it('let other writes and responses pass a burst, which arrives as it was emitted', async () => {
    const store = await openStore()
    const { a, b, ann, bob } = await twoServers(store)
    const before = await revisionOf(store)
    const reused = { at: 0 }
    for (; reused.at < 1000; reused.at++) a.io.to(bob.id).emit('news', reused)
    expect((await store.put('other', '')).revision - before).toBeLessThan(200)
    expect(idsOf(await b.io.fetchSockets())).toEqual(idsOf([ann, bob]))
    expect((await revisionOf(store)) - before).toBeLessThan(1000)
    await eventually(() => bob.events.length, 1000)
    expect(bob.events).toEqual(Array.from({ length: 1000 }, (_, at) => ({ at })))
  })

  it('share log entries', async () => {
    const store = await openStore()
    const { a, bob } = await twoServers(store)
    const before = (await store.status()).appliedIndex
    for (let at = 0; at < 500; at++) a.io.to(bob.id).emit('news', `\0${at}`)
    await eventually(() => bob.events.length, 500)
    expect(bob.events).toEqual(Array.from({ length: 500 }, (_, at) => `\0${at}`))
    expect((await store.status()).appliedIndex - before).toBeLessThan(50)
  })

  it('are reported as missed if the watch fails, and then arrive again', async () => {
    const store = await openStore()
    const [startWatch, failing] = [store.startWatch.bind(store), new AbortController()]
    vi.spyOn(store, 'startWatch').mockImplementationOnce((selection) => startWatch(selection, { signal: failing.signal }))
    const { a, b, ann, bob } = await twoServers(store)
    failing.abort()
    await once(a.io.of('/').adapter, 'error')
    for (const { io } of [a, b]) expect(idsOf(await io.fetchSockets())).toEqual(idsOf([ann, bob]))
    b.io.emit('news', 'again')
    await eventually(() => ann.events, ['again'])
    // Let the keys of the channels expire, which have leases too.
    await store.advance(1000)
    expect(await store.leases()).toHaveLength(2)
  })

  it('go on after a malformed message', async () => {
    const store = await openStore()
    const { a, b, bob } = await twoServers(store)
    for (const message of [null, { type: 3, nsp: '/', data: {} }]) await store.namespace('socket.io/').channel('all//').publish(message)
    a.io.emit('news', 'good')
    await eventually(() => [bob.events, b.errors.length], [['good'], 2])
  })
})

describe('requests', () => {
  it('resolve with the responses of the living when the lease of a silent server ends', async () => {
    const store = await openStore()
    const { a, b, ann, bob } = await twoServers(store, { heartbeatTimeout: HOUR_MS })
    await store.put('socket.io/instances/dead', 'true', { lease: (await store.grantLease(4000)).id })
    b.io.on('name', (reply: (name: string) => void) => reply('b'))
    const ended = vi.fn((result: unknown) => result)
    const requests = [
      a.io.fetchSockets().then(idsOf),
      a.io
        .timeout(20_000)
        .emitWithAck('ask')
        .then((ids) => new Set(ids)),
      a.io.serverSideEmitWithAck('name'),
    ].map((request) => request.then(ended))
    await expect(a.io.timeout(20).fetchSockets()).rejects.toThrow('timeout reached')
    await store.advance(3000)
    expect(ended).not.toHaveBeenCalled()
    await store.advance(1000)
    expect(await Promise.all(requests)).toEqual([idsOf([ann, bob]), idsOf([ann, bob]), ['b']])
  })

  it('await a server that has sent no heartbeat for ten seconds, as when its event loop is blocked', async () => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
    onTestFinished(() => void vi.useRealTimers())
    const store = await openStore()
    await twoServers(store)
    const before = await revisionOf(store)
    // The block can begin just before a heartbeat is due.
    await store.advance(999 + 10_000)
    expect(await revisionOf(store)).toBe(before)
  })

  it('do not wait for the clients of a server that leaves after it has counted them', async () => {
    const { a, b, ann, bob } = await twoServers(await openStore())
    bob.socket.off('ask').on('ask', () => void b.io.close())
    expect(await a.io.timeout(20_000).emitWithAck('ask')).toEqual([ann.id])
  })

  it('find a server again after its lease has ended or its key was deleted', async () => {
    const store = await openStore()
    const { a, ann, bob } = await twoServers(store)
    for (const lose of [() => store.advance(HOUR_MS), () => store.delete({ prefix: '' }).then(() => store.advance())]) {
      await lose()
      expect(idsOf(await a.io.fetchSockets())).toEqual(idsOf([ann, bob]))
    }
  })

  it('find the first socket of a new namespace, and skip servers that lack the namespace', async () => {
    const { a, b } = await twoServers(await openStore())
    expect([await a.io.of('/doc-1').fetchSockets(), await a.io.of('/doc-1').serverSideEmitWithAck('name')]).toEqual([[], []])
    const found = new Promise((resolve) => b.documents.on('connection', () => resolve(a.io.of('/doc-1').fetchSockets().then(idsOf))))
    expect(idsOf([await b.connect('/doc-1')])).toEqual(await found)
  })

  it('work at once on a new server', async () => {
    const store = await openStore()
    const { ann, bob } = await twoServers(store)
    expect(idsOf(await new Server({ adapter: createAdapter(store) }).fetchSockets())).toEqual(idsOf([ann, bob]))
  })

  it('return more sockets than fit in one value', async () => {
    const { a, b, ann, bob } = await twoServers(await openStore())
    b.io.on('connection', (socket) => (socket.data = 'x'.repeat(400_000)))
    const more = await Promise.all([1, 2, 3, 4, 5, 6].map(() => b.connect()))
    expect(idsOf(await a.io.fetchSockets())).toEqual(idsOf([ann, bob, ...more]))
  })

  it.each([
    ['cannot be encoded', 1n, 'INVALID'],
    ['is too large', 'x'.repeat(3_000_000), 'TOO_LARGE'],
  ])('fail with the reason if a socket %s', async (_, data, code) => {
    const { a, b } = await twoServers(await openStore())
    for (const socket of b.io.of('/').sockets.values()) socket.data = data
    await b.connect()
    await expect(a.io.fetchSockets()).rejects.toThrow('at another Socket.IO server')
    expect(b.errors).toMatchObject([{ code }])
  })

  it('fail with the responses so far if a listener does not acknowledge', async () => {
    const store = await openStore()
    const { a, b } = await twoServers(store)
    await (await socketServer(store, { requestsTimeout: 1 })).connect()
    b.io.on('name', (reply: (name: string) => void) => reply('b'))
    await expect(a.io.serverSideEmitWithAck('name')).rejects.toMatchObject({
      message: expect.stringContaining('no listener'),
      responses: ['b'],
    })
  })

  it('list all rooms, and reach a fetched socket', async () => {
    const { a, ann, bob } = await twoServers(await openStore())
    const [remote] = await a.io.in(bob.id).fetchSockets()
    remote?.join('kitchen')
    expect(await (a.io.of('/').adapter as SocketAdapter).allRooms()).toEqual(new Set([ann.id, bob.id, 'kitchen']))
    expect(await remote?.timeout(20_000).emitWithAck('ask')).toBe(bob.id)
  })
})

describe('namespaces', () => {
  it('cost no write, watch or lease, and heartbeats add nothing to the history', async () => {
    const store = await openStore()
    const { a } = await twoServers(store, { heartbeatInterval: 5 })
    const before = await revisionOf(store)
    const [watches, heartbeats] = [vi.spyOn(store, 'startWatch'), vi.spyOn(store, 'keepLeaseAlive')]
    for (let at = 0; at < 20_000; at++) a.io.of(`/doc-${at}`)
    await eventually(() => heartbeats.mock.calls.length > 10, true)
    expect([await revisionOf(store), (await store.leases()).length, watches.mock.calls]).toEqual([before, 2, []])
  })

  it('publish and ask after they were cleaned up, and reach their successor', async () => {
    const { a, b } = await twoServers(await openStore())
    a.documents.on('connection', (socket) => socket.on('disconnect', () => socket.nsp.emit('news', 'left')))
    const [leaving, staying] = [await a.connect('/doc-1'), await b.connect('/doc-1')]
    const closed = a.io.of('/doc-1')
    leaving.socket.close()
    await eventually(() => staying.events, ['left'])
    const next = await a.connect('/doc-1')
    expect(idsOf(await closed.fetchSockets())).toEqual(idsOf([staying, next]))
    closed.emit('news', 'late')
    await eventually(() => [staying.events, next.events], [['left', 'late'], ['late']])
  })
})

describe('the start', () => {
  it('holds clients and events until a promised store is open', async () => {
    const store = await openStore()
    const { a, ann, bob } = await twoServers(store)
    let open: (opened: TestStore) => void = () => undefined
    const late = await socketServer(new Promise((resolve) => (open = resolve)))
    late.io.emit('news', 'early')
    const found = once(late.io, 'connection').then(() => a.io.fetchSockets())
    const connecting = late.connect()
    const [connection] = await once(late.io.engine, 'connection')
    await once(connection, 'data')
    await expect(late.io.timeout(20).fetchSockets()).rejects.toThrow('the store has not confirmed')
    open(store)
    expect(idsOf(await found)).toEqual(idsOf([ann, bob, await connecting]))
    await eventually(() => ann.events, ['early'])
  })

  it('reports a store that fails to open, and serves its own clients', async () => {
    const error = new Error('no disk')
    const { io, errors, connect } = await socketServer(Promise.reject(error))
    onTestFinished(() => io.close())
    const { events } = await connect()
    io.emit('news', 'local')
    await expect(io.fetchSockets()).rejects.toBe(error)
    await eventually(() => [events, errors[0]], [['local'], error])
  })

  it("refuses the Redis adapter's other options, bad times and an old Socket.IO", async () => {
    const store = await openStore()
    const bad = { key: 'app', parser: JSON, publishOnSpecificResponseChannel: true, requestsTimeout: 0, heartbeatTimeout: Infinity }
    for (const [name, value] of Object.entries(bad)) expect(() => createAdapter(store, { [name]: value })).toThrow(name)
    for (const options of [{ heartbeatInterval: 9000 }, { heartbeatTimeout: 6000 }]) createAdapter(store, options)
    expect(() => createAdapter(store)({ name: '/' })).toThrow('socket.io 4.0')
  })

  it('serves several servers from one createAdapter, and runs no constructor of the application', async () => {
    const adapter = createAdapter(await openStore())
    const servers: Server[] = []
    class OwnServer extends Server {
      constructor() {
        super({ adapter })
        servers.push(this)
      }
    }
    const [a, b] = [new OwnServer(), new OwnServer()]
    a.serverSideEmit('news', 'hello')
    expect([await once(b, 'news'), servers.length]).toEqual([['hello'], 2])
  })
})

describe('a closing store', () => {
  it.each(['open', 'promised'])('first sends what disconnect handlers emit, also after a request: %s', async (kind) => {
    const store = await openStore()
    const { io, errors, connect } = await socketServer(kind === 'open' ? store.namespace('app/') : Promise.resolve(store))
    io.on('connection', (socket) =>
      socket.on('disconnect', async () => {
        await io.fetchSockets()
        await io.fetchSockets()
        for (let at = 0; at < 300; at++) io.emit('news', 'left')
      }),
    )
    await connect()
    const put = vi.spyOn(store, 'put')
    await io.close()
    await store.close()
    const sent = put.mock.calls.filter(
      ([, value], at) => String(value).includes('left') && put.mock.settledResults[at]?.type === 'fulfilled',
    )
    await setImmediate()
    expect([sent.length, errors]).toEqual([300, []])
  })

  it('lets a request outlast the lease of a server that has just crashed', async () => {
    const store = await openStore()
    const { io } = await socketServer(store, { heartbeatInterval: 1000 })
    await io.fetchSockets()
    await store.put('socket.io/instances/dead', 'true')
    const found = io.fetchSockets()
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
    onTestFinished(() => void vi.useRealTimers())
    await store.advance()
    const closing = store.close()
    await setImmediate()
    vi.advanceTimersByTime(11_000)
    await setImmediate()
    await store.delete('socket.io/instances/dead')
    expect(await found).toEqual([])
    await closing
  })

  it('unregisters a server that was not closed', async () => {
    const store = await openStore()
    await new Server({ adapter: createAdapter(store) }).fetchSockets()
    const revoke = vi.spyOn(store, 'revokeLease')
    await store.close()
    expect(revoke).toHaveResolvedTimes(1)
  })
})

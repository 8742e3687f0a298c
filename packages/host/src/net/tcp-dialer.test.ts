import { Socket } from 'node:net'
import type { Connection } from '@balsa/raft/internal'
import { afterEach, describe, expect, it } from 'vitest'
import { CountingClock, openSockets, TestBench, until } from './tcp.test-support.js'
import { Resolver } from './resolver.js'
import { type Connect, connectPlain } from './sockets.js'
import { TcpDialer, type TcpDialerOptions } from './tcp-dialer.js'

const bench = new TestBench()
const dialled: Connection[] = []

afterEach(async () => {
  for (const connection of dialled.splice(0)) connection.close()
  await bench.dispose()
})

function dial(endpoint: string, options: Partial<TcpDialerOptions> = {}) {
  const clock = new CountingClock()
  const log: string[] = []
  const connection = new TcpDialer({ clock, ...options }).dial(endpoint, {
    onOpen: () => log.push('open'),
    onData: (bytes) => log.push(`data ${Buffer.from(bytes).toString()}`),
    onClose: (reason) => log.push(`close ${reason}`),
  })
  dialled.push(connection)
  return { connection, log, clock }
}

describe('TcpDialer', () => {
  it('carries data both ways, including writes made before it connects', async () => {
    const address = await bench.listen((socket) => socket.pipe(socket))
    for (const endpoint of [address, `http://${address}`, address.replace('127.0.0.1', 'localhost')]) {
      const { connection, log } = dial(endpoint)
      connection.write(Buffer.from('early '))
      connection.write(Buffer.from('bird'))
      expect(connection.bufferedBytes).toBe(10)
      await until(() => log.length >= 2, 'the echo')
      expect(log).toEqual(['open', 'data early bird'])
      expect(connection.bufferedBytes).toBe(0)
    }
  })

  it('coalesces synchronous writes', async () => {
    const chunks: number[] = []
    const address = await bench.listen((socket) => socket.on('data', (data) => chunks.push(data.length)))
    const { connection, log } = dial(address)
    await until(() => log.includes('open'), 'the connection')
    for (let count = 0; count < 100; count++) connection.write(new Uint8Array(10))
    await until(() => chunks.length > 0, 'the piece')
    expect(chunks).toEqual([1000])
  })

  it('delivers what was written before close, closes both sides, and calls onClose once', async () => {
    let received = ''
    let ended = false
    const address = await bench.listen((socket) => socket.on('data', (data) => (received += data)).on('end', () => (ended = true)))
    const { connection, log, clock } = dial(address)
    await until(() => log.includes('open'), 'the connection')
    connection.write(Buffer.from('last words'))
    connection.close()
    connection.close()
    connection.write(Buffer.from('too late'))
    expect(log).toEqual(['open'])
    await until(() => ended && clock.pending === 0, 'the end')
    expect(received).toBe('last words')
    expect(log).toEqual(['open', 'close closed by this side'])
  })

  it('reports when the other side closes', async () => {
    const address = await bench.listen((socket) => socket.end('bye'))
    const { log } = dial(address)
    await until(() => log.length === 3, 'the close')
    expect(log).toEqual(['open', 'data bye', 'close closed by the other side'])
  })

  it('reports an unreachable endpoint through one deferred onClose, and never throws', async () => {
    const address = await bench.listen()
    const port = address.split(':')[1]
    await bench.dispose()
    const failing = new Resolver(new CountingClock(), (host, answer) => answer({ failure: `no ${host}` }))
    const cases: [string, Partial<TcpDialerOptions>, RegExp][] = [
      [`127.0.0.1:${port}`, {}, /ECONNREFUSED/],
      ['nonsense', {}, /invalid address/],
      ['', {}, /invalid address/],
      ['somewhere:1', { resolver: failing }, /no somewhere/],
    ]
    for (const [endpoint, options, reason] of cases) {
      const { connection, log, clock } = dial(endpoint, options)
      connection.write(Uint8Array.of(1))
      expect(log).toEqual([])
      await until(() => log.length > 0 && clock.pending === 0, 'the close')
      expect(log).toEqual([expect.stringMatching(reason)])
      connection.close()
    }
  })

  it("tries a name's next address, and later starts with the one that worked", async () => {
    const [, port] = (await bench.listen((socket) => socket.pipe(socket))).split(':')
    const clock = new CountingClock()
    const resolver = new Resolver(clock, (_, answer) => answer({ addresses: ['silent', 'refusing', '127.0.0.1'] }))
    const tried: string[] = []
    const connect: Connect = (target, onReady) => {
      tried.push(target.host)
      if (target.host === 'silent') return new Socket()
      return target.host === 'refusing' ? new Socket().destroy(new Error('refused')) : connectPlain(target, onReady)
    }
    const dialer = new TcpDialer({ clock, resolver, connect })
    const log: string[] = []
    const handlers = { onOpen: () => undefined, onData: () => log.push('echo'), onClose: () => undefined }
    const cancelled = dialer.dial(`name:${port}`, handlers)
    await until(() => tried.length > 0, 'the first attempt')
    cancelled.close()
    for (const echoes of [1, 2]) {
      dialled.push(dialer.dial(`name:${port}`, handlers))
      dialled.at(-1)?.write(Uint8Array.of(1))
      await until(() => log.length === echoes, 'the echo')
    }
    expect(tried).toEqual(['silent', 'refusing', '127.0.0.1', '127.0.0.1'])
  })

  it("moves to a name's next address after skipAddress", async () => {
    const [, port] = (await bench.listen()).split(':')
    const clock = new CountingClock()
    const resolver = new Resolver(clock, (_, answer) => answer({ addresses: ['first', 'second'] }))
    const tried: string[] = []
    const connect: Connect = (target, onReady) => {
      tried.push(target.host)
      return connectPlain({ ...target, host: '127.0.0.1' }, onReady)
    }
    const dialer = new TcpDialer({ clock, resolver, connect })
    for (const host of ['name', 'name', 'name', '127.0.0.1']) {
      await new Promise<void>((onOpen) => dialled.push(dialer.dial(`${host}:${port}`, { onOpen, onData: () => {}, onClose: () => {} })))
      expect(dialled.at(-1)?.skipAddress?.()).toBe(host === 'name')
    }
    expect(tried).toEqual(['first', 'second', 'first', '127.0.0.1'])
  })

  it('reaches a name within one attempt although its first address drops packets', async () => {
    const [, port] = (await bench.listen((socket) => socket.pipe(socket))).split(':')
    const resolver = new Resolver(new CountingClock(), (_, answer) => answer({ addresses: ['silent', '127.0.0.1'] }))
    const connect: Connect = (target, onReady) => (target.host === 'silent' ? new Socket() : connectPlain(target, onReady))
    const { log } = dial(`name:${port}`, { resolver, connect })
    await until(() => log.length > 0, 'the connection')
    expect(log).toEqual(['open'])
  })

  it('gives up at its timeout, and when it is closed while connecting', async () => {
    const silent = new Resolver(new CountingClock(), () => undefined)
    const first = dial('somewhere:1', { resolver: silent, connectTimeoutMs: 10 })
    await until(() => first.log.length > 0, 'the time-out')
    expect(first.log).toEqual(['close no connection within 10 ms'])
    const second = dial('somewhere:1', { resolver: silent })
    second.connection.close()
    await until(() => second.log.length > 0, 'the close')
    expect(second.log).toEqual(['close closed by this side'])
    expect(second.clock.pending).toBe(0)
  })

  it('leaves no socket behind, even when the other side does not read', async () => {
    const before = openSockets()
    const address = await bench.listen((socket) => socket.pause())
    const { connection, log, clock } = dial(address)
    await until(() => log.includes('open'), 'the connection')
    for (let count = 0; count < 20; count++) connection.write(new Uint8Array(1 << 20))
    await until(() => connection.bufferedBytes > 0 && bench.sockets.length > 0, 'the pipe to be full')
    connection.close()
    await until(() => clock.pending === 0, 'the linger timeout')
    await bench.dispose()
    await until(() => openSockets() <= before, 'sockets to close')
  })
})

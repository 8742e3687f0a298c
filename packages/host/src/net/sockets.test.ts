import { createServer } from 'node:net'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { listenAt } from './sockets.js'

const servers = [createServer(), createServer()] as const

describe('listenAt', () => {
  afterEach(() => servers.forEach((server) => server.close()))

  it('tells why a port cannot be taken, and what to do', async () => {
    const [first, second] = servers
    await listenAt(first, { host: '127.0.0.1', port: 0 }, 'peers')
    const { port } = first.address() as { port: number }
    await expect(listenAt(second, { host: '127.0.0.1', port }, 'clients')).rejects.toMatchObject({
      code: 'CONFIG',
      message: `cannot listen for clients at 127.0.0.1:${port}: EADDRINUSE`,
      hint: expect.stringContaining('Another process listens there'),
    })
    await expect(listenAt(second, { host: '192.0.2.1', port }, 'peers')).rejects.toMatchObject({
      message: `cannot listen for peers at 192.0.2.1:${port}: EADDRNOTAVAIL`,
      hint: 'Check the host and the port to listen on.',
    })
    await listenAt(second, { host: '127.0.0.1', port: 0 }, 'clients')
  })

  it('lets thousands of connections wait to be accepted', async () => {
    const [server] = servers
    const listen = vi.spyOn(server, 'listen')
    await listenAt(server, { host: '127.0.0.1', port: 0 }, 'clients')
    expect(listen.mock.calls[0]).toMatchObject([{ backlog: 4096 }, expect.any(Function)])
  })
})

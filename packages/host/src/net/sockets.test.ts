import { once } from 'node:events'
import { createServer } from 'node:net'
import { setImmediate } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { pickPort } from 'test-ports'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { listenAt } from './sockets.js'

const servers = [createServer(), createServer()] as const
const SPAWNER = `(function next() {
  require('node:child_process').execFile(process.execPath, ['--version'], next)
  require('node:worker_threads').parentPort.postMessage(null)
})()`

describe('listenAt', () => {
  afterEach(() => servers.forEach((server) => server.close()))

  it('reports why it cannot listen, with a hint', async () => {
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

  it('reopens a port that it has just closed while another thread spawns processes', async () => {
    const spawner = new Worker(SPAWNER, { eval: true })
    onTestFinished(async () => {
      await spawner.terminate()
    })
    const at = { host: '127.0.0.1', port: await pickPort() }
    let spawned = 0
    spawner.on('message', () => spawned++)
    while (spawned < 10) {
      const server = createServer()
      await listenAt(server, at, 'peers')
      await setImmediate()
      expect(server.address()).toMatchObject({ port: at.port })
      await new Promise((resolve) => server.close(resolve))
    }
  })

  it('stops retrying when the caller closes the server', async () => {
    const [first, second] = servers
    const at = { host: '127.0.0.1', port: await pickPort() }
    await listenAt(first, at, 'peers')
    const listening = listenAt(second, at, 'peers')
    await once(second, 'error')
    second.close()
    first.close()
    await expect(listening).rejects.toMatchObject({ code: 'CONFIG' })
    expect(second.listening).toBe(false)
  })

  it('listens with a backlog of 4096', async () => {
    const [server] = servers
    const listen = vi.spyOn(server, 'listen')
    await listenAt(server, { host: '127.0.0.1', port: 0 }, 'clients')
    expect(listen.mock.calls[0]).toMatchObject([{ backlog: 4096 }])
  })
})

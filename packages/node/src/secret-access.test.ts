import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { SecretAccess } from './secret-access.js'

it.each([
  ['the client gives up', true],
  ['the member hangs up', false],
])('reports "no response" only if the client has closed the connection: %s', async (_, clientCloses) => {
  const server = createServer().listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const access = new SecretAccess({ members: { a: address }, secret: 'a secret that is long enough for a cluster' })
  await new Promise((onClose) => {
    const connection = access.clientOptions.dialer.dial(address, { onOpen: () => undefined, onData: () => undefined, onClose })
    server.once('connection', (socket: Socket) => {
      if (clientCloses) connection.close()
      socket.destroy()
    })
  })
  expect(access.failures.map((failure) => failure === `a (${address}): no response`)).toEqual([clientCloses])
})

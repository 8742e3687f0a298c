import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, describe, expect, it } from 'vitest'
import { Gateway, Unreachable } from './gateway.js'

let server: Server

async function answering(answer: (request: IncomingMessage, response: ServerResponse) => void): Promise<Gateway> {
  server = createServer(answer)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  return new Gateway(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`)
}

afterEach(async () => {
  server.closeAllConnections()
  await new Promise((resolve) => server.close(resolve))
})

const json = (response: ServerResponse, status: number, body: object): void => void response.writeHead(status).end(JSON.stringify(body))

describe('the gateway', () => {
  it('reports that a login is needed, and sends the token after logging in', async () => {
    const gateway = await answering((request, response) => {
      if (request.url === '/v3/auth/authenticate') json(response, 200, { token: 'T.1' })
      else if (request.headers.authorization === 'T.1') json(response, 200, { ok: true })
      else json(response, 401, { error: 'x', message: 'etcdserver: invalid auth token' })
    })
    const refusal = await gateway.call('v3/kv/range', {}).catch((error: unknown) => error)
    expect(refusal).toMatchObject({ status: 401, reason: 'login' })
    await gateway.logIn('root', 'secret')
    expect(await gateway.call('v3/kv/range', {})).toEqual({ ok: true })
    expect(gateway.user).toBe('root')
  })

  it('distinguishes a refusal from an unreachable member', async () => {
    const gateway = await answering((request, response) => {
      if (request.url === '/text') response.writeHead(503).end('not ready: why\n')
      else response.destroy()
    })
    await expect(gateway.page('text', 1000)).rejects.toThrow('Not ready: why.')
    await expect(gateway.call('gone', {})).rejects.toThrow(Unreachable)
  })

  it('reads a stream line by line, however it is chunked', async () => {
    const gateway = await answering((_, response) => {
      response.write('{"result":{"a":"ö')
      setImmediate(() => response.end('"}}\n\n{"result":{"a":2}}\n{"error":{"message":"over"}}\n'))
    })
    const seen: unknown[] = []
    const read = async (): Promise<void> => {
      for await (const message of gateway.stream('watch', {}, new AbortController().signal)) seen.push(message)
    }
    await expect(read()).rejects.toThrow('Over.')
    expect(seen).toEqual([{ a: 'ö' }, { a: 2 }])
  })
})

import { createHash } from 'node:crypto'
import { createServer as createTcpServer, type Server as TcpServer } from 'node:net'
import { once } from 'node:events'
import { type Server, ServerResponse } from 'node:http'
import { Duplex } from 'node:stream'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { createHttpServer, type HttpLimits, type HttpSource } from './http.js'
import { createMemberMetrics, type MemberMetrics } from '../base/metrics/member-metrics.js'
import { RawClient } from '../socket.test-support.js'
import type { HttpFront } from '../transport/http-front.js'

let fatal: string | null
let alarm: string | null
let ready: boolean
let server: Server
let listener: TcpServer
let address: string
let metrics: MemberMetrics

const source: HttpSource = {
  fatal: () => fatal,
  readiness: () => ({ ready, reason: ready ? 'leader in term 3' : 'no leader is known' }),
  alarm: () => alarm,
  status: () => ({ role: 'leader' }),
  metricsText: () => 'balsa_term 3\n',
  cluster: () => (fatal === null ? Promise.resolve({ members: [] }) : Promise.reject(new Error(fatal))),
}

const SHORT: HttpLimits = {
  headersTimeoutMs: 50,
  requestTimeoutMs: 100,
  keepAliveTimeoutMs: 50,
  slowReaderTimeoutMs: 50,
  checkIntervalMs: 10,
}

async function open(limits?: HttpLimits, front: HttpFront | null = null): Promise<void> {
  fatal = null
  alarm = null
  ready = true
  metrics = createMemberMetrics()
  server = createHttpServer(source, metrics, front, limits)
  // As in ClientPort, the HTTP server never listens and is given its connections.
  listener = createTcpServer({ allowHalfOpen: true }, (socket) => void server.emit('connection', socket))
  await new Promise<void>((resolve) => listener.listen(0, '127.0.0.1', resolve))
  const bound = listener.address()
  address = `127.0.0.1:${bound !== null && typeof bound === 'object' ? bound.port : 0}`
}

afterEach(async () => {
  server.closeAllConnections()
  server.close()
  await new Promise<void>((resolve) => listener.close(() => resolve()))
})

async function get(path: string, init: RequestInit = {}) {
  const response = await fetch(`http://${address}${path}`, init)
  return { code: response.status, type: response.headers.get('content-type'), text: await response.text() }
}

describe('pages', () => {
  // Use the long default timeouts, because a client on a slow machine may reuse its connection at any time.
  beforeEach(() => open())

  it('/healthz reports a fatal error, and mentions an alarm', async () => {
    expect(await get('/healthz')).toEqual({ code: 200, type: 'text/plain; charset=utf-8', text: 'ok\n' })
    fatal = 'SYNC_FAILED'
    for (const path of ['/healthz', '/livez']) expect(await get(path)).toMatchObject({ code: 503, text: 'fatal: SYNC_FAILED\n' })
    expect((await get('/healthz?format=json')).text).toBe('{"healthy":false,"reason":"SYNC_FAILED"}\n')
    fatal = null
    alarm = 'states differ'
    expect(await get('/healthz')).toMatchObject({ code: 200, text: 'ok, but: states differ\n' })
    expect((await get('/healthz?format=json')).text).toBe('{"healthy":true,"reason":"alive","alarm":"states differ"}\n')
  })

  it('/readyz gives its reason as text and as JSON', async () => {
    expect(await get('/readyz')).toMatchObject({ code: 200, text: 'ready: leader in term 3\n' })
    ready = false
    expect(await get('/readyz')).toMatchObject({ code: 503, text: 'not ready: no leader is known\n' })
    const json = { code: 503, type: 'application/json; charset=utf-8', text: '{"ready":false,"reason":"no leader is known"}\n' }
    expect(await get('/readyz', { headers: { accept: 'application/json' } })).toEqual(json)
  })

  it('/metrics and /status have the right content types', async () => {
    expect(await get('/metrics')).toEqual({ code: 200, type: 'text/plain; version=0.0.4; charset=utf-8', text: 'balsa_term 3\n' })
    expect(await get('/status')).toEqual({ code: 200, type: 'application/json; charset=utf-8', text: '{"role":"leader"}\n' })
  })

  it('answers HEAD without a body, other methods with 405 and other paths with 404', async () => {
    expect(await get('/healthz', { method: 'HEAD' })).toMatchObject({ code: 200, text: '' })
    expect(await get('/healthz', { method: 'POST', body: 'x' })).toMatchObject({ code: 405 })
    for (const path of ['/console/', '/healthz/', '/HEALTHZ', '//healthz', '/metrics%00', `/${'x'.repeat(5000)}`])
      expect((await get(path)).code, path).toBe(404)
    expect(metrics.httpRequests.get({ path: 'other' })).toBe(6)
    expect(metrics.httpRequests.get({ path: '/healthz' })).toBe(2)
  })
})

describe('hostile requests', () => {
  // Use the long default timeouts, so that a slow machine does not turn these responses into timeouts.
  beforeEach(() => open())

  it.each([
    ['no host', 'GET /healthz HTTP/1.1\r\n\r\n', /^HTTP\/1\.1 400/],
    ['two lengths', 'GET /healthz HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n', /^HTTP\/1\.1 400/],
    [
      'length and chunks',
      'POST /healthz HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n',
      /^HTTP\/1\.1 400/,
    ],
    ['a NUL in a header', 'GET /healthz HTTP/1.1\r\nHost: x\r\nA: \0\r\n\r\n', /^HTTP\/1\.1 400/],
    ['headers above 16 KiB', `GET /healthz HTTP/1.1\r\nHost: x\r\nA: ${'x'.repeat(20_000)}\r\n\r\n`, /^HTTP\/1\.1 431/],
    ['a tunnel', 'CONNECT x:1 HTTP/1.1\r\nHost: x\r\n\r\n', /^$/],
  ])('refuses %s', async (_, request, answer) => {
    const client = await RawClient.connect(address)
    client.send(request)
    await client.closed
    expect(client.text).toMatch(answer)
  })
})

it('ignores an h2c upgrade offer, and keeps serving the connection over HTTP/1.1', async () => {
  await open()
  const client = await RawClient.connect(address)
  const offer = 'Host: x\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAEAAEAAAAIAAAAB\r\n'
  client.send(`GET /healthz HTTP/1.1\r\n${offer}\r\n`)
  await client.until(() => client.text.endsWith('ok\n'))
  client.send(`POST /healthz HTTP/1.1\r\n${offer}Content-Length: 2\r\n\r\n{}`)
  await client.until(() => client.text.endsWith('only GET and HEAD\n'))
  client.send('GET /status HTTP/1.1\r\nHost: x\r\n\r\n')
  await client.until(() => client.text.endsWith('{"role":"leader"}\n'))
  client.socket.destroy()
  expect(client.text.match(/HTTP\/1\.1 \d+/g)).toEqual(['HTTP/1.1 200', 'HTTP/1.1 405', 'HTTP/1.1 200'])
})

describe('an Expect header', () => {
  beforeEach(() => open(undefined, { handle: (_path, _query, request, response) => request.pipe(response) === response }))

  it('closes the connection, without a response, on an unknown Expect header', async () => {
    const client = await RawClient.connect(address)
    client.send('GET / HTTP/1.1\r\nHost: x\r\nExpect: wonders\r\n\r\n'.repeat(3))
    await client.until(() => client.isClosed || client.text !== '')
    expect(client.text).toBe('')
  })

  it('responds to Expect: 100-continue, which curl waits for before a large body', async () => {
    const client = await RawClient.connect(address)
    client.send('POST / HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 8\r\n\r\n')
    await client.until(() => client.text === 'HTTP/1.1 100 Continue\r\n\r\n')
    client.send('the body')
    await client.until(() => client.text.includes('the body'))
    client.destroy()
  })
})

describe('slow requests', () => {
  beforeEach(() => open(SHORT))

  it.each([
    ['headers that never end', 'GET /healthz HTTP/1.1\r\nHost: x\r\nA: b'],
    ['a body that never comes', 'POST /healthz HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nx'],
    ['an idle connection after a response', 'GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n'],
  ])('times out on %s', async (_, request) => {
    const client = await RawClient.connect(address)
    client.send(request)
    await client.closed
    expect(client.isClosed).toBe(true)
  })
})

describe('the console', () => {
  beforeEach(() => open())

  const page = async (path: string, accept: string, method = 'GET') => {
    const response = await fetch(`http://${address}${path}`, { method, headers: { accept } })
    return { code: response.status, headers: response.headers, text: await response.text() }
  }
  const BROWSER = 'text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8'

  it('serves the console at /console, and at / to browsers, while other clients get a list of pages at /', async () => {
    const shown = await page('/console', '*/*')
    expect([shown.code, shown.headers.get('content-type')]).toEqual([200, 'text/html; charset=utf-8'])
    expect(shown.text).toMatch(/^<!doctype html>/)
    const root = await page('/', BROWSER)
    expect([root.text === shown.text, root.headers.get('vary')]).toEqual([true, 'Accept'])
    const program = await page('/', '*/*')
    expect(program.headers.get('content-type')).toBe('text/plain; charset=utf-8')
    expect(program.text).toContain('/console')
    const head = await page('/', BROWSER, 'HEAD')
    expect([head.text, head.headers.get('content-length')]).toEqual(['', String(Buffer.byteLength(shown.text))])
    expect((await page('/console', BROWSER, 'POST')).code).toBe(405)
    expect(metrics.httpRequests.get({ path: '/console' })).toBe(5)
  })

  it('forbids framing and sniffing of the console, and allows only its own script and style', async () => {
    const { headers, text } = await page('/console', BROWSER)
    const policy = headers.get('content-security-policy') ?? ''
    expect(policy).toMatch(/^default-src 'none'; /)
    expect(policy).toMatch(/frame-ancestors 'none'/)
    expect(policy).not.toMatch(/unsafe|\*|https?:/)
    expect(headers.get('x-frame-options')).toBe('DENY')
    expect(headers.get('x-content-type-options')).toBe('nosniff')
    expect(headers.get('referrer-policy')).toBe('no-referrer')
    expect(headers.get('access-control-allow-origin')).toBeNull()
    for (const element of ['script', 'style']) {
      const inside = new RegExp(`<${element}[^>]*>([\\s\\S]*?)</${element}>`, 'g')
      const found = [...text.matchAll(inside)].map(([, content = '']) => createHash('sha256').update(content).digest('base64'))
      expect(found).toHaveLength(1)
      expect(policy).toContain(`${element}-src 'sha256-${found[0]}'`)
    }
  })

  it("/console/cluster returns the members' reports, or the reason for a failure", async () => {
    expect(await get('/console/cluster')).toMatchObject({ code: 200, text: '{"members":[]}\n' })
    fatal = 'SYNC_FAILED'
    expect(await get('/console/cluster')).toMatchObject({ code: 500, text: 'cannot query the members: SYNC_FAILED\n' })
    expect((await get('/console/cluster', { method: 'POST', body: '' })).code).toBe(405)
  })
})

describe('a response in progress', () => {
  let cut = false
  const echo: HttpFront = {
    handle: (path, _query, request, response) => {
      if (path === '/long') {
        response.once('close', () => (cut = true))
        response.write(Buffer.alloc(32 * 1024 * 1024))
        return true
      }
      if (path === '/stream') request.pipe(response)
      return path === '/stream'
    },
  }
  beforeEach(() => open(SHORT, echo))

  it('lets a response stream for longer than the request timeout', async () => {
    const stream = await RawClient.connect(address)
    stream.send('POST /stream HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n3\r\none\r\n')
    await stream.until(() => stream.text.includes('one'))
    const late = await RawClient.connect(address)
    late.send('POST /healthz HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nx')
    await late.closed
    stream.send('3\r\ntwo\r\n')
    await stream.until(() => stream.text.includes('two'))
    stream.send('0\r\n\r\n')
    await stream.closed
  })

  it('disconnects a client that does not read its response', async () => {
    const slow = await RawClient.connect(address, { reads: false })
    slow.send('POST /long HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n')
    await expect.poll(() => cut, { timeout: 60_000 }).toBe(true)
    slow.socket.destroy()
  })
})

describe('pipelined requests', () => {
  const REQUEST = 'GET /wait HTTP/1.1\r\nHost: x\r\n\r\n'
  let asked: ServerResponse[]
  beforeEach(() => {
    asked = []
    return open(undefined, { handle: (path, _query, _request, response) => path === '/wait' && asked.push(response) > 0 })
  })

  it('serves pipelined requests one at a time, without blocking other connections', async () => {
    const client = await RawClient.connect(address)
    client.send(REQUEST.repeat(3))
    for (const answered of [0, 1, 2]) {
      await expect.poll(() => asked.length, { timeout: 60_000 }).toBe(answered + 1)
      expect((await get('/healthz')).code).toBe(200)
      expect(asked).toHaveLength(answered + 1)
      asked[answered]?.end(`answer ${answered}`)
    }
    await client.until(() => client.text.includes('answer 2'))
    client.socket.destroy()
  })

  it('closes a connection that pipelines too many requests', async () => {
    const client = await RawClient.connect(address)
    client.send(REQUEST.repeat(200))
    await client.closed
    expect(asked).toHaveLength(1)
  })
})

describe('requests from many connections in one event-loop iteration', () => {
  let asked: string[]
  let costMs: number
  beforeEach(() => {
    asked = []
    costMs = 0
    const now = vi.spyOn(performance, 'now').mockImplementation(() => asked.length * costMs)
    onTestFinished(() => now.mockRestore())
    return open(undefined, { handle: (path) => asked.push(path) > 0 })
  })

  /** Sends a request on a fake connection, because with real sockets the kernel decides what arrives in one event-loop iteration. */
  function arrive(path: string): Duplex {
    const connection = new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done() })
    server.emit('connection', connection)
    connection.push(`GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`)
    return connection
  }
  const turn = () => new Promise((resolve) => setImmediate(resolve))

  /** Returns the started requests, grouped by event-loop iteration. */
  async function turnsUntil(last: string): Promise<string[][]> {
    const turns: string[][] = []
    while (!asked.includes(last)) {
      await turn()
      turns.push(asked.slice(turns.flat().length))
    }
    return turns.filter(({ length }) => length > 0)
  }

  it('starts requests until the time slice is used up, and defers the rest', async () => {
    costMs = 15
    for (const path of ['/a', '/b', '/c', '/d']) arrive(path)
    expect(await turnsUntil('/d')).toEqual([
      ['/a', '/b'],
      ['/c', '/d'],
    ])
  })

  it.each([
    ['without a host', 'GET / HTTP/1.1\r\n\r\n'],
    ['with a host', 'GET / HTTP/1.1\r\nHost: x\r\n\r\n'],
  ])('keeps Node from answering thousands of pipelined requests %s', async (_, request) => {
    const answers = vi.spyOn(ServerResponse.prototype, 'writeHead')
    onTestFinished(() => answers.mockRestore())
    const connection = arrive('/first')
    connection.unshift(request.repeat(2000))
    await once(connection, 'close')
    expect(answers.mock.calls.length).toBeLessThan(2)
  })

  it('skips a queued request whose client has disconnected', async () => {
    costMs = 25
    const [, gone] = ['/a', '/gone', '/c'].map(arrive)
    await turnsUntil('/a')
    gone?.destroy()
    await turnsUntil('/c')
    expect(asked).toEqual(['/a', '/c'])
  })
})

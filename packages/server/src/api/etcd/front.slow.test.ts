/**
 * Tests EtcdFront on real sockets, with third-party clients and with malformed input. After each test, another client must still be served.
 */
import { type ClientHttp2Session, connect, constants, type IncomingHttpHeaders } from 'node:http2'
import { type IncomingMessage, request as httpRequest } from 'node:http'
import { type AddressInfo, createServer, type Server } from 'node:net'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { NodeClock } from '@balsa/host'
import type { AuthChange } from '@balsa/machine/internal'
import {
  decodePutResponse,
  decodeRangeResponse,
  decodeWatchResponse,
  encodePutRequest,
  encodeRangeRequest,
  encodeWatchRequest,
  type PutRequestInit,
} from '@balsa/proto/etcdserverpb'
import { BalsaError } from '@balsa/raft'
import { SILENT_LOGGER } from '@balsa/raft/internal'
import { DEFAULT_REQUEST_LIMITS, GuardedStore } from '@balsa/service/internal'
import { Client, credentials, type ServiceError } from '@grpc/grpc-js'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { createHttpServer } from '../../listener/http.js'
import { createMemberMetrics } from '../../base/metrics/member-metrics.js'
import { ETCD_ERRORS } from './errors.js'
import { EtcdFront } from './front.js'
import { localOptions, LocalStore } from './local-store.test-support.js'
import { EtcdMember } from './member.js'

const b = (text: string): Uint8Array => new TextEncoder().encode(text)
const same = (bytes: Buffer): Buffer => bytes
const PUT = '/etcdserverpb.KV/Put'
const WATCH = '/etcdserverpb.Watch/Watch'

let store: LocalStore
let front: EtcdFront
let grpcListener: Server
let httpListener: Server
let client: Client
let sessions: ClientHttp2Session[]

const listen = async (server: Server): Promise<Server> => {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  return server
}
const portOf = (server: Server): number => (server.address() as AddressInfo).port

beforeEach(async () => {
  store = new LocalStore()
  const storeFor = (principal: string | null) =>
    new GuardedStore({ store, guard: store.machine.guard, principal, limits: DEFAULT_REQUEST_LIMITS })
  front = new EtcdFront({ ...localOptions(store), storeFor, clock: new NodeClock(), corsOrigins: [], logger: SILENT_LOGGER })
  const source = {
    fatal: () => null,
    readiness: () => ({ ready: true, reason: '' }),
    status: () => ({}),
    metricsText: () => '',
    cluster: () => Promise.resolve({}),
  }
  const http = createHttpServer(source, createMemberMetrics(), front)
  grpcListener = await listen(createServer({ allowHalfOpen: true }, (socket) => front.attach(socket)))
  httpListener = await listen(createServer({ allowHalfOpen: true }, (socket) => void http.emit('connection', socket)))
  client = new Client(`127.0.0.1:${portOf(grpcListener)}`, credentials.createInsecure())
  sessions = []
})

afterEach(async () => {
  await served()
  client.close()
  for (const session of sessions) session.destroy()
  await front.close()
  grpcListener.close()
  httpListener.close()
})

const put = (request: PutRequestInit | Uint8Array): Promise<Buffer> =>
  new Promise((resolve, reject) => {
    const bytes = Buffer.from(request instanceof Uint8Array ? request : encodePutRequest(request))
    client.makeUnaryRequest(PUT, same, same, bytes, (error: ServiceError | null, answer?: Buffer) =>
      error === null && answer !== undefined ? resolve(answer) : reject(error ?? new Error('no answer')),
    )
  })

/** Checks that another client's request succeeds. */
async function served(): Promise<void> {
  const { header } = decodePutResponse(await put({ key: b('other'), value: b('client') }))
  expect(header?.revision).toBe(store.revision())
}

interface Answer {
  readonly headers: IncomingHttpHeaders
  readonly trailers: IncomingHttpHeaders
}

/** Sends a raw HTTP/2 request. */
function request(headers: Record<string, string>, body: Buffer): Promise<Answer> {
  const session = connect(`http://127.0.0.1:${portOf(grpcListener)}`)
  sessions.push(session)
  session.on('error', () => {})
  return new Promise((resolve, reject) => {
    const stream = session.request({ ':method': 'POST', ':path': PUT, 'content-type': 'application/grpc', te: 'trailers', ...headers })
    let head: IncomingHttpHeaders = {}
    let trailers: IncomingHttpHeaders = {}
    stream.on('response', (received) => (head = received))
    stream.on('trailers', (received) => (trailers = received))
    stream.on('close', () => resolve({ headers: head, trailers }))
    stream.on('error', reject)
    stream.resume()
    stream.end(body)
  })
}

const framed = (message: Uint8Array): Buffer => {
  const head = Buffer.alloc(5)
  head.writeUInt32BE(message.length, 1)
  return Buffer.concat([head, message])
}

describe('third-party clients', () => {
  it('serves Put and Range to a third-party gRPC client', async () => {
    await put({ key: b('k'), value: b('v') })
    const range = Buffer.from(encodeRangeRequest({ key: b('k') }))
    const answer = await new Promise<Buffer>((resolve, reject) =>
      client.makeUnaryRequest('/etcdserverpb.KV/Range', same, same, range, (error: ServiceError | null, bytes?: Buffer) =>
        error === null && bytes !== undefined ? resolve(bytes) : reject(error ?? new Error('no answer')),
      ),
    )
    const { kvs, count, header } = decodeRangeResponse(answer)
    expect([kvs[0]?.version, count, header?.raftTerm]).toEqual([1, 1, 7])
  })

  it('sends a large JSON range response in chunks', async () => {
    const keys = 5000
    for (let at = 0; at < keys; at++)
      await store.execute({ type: 'put', stamp: null, key: b(`many/${String(at).padStart(5, '0')}`), value: b('v') })
    const body = JSON.stringify({ key: btoa('many/'), range_end: btoa('many0') })
    const answer = await fetch(`http://127.0.0.1:${portOf(httpListener)}/v3/kv/range`, { method: 'POST', body })
    expect(answer.headers.get('content-length')).toBeNull()
    const { kvs, count } = (await answer.json()) as { kvs: readonly { readonly key: string }[]; count: string }
    expect([kvs.length, count, atob(kvs.at(-1)?.key ?? '')]).toEqual([keys, String(keys), 'many/04999'])
  })

  it('disconnects a client that reads a large JSON response too slowly, so that the response does not look complete', async () => {
    for (let at = 0; at < 20; at++)
      await store.execute({ type: 'put', stamp: null, key: b(`large/${at}`), value: new Uint8Array(1_000_000) })
    const body = JSON.stringify({ key: btoa('large/'), range_end: btoa('large0') })
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    const asked = httpRequest({ port: portOf(httpListener), method: 'POST', path: '/v3/kv/range', headers: { 'grpc-timeout': '500m' } })
    asked.end(body)
    const answer = await new Promise<IncomingMessage>((resolve) => asked.once('response', resolve))
    expect(front.httpInFlight).toBe(1)
    vi.advanceTimersByTime(500)
    vi.useRealTimers()
    await vi.waitFor(() => expect(front.httpInFlight).toBe(0), 10_000)
    const end = new Promise((resolve) => answer.once('error', resolve))
    answer.resume()
    expect(await end).toMatchObject({ code: 'ECONNRESET' })
  })

  it('serves Put and Range as JSON, and serves /health and /version', async () => {
    const url = `http://127.0.0.1:${portOf(httpListener)}`
    const post = async (path: string, body: unknown) => fetch(`${url}${path}`, { method: 'POST', body: JSON.stringify(body) })
    expect((await post('/v3/kv/put', { key: 'aw==', value: 'dg==' })).status).toBe(200)
    expect(await (await post('/v3/kv/range', { key: 'aw==' })).json()).toMatchObject({ kvs: [{ value: 'dg==', version: '1' }], count: '1' })
    const refused = await post('/v3/lease/revoke', { ID: '9223372036854775807' })
    expect([refused.status, await refused.json()]).toEqual([
      404,
      { error: ETCD_ERRORS.leaseNotFound[1], message: ETCD_ERRORS.leaseNotFound[1], code: 5, details: [] },
    ])
    expect(await (await fetch(`${url}/health`)).json()).toEqual({ health: 'true', reason: '' })
    expect(await (await fetch(`${url}/version`)).json()).toMatchObject({ etcdserver: expect.stringMatching(/^[\d.]+$/) })
    expect((await fetch(`${url}/v3/kv/put`)).status).toBe(405)
  })

  it('applies the grpc-timeout header to a JSON request', async () => {
    const post = async (path: string, body: object, timeout: string) => {
      const headers = { 'grpc-timeout': timeout }
      const answer = await fetch(`http://127.0.0.1:${portOf(httpListener)}/v3/${path}`, {
        method: 'POST',
        headers,
        body: JSON.stringify(body),
      })
      return [answer.status, await answer.json()]
    }
    for (const ID of [1, 2]) await post('lease/grant', { ID, TTL: 100 }, '99999999H')
    expect(await post('lock/lock', { name: 'bA==', lease: 1 }, '99999999H')).toMatchObject([200, { key: expect.any(String) }])
    expect(await post('lock/lock', { name: 'bA==', lease: 2 }, '1m')).toMatchObject([
      504,
      { code: 4, message: 'context deadline exceeded' },
    ])
    expect(await post('lock/lock', { name: 'bA==', lease: 2 }, 'soon')).toMatchObject([400, { message: 'invalid grpc-timeout: soon' }])
  })
})

it('limits a streamed request to 32 KiB, but not a unary one', async () => {
  const watch = (rangeEndBytes: number) =>
    encodeWatchRequest({ requestUnion: { case: 'createRequest', value: { key: b('a'), rangeEnd: b('z'.repeat(rangeEndBytes)) } } })
  const around = watch(30_000).length - 30_000
  const answerTo = (bytes: number): Promise<unknown> =>
    new Promise((resolve) => {
      const stream = client.makeBidiStreamRequest(WATCH, same, same).on('error', resolve)
      stream.once('data', (answer: Buffer) => {
        resolve(decodeWatchResponse(answer))
        stream.cancel()
      })
      stream.write(Buffer.from(watch(bytes - around)))
    })
  expect(await answerTo(32 * 1024)).toMatchObject({ created: true })
  expect(await answerTo(32 * 1024 + 1)).toMatchObject({ code: 8, details: 'grpc: received message larger than max (32768 in a stream)' })
  await put({ key: b('k'), value: new Uint8Array(64 * 1024) })
})

describe('health', () => {
  const health = async (query = ''): Promise<readonly unknown[]> => {
    const answer = await fetch(`http://127.0.0.1:${portOf(httpListener)}/health${query}`)
    return [answer.status, ((await answer.json()) as { reason: string }).reason]
  }

  it('fails /health during an alarm, unless the request excludes that alarm', async () => {
    for (const [kind, name] of [
      ['noSpace', 'NOSPACE'],
      ['corrupt', 'CORRUPT'],
    ] as const) {
      await store.execute({ type: 'alarm', raise: true, alarm: { kind, member: 1n } })
      expect(await health()).toEqual([503, `ALARM ${name}`])
      expect(await health(`?exclude=${name}`)).toEqual([200, ''])
      await store.execute({ type: 'alarm', raise: false, alarm: { kind, member: 1n } })
      expect(await health()).toEqual([200, ''])
    }
  })

  it('passes /health on a witness if a majority confirms a read, although the witness has no data', async () => {
    const status = store.status()
    const own = { id: status.memberId, name: 'w', address: '', clientAddress: '', role: 'witness' } as const
    store.failure = new BalsaError('UNAVAILABLE', 'this member is a witness: it holds no data')
    expect(await health()).toMatchObject([503, expect.anything()])
    vi.spyOn(store, 'status').mockReturnValue({ ...status, members: [own] })
    expect(await health()).toEqual([200, ''])
    store.failure = new BalsaError('UNAVAILABLE', 'the leader confirms no read')
    expect(await health()).toMatchObject([503, expect.anything()])
    store.failure = new BalsaError('NO_LEADER', 'nobody leads')
    expect(await health()).toMatchObject([503, expect.stringContaining('no leader')])
    store.failure = null
  })
})

describe('users', () => {
  it("garbage-collects a user's cached endpoints when permissions change", async () => {
    const post = async (path: string, body: object, token = '') => {
      const request = { method: 'POST', headers: { authorization: token }, body: JSON.stringify(body) }
      return (await fetch(`http://127.0.0.1:${portOf(httpListener)}${path}`, request)).json() as Promise<{ token?: string }>
    }
    const change = (made: AuthChange) => store.execute({ type: 'auth', change: made, user: 'root' })
    await post('/v3/auth/user/add', { name: 'root', password: 'pass' })
    await change({ type: 'grantRole', user: 'root', role: 'root' })
    await change({ type: 'enable', secret: new Uint8Array(32) })
    const { token } = await post('/v3/auth/authenticate', { name: 'root', password: 'pass' })
    const seen: WeakRef<EtcdMember>[] = []
    const { header } = EtcdMember.prototype
    const spy = vi.spyOn(EtcdMember.prototype, 'header').mockImplementation(function (this: EtcdMember, revision) {
      seen.push(new WeakRef(this))
      return header.call(this, revision)
    })
    expect(await post('/v3/kv/range', { key: 'aw==' }, token)).toHaveProperty('header')
    spy.mockRestore()
    await change({ type: 'disable' })
    await served()
    setFlagsFromString('--expose-gc')
    runInNewContext('gc')()
    expect(seen.map((each) => each.deref()?.principal)).toEqual([undefined])
  })
})

describe('web pages', () => {
  const ask = (origin: string) =>
    fetch(`http://127.0.0.1:${portOf(httpListener)}/v3/kv/range`, { method: 'POST', headers: { origin }, body: '{"key":"aw=="}' })

  it("refuses browser requests from other origins, and accepts them from the member's own origin", async () => {
    expect((await ask('http://evil.example')).status).toBe(403)
    expect((await ask(`http://127.0.0.1:${portOf(httpListener)}`)).status).toBe(200)
  })

  it('refuses browser requests under a host name that DNS rebinding could point at this machine', async () => {
    const port = portOf(httpListener)
    const under = (host: string): Promise<number | undefined> =>
      new Promise((resolve, reject) => {
        const headers = { host, origin: `http://${host}` }
        const asked = httpRequest({ port, path: '/v3/kv/range', method: 'POST', headers }, ({ statusCode }) => resolve(statusCode))
        asked.once('error', reject).end('{"key":"aw=="}')
      })
    const hosts = ['evil.example', 'localhost.evil.example', '127.0.0.1.evil.example', 'localhost', '127.0.0.1', '[::1]']
    expect(await Promise.all(hosts.map((host) => under(`${host}:${port}`)))).toEqual([403, 403, 403, 200, 200, 200])
  })
})

describe('bad input', () => {
  it('refuses bytes that are not a protobuf message', async () => {
    await expect(put(Uint8Array.of(0xff, 0xff, 0xff))).rejects.toMatchObject({
      code: 13,
      details: expect.stringMatching(/error unmarshalling/),
    })
    await expect(put(Uint8Array.of(10, 100, 1))).rejects.toMatchObject({ code: 13 })
  })

  it("refuses messages above the store's limit or the transport's", async () => {
    await expect(put({ key: b('k'), value: new Uint8Array(1536 * 1024) })).rejects.toMatchObject({
      code: 3,
      details: ETCD_ERRORS.requestTooLarge[1],
    })
    await expect(put({ key: b('k'), value: new Uint8Array(2 * 1024 * 1024) })).rejects.toMatchObject({ code: 8 })
  })

  it('refuses a transaction of a million empty conditions, which would be slow to decode before authentication', async () => {
    const { headers } = await request({ ':path': '/etcdserverpb.KV/Txn' }, framed(Buffer.alloc(2_000_000, Uint8Array.of(0x0a, 0))))
    expect([headers['grpc-status'], headers['grpc-message']]).toEqual([
      '3',
      'etcdserver: request is too large (the limit is 50000 protobuf fields)',
    ])
  })

  it('refuses a wrong content type, HTTP method, gRPC method or encoding', async () => {
    const body = framed(encodePutRequest({ key: b('k') }))
    expect((await request({ 'content-type': 'application/json' }, body)).headers[':status']).toBe(415)
    expect((await request({ ':method': 'PUT' }, body)).headers[':status']).toBe(405)
    expect((await request({ ':path': '/etcdserverpb.KV/Steal' }, body)).headers['grpc-status']).toBe('12')
    expect((await request({ 'grpc-encoding': 'snappy' }, body)).headers['grpc-status']).toBe('12')
  })

  it('does not apply a call whose deadline has passed', async () => {
    const before = store.revision()
    const { headers } = await request({ 'grpc-timeout': '1n' }, framed(encodePutRequest({ key: b('k'), value: b('v') })))
    expect([headers['grpc-status'], headers['grpc-message']]).toEqual(['4', 'context deadline exceeded'])
    expect(store.revision()).toBe(before)
  })

  it('refuses a unary call with half a message, no message or two messages', async () => {
    const message = framed(encodePutRequest({ key: b('k'), value: b('v') }))
    for (const body of [message.subarray(0, 7), Buffer.alloc(0), Buffer.concat([message, message])]) {
      const { headers, trailers } = await request({}, body)
      expect(headers['grpc-status'] ?? trailers['grpc-status']).toBe('13')
    }
  })

  it('refuses oversized headers', async () => {
    const bomb = Object.fromEntries(Array.from({ length: 200 }, (_, at) => [`x-${at}`, 'y'.repeat(200)]))
    expect((await request(bomb, Buffer.alloc(0)).catch(() => ({ headers: { ':status': 431 } }))).headers[':status']).toBe(431)
  })
})

describe('thousands of calls on one connection', () => {
  it('survives the cancellation of thousands of calls at once without affecting other calls', async ({ skip }) => {
    skip(process.platform === 'win32' && 'WINEPREFIX' in process.env, "under Wine, Node's client loses a write of thousands of frames")
    const session = connect(`http://127.0.0.1:${portOf(grpcListener)}`)
    sessions.push(session)
    session.on('error', () => {})
    await new Promise((resolve) => session.once('remoteSettings', resolve))
    const watch = () => session.request({ ':method': 'POST', ':path': WATCH, 'content-type': 'application/grpc', te: 'trailers' })
    const kept = watch()
    const answered = new Promise((resolve, reject) => kept.once('data', resolve).once('error', reject))
    const calls = Array.from({ length: 3000 }, watch)
    const closed = calls.map((call) => new Promise((resolve) => call.on('error', () => {}).once('close', resolve)))
    for (const call of calls) call.close(constants.NGHTTP2_CANCEL)
    await Promise.all(closed)
    kept.write(framed(encodeWatchRequest({ requestUnion: { case: 'createRequest', value: { key: b('k') } } })))
    await answered
  })
})

describe('a watcher that does not read', () => {
  it('keeps serving others while a watcher does not read, and later sends that watcher every event in order', async () => {
    const session = connect(`http://127.0.0.1:${portOf(grpcListener)}`)
    sessions.push(session)
    const stream = session.request({ ':method': 'POST', ':path': WATCH, 'content-type': 'application/grpc', te: 'trailers' })
    const create = encodeWatchRequest({ requestUnion: { case: 'createRequest', value: { key: b('big') } } })
    stream.end(framed(create))
    await new Promise((resolve) => stream.once('response', resolve))
    const value = new Uint8Array(512 * 1024)
    const writes = 40
    for (let at = 0; at < writes; at++) {
      value[0] = at
      await put({ key: b('big'), value })
      if (at % 20 === 0) await served()
    }
    const seen: number[] = []
    let rest = Buffer.alloc(0)
    for await (const chunk of stream as AsyncIterable<Buffer>) {
      rest = Buffer.concat([rest, chunk])
      while (rest.length >= 5 && rest.length >= 5 + rest.readUInt32BE(1)) {
        const length = rest.readUInt32BE(1)
        for (const { kv } of decodeWatchResponse(rest.subarray(5, 5 + length)).events) seen.push(kv?.value[0] ?? -1)
        rest = rest.subarray(5 + length)
      }
      if (seen.length === writes) break
    }
    expect(seen).toEqual(Array.from({ length: writes }, (_, at) => at))
  })
})

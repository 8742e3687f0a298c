import type { Server } from 'node:http'
import { crc32 } from '@balsa/host'
import type { KeyMetadata } from '@balsa/kv'
import { type Credentials, encodeCommand, KvStateMachine, type QueryCaller, wireError } from '@balsa/machine/internal'
import { BalsaError, ManualClock } from '@balsa/raft'
import { CLIENT_MAGIC, SILENT_LOGGER } from '@balsa/raft/internal'
import {
  type Admission,
  type ClientLimits,
  DEFAULT_CLIENT_LIMITS,
  type MemberAnswer,
  type MemberRequest,
  NativeServer,
  type RequestHandler,
  WORKING_EVERY_MS,
} from '@balsa/service/internal'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { ClientPort } from './client-port.js'
import { createGrpcServer, type GrpcServer } from '../transport/grpc/grpc-server.js'
import { createHttpServer } from './http.js'
import { createMemberMetrics, type MemberMetrics } from '../base/metrics/member-metrics.js'
import { frames, RawClient } from '../socket.test-support.js'

const METADATA: KeyMetadata = { createRevision: 1, modRevision: 1, version: 1 }
const LIMITS: Partial<ClientLimits> = {
  handshakeTimeoutMs: 1000,
  frameTimeoutMs: 2000,
  slowReaderTimeoutMs: 3000,
  idleTimeoutMs: 60_000,
  sweepIntervalMs: 100,
}

/** Responds to each get with the key as its value, at once or when the test releases it. */
class ScriptedHandler implements RequestHandler {
  readonly waiting: { readonly request: MemberRequest; readonly answer: (answer: MemberAnswer) => void }[] = []
  held = false
  readonly machine = new KvStateMachine()
  leader = true
  readonly watching = { watches: this.machine.watches, barrier: async () => undefined, hasLeader: () => this.leader }
  value: Uint8Array | null = null
  seen = 0
  /** The caller of the last request. */
  caller: QueryCaller | undefined
  /** Set when a slow login is aborted. */
  gone = false
  hasUsers = false

  greeting() {
    return { clusterId: 7, memberId: 8, leaderAddress: '127.0.0.1:9' }
  }

  admit(): Admission {
    return { handler: this, token: '' }
  }

  async login({ user, password }: Credentials, _from: string, signal: AbortSignal): Promise<Admission> {
    if (password === 'slow') await new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(void (this.gone = true))))
    if (password !== 'right') throw new BalsaError('UNAUTHENTICATED', 'no such user')
    const handler = new ScriptedHandler()
    handler.value = Buffer.from(`for ${user}`)
    return { handler, token: 'a token' }
  }

  stillHolds(token: string): boolean {
    return !this.hasUsers || token === 'a token'
  }

  handle(request: MemberRequest, answer: (answer: MemberAnswer) => void, caller?: QueryCaller): void {
    this.caller = caller
    this.seen++
    if (this.held) this.waiting.push({ request, answer })
    else answer(this.answerTo(request))
  }

  answerTo(request: MemberRequest): MemberAnswer {
    if (request.type !== 'get') return { type: 'result', id: request.id, result: { type: 'sessionAlive' } }
    return { type: 'value', id: request.id, revision: 1, ageMs: 0, record: { ...METADATA, lease: 0n, value: this.value ?? request.key } }
  }

  releaseAll(): void {
    for (const { request, answer } of this.waiting.splice(0)) answer(this.answerTo(request))
  }
}

let clock: ManualClock
let metrics: MemberMetrics
let handler: ScriptedHandler
let http: Server
let grpc: GrpcServer
let port: ClientPort
let native: NativeServer
let clients: RawClient[] = []

const nativeServer = (limits: Partial<ClientLimits> = {}): NativeServer =>
  new NativeServer({ clock, crc32, limits, metrics, logger: SILENT_LOGGER, handler })

async function open(limits: Partial<ClientLimits> = {}): Promise<string> {
  native = nativeServer({ ...LIMITS, ...limits })
  port = new ClientPort({
    listen: { host: '127.0.0.1', port: 0 },
    insecure: false,
    clock,
    metrics,
    logger: SILENT_LOGGER,
    native,
    grpc,
    http,
    httpInFlight: () => 0,
  })
  await port.listen()
  return port.address ?? ''
}

async function client(address: string, kind: 'balsa' | 'raw' = 'raw'): Promise<RawClient> {
  const made = kind === 'balsa' ? await RawClient.balsa(address) : await RawClient.connect(address, { decode: true })
  clients.push(made)
  return made
}

const get = (id: number, key = `key ${id}`) => ({ type: 'get', id, key: Buffer.from(key), consistency: 'linearizable' }) as const
const write = (id: number) =>
  ({ type: 'write', id, command: encodeCommand({ type: 'put', stamp: null, key: Buffer.from('k'), value: Buffer.from('v') }) }) as const
const cut = (reason: Parameters<MemberMetrics['connectionsCut']['get']>[0]['reason']) => metrics.connectionsCut.get({ reason })
const header = (length: number, rest = 0) => {
  const bytes = Buffer.alloc(8 + rest)
  bytes.writeUInt32LE(length)
  return bytes
}

beforeEach(() => {
  clock = new ManualClock()
  metrics = createMemberMetrics()
  handler = new ScriptedHandler()
  const source = {
    fatal: () => null,
    readiness: () => ({ ready: true, reason: 'test' }),
    status: () => ({ a: 1 }),
    metricsText: () => 'm 1\n',
    cluster: () => Promise.resolve({}),
  }
  http = createHttpServer(source, metrics)
  grpc = createGrpcServer({ methods: new Map(), clock })
})

afterEach(async () => {
  for (const made of clients) made.destroy()
  clients = []
  const closing = port.close()
  clock.advance(2000)
  await closing
})

describe('the Balsa protocol', () => {
  it('sends a welcome, and batches the responses of one event-loop iteration into one write', async () => {
    const address = await open()
    const made = await client(address, 'balsa')
    expect(made.responses[0]).toEqual({
      type: 'welcome',
      welcome: {
        protocol: 3,
        clusterId: 7,
        memberId: 8,
        leaderAddress: '127.0.0.1:9',
        maxFrameBytes: DEFAULT_CLIENT_LIMITS.maxFrameBytes,
        maxInFlight: 4096,
      },
    })
    const pieces = made.pieces
    made.send(frames(...Array.from({ length: 100 }, (_, at) => get(at + 1))))
    await made.until(() => made.responses.length === 101)
    expect(made.pieces).toBe(pieces + 1)
    expect(
      made.responses.slice(1).map((response) => response.type === 'value' && Buffer.from(response.record?.value ?? []).toString()),
    ).toEqual(Array.from({ length: 100 }, (_, at) => `key ${at + 1}`))
    expect(metrics.requests.get({ type: 'get', outcome: 'ok' })).toBe(100)
    expect(metrics.requestDuration.count).toBe(100)
  })

  it('sends periodic "working" frames during a long query, and none after its response', async () => {
    const made = await client(await open(), 'balsa')
    handler.held = true
    made.send(frames({ type: 'query', id: 5, query: { type: 'leases', from: 0n }, consistency: 'stale' }))
    await vi.waitUntil(() => handler.seen === 1)
    const { caller } = handler
    const work = (): void => {
      for (let slice = 0; slice < 5; slice++) {
        clock.advance(WORKING_EVERY_MS / 2)
        caller?.working?.()
      }
    }
    work()
    handler.releaseAll()
    work()
    handler.held = false
    made.send(frames(get(6)))
    await made.until(() => made.responses.at(-1)?.type === 'value')
    expect(made.responses.slice(1, -2)).toEqual([0, 1].map(() => ({ type: 'working', id: 5 })))
    expect([made.responses.at(-2)?.type, caller?.cancelled]).toEqual(['result', null])
    made.socket.destroy()
    await vi.waitUntil(() => caller?.cancelled !== null)
  })

  it('cancels only the named query, and ignores a cancel for a completed one', async () => {
    const made = await client(await open(), 'balsa')
    handler.held = true
    const callers: (QueryCaller | undefined)[] = []
    const query = async (id: number): Promise<void> => {
      made.send(frames({ type: 'query', id, query: { type: 'leases', from: 0n }, consistency: 'stale' }))
      await vi.waitUntil(() => handler.seen > callers.length)
      callers.push(handler.caller)
      clock.advance(WORKING_EVERY_MS)
      handler.caller?.working?.()
    }
    await query(5)
    handler.releaseAll()
    await query(6)
    await query(7)
    made.send(frames({ type: 'cancel', id: 5 }, { type: 'cancel', id: 6 }, get(8)))
    await vi.waitUntil(() => handler.seen === 4)
    expect(callers.map((caller) => caller?.cancelled !== null)).toEqual([false, true, false])
    handler.releaseAll()
  })

  it('reads a request that arrives byte by byte, pipelined behind the hello', async () => {
    const made = await client(await open())
    const all = Buffer.concat([CLIENT_MAGIC, frames({ type: 'hello', protocol: { min: 1, max: 9 } }, get(5))])
    made.socket.setNoDelay(true)
    for (const byte of all) made.send(Uint8Array.of(byte))
    await made.until(() => made.responses.length === 2)
    expect(made.responses[1]).toMatchObject({ type: 'value', id: 5 })
  })

  it('sends responses in completion order', async () => {
    handler.held = true
    const made = await client(await open(), 'balsa')
    made.send(frames(get(1), get(2), write(3)))
    await until(() => handler.waiting.length === 3)
    expect(native.inFlight).toBe(3)
    for (const { request, answer } of handler.waiting.splice(0).reverse()) answer(handler.answerTo(request))
    await made.until(() => made.responses.length === 4)
    expect(made.responses.slice(1).map((response) => 'id' in response && response.id)).toEqual([3, 2, 1])
    expect(native.inFlight).toBe(0)
  })

  it('responds to requests in flight after the client half-closes', async () => {
    handler.held = true
    const made = await client(await open(), 'balsa')
    made.send(frames(get(1)))
    made.socket.end()
    await until(() => handler.waiting.length === 1)
    handler.releaseAll()
    await made.closed
    expect(made.responses).toHaveLength(2)
  })

  it('drops a response that completes after its connection has closed', async () => {
    handler.held = true
    const made = await client(await open(), 'balsa')
    made.send(frames(get(1)))
    await until(() => handler.waiting.length === 1)
    made.destroy()
    await made.closed
    handler.releaseAll()
    await until(() => port.connections('balsa') === 0)
    expect(native.inFlight).toBe(0)
  })
})

describe('bad input', () => {
  const hello = frames({ type: 'hello', protocol: { min: 3, max: 3 } })
  const broken = Buffer.from(hello)
  broken[4] = (broken[4] ?? 0) ^ 1

  it.each<[string, readonly Uint8Array[], string]>([
    ['a frame of length 0', [CLIENT_MAGIC, header(0)], 'length is 0'],
    ['an oversized hello', [CLIENT_MAGIC, header(257)], 'larger than the limit'],
    ['a length of 2^31 - 1', [CLIENT_MAGIC, header(0x7fff_ffff)], 'larger than the limit'],
    ['a length of 2^32 - 1', [CLIENT_MAGIC, header(0xffff_ffff)], 'larger than the limit'],
    ['a wrong checksum', [CLIENT_MAGIC, broken], 'wrong checksum'],
    ['a request before the hello', [CLIENT_MAGIC, frames(get(1))], 'first frame must be a hello'],
    ['a second hello', [CLIENT_MAGIC, hello, hello], 'a second hello'],
    ['an impossible version range', [CLIENT_MAGIC, frames({ type: 'hello', protocol: { min: 3, max: 2 } })], 'is not a valid range'],
    ['a request with id 0', [CLIENT_MAGIC, hello, frames(get(0))], '0 is not a request'],
    ['a magic with a wrong ending', [Buffer.from('BALSACxx')], 'framing version'],
    ['a frame larger than the limit', [CLIENT_MAGIC, hello, header(DEFAULT_CLIENT_LIMITS.maxFrameBytes + 1)], 'larger than the limit'],
  ])('responds to %s with an error and closes the connection', async (_, pieces, reason) => {
    const made = await client(await open())
    made.send(...pieces)
    await made.closed
    const last = made.responses.at(-1)
    expect(last).toMatchObject({ type: 'error', error: { message: expect.stringContaining(reason) } })
    expect(handler.seen).toBe(0)
    expect(cut('malformed') + cut('version')).toBe(1)
  })

  it.each([
    { protocol: { min: 1, max: 2 }, text: /3 to 3.*1 to 2: upgrade the client/ },
    { protocol: { min: 7, max: 9 }, text: /3 to 3.*7 to 9: upgrade the members/ },
  ])('names both ranges, and who must upgrade, to a client of protocol $protocol', async ({ protocol, text }) => {
    const made = await client(await open())
    made.send(CLIENT_MAGIC, frames({ type: 'hello', protocol }))
    await made.closed
    expect(made.responses).toMatchObject([
      { type: 'error', id: 0, error: { code: 'VERSION_MISMATCH', message: expect.stringMatching(text) } },
    ])
  })

  it('refuses a command of a newer version, and keeps the connection open', async () => {
    const made = await client(await open(), 'balsa')
    made.send(frames({ type: 'write', id: 4, command: Uint8Array.of(99, 1) }, get(5)))
    await made.until(() => made.responses.length === 3)
    expect(made.responses.slice(1)).toMatchObject([
      { type: 'error', id: 4, error: { code: 'VERSION_MISMATCH' } },
      { type: 'value', id: 5 },
    ])
  })

  it('reports a malformed command under its request ID, then closes the connection', async () => {
    const made = await client(await open(), 'balsa')
    made.send(frames({ type: 'write', id: 6, command: write(6).command.subarray(0, 2) }))
    await made.closed
    expect(made.responses.at(-1)).toMatchObject({ type: 'error', id: 6, error: { code: 'MALFORMED' } })
  })

  it.each([
    ['garbage', Buffer.from([0, 1, 2, 255, 254, 10, 13, 10, 13, 10])],
    ['zeros', Buffer.alloc(64)],
    ['a TLS hello', Buffer.from('16030100a5010000a10303', 'hex')],
    ['a corrupt HTTP/2 preface', Buffer.from('PRI * HTTP/2.1\r\n\r\nSM\r\n\r\n')],
    ['the peers’ protocol', Buffer.from('BALSAP\0\u0001')],
  ])('responds to %s with at most an HTTP 400 and closes the connection', async (_, bytes) => {
    const address = await open()
    const made = await RawClient.connect(address)
    clients.push(made)
    made.send(bytes)
    made.socket.end()
    await made.closed
    expect(made.text).toMatch(/^(HTTP\/1\.1 400 Bad Request\r\n[\s\S]*)?$/)
    const next = await client(address, 'balsa')
    next.send(frames(get(1)))
    await next.until(() => next.responses.length === 2)
  })
})

describe('limits', () => {
  it('refuses connections above the total limit, and keeps the existing ones', async () => {
    const address = await open({ maxConnections: 2 })
    const first = await client(address, 'balsa')
    await client(address, 'balsa')
    const third = await client(address)
    await third.closed
    expect(metrics.connectionsRefused.get({ limit: 'total' })).toBe(1)
    first.send(frames(get(1)))
    await first.until(() => first.responses.length === 2)
  })

  it('refuses connections above the per-address limit until one closes', async () => {
    const address = await open({ maxConnectionsPerAddress: 1 })
    const first = await client(address, 'balsa')
    await (await client(address)).closed
    expect(metrics.connectionsRefused.get({ limit: 'perAddress' })).toBe(1)
    first.destroy()
    await until(() => port.connections('balsa') === 0)
    await client(address, 'balsa')
  })

  it.each<[string, readonly Uint8Array[]]>([
    ['silence', []],
    ['half a magic', [CLIENT_MAGIC.subarray(0, 3)]],
    ['a magic without hello', [CLIENT_MAGIC]],
    ['half a hello', [CLIENT_MAGIC, frames({ type: 'hello', protocol: { min: 3, max: 3 } }).subarray(0, 9)]],
  ])('disconnects a client after the handshake timeout: %s', async (_, pieces) => {
    const made = await client(await open())
    made.send(...pieces)
    await until(
      () =>
        metrics.connections.get({}) === 1 &&
        metrics.clientBytesReceived.get({}) >= (pieces.length > 0 && pieces[0] === CLIENT_MAGIC ? 8 : 0),
    )
    clock.advance(900)
    expect(cut('handshakeTimeout')).toBe(0)
    clock.advance(200)
    await made.closed
    expect(cut('handshakeTimeout')).toBe(1)
  })

  it('disconnects a client whose frame stays incomplete, even if bytes keep arriving', async () => {
    const made = await client(await open(), 'balsa')
    const whole = frames(get(1, 'x'.repeat(100)))
    for (let at = 0; at < 25; at++) {
      const before = metrics.clientBytesReceived.get({})
      made.send(whole.subarray(at, at + 1))
      await until(() => made.isClosed || metrics.clientBytesReceived.get({}) > before)
      clock.advance(100)
    }
    await made.closed
    expect(cut('frameTimeout')).toBe(1)
  })

  it('disconnects the client whose partial frame exceeds the shared memory limit', async () => {
    const address = await open({ maxPartialBytes: 100_000 })
    const [one, two] = [await client(address, 'balsa'), await client(address, 'balsa')]
    one.send(header(1_000_000, 60_000))
    await until(() => native.partialFrames.bytes >= 60_000)
    two.send(header(1_000_000, 60_000))
    await two.closed
    expect(cut('memory')).toBe(1)
    expect(one.isClosed).toBe(false)
    await until(() => native.partialFrames.bytes < 100_000)
  })

  it('disconnects the client with the older partial frame when the memory for partial frames runs out', async () => {
    const address = await open({ maxPartialBytes: 100_000, frameTimeoutMs: 20_000 })
    const [silent, late] = [await client(address, 'balsa'), await client(address, 'balsa')]
    silent.send(header(1_000_000, 60_000))
    await until(() => native.partialFrames.bytes >= 60_000)
    clock.advance(5000)
    late.send(header(1_000_000, 60_000))
    await Promise.race([silent.closed, late.closed])
    expect([silent.isClosed, late.isClosed]).toEqual([true, false])
  })

  it('keeps serving clients that send whole frames while the partial-frame memory is exhausted', async () => {
    const made = await client(await open({ maxPartialBytes: 100_000 }), 'balsa')
    // Simulate memory held by a connection that is being closed.
    const other = { evict: () => undefined }
    native.partialFrames.hold(other, 100_001)
    made.send(frames(get(1)))
    await made.until(() => made.responses.length === 2)
    expect(cut('memory')).toBe(0)
    native.partialFrames.hold(other, 0)
  })

  it('refuses requests above the per-connection and total in-flight limits with OVERLOADED', async () => {
    handler.held = true
    const address = await open({ maxInFlightPerConnection: 2, maxInFlight: 3 })
    const [one, two] = [await client(address, 'balsa'), await client(address, 'balsa')]
    one.send(frames(get(1), get(2), get(3)))
    await one.until(() => one.responses.length === 2)
    expect(one.responses[1]).toMatchObject({
      type: 'error',
      id: 3,
      error: { family: 'refused', code: 'OVERLOADED', message: expect.stringContaining('connection') },
    })
    two.send(frames(get(1), get(2)))
    await two.until(() => two.responses.length === 2)
    expect(two.responses[1]).toMatchObject({
      type: 'error',
      id: 2,
      error: { code: 'OVERLOADED', message: expect.stringContaining('member') },
    })
    handler.releaseAll()
    await one.until(() => one.responses.length === 4)
    expect(metrics.requests.get({ type: 'get', outcome: 'refused' })).toBe(2)
  })

  it('bounds the memory queued for a client that does not read, then disconnects it', async () => {
    handler.value = new Uint8Array(1_000_000)
    const address = await open({ maxQueuedBytes: 4_000_000, pauseAboveBytes: 1_000_000 })
    const made = await RawClient.connect(address, { reads: false })
    clients.push(made)
    made.send(CLIENT_MAGIC, frames({ type: 'hello', protocol: { min: 3, max: 3 } }))
    let id = 0
    const ask = (): void => made.send(frames(...Array.from({ length: 50 }, () => get(++id))))
    ask()
    await until(() => metrics.requests.get({ type: 'get', outcome: 'ok' }) >= 4)
    const [before, resident] = [handler.seen, process.memoryUsage().arrayBuffers]
    // Keep sending requests, because the kernel may buffer tens of megabytes before the socket blocks.
    await until(() => {
      if (!made.isClosed) ask()
      clock.advance(20)
      return cut('slowReader') === 1
    })
    expect(process.memoryUsage().arrayBuffers - resident).toBeLessThan(30_000_000)
    expect(before).toBeGreaterThan(0)
    made.socket.resume()
    await made.closed
  })

  it('closes an idle connection, but not one with a request in flight', async () => {
    handler.held = true
    const address = await open()
    const [idle, busy] = [await client(address, 'balsa'), await client(address, 'balsa')]
    busy.send(frames(get(1)))
    await until(() => handler.waiting.length === 1)
    clock.advance(61_000)
    await idle.closed
    expect(cut('idle')).toBe(1)
    handler.releaseAll()
    await busy.until(() => busy.responses.length === 2)
  })
})

describe('HTTP on the same port', () => {
  it('recognizes HTTP sent in one chunk or byte by byte, and keeps the connection alive', async () => {
    const address = await open()
    const made = await RawClient.connect(address)
    clients.push(made)
    const request = 'GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n'
    for (const character of request) made.send(character)
    await made.until(() => made.text.endsWith('ok\n'))
    made.send(request)
    await made.until(() => made.text.split('ok\n').length === 3)
    expect(port.connections('http')).toBe(1)
  })

  it('serves HTTP and the native protocol on the same port', async () => {
    const address = await open()
    const made = await client(address, 'balsa')
    const response = await fetch(`http://${address}/metrics`)
    expect(await response.text()).toBe('m 1\n')
    made.send(frames(get(1)))
    await made.until(() => made.responses.length === 2)
  })
})

describe('a login', () => {
  const login = (id: number, password: string) => ({ type: 'login', id, user: 'ann', password, token: '' }) as const

  it('runs later requests as the logged-in user, unless the login fails', async () => {
    const made = await client(await open(), 'balsa')
    made.send(frames(login(1, 'wrong'), get(2)))
    await made.until(() => made.responses.length === 3)
    expect(made.responses.slice(1)).toMatchObject([{ id: 2, type: 'value' }, { id: 1, type: 'error', error: { code: 'UNAUTHENTICATED' } }]) // biome-ignore format: pairs
    made.send(frames(login(3, 'right')))
    await made.until(() => made.responses.length === 4)
    expect(made.responses[3]).toEqual({ type: 'login', id: 3, token: 'a token' })
    made.send(frames(get(4)))
    await made.until(() => made.responses.length === 5)
    expect(Buffer.from((made.responses[4] as { record: { value: Uint8Array } }).record.value).toString()).toBe('for ann')
  })

  it('aborts a login when its connection closes', async () => {
    const made = await client(await open(), 'balsa')
    made.send(frames(login(1, 'slow'), get(2)))
    await made.until(() => made.responses.length === 2)
    made.destroy()
    while (!handler.gone) await new Promise((resolve) => setImmediate(resolve))
  })

  it('refuses a login while another is in flight on the connection', async () => {
    const made = await client(await open(), 'balsa')
    made.send(frames(login(1, 'slow'), login(2, 'right')))
    await made.until(() => made.responses.length === 2)
    expect(made.responses[1]).toMatchObject({ id: 2, type: 'error', error: { code: 'OVERLOADED' } })
  })

  it('limits an unauthenticated client to a few responses per time slice', async () => {
    handler.hasUsers = true
    const made = await client(await open(), 'balsa')
    made.send(frames(...Array.from({ length: 100 }, (_, at) => get(at + 1))))
    await made.until(() => made.responses.length > 1)
    expect(handler.seen).toBe(16)
    while (handler.seen < 100) await clock.advanceAsync(0)
    made.send(frames(get(101)))
    await made.until(() => made.responses.length === 102)
  })

  it('refuses a large request from a client that has not logged in', async () => {
    handler.hasUsers = true
    const made = await client(await open(), 'balsa')
    const command = encodeCommand({ type: 'put', stamp: null, key: Buffer.from('k'), value: new Uint8Array(10_000) })
    made.send(frames({ type: 'write', id: 7, command }))
    await made.until(() => made.responses.length === 2)
    expect([made.responses[1], handler.seen]).toMatchObject([{ id: 7, type: 'error', error: { code: 'UNAUTHENTICATED' } }, 0])
  })

  it('keeps logged-in connections when auth is enabled, and closes the others after their pending requests', async () => {
    const address = await open()
    const [known, unknown] = [await client(address, 'balsa'), await client(address, 'balsa')]
    known.send(frames(login(1, 'right')))
    await known.until(() => known.responses.length === 2)
    handler.held = true
    unknown.send(frames(get(1)))
    while (handler.waiting.length === 0) await new Promise((resolve) => setImmediate(resolve))
    handler.hasUsers = true
    native.recheck()
    unknown.send(frames(get(2)))
    await unknown.until(() => unknown.responses.length === 2)
    expect(unknown.responses[1]).toMatchObject({ id: 2, type: 'error', error: { code: 'UNAVAILABLE' } })
    handler.releaseAll()
    await unknown.closed
    expect(unknown.responses[2]).toMatchObject({ id: 1, type: 'value' })
    known.send(frames(get(2)))
    await known.until(() => known.responses.length === 3)
  })
})

it('reports UNAVAILABLE, which is retriable, for requests sent before authentication was enabled', async () => {
  handler.hasUsers = true
  const unknown = await client(await open(), 'balsa')
  handler.held = true
  unknown.send(frames(get(1), write(2)))
  while (handler.waiting.length < 2) await new Promise((resolve) => setImmediate(resolve))
  native.recheck()
  const [read, written] = handler.waiting
  read?.answer({ type: 'error', id: 1, error: wireError(new BalsaError('UNAUTHENTICATED', 'the caller is unknown')) })
  written?.answer({ type: 'result', id: 2, result: { type: 'refused', code: 'UNAUTHENTICATED' } })
  await unknown.closed
  expect(unknown.responses.slice(1)).toMatchObject([1, 2].map((id) => ({ id, type: 'error', error: { code: 'UNAVAILABLE' } })))
})

describe('listening', () => {
  it('refuses a non-loopback address unless insecure is set', async () => {
    const listen = { host: '0.0.0.0', port: 0 }
    const options = { listen, clock, metrics, logger: SILENT_LOGGER, native: nativeServer(), grpc, http, httpInFlight: () => 0 }
    port = new ClientPort({ ...options, insecure: false })
    await expect(port.listen()).rejects.toMatchObject({
      code: 'CONFIG',
      message: expect.stringMatching(/not loopback and has no authentication/),
    })
    port = new ClientPort({ ...options, insecure: true })
    await port.listen()
    expect(port.address).toMatch(/^0\.0\.0\.0:\d+$/)
  })

  it('names the address that is already in use', async () => {
    const address = await open()
    const other = new ClientPort({
      listen: { host: '127.0.0.1', port: Number(address.split(':')[1]) },
      insecure: false,
      clock,
      metrics,
      logger: SILENT_LOGGER,
      native,
      grpc,
      http,
      httpInFlight: () => 0,
    })
    await expect(other.listen()).rejects.toMatchObject({ code: 'CONFIG', message: expect.stringContaining(`${address}: EADDRINUSE`) })
  })
})

describe('stopping', () => {
  it('refuses new requests and connections while draining, and completes requests in flight', async () => {
    handler.held = true
    const address = await open()
    const made = await client(address, 'balsa')
    made.send(frames(get(1)))
    await until(() => handler.waiting.length === 1)
    const drained = port.drain(10_000)
    made.send(frames(get(2)))
    await made.until(() => made.responses.length === 2)
    expect(made.responses[1]).toMatchObject({ type: 'error', id: 2, error: { code: 'STOPPED', family: 'refused' } })
    await expect(RawClient.connect(address)).rejects.toMatchObject({ code: 'ECONNREFUSED' })
    handler.releaseAll()
    clock.advance(10)
    await drained
    await port.close()
    await made.closed
    expect(made.responses[2]).toMatchObject({ type: 'value', id: 1 })
  })
})

/** Polls a server-side condition. */
async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setImmediate(resolve))
}

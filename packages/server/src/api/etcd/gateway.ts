/**
 * The API as JSON over HTTP/1.1, compatible with etcd's gateway. A call is a POST whose body is the request message. A stream responds with
 * one `{"result": ...}` line per message, and may end with an `{"error": ...}` line.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { isIP } from 'node:net'
import { LARGE_REQUEST_BYTES } from '@balsa/machine/internal'
import type { MessageType } from '@balsa/proto/internal'
import { BalsaError, type Clock, type Timer } from '@balsa/raft'
import { RequestMemory, UNCOUNTED_BYTES } from '@balsa/service/internal'
import { GrpcCode, GrpcError } from '../../transport/grpc/status.js'
import { parseGrpcTimeout } from '../../transport/grpc/timeout.js'
import { addressOf, hasSecret } from '../../base/remote.js'
import { type BidiEndpoint, EncodedAnswer, type Endpoint, type ServerStreamEndpoint, type Sink, type UnaryEndpoint } from './endpoint.js'
import { etcdError, isPlainEtcdError, statusOfError } from './errors.js'
import { JsonSplitter } from './json-stream.js'
import { fromJsonText, toJson, toJsonPieces } from './proto-json.js'

/** The limit for a request body: gRPC's 2 MiB, plus room for base64. */
const MAX_BODY_BYTES = 3 * 1024 * 1024
/** The size limit for a streamed request: gRPC's limit plus base64 overhead. No memory budget counts an idle stream's last request. */
const MAX_STREAMED_BYTES = 48 * 1024
/** The memory limit for all incomplete request bodies together. */
const MAX_HELD_BYTES = 128 * 1024 * 1024
/** The memory limit for all large responses together. Each is retained until its client has read it. */
const MAX_ANSWER_BYTES = 2 ** 31

const HTTP_STATUS: Readonly<Partial<Record<GrpcCode, number>>> = {
  [GrpcCode.CANCELLED]: 499,
  [GrpcCode.INVALID_ARGUMENT]: 400,
  [GrpcCode.DEADLINE_EXCEEDED]: 504,
  [GrpcCode.NOT_FOUND]: 404,
  [GrpcCode.ALREADY_EXISTS]: 409,
  [GrpcCode.PERMISSION_DENIED]: 403,
  [GrpcCode.RESOURCE_EXHAUSTED]: 429,
  [GrpcCode.FAILED_PRECONDITION]: 400,
  [GrpcCode.ABORTED]: 409,
  [GrpcCode.OUT_OF_RANGE]: 400,
  [GrpcCode.UNIMPLEMENTED]: 501,
  [GrpcCode.UNAVAILABLE]: 503,
  [GrpcCode.UNAUTHENTICATED]: 401,
}

const JSON_TYPE = { 'Content-Type': 'application/json' } as const

const httpStatus = (code: GrpcCode): number => HTTP_STATUS[code] ?? 500

/** The CORS headers for an origin that the operator allows. */
const CORS = {
  'Access-Control-Allow-Methods': 'POST, GET, OPTIONS',
  'Access-Control-Allow-Headers': 'accept, content-type, authorization',
  Vary: 'Origin',
} as const

/** Formats an error. The text appears twice, because some clients read `error` and others `message`. */
const errorJson = ({ code, message, trailers }: GrpcError): object => ({
  error: message,
  code,
  message,
  details: [],
  ...(trailers.length === 0 ? {} : { trailers: Object.fromEntries(trailers) }),
})

/** The memory budget that all large responses share. */
class HeldBytes {
  readonly #maxBytes: number
  #bytes = 0

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  /** Reserves bytes, or releases them if negative. Throws GrpcError above the limit. */
  take(bytes: number): void {
    this.#bytes += bytes
    if (bytes > 0 && this.#bytes > this.#maxBytes) throw etcdError('tooManyRequests')
  }
}

/** Reports how many body bytes a request now retains. Throws GrpcError above the limit. */
type Hold = (bytes: number) => void

export class Gateway {
  readonly #endpoints = new Map<string, Endpoint>()
  readonly #requests: RequestMemory
  readonly #maxBodyBytes: number
  readonly #isAtHighestLimit: boolean
  readonly #answers: HeldBytes
  inFlight = 0

  readonly #clock: Clock
  readonly #origins: ReadonlySet<string>

  /**
   * `origins` lists the origins that may call the gateway from a browser, such as `http://localhost:8080`. `*` allows all. By default,
   * cross-origin requests are refused.
   */
  constructor(
    endpoints: readonly Endpoint[],
    clock: Clock,
    origins: readonly string[] = [],
    maxHeldBytes = MAX_HELD_BYTES,
    maxAnswerBytes = MAX_ANSWER_BYTES,
    maxRequestBytes = 0,
  ) {
    this.#maxBodyBytes = Math.max(MAX_BODY_BYTES, 2 * maxRequestBytes)
    this.#isAtHighestLimit = maxRequestBytes >= LARGE_REQUEST_BYTES
    this.#clock = clock
    this.#requests = new RequestMemory(maxHeldBytes, clock)
    this.#answers = new HeldBytes(maxAnswerBytes)
    this.#origins = new Set(origins)
    for (const endpoint of endpoints) for (const path of endpoint.method.http) this.#endpoints.set(path, endpoint)
  }

  /** Returns true if the path belongs to the gateway, which then responds to the request. */
  handle(path: string, request: IncomingMessage, response: ServerResponse): boolean {
    const route = path.replace(/^\/v3(?:alpha|beta)\//, '/v3/')
    const endpoint = this.#endpoints.get(route)
    if (endpoint === undefined && !route.startsWith('/v3/') && !route.startsWith('/balsa/v1/')) return false
    const { origin } = request.headers
    if (origin !== undefined && this.#allows(origin)) {
      response.setHeader('Access-Control-Allow-Origin', origin)
      for (const [name, value] of Object.entries(CORS)) response.setHeader(name, value)
    }
    if (origin !== undefined && !this.#allows(origin) && !isOwnPage(origin, request)) {
      fail(response, new GrpcError(GrpcCode.PERMISSION_DENIED, `etcdserver: origin ${origin} is not allowed (--cors)`))
    } else if (request.method === 'OPTIONS') {
      response.writeHead(200, { 'Content-Length': 0 }).end()
    } else if (endpoint === undefined) fail(response, new GrpcError(GrpcCode.NOT_FOUND, 'Not Found'))
    else if (request.method !== 'POST') fail(response, new GrpcError(GrpcCode.UNIMPLEMENTED, 'Method Not Allowed'), 405)
    else void this.#serve(endpoint, request, response)
    return true
  }

  #allows(origin: string): boolean {
    return this.#origins.has(origin) || this.#origins.has('*')
  }

  async #serve(endpoint: Endpoint, request: IncomingMessage, response: ServerResponse): Promise<void> {
    this.inFlight += 1
    const call = new HttpCall(request, response, endpoint.method.response, this.#clock)
    const holder = { evict: () => void response.destroy() }
    const hold: Hold = (bytes) => {
      if (!this.#requests.hold(holder, bytes)) throw etcdError('tooManyRequests')
    }
    try {
      call.endAfter(call.header('grpc-timeout'))
      if (endpoint.kind === 'unary') await this.#answer(endpoint, await wholeBody(request, hold, this.#maxBodyBytes), call, response)
      else await stream(endpoint, request, call, hold)
    } catch (error) {
      const status = statusOfRequest(error)
      // Cancel the call, so that work that the handler started cannot write to the ended response.
      if (endpoint.kind !== 'unary') call.cancel(status)
      fail(response, status)
    } finally {
      hold(0)
      this.inFlight -= 1
    }
  }

  /**
   * Serves a unary call. Writing 100,000 keys as JSON takes about a second, so the response is written in chunks, yielding to the event
   * loop between them and respecting backpressure.
   */
  async #answer(endpoint: UnaryEndpoint, body: string, call: HttpCall, response: ServerResponse): Promise<void> {
    const type = endpoint.method.response
    const found = await Promise.race([
      endpoint.handle(fromJsonText(endpoint.method.request, body, endpoint.maxFields), call),
      new Promise<never>((_, reject) => call.onCancelled(reject)),
    ]).catch((error: unknown) => {
      // Name the limit in the error: the member caps --max-request-bytes at LARGE_REQUEST_BYTES, whereas etcd has no such cap.
      const isAtLimit = this.#isAtHighestLimit && body.length > LARGE_REQUEST_BYTES
      const isUnexplained = isAtLimit && isPlainEtcdError(statusOfError(error), 'requestTooLarge')
      throw isUnexplained ? etcdError('requestTooLarge', `the limit is ${LARGE_REQUEST_BYTES} bytes of keys and values`) : error
    })
    if (!(found instanceof EncodedAnswer)) return this.#write(toJsonPieces(type, [found]), call, response)
    const bytes = found.parts.reduce((sum, { length }) => sum + length, 0)
    try {
      this.#answers.take(bytes)
      await this.#write(toJsonPieces(type, found.messages), call, response)
    } finally {
      this.#answers.take(-bytes)
    }
  }

  async #write(chunks: Generator<string, void, void>, call: HttpCall, response: ServerResponse): Promise<void> {
    let chunk = chunks.next().value ?? ''
    for (let next = chunks.next(); next.done !== true; next = chunks.next()) {
      if (!response.headersSent) response.writeHead(200, JSON_TYPE)
      // Destroy the connection, so that a partial response does not look complete.
      await call.writeChunk(chunk).catch((error: unknown) => {
        response.destroy()
        throw error
      })
      chunk = next.value
    }
    if (!response.headersSent) response.writeHead(200, { ...JSON_TYPE, 'Content-Length': Buffer.byteLength(chunk) })
    response.end(chunk)
  }
}

/**
 * Whether the request comes from this member's own console. A host name's owner can point it here after its page has loaded (DNS
 * rebinding), so the origin is trusted only with TLS, an IP address or localhost.
 */
function isOwnPage(origin: string, { headers, socket }: IncomingMessage): boolean {
  const host = headers.host ?? ''
  if ('encrypted' in socket) return origin === `https://${host}`
  const name = host.replace(/:\d+$/, '')
  return origin === `http://${host}` && (isIP(name.replace(/^\[|\]$/g, '')) !== 0 || /^(?:.+\.)?localhost$/i.test(name))
}

async function stream(endpoint: ServerStreamEndpoint | BidiEndpoint, request: IncomingMessage, call: HttpCall, hold: Hold): Promise<void> {
  const type = endpoint.method.request
  if (endpoint.kind === 'serverStreaming') await endpoint.handle(fromJsonText(type, await wholeBody(request, hold)), call)
  else await endpoint.handle(messagesOf(type, request, hold), call)
  call.end()
}

async function wholeBody(request: IncomingMessage, hold: Hold, maxBytes = MAX_BODY_BYTES): Promise<string> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of request as AsyncIterable<Buffer>) {
    bytes += chunk.length
    hold(bytes)
    if (bytes > maxBytes) throw tooLarge(maxBytes)
    chunks.push(chunk)
  }
  if (bytes <= UNCOUNTED_BYTES) hold(0)
  return Buffer.concat(chunks).toString('utf8')
}

async function* messagesOf(type: MessageType, request: IncomingMessage, hold: Hold): AsyncGenerator<object, void, undefined> {
  const splitter = new JsonSplitter()
  const decoder = new TextDecoder()
  try {
    for await (const chunk of request as AsyncIterable<Buffer>) {
      for (const text of splitter.push(decoder.decode(chunk, { stream: true }))) {
        if (text.length > MAX_STREAMED_BYTES) throw tooLarge(MAX_STREAMED_BYTES)
        yield fromJsonText(type, text)
      }
      hold(splitter.waiting)
      if (splitter.waiting > MAX_STREAMED_BYTES) throw tooLarge(MAX_STREAMED_BYTES)
    }
    const rest = splitter.rest()
    if (rest !== '') yield fromJsonText(type, rest)
  } finally {
    hold(0)
  }
}

const tooLarge = (limit: number): GrpcError =>
  new GrpcError(GrpcCode.RESOURCE_EXHAUSTED, `grpc: received message larger than max (${limit} as JSON)`)

function statusOfRequest(error: unknown): GrpcError {
  if (error instanceof BalsaError && error.code === 'MALFORMED') return new GrpcError(GrpcCode.INVALID_ARGUMENT, error.message)
  return statusOfError(error)
}

/** Responds with an error. If the headers are already sent, the error becomes the stream's last line. */
function fail(response: ServerResponse, error: GrpcError, status = httpStatus(error.code)): void {
  if (response.destroyed) return
  if (response.headersSent) {
    response.end(`${JSON.stringify({ error: errorJson(error) })}\n`)
    return
  }
  const text = JSON.stringify(errorJson(error))
  // The body may be partly unread, so the connection cannot be reused.
  response.writeHead(status, { ...JSON_TYPE, 'Content-Length': Buffer.byteLength(text), Connection: 'close' }).end(text)
}

/** The caller and response stream of one HTTP request. */
class HttpCall implements Sink<object> {
  readonly address: string
  /** Always empty. The gateway accepts only tokens, because a page from another site could use the browser's client certificate. */
  readonly certificateName = ''
  readonly hasSecret: boolean
  cancelled: GrpcError | null = null
  readonly #request: IncomingMessage
  readonly #response: ServerResponse
  readonly #type: MessageType
  readonly #clock: Clock
  /** The pending write of a large stream message. */
  #long: Promise<void> | null = null
  readonly #abort = new AbortController()
  readonly #listeners = new Set<(reason: GrpcError) => void>()
  #deadline: Timer | null = null

  constructor(request: IncomingMessage, response: ServerResponse, type: MessageType, clock: Clock) {
    this.#request = request
    this.#response = response
    this.#type = type
    this.#clock = clock
    this.address = addressOf(request.socket)
    this.hasSecret = hasSecret(request.socket)
    response.once('close', () => {
      this.#deadline?.cancel()
      if (!response.writableFinished) this.cancel(new GrpcError(GrpcCode.CANCELLED, 'context canceled'))
    })
  }

  /** Sets the call's deadline from a `grpc-timeout` header. Throws GrpcError if the header is invalid. */
  endAfter(timeout: string | undefined): void {
    if (timeout === undefined) return
    const ms = parseGrpcTimeout(timeout)
    if (ms === null) throw new GrpcError(GrpcCode.INVALID_ARGUMENT, `invalid grpc-timeout: ${timeout}`)
    const late = new GrpcError(GrpcCode.DEADLINE_EXCEEDED, 'context deadline exceeded')
    this.#deadline = this.#clock.setTimer(ms, () => this.cancel(late))
  }

  get signal(): AbortSignal {
    return this.#abort.signal
  }

  /** Registers a cancellation callback. Returns a function that removes it. */
  onCancelled(callback: (reason: GrpcError) => void): () => void {
    if (this.cancelled === null) this.#listeners.add(callback)
    else callback(this.cancelled)
    return () => void this.#listeners.delete(callback)
  }

  header(name: string): string | undefined {
    const value = this.#request.headers[name] ?? this.#request.headers[`grpc-metadata-${name}`]
    return typeof value === 'string' ? value : value?.[0]
  }

  get queuedBytes(): number {
    return this.#response.writableLength + Number(this.#long !== null)
  }

  send(message: object): boolean {
    if (this.cancelled !== null) return true
    this.#begin()
    if (!(message instanceof EncodedAnswer)) return this.#response.write(`${JSON.stringify({ result: toJson(this.#type, message) })}\n`)
    this.#long = this.#write(toJsonPieces(this.#type, message.messages)).finally(() => (this.#long = null))
    // Prevent an unhandled rejection. Callers of `writable` still see the failure.
    this.#long.catch(() => undefined)
    return false
  }

  async #write(chunks: Iterable<string>): Promise<void> {
    this.#response.write('{"result":')
    for (const chunk of chunks) await this.writeChunk(chunk)
    if (this.cancelled === null) this.#response.write('}\n')
  }

  /**
   * Writes one chunk of a large message and yields to the event loop. Resolves when the next chunk may be written. Rejects if the client
   * has disconnected.
   */
  async writeChunk(chunk: string): Promise<void> {
    if (this.cancelled !== null) throw this.cancelled
    this.#response.write(chunk)
    await new Promise<void>((resolve) => this.#clock.defer(resolve))
    await this.#drained()
  }

  async writable(): Promise<void> {
    if (this.#long !== null) await this.#long
    await this.#drained()
  }

  async #drained(): Promise<void> {
    if (this.cancelled !== null) throw this.cancelled
    if (!this.#response.writableNeedDrain) return
    await new Promise<void>((resolve, reject) => {
      // A slow watcher waits thousands of times, so each wait must remove its listener.
      const unsubscribe = this.onCancelled(reject)
      this.#response.once('drain', () => {
        unsubscribe()
        resolve()
      })
    })
  }

  end(): void {
    this.#begin()
    this.#response.end()
  }

  #begin(): void {
    if (!this.#response.headersSent) this.#response.writeHead(200, JSON_TYPE)
  }

  cancel(reason: GrpcError): void {
    if (this.cancelled !== null) return
    this.cancelled = reason
    this.#abort.abort(reason)
    for (const listener of this.#listeners) listener(reason)
    this.#listeners.clear()
  }
}

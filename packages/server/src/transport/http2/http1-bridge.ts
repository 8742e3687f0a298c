/**
 * Serves an HTTP/2 request that is not gRPC by relaying it to the HTTP/1.1 server over an in-memory connection. Pages, health checks and
 * the JSON gateway thus have one implementation and one set of limits. Flow control carries through in both directions.
 */
import { type ClientRequest, type IncomingMessage, request } from 'node:http'
import { type Duplex, duplexPair } from 'node:stream'
import { Http2Code } from './errors.js'
import type { HeaderBlock } from './header-block.js'
import type { Http2Stream, StreamConsumer } from './stream.js'

const HOP_BY_HOP = new Set(['connection', 'keep-alive', 'transfer-encoding', 'upgrade', 'te', 'expect'])
const NO_BYTES = new Uint8Array(0)
/** How long a complete response waits for the rest of an announced request body. See `refuse` in grpc/refusal.ts for the reason. */
const BODY_WAIT_MS = 5000

export class Http1Bridge implements StreamConsumer {
  readonly #stream: Http2Stream
  readonly #sockets = duplexPair()
  readonly #onDone: () => void
  #request: ClientRequest | null = null
  #response: IncomingMessage | null = null
  /** Request bytes that have not been returned to the client's flow-control window. */
  #uncreditedBytes = 0
  #isAnswered = false
  #answeredMs: number | null = null
  #isDone = false

  /** `onDone` is called once, however the request ends. */
  constructor(stream: Http2Stream, onDone: () => void) {
    this.#stream = stream
    this.#onDone = onDone
  }

  /** Starts relaying the request. `serve` receives the server's end of the in-memory connection. */
  start(head: HeaderBlock, last: boolean, serve: (connection: Duplex) => void): void {
    const [near, far] = this.#sockets
    const { address, isEncrypted } = this.#stream.remote
    try {
      this.#request = request({
        method: head.method,
        path: head.path,
        headers: headersOf(head, last),
        setHost: false,
        createConnection: () => near,
      })
    } catch {
      // Respond with 400, because HTTP/1.1 allows fewer characters in a path or header than HTTP/2.
      this.#finish()
      return this.#stream.respond([':status', '400'], false, true)
    }
    this.#stream.consumer = this
    far.once('close', () => near.push(null))
    serve(Object.assign(far, { remoteAddress: address }, isEncrypted === true ? { encrypted: true } : {}))
    this.#request.on('response', (response) => this.#relay(response)).on('error', () => this.#fail())
    if (last) this.#request.end()
    else this.#request.flushHeaders()
  }

  onData(bytes: Buffer, start: number, end: number, last: boolean): void {
    this.#uncreditedBytes += end - start
    if (this.#isAnswered) this.#returnCredit(end - start)
    else this.#request?.write(Buffer.from(bytes.subarray(start, end)), () => this.#returnCredit(end - start))
    if (last) this.onEnd()
  }

  onEnd(): void {
    if (this.#isAnswered) this.#end()
    else this.#request?.end()
  }

  onWritable(): void {
    this.#response?.resume()
  }

  onTick(nowMs: number): void {
    if (this.#isAnswered && nowMs - (this.#answeredMs ??= nowMs) >= BODY_WAIT_MS) this.#end()
  }

  onClosed(): void {
    this.#finish()
  }

  #returnCredit(bytes: number): void {
    const count = Math.min(bytes, this.#uncreditedBytes)
    this.#uncreditedBytes -= count
    this.#stream.consumed(count)
  }

  #relay(response: IncomingMessage): void {
    const stream = this.#stream
    this.#response = response
    const fields = Object.entries(response.headers).flatMap(([name, value]) => (HOP_BY_HOP.has(name) ? [] : [name, String(value)]))
    stream.respond([':status', String(response.statusCode), ...fields], false, false)
    response.on('data', (chunk: Buffer) => stream.send(NO_BYTES, chunk) || response.pause())
    response.on('error', () => this.#fail())
    response.on('end', () => {
      this.#isAnswered = true
      if (stream.remoteEnded || stream.bodyLeft < 0) this.#end()
      else this.#returnCredit(this.#uncreditedBytes)
    })
  }

  #end(): void {
    if (this.#finish()) this.#stream.end([], false)
  }

  /** Resets the stream, so that a truncated response does not look complete. */
  #fail(): void {
    if (this.#response?.complete !== true && this.#finish()) this.#stream.reset(Http2Code.INTERNAL_ERROR)
  }

  /** Closes the in-memory connection. Returns false if it was already closed. */
  #finish(): boolean {
    if (this.#isDone) return false
    this.#isDone = true
    for (const socket of this.#sockets) socket.destroy()
    this.#onDone()
    return true
  }
}

function headersOf({ fields, authority, contentLength }: HeaderBlock, last: boolean): Record<string, string> {
  const headers = new Map<string, string>()
  for (let at = 0; fields !== null && at < fields.length; at += 2) {
    const name = fields[at] ?? ''
    if (!name.startsWith(':') && !HOP_BY_HOP.has(name) && !headers.has(name)) headers.set(name, fields[at + 1] ?? '')
  }
  if (authority !== '') headers.set('host', authority)
  // Use chunked encoding for a body of unknown length. Otherwise the body of a GET would be read as a second request.
  if (!last && contentLength < 0) headers.set('transfer-encoding', 'chunked')
  return Object.fromEntries(headers)
}

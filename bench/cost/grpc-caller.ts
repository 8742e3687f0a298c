/**
 * A gRPC client for one unary method. On virtual time it shares a thread with the members, so its work is counted with theirs. It
 * therefore does the least that HTTP/2 (RFC 9113) allows: it reads into one buffer, and does not decode headers.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { HOST } from '../../tests/support/ports.mjs'

const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'
const Frame = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, goAway: 7, windowUpdate: 8 } as const
const Flag = { endStream: 1, ack: 1, endHeaders: 4 } as const
const FRAME_HEAD_BYTES = 9
const MAX_FRAME_BYTES = 16_384
const DEFAULT_WINDOW_BYTES = 65_535
const WINDOW_BYTES = 2 ** 30
const INITIAL_WINDOW_SETTING = 4
const MESSAGE_HEAD_BYTES = 5
const BUFFER_BYTES = 4 * 1024 * 1024
/** HPACK's first index in the dynamic table. */
const FIRST_INDEX = 62
const INDEXED = 0x80
const TO_BE_INDEXED = 0x40

interface Call {
  readonly request: Uint8Array
  /** Gets the response's first frame, which is valid only until it returns. */
  readonly read: ((start: Uint8Array) => void) | undefined
  readonly resolve: () => void
  readonly reject: (error: Error) => void
  hasResponse: boolean
}

const uint32 = (value: number) => Uint8Array.of(value >>> 24, value >>> 16, value >>> 8, value)

/** Adds gRPC's length prefix. The result must fit a stream's default window. */
export const framed = (message: Uint8Array): Uint8Array => Buffer.concat([Uint8Array.of(0), uint32(message.length), message])

export class GrpcCaller {
  readonly #socket: Socket
  readonly #input = Buffer.alloc(BUFFER_BYTES)
  #inputBytes = 0
  #output = Buffer.alloc(BUFFER_BYTES)
  #outputBytes = 0
  readonly #calls = new Map<number, Call>()
  /** The calls that wait for the connection's window. */
  readonly #waiting: Call[] = []
  #sendWindow = DEFAULT_WINDOW_BYTES
  #receivedBytes = 0
  #nextStream = 1
  /** The first request puts its headers into the server's table, and later ones refer to that. */
  #headers: Uint8Array
  readonly #indexedHeaders: Uint8Array

  static async open(port: number, path: string): Promise<GrpcCaller> {
    const caller = new GrpcCaller(port, path)
    await once(caller.#socket, 'connect')
    return caller
  }

  private constructor(port: number, path: string) {
    const headers = Object.entries({
      ':method': 'POST',
      ':scheme': 'http',
      ':path': path,
      ':authority': HOST,
      'content-type': 'application/grpc',
      te: 'trailers',
    })
    const literal = (text: string) => [text.length, ...Buffer.from(text)]
    this.#headers = Uint8Array.from(headers.flatMap(([name, value]) => [TO_BE_INDEXED, ...literal(name), ...literal(value)]))
    this.#indexedHeaders = Uint8Array.from(headers, (_, at) => INDEXED | (FIRST_INDEX + headers.length - 1 - at))
    const onread = { buffer: () => this.#input.subarray(this.#inputBytes), callback: (count: number) => this.#receive(count) }
    this.#socket = connect({ host: HOST, port, noDelay: true, onread })
    this.#socket.on('end', () => this.#socket.destroy(new Error('the member has closed the connection'))).write(PREFACE)
    this.#send(Frame.settings, 0, 0, Uint8Array.of(0, INITIAL_WINDOW_SETTING, ...uint32(WINDOW_BYTES)))
    this.#send(Frame.windowUpdate, 0, 0, uint32(WINDOW_BYTES))
  }

  /** Sends a `framed` request. Rejects if the stream ends without a message, which is how gRPC reports an error. */
  call(request: Uint8Array, read?: Call['read']): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ request, read, resolve, reject, hasResponse: false })
      this.#startCalls()
    })
  }

  #startCalls(): void {
    while ((this.#waiting[0]?.request.length ?? Infinity) <= this.#sendWindow) {
      const call = this.#waiting.shift() as Call
      const [stream, { request }] = [this.#nextStream, call]
      this.#nextStream += 2
      this.#sendWindow -= request.length
      this.#calls.set(stream, call)
      this.#send(Frame.headers, Flag.endHeaders, stream, this.#headers)
      this.#headers = this.#indexedHeaders
      let rest = request
      for (; rest.length > MAX_FRAME_BYTES; rest = rest.subarray(MAX_FRAME_BYTES))
        this.#send(Frame.data, 0, stream, rest.subarray(0, MAX_FRAME_BYTES))
      this.#send(Frame.data, Flag.endStream, stream, rest)
    }
  }

  /** The frames of one event-loop iteration share a write. */
  #send(type: number, flags: number, stream: number, payload: Uint8Array): void {
    if (this.#outputBytes + FRAME_HEAD_BYTES + payload.length > BUFFER_BYTES) this.#flush()
    const [output, at] = [this.#output, this.#outputBytes]
    if (at === 0) setImmediate(this.#flush)
    output.writeUIntBE(payload.length, at, 3)
    output[at + 3] = type
    output[at + 4] = flags
    output.writeUInt32BE(stream, at + 5)
    output.set(payload, at + FRAME_HEAD_BYTES)
    this.#outputBytes += FRAME_HEAD_BYTES + payload.length
  }

  readonly #flush = (): void => {
    this.#socket.write(this.#output.subarray(0, this.#outputBytes))
    this.#outputBytes = 0
    // The socket keeps what the kernel has not taken.
    if (this.#socket.writableLength > 0) this.#output = Buffer.allocUnsafe(BUFFER_BYTES)
  }

  #receive(count: number): boolean {
    const [input, end] = [this.#input, this.#inputBytes + count]
    let at = 0
    while (at + FRAME_HEAD_BYTES <= end) {
      const next = at + FRAME_HEAD_BYTES + input.readUIntBE(at, 3)
      if (next > end) break
      this.#handle(input.readUInt8(at + 3), input.readUInt8(at + 4), input.readUInt32BE(at + 5), at + FRAME_HEAD_BYTES, next)
      at = next
    }
    input.copyWithin(0, at, end)
    this.#inputBytes = end - at
    return true
  }

  #handle(type: number, flags: number, stream: number, start: number, end: number): void {
    if (type === Frame.data) this.#handleData(stream, start, end)
    else if (type === Frame.headers && (flags & Flag.endStream) !== 0) this.#finish(stream)
    else if (type === Frame.windowUpdate && stream === 0) {
      this.#sendWindow += this.#input.readUInt32BE(start)
      this.#startCalls()
    } else if ((type === Frame.settings || type === Frame.ping) && (flags & Flag.ack) === 0)
      this.#send(type, Flag.ack, 0, this.#input.subarray(start, type === Frame.ping ? end : start))
    else if (type === Frame.reset || type === Frame.goAway) throw new Error('the member has reset a stream or the connection')
  }

  #handleData(stream: number, start: number, end: number): void {
    const call = this.#calls.get(stream)
    if (call?.hasResponse === false) {
      call.hasResponse = true
      call.read?.(this.#input.subarray(start + MESSAGE_HEAD_BYTES, end))
    }
    this.#receivedBytes += end - start
    if (this.#receivedBytes < WINDOW_BYTES / 2) return
    this.#send(Frame.windowUpdate, 0, 0, uint32(this.#receivedBytes))
    this.#receivedBytes = 0
  }

  #finish(stream: number): void {
    const call = this.#calls.get(stream)
    this.#calls.delete(stream)
    if (call?.hasResponse) call.resolve()
    else call?.reject(new Error('the member has responded with an error'))
  }
}

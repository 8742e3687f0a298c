import { connect as connectHttp2, type ClientHttp2Session, type ClientHttp2Stream, constants, type IncomingHttpHeaders } from 'node:http2'
import { connect as connectTcp, type LookupFunction } from 'node:net'
import type { HeaderFields, Http2Dialer, Http2Session, Http2SessionHandlers, Http2Stream, Http2StreamHandlers } from '@balsa/client'
import { secureContextOptions, socketFailure, type TlsOptions } from '@balsa/host'
import { acceptNamesakeCas } from '@balsa/host/internal'
import { messageOf } from '@balsa/raft'
import { rotatingLookup } from './rotating-lookup.js'

/** Bytes that a server may send on one stream before they are read: what a slow reader of a watch costs. */
const STREAM_WINDOW_BYTES = 256 * 1024
const CONNECTION_WINDOW_BYTES = 8 * 1024 * 1024
const SESSION_MEMORY_MIB = 256

/** HTTP/2 of Node.js for clients. It is somebody else's, complete, and fast enough for one that talks to few servers. */
export class NodeHttp2Dialer implements Http2Dialer {
  readonly #tls: () => TlsOptions
  readonly #lookup = rotatingLookup()

  constructor(tls: TlsOptions | (() => TlsOptions) = {}) {
    this.#tls = typeof tls === 'function' ? tls : () => tls
  }

  dial(endpoint: string, handlers: Http2SessionHandlers): Http2Session {
    const text = /^https?:\/\//.test(endpoint) ? endpoint : `http://${endpoint}`
    if (URL.canParse(text)) return new NodeSession(new URL(text), this.#tls(), this.#lookup, handlers)
    setImmediate(() => handlers.onClose(`${endpoint} is not an address`))
    return { open: (_fields, stream) => deadStream(stream, 'no connection'), ping: () => undefined, close: () => undefined }
  }
}

class NodeSession implements Http2Session {
  readonly #session: ClientHttp2Session
  /** What the server said when it left: streams above this one were not looked at. */
  #lastStreamId = Number.POSITIVE_INFINITY
  #leavingCode: number = constants.NGHTTP2_NO_ERROR
  /** Why the session ended, if it was an error. */
  #failure: string | null = null
  #isClosed = false

  constructor(url: URL, tls: TlsOptions, lookup: LookupFunction, handlers: Http2SessionHandlers) {
    const plain = url.protocol === 'http:'
    const host = url.hostname.replace(/^\[(.*)\]$/, '$1')
    this.#session = connectHttp2(url, {
      settings: { enablePush: false, initialWindowSize: STREAM_WINDOW_BYTES },
      maxSessionMemory: SESSION_MEMORY_MIB,
      lookup,
      ...secureContextOptions(tls),
      ...(plain ? { createConnection: () => connectTcp({ host, port: Number(url.port || 80), noDelay: true, lookup }) } : {}),
    })
    acceptNamesakeCas(this.#session.socket, tls)
    this.#session.on('error', (error: Error) => this.#failed(error))
    const closed = (): void => {
      if (this.#isClosed) return
      this.#isClosed = true
      handlers.onClose(this.#failure ?? `the connection to ${url.host} was closed`)
    }
    this.#session.once('connect', () => {
      // Node.js tells of a connection also when the session was ended while it was made; to use that one throws, out of anybody's reach.
      if (this.#session.destroyed) return
      this.#session.setLocalWindowSize(CONNECTION_WINDOW_BYTES)
      // Node.js tells nobody of a session that fails before its first stream, such as one that a server ends for the lack of a certificate,
      // which it says only after the handshake.
      this.#session.socket?.once('error', (error: Error) => {
        this.#failed(error)
        setImmediate(closed)
      })
    })
    // The first that a server says. One that does not take the certificate of this client ends the connection instead, after the handshake:
    // whatever had been asked by then would have an outcome that nobody knows.
    this.#session.once('remoteSettings', () => {
      if (!this.#session.destroyed) handlers.onOpen()
    })
    this.#session.on('goaway', (code: number, lastStreamId: number) => {
      this.#leavingCode = code
      this.#lastStreamId = lastStreamId
      handlers.onGoAway()
    })
    this.#session.once('close', closed)
  }

  /** What comes later follows from the first. */
  #failed(error: Error): void {
    this.#failure ??= socketFailure(error)
  }

  open(fields: HeaderFields, handlers: Http2StreamHandlers): Http2Stream {
    // Some versions of Node.js throw then, others make a stream that fails and does not know why.
    if (this.#session.destroyed) return deadStream(handlers, this.#failure ?? 'the connection was closed')
    try {
      const opened = this.#session.request({ ...fields })
      // Node.js tells the streams alone, as long as there are any.
      opened.on('error', (error: Error) => {
        if (this.#session.destroyed) this.#failed(error)
      })
      return new NodeStream(opened, handlers, (stream) => this.#isUnprocessed(stream))
    } catch (error) {
      return deadStream(handlers, this.#failure ?? messageOf(error))
    }
  }

  /** A refused stream, or one that never left. The code of a session that ends as a whole says nothing of its streams. */
  #isUnprocessed({ id, rstCode }: ClientHttp2Stream): boolean {
    if (id === undefined || id > this.#lastStreamId) return true
    return rstCode === constants.NGHTTP2_REFUSED_STREAM && this.#leavingCode !== constants.NGHTTP2_REFUSED_STREAM
  }

  ping(onAnswer: () => void): void {
    if (this.#session.destroyed) return
    this.#session.ping((error) => {
      if (error === null) onAnswer()
    })
  }

  close(): void {
    this.#session.destroy()
  }
}

class NodeStream implements Http2Stream {
  readonly #stream: ClientHttp2Stream
  #cancelled = false

  constructor(stream: ClientHttp2Stream, handlers: Http2StreamHandlers, isUnprocessed: (stream: ClientHttp2Stream) => boolean) {
    this.#stream = stream
    let reason = 'the stream ended without a status'
    stream.on('response', (headers) => {
      if (!this.#cancelled) handlers.onHeaders(flat(headers))
    })
    stream.on('data', (bytes: Buffer) => {
      if (!this.#cancelled) handlers.onData(bytes)
    })
    let trailers: HeaderFields | null = null
    // Node.js tells them ahead of data that nobody has read yet, and drops such data when the connection ends: a status would then stand
    // behind half an answer.
    stream.on('trailers', (headers: IncomingHttpHeaders) => {
      trailers = flat(headers)
    })
    stream.on('end', () => {
      if (trailers !== null && !this.#cancelled) handlers.onTrailers(trailers)
      // The server has said everything, whatever else the client might have said.
      stream.end()
    })
    stream.on('error', (error) => {
      reason = error.message
    })
    stream.once('close', () => {
      if (this.#cancelled) return
      handlers.onClose(reason, isUnprocessed(stream))
    })
  }

  write(bytes: Uint8Array, last: boolean): void {
    if (this.#stream.destroyed || this.#stream.writableEnded) return
    if (last) this.#stream.end(bytes)
    else this.#stream.write(bytes)
  }

  pause(): void {
    this.#stream.pause()
  }

  resume(): void {
    this.#stream.resume()
  }

  cancel(): void {
    this.#cancelled = true
    // What has arrived must be read away, or the stream stays.
    this.#stream.resume()
    this.#stream.close(constants.NGHTTP2_CANCEL)
  }
}

function deadStream(handlers: Http2StreamHandlers, reason: string): Http2Stream {
  let cancelled = false
  setImmediate(() => {
    if (!cancelled) handlers.onClose(reason, true)
  })
  return {
    write: () => undefined,
    pause: () => undefined,
    resume: () => undefined,
    cancel: () => {
      cancelled = true
    },
  }
}

function flat(headers: IncomingHttpHeaders): HeaderFields {
  const fields: Record<string, string> = {}
  for (const [name, value] of Object.entries(headers))
    if (value !== undefined) fields[name] = Array.isArray(value) ? value.join(', ') : `${value}`
  return fields
}

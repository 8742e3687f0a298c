import { connect as connectHttp2, type ClientHttp2Session, type ClientHttp2Stream, type IncomingHttpHeaders } from 'node:http2'
import { connect as connectTcp, type LookupFunction } from 'node:net'
import type {
  HeaderFields,
  Http2Dialer,
  Http2Session,
  Http2SessionHandlers,
  Http2Stream,
  Http2StreamHandlers,
} from '@balsa/client/internal'
import type { TlsOptions } from '@balsa/host'
import { acceptSameNameCas, type Connect, observeRejection, secureContextOptions, socketFailure } from '@balsa/host/internal'
import { messageOf } from '@balsa/util/internal'
import { rotatingLookup } from './rotating-lookup.js'

/** The error codes of RFC 9113. Importing Node's `constants` would load its HTTP/2 module into every program. */
const Http2Error = { NO_ERROR: 0, REFUSED_STREAM: 7, CANCEL: 8 } as const

/** Certificates for a client port, or `connect` to authenticate at a peer port with the cluster's secret. */
export interface DialOptions extends TlsOptions {
  readonly connect?: Connect
  /** Stands in for an endpoint that is not `host:port`. Only with `connect`. */
  readonly address?: string
}

/** The flow-control window of a stream. It bounds the memory that a slow watch reader uses. */
const STREAM_WINDOW_BYTES = 256 * 1024
const CONNECTION_WINDOW_BYTES = 8 * 1024 * 1024
const SESSION_MEMORY_MIB = 256

/** Dials with the HTTP/2 client of Node.js, which is complete, and fast enough for a client that talks to few servers. */
export class NodeHttp2Dialer implements Http2Dialer {
  readonly #tls: () => DialOptions
  readonly #lookup = rotatingLookup()

  constructor(tls: DialOptions | (() => DialOptions) = {}) {
    this.#tls = typeof tls === 'function' ? tls : () => tls
  }

  dial(endpoint: string, handlers: Http2SessionHandlers): Http2Session {
    const tls = this.#tls()
    const text = /^https?:\/\//.test(endpoint) ? endpoint : `http://${tls.address ?? endpoint}`
    if (URL.canParse(text)) return new NodeSession(new URL(text), tls, this.#lookup, handlers)
    setImmediate(() => handlers.onClose(`${endpoint} is not an address`))
    return { open: (_fields, stream) => deadStream(stream, 'no connection'), ping: () => undefined, close: () => undefined }
  }
}

class NodeSession implements Http2Session {
  readonly #session: ClientHttp2Session
  /** The last stream ID in the server's GOAWAY. Later streams were not processed. */
  #lastStreamId = Number.POSITIVE_INFINITY
  #goAwayCode: number = Http2Error.NO_ERROR
  /** Why the session ended, if it was an error. */
  #failure: string | null = null
  #isClosed = false

  constructor(url: URL, tls: DialOptions, lookup: LookupFunction, handlers: Http2SessionHandlers) {
    const plain = url.protocol === 'http:'
    const host = url.hostname.replace(/^\[(.*)\]$/, '$1')
    const port = Number(url.port || 80)
    const createConnection = () => {
      const socket = tls.connect?.({ host, port, name: host }, () => undefined) ?? connectTcp({ host, port, noDelay: true, lookup })
      // `connect` refuses a member by destroying the socket in this event. The process would abort if the session then took its handle.
      return socket.once('secureConnect', () => {
        if (socket.destroyed) this.#session.destroy(socket.errored ?? undefined)
      })
    }
    this.#session = connectHttp2(url, {
      settings: { enablePush: false, initialWindowSize: STREAM_WINDOW_BYTES },
      maxSessionMemory: SESSION_MEMORY_MIB,
      lookup,
      ...secureContextOptions(tls),
      ...(plain ? { createConnection } : {}),
    })
    acceptSameNameCas(this.#session.socket, tls)
    this.#session.on('error', (error: Error) => this.#failed(error))
    const isRejected = plain ? null : observeRejection(this.#session.socket)
    let isOpen = false
    const closed = (): void => {
      if (this.#isClosed) return
      this.#isClosed = true
      handlers.onClose(this.#failure ?? `the connection to ${url.host} was closed`, !isOpen && isRejected?.())
    }
    this.#session.once('connect', () => {
      // Node.js emits `connect` even for a session that was destroyed while connecting. Using it would throw an uncaught exception.
      if (this.#session.destroyed) return
      this.#session.setLocalWindowSize(CONNECTION_WINDOW_BYTES)
      // Node.js reports no error for a session that fails before its first stream, so listen on the socket. This happens when a server
      // rejects a missing client certificate after the handshake.
      this.#session.socket?.once('error', (error: Error) => {
        this.#failed(error)
        setImmediate(closed)
      })
    })
    // Wait for the server's first frame. A server that rejects the client certificate closes the connection after the handshake instead,
    // and any request sent by then would have an unknown outcome.
    this.#session.once('remoteSettings', () => {
      isOpen = true
      if (!this.#session.destroyed) handlers.onOpen()
    })
    this.#session.on('goaway', (code: number, lastStreamId: number) => {
      this.#goAwayCode = code
      this.#lastStreamId = lastStreamId
      handlers.onGoAway()
    })
    this.#session.once('close', closed)
  }

  get maxStreams(): number | undefined {
    return this.#session.remoteSettings?.maxConcurrentStreams
  }

  /** Keeps only the first error. Later ones are its consequences. */
  #failed(error: Error): void {
    this.#failure ??= socketFailure(error)
  }

  open(fields: HeaderFields, handlers: Http2StreamHandlers): Http2Stream {
    // On a destroyed session, some Node.js versions throw, and others return a stream that fails without a reason.
    if (this.#session.destroyed) return deadStream(handlers, this.#failure ?? 'the connection was closed')
    try {
      const opened = this.#session.request({ ...fields })
      // While streams are open, Node.js reports a session error only to them.
      opened.on('error', (error: Error) => {
        if (this.#session.destroyed) this.#failed(error)
      })
      return new NodeStream(opened, handlers, (stream) => this.#isUnprocessed(stream))
    } catch (error) {
      return deadStream(handlers, this.#failure ?? messageOf(error))
    }
  }

  /**
   * Whether the server cannot have processed the stream: it was refused, was never sent, or has an ID above GOAWAY's last stream ID. A
   * REFUSED_STREAM code that came from GOAWAY says nothing about an individual stream.
   */
  #isUnprocessed({ id, rstCode }: ClientHttp2Stream): boolean {
    if (id === undefined || id > this.#lastStreamId) return true
    return rstCode === Http2Error.REFUSED_STREAM && this.#goAwayCode !== Http2Error.REFUSED_STREAM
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
    // Over a stream that is not a socket, Node.js emits data ahead of the headers that arrived with it.
    let early: Buffer[] | null = []
    stream.on('response', (headers) => {
      if (!this.#cancelled) handlers.onHeaders(flat(headers))
      for (const bytes of early ?? []) if (!this.#cancelled) handlers.onData(bytes)
      early = null
    })
    stream.on('data', (bytes: Buffer) => {
      if (early !== null) early.push(bytes)
      else if (!this.#cancelled) handlers.onData(bytes)
    })
    let trailers: HeaderFields | null = null
    // Hold the trailers until `end`. Node.js emits them ahead of unread data, and drops that data if the connection ends, so a status could
    // follow a truncated response.
    stream.on('trailers', (headers: IncomingHttpHeaders) => {
      trailers = flat(headers)
    })
    stream.on('end', () => {
      if (trailers !== null && !this.#cancelled) handlers.onTrailers(trailers)
      // The response is complete, so close the request side too.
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
    // Drain the buffered data, or the stream is never released.
    this.#stream.resume()
    this.#stream.close(Http2Error.CANCEL)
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

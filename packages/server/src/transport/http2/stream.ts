import type { Fifo } from '@balsa/util/internal'
import type { HeaderBlock } from './header-block.js'
import type { FlatFields } from './hpack/decoder.js'
import type { Remote } from '../../base/remote.js'

/** Receives a stream's data and events. No method is called after `onClosed`. */
export interface StreamConsumer {
  /**
   * Receives the data `bytes[start, end)`. It is never overwritten, so views may be retained, but each keeps up to 64 KiB alive. `last`
   * means that the client has ended its side. The consumer must call the stream's `consumed`, or the client runs out of window.
   */
  onData(bytes: Buffer, start: number, end: number, last: boolean): void
  /** Called when the client ends the request without further data, possibly with trailers. */
  onEnd(trailers: HeaderBlock | null): void
  onWritable(): void
  /** Called on every timeout sweep. */
  onTick(nowMs: number): void
  /** The stream was reset by either side, or the connection was lost, before both sides had ended. */
  onClosed(code: number): void
}

export type { Remote }

export interface StreamOwner {
  readonly remote: Remote
  respond(stream: Http2Stream, fields: FlatFields, constant: boolean, end: boolean): void
  send(stream: Http2Stream, head: Uint8Array, body: Uint8Array): boolean
  endResponse(stream: Http2Stream, trailers: FlatFields, constant: boolean): void
  reset(stream: Http2Stream, code: number): void
  consumed(stream: Http2Stream, bytes: number): void
}

/** One request and its response (RFC 9113 5.1), while it is open or half-closed. */
export class Http2Stream {
  readonly #owner: StreamOwner
  readonly id: number
  consumer: StreamConsumer | null = null
  /** The client has sent END_STREAM: half-closed (remote). */
  remoteEnded = false
  /** The server has sent END_STREAM: half-closed (local). */
  localEnded = false
  /** The connection has removed the stream. Nothing more is sent or delivered. */
  closed = false
  headersSent = false
  sendWindow: number
  receiveWindow: number
  /** Consumed bytes that have not yet been returned to the client's window. */
  unreturned = 0
  /** The bytes of the announced content-length that have not arrived, or -1 if there is none. */
  bodyLeft = -1
  /** The data waiting for a window, starting at `offset` in the first chunk. Null until first needed. */
  queue: Fifo<Uint8Array> | null = null
  offset = 0
  queuedBytes = 0
  /** The trailers (possibly an empty list) to send once the queue has drained. Null while more data may follow. */
  ending: FlatFields | null = null
  /** Whether the stream is in the sender's round-robin list. */
  inLine = false
  /** When the queue last made progress. */
  progressMs = 0

  constructor(owner: StreamOwner, id: number, sendWindow: number, receiveWindow: number) {
    this.#owner = owner
    this.id = id
    this.sendWindow = sendWindow
    this.receiveWindow = receiveWindow
  }

  get remote(): Remote {
    return this.#owner.remote
  }

  /** Counts received bytes against the announced content-length. Returns false if the body is longer, or ends too early. */
  countBody(bytes: number, last: boolean): boolean {
    if (this.bodyLeft < 0) return true
    this.bodyLeft -= bytes
    return last ? this.bodyLeft === 0 : this.bodyLeft >= 0
  }

  /** Sends the response headers, once and before any data. `constant` means that the list may be cached. `end` also ends the stream. */
  respond(fields: FlatFields, constant: boolean, end: boolean): void {
    this.#owner.respond(this, fields, constant, end)
  }

  /** Sends data. `head` is copied, but `body` must not change. If it returns false, wait for `onWritable` before sending more. */
  send(head: Uint8Array, body: Uint8Array): boolean {
    return this.#owner.send(this, head, body)
  }

  /** Ends the response, with trailers unless the list is empty. */
  end(trailers: FlatFields, constant: boolean): void {
    this.#owner.endResponse(this, trailers, constant)
  }

  reset(code: number): void {
    this.#owner.reset(this, code)
  }

  /** Returns consumed bytes to the client's flow-control window. */
  consumed(bytes: number): void {
    this.#owner.consumed(this, bytes)
  }
}

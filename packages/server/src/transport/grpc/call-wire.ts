import type { FlatFields } from '../http2/hpack/decoder.js'
import type { Remote } from '../http2/stream.js'

/** The HTTP/2 stream that carries a call. */
export interface CallWire {
  readonly remote: Remote
  readonly queuedBytes: number
  /** Sends the response headers. `constant` means that the list never changes and may be cached. `end` also ends the stream. */
  respond(fields: FlatFields, constant: boolean, end: boolean): void
  send(prefix: Uint8Array, message: Uint8Array): boolean
  end(trailers: FlatFields, constant: boolean): void
  reset(code: number): void
  consumed(bytes: number): void
}

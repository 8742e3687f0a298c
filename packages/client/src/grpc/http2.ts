/** The HTTP/2 port of the gRPC client. This package has no sockets; the Node.js implementation is in the `balsa` package. */

/** Header names are lower case. The values of a repeated field are joined by ", ". */
export type HeaderFields = Readonly<Record<string, string>>

export interface Http2Dialer {
  /**
   * Connects to `host:port`, `http://host:port` or `https://host:port`. A failure to connect is reported through `onClose`, never thrown.
   */
  dial(endpoint: string, handlers: Http2SessionHandlers): Http2Session
}

export interface Http2SessionHandlers {
  /** Called when the session is connected, after which streams may be opened. */
  onOpen(): void
  /** Called when the server accepts no new streams on this session. Open streams continue. */
  onGoAway(): void
  /** Called exactly once, after all streams have closed, even if the session never opened. `isRejected`: TLS credentials failed. */
  onClose(reason: string, isRejected?: boolean): void
}

export interface Http2Session {
  /** The server's limit on concurrent streams, once the session is open. Default: none. */
  readonly maxStreams?: number | undefined
  /** Opens a stream. Call it only after `onOpen`. No handler is called before this method returns. */
  open(fields: HeaderFields, handlers: Http2StreamHandlers): Http2Stream
  /** Sends a PING frame. `onAnswer` is not called if the session ends first. */
  ping(onAnswer: () => void): void
  /** Closes the session and its streams immediately. May be called again. */
  close(): void
}

export interface Http2StreamHandlers {
  onHeaders(fields: HeaderFields): void
  onData(bytes: Uint8Array): void
  /** Not called for a trailers-only response, whose fields arrive in `onHeaders`. */
  onTrailers(fields: HeaderFields): void
  /** Called exactly once, last. `unprocessed` means that the server certainly did not process the request. */
  onClose(reason: string, unprocessed: boolean): void
}

export interface Http2Stream {
  /** Queues bytes of the request; `last` ends it. */
  write(bytes: Uint8Array, last: boolean): void
  /** Stops reading. The server can still fill its flow-control window. */
  pause(): void
  resume(): void
  /** Cancels the stream. No handler is called afterwards. */
  cancel(): void
}

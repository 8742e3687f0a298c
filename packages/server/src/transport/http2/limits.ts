/** The limits of one HTTP/2 connection. Times are in ms and sizes in bytes. */
export interface Http2Limits {
  /** SETTINGS_MAX_CONCURRENT_STREAMS. More are answered with REFUSED_STREAM. */
  readonly maxConcurrentStreams: number
  /** SETTINGS_MAX_HEADER_LIST_SIZE. Each field counts as its name, its value and 32 bytes. A larger request gets status 431. */
  readonly maxHeaderListBytes: number
  /** The limit for a compressed header block across all its frames. A larger one ends the connection. */
  readonly maxHeaderBlockBytes: number
  /** The limit on frames per header block. More end the connection. */
  readonly maxHeaderFrames: number
  /** SETTINGS_HEADER_TABLE_SIZE. */
  readonly headerTableBytes: number
  /** The flow-control windows of one stream and of the whole connection. */
  readonly streamWindowBytes: number
  readonly connectionWindowBytes: number
  /** No more DATA frames are added while the output buffer holds this many bytes. */
  readonly maxOutputBytes: number
  /** A client that keeps sending control frames while this much output is unread is disconnected. */
  readonly maxStuckBytes: number
  /** The rate limit on stream resets, whether sent by the client or caused by its errors: a burst size, and a rate per second. */
  readonly resetBurst: number
  readonly resetsPerSecond: number
  /** The rate limit for control frames, such as PING, as a burst size and a rate per second. Sending responses raises the allowance. */
  readonly controlBurst: number
  readonly controlsPerSecond: number
  /** The time limit for the client's preface and SETTINGS. */
  readonly handshakeTimeoutMs: number
  /** The time limit for the acknowledgement of the server's SETTINGS. */
  readonly settingsTimeoutMs: number
  /** The time limit for completing a frame or header block. */
  readonly frameTimeoutMs: number
  /** A response that gets no flow-control window for this long is reset. */
  readonly stallTimeoutMs: number
  /** A client that is silent for this long is pinged. 0 turns pings off. */
  readonly keepAliveMs: number
  /** The time limit for the response to a keep-alive ping. */
  readonly keepAliveTimeoutMs: number
  /** A connection without streams for this long is closed. 0 keeps it open. */
  readonly idleTimeoutMs: number
  /** The longest time between the first GOAWAY and the final one, after which new streams are refused. */
  readonly drainNoticeMs: number
}

const KIB = 1024

export const DEFAULT_HTTP2_LIMITS: Http2Limits = {
  maxConcurrentStreams: 256,
  maxHeaderListBytes: 16 * KIB,
  maxHeaderBlockBytes: 64 * KIB,
  maxHeaderFrames: 16,
  headerTableBytes: 4096,
  streamWindowBytes: 256 * KIB,
  connectionWindowBytes: 1024 * KIB,
  maxOutputBytes: 256 * KIB,
  maxStuckBytes: 1024 * KIB,
  resetBurst: 1000,
  resetsPerSecond: 100,
  controlBurst: 4000,
  controlsPerSecond: 500,
  handshakeTimeoutMs: 5000,
  settingsTimeoutMs: 10_000,
  frameTimeoutMs: 20_000,
  stallTimeoutMs: 300_000,
  keepAliveMs: 7_200_000,
  keepAliveTimeoutMs: 20_000,
  idleTimeoutMs: 0,
  drainNoticeMs: 1000,
}

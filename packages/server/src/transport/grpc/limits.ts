import { DEFAULT_HTTP2_LIMITS, type Http2Limits } from '../http2/limits.js'

/** The limits of a gRPC server. Times are in ms and sizes in bytes. */
export interface GrpcLimits extends Http2Limits {
  /** The largest request message. A larger one ends its call with RESOURCE_EXHAUSTED. */
  readonly maxMessageBytes: number
  /** The limit on a stream's unread request messages. Above it, the client gets no more flow-control window. */
  readonly maxUnreadBytes: number
  /** The limit on a stream's queued responses. A handler that sends more ends its call with RESOURCE_EXHAUSTED. */
  readonly maxQueuedBytes: number
  /**
   * The limit on the queued response bytes of all connections. Above it, the connections with the most queued bytes are closed, unless a
   * single response accounts for nearly all of the total.
   */
  readonly maxAllQueuedBytes: number
  /**
   * The limit on the bytes of incomplete and unread requests of all connections. Above it, calls that have held memory for seconds are
   * evicted. Failing that, the call that needs more memory ends with RESOURCE_EXHAUSTED.
   */
  readonly maxHeldBytes: number
  /** The limit on calls whose request has not arrived or whose handler has not settled. Further calls end with RESOURCE_EXHAUSTED. */
  readonly maxOpenCalls: number
  /** The limit on open calls from one address. It is lower than `maxOpenCalls`, so that one machine cannot lock out all others. */
  readonly maxOpenCallsPerAddress: number
  /** The time limit for receiving a single-message request. */
  readonly requestTimeoutMs: number
  /** When a connection's socket is full and this many response bytes are queued, the server stops reading from the connection. */
  readonly pauseAboveBytes: number
  /** A client that reads nothing of its queued responses for this long is disconnected. */
  readonly slowReaderTimeoutMs: number
  /** How long a client has to read the last frames of a closing connection. */
  readonly lingerMs: number
  readonly sweepIntervalMs: number
}

const MIB = 1024 * 1024

export const DEFAULT_GRPC_LIMITS: GrpcLimits = {
  ...DEFAULT_HTTP2_LIMITS,
  maxMessageBytes: 2 * MIB,
  maxUnreadBytes: MIB,
  maxQueuedBytes: 16 * MIB,
  maxAllQueuedBytes: 2048 * MIB,
  maxHeldBytes: 128 * MIB,
  maxOpenCalls: 50_000,
  maxOpenCallsPerAddress: 40_000,
  requestTimeoutMs: 60_000,
  pauseAboveBytes: MIB,
  slowReaderTimeoutMs: 30_000,
  lingerMs: 1000,
  sweepIntervalMs: 500,
}

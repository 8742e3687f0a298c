import { MAX_WATCHES } from '@balsa/kv/internal'
import { MAX_CLIENT_FRAME_BYTES } from '@balsa/machine/internal'

/** Limits per client connection and per member. Times are in ms, sizes in bytes. */
export interface ClientLimits {
  readonly maxConnections: number
  /** The limit per client address. It is below `maxConnections`, so that one host cannot lock out an operator on another host. */
  readonly maxConnectionsPerAddress: number
  /** The time allowed from accepting a connection to a complete handshake, or to the first byte of HTTP. */
  readonly handshakeTimeoutMs: number
  readonly maxFrameBytes: number
  /** The time in which a frame must arrive completely. */
  readonly frameTimeoutMs: number
  /** The maximum total size of partly received frames across all connections. */
  readonly maxPartialBytes: number
  readonly maxInFlightPerConnection: number
  readonly maxInFlight: number
  readonly maxWatchesPerConnection: number
  /** Above this much unsent output, the member stops reading from the connection. Above `maxQueuedBytes`, it also refuses queries. */
  readonly pauseAboveBytes: number
  readonly maxQueuedBytes: number
  /** A client that reads none of its pending output for this long is disconnected. */
  readonly slowReaderTimeoutMs: number
  /** A connection without requests is closed after this time; the client dials again when it needs one. */
  readonly idleTimeoutMs: number
  /** How often the timeouts are checked. */
  readonly sweepIntervalMs: number
}

const MIB = 1024 * 1024

export const DEFAULT_CLIENT_LIMITS: ClientLimits = {
  maxConnections: 16_000,
  maxConnectionsPerAddress: 12_000,
  handshakeTimeoutMs: 5000,
  maxFrameBytes: MAX_CLIENT_FRAME_BYTES,
  frameTimeoutMs: 20_000,
  maxPartialBytes: 128 * MIB,
  maxInFlightPerConnection: 4096,
  maxInFlight: 50_000,
  maxWatchesPerConnection: MAX_WATCHES,
  pauseAboveBytes: MIB,
  maxQueuedBytes: 16 * MIB,
  slowReaderTimeoutMs: 30_000,
  idleTimeoutMs: 600_000,
  sweepIntervalMs: 500,
}

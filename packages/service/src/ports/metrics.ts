import type { ErrorFamily } from '@balsa/raft'

export const REQUEST_TYPES = ['get', 'getStale', 'range', 'lease', 'leases', 'txn', 'write', 'session', 'status', 'admin'] as const
export type RequestKind = (typeof REQUEST_TYPES)[number]
/** How a request ended: `ok`, or the family of its error. */
export const OUTCOMES = ['ok', 'refused', 'unknown', 'fatal'] as const satisfies readonly ('ok' | ErrorFamily)[]
export type Outcome = (typeof OUTCOMES)[number]

/** Why the server ended a connection. */
export const CUT_REASONS = [
  'tls',
  'handshakeTimeout',
  'malformed',
  'version',
  'slowReader',
  'frameTimeout',
  'idle',
  'memory',
  'stopping',
] as const
export type CutReason = (typeof CUT_REASONS)[number]

interface Counter<Labels = Record<never, never>> {
  increment(labels: Labels, by?: number): void
}

interface Histogram {
  observe(seconds: number, times?: number): void
}

/** The metrics that the service updates. */
export interface ServiceMetrics {
  /** Client writes of every protocol that this member proposed or forwarded. */
  readonly proposals: Counter<{ readonly outcome: Outcome }>
  readonly commitLatency: Histogram
  /** Requests over the native protocol. The metrics below also cover only that protocol. */
  readonly requests: Counter<{ readonly type: RequestKind; readonly outcome: Outcome }>
  readonly requestDuration: Histogram
  readonly clientBytesReceived: Counter
  readonly clientBytesSent: Counter
  readonly connectionsCut: Counter<{ readonly reason: CutReason }>
}

const DISCARD = { increment: () => undefined, observe: () => undefined }

export const NO_METRICS: ServiceMetrics = {
  proposals: DISCARD,
  commitLatency: DISCARD,
  requests: DISCARD,
  requestDuration: DISCARD,
  clientBytesReceived: DISCARD,
  clientBytesSent: DISCARD,
  connectionsCut: DISCARD,
}

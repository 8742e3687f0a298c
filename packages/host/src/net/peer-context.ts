import type { Socket } from 'node:net'
import type { BalsaError, Clock, Crc32, Identity, Lane, MemberId, Random, VersionRange } from '@balsa/raft'
import type { IncarnationTable } from '@balsa/raft/internal'
import type { PeerSockets } from './peer-sockets.js'
import type { Resolver } from './resolver.js'

/** All sizes include frame headers. */
export interface TcpTransportLimits {
  /** Largest frame to accept or to send; larger messages are dropped by the sender. */
  readonly maxFrameBytes: number
  /** The send queue's limit per peer and lane. One frame can always be queued, even a larger one. */
  readonly maxQueuedBytes: number
  /** The limits on incoming connections, in total and from one IP address. Two or three per peer are normal. */
  readonly maxConnections: number
  readonly maxConnectionsPerAddress: number
  /** The time limit from the start of a connection, including name resolution, to the end of its handshake. */
  readonly handshakeTimeoutMs: number
  /** A connection with messages in flight is replaced after this long without a response. */
  readonly livenessTimeoutMs: number
  readonly minBackoffMs: number
  readonly maxBackoffMs: number
  /** The backoff after a refusal that needs an operator, such as a wrong cluster, member or version. */
  readonly refusedBackoffMs: number
}

export const DEFAULT_LIMITS: TcpTransportLimits = {
  maxFrameBytes: 16 * 1024 * 1024,
  maxQueuedBytes: 32 * 1024 * 1024,
  maxConnections: 256,
  maxConnectionsPerAddress: 64,
  handshakeTimeoutMs: 5000,
  livenessTimeoutMs: 5000,
  minBackoffMs: 50,
  maxBackoffMs: 2000,
  refusedBackoffMs: 10_000,
}

/** Events for logs and metrics. `remote` is a printable address. */
export type TransportEvent =
  /** A handshake ended in a refusal, by this node (`us`) or by the other side (`peer`). */
  | {
      readonly type: 'refused'
      readonly by: 'us' | 'peer'
      readonly direction: 'incoming' | 'outgoing'
      readonly peer: MemberId | null
      readonly remote: string
      readonly error: BalsaError
      /** The ID of the refusing peer's data directory, if it has stated it. */
      readonly incarnation?: number | undefined
    }
  /** The other side broke the protocol; the connection was closed. `peer` is null before the handshake. */
  | {
      readonly type: 'malformed'
      readonly direction: 'incoming' | 'outgoing'
      readonly peer: MemberId | null
      readonly remote: string
      readonly error: BalsaError
    }
  /** An incoming connection was closed without a response, because of the connection limit or the handshake timeout. */
  | { readonly type: 'rejected'; readonly remote: string; readonly reason: string }
  /** An outgoing connection ended or could not be made; another attempt follows. */
  | {
      readonly type: 'disconnected'
      readonly peer: MemberId
      readonly lane: Lane
      readonly remote: string
      readonly reason: string
      readonly retryInMs: number
    }
  | { readonly type: 'listenerFailed'; readonly error: BalsaError }

export interface TransportStatistics {
  sent: number
  sentBytes: number
  received: number
  receivedBytes: number
  /** The number of messages dropped: the peer was unknown, the queue was full, they exceeded a frame, or the connection broke. */
  dropped: number
  /** Socket writes. `sent / writes` is the average number of messages coalesced into one. */
  writes: number
}

/** Records the incarnation (data directory ID) with which each peer first connected. `IncarnationTable` makes it durable. */
export type PeerMemory = Pick<IncarnationTable, 'meet' | 'setMembers'>

export interface PeerContext {
  readonly identity: Identity
  /** The ID of this member's data directory. */
  readonly incarnation: number
  readonly memory: PeerMemory
  /** The cluster versions that this member accepts now. */
  versions: VersionRange
  /** The advertised peer address, or '' if there is none. */
  readonly peerAddress: () => string
  /** This member's advertised client address, to which peers redirect clients. */
  readonly clientAddress: () => string
  /** A hash of the cluster token that this member states, if any. */
  readonly tokenId?: number | undefined
  readonly processId?: number | undefined
  readonly clock: Clock
  readonly random: Random
  readonly crc32: Crc32
  readonly limits: TcpTransportLimits
  readonly sockets: PeerSockets
  readonly resolver: Resolver
  readonly statistics: TransportStatistics
  readonly onRoundTrip: ((peer: MemberId, ms: number) => void) | undefined
  readonly onForeignHello?: ((caller: Identity) => void) | undefined
  /** Receives a response that has returned on the connection of an outgoing link. */
  onResponse(from: MemberId, message: Uint8Array): void
  report(event: TransportEvent): void
  /** Registers a socket that close() must wait for. */
  track(socket: Socket): void
}

import { formatAddress, type Listener, type TlsSource } from '@balsa/host'
import type { KvStateMachine } from '@balsa/kv'
import {
  DEFAULT_ELECTION_TIMEOUT_MS,
  DEFAULT_HEARTBEAT_INTERVAL_MS,
  type FileSystem,
  type Member as ConfiguredMember,
  type MemberId,
} from '@balsa/raft'
import { type AutoCompactionSetting, type ClientLimits, DEFAULT_REQUEST_LIMITS, type RequestLimits } from '@balsa/service'
import { DEFAULT_SNAPSHOT_BYTES_PER_SECOND } from '../config/flags.js'
import type { JwtTokens } from '../auth/jwt-tokens.js'
import type { GrpcLimits } from '../transport/grpc/limits.js'
import type { ClientListener, ClientTls } from '../listener/client-port.js'
import { type Logger, SILENT_LOGGER } from '../base/logger.js'

/** What a member needs to run; a `ServerConfig` has all of it. Times in ms, sizes in bytes. */
export interface MemberOptions extends Partial<RequestLimits> {
  readonly name: string
  readonly dataDir: string
  /** Directory of the write-ahead log. Default: `dataDir`. */
  readonly walDir?: string
  /** Highest cluster version that this member announces; 1 keeps a rollback to 0.1.0 possible. Default: the newest. */
  readonly maxClusterVersion?: number
  /** Disk space for old revisions. Default 2 GiB. */
  readonly maxHistoryBytes?: number
  /** Shared secret that authenticates and encrypts peer traffic (TLS-PSK), instead of `peerTls`. */
  readonly peerSecret?: string | Uint8Array
  readonly clusterId: number
  readonly memberId: MemberId
  /**
   * What a new data directory begins with: the founding members, this one among them; none for a member that waits to be told by the
   * cluster that it joins. A data directory that is not new knows better; then these addresses are only further places to look for members.
   */
  readonly members: readonly ConfiguredMember[]
  /** `host:port` under which the other members reach this one. Default: what `members` says of it, else where it listens. */
  readonly advertisePeer?: string
  /** Which ports to open; the other listen address is ignored. Only a cluster of one works without a peer port. Default 'all'. */
  readonly ports?: 'all' | 'peer' | 'client' | 'none'
  /** Polls instead of sleeping while a single read waits for peers. Default true. */
  readonly busyPolling?: boolean
  readonly listenPeer: Listener
  readonly listenClient: ClientListener
  readonly morePeerListeners?: readonly Listener[]
  readonly moreClientListeners?: readonly ClientListener[]
  /** Other addresses to try for the initial members. */
  readonly peerAddresses?: ReadonlyMap<MemberId, readonly string[]>
  /** For etcd's MemberList. Default: one URL each, from `advertisePeer` and `advertiseClient`. */
  readonly advertisePeerUrls?: readonly string[]
  readonly advertiseClientUrls?: readonly string[]
  /** Host names that HTTP requests without TLS may use. Default: all. */
  readonly allowedHttpHosts?: readonly string[]
  /** Serve the JSON gateway. Default true. */
  readonly gateway?: boolean
  readonly grpcLimits?: Partial<GrpcLimits>
  /** Lifetime of a login token. Default: a day. */
  readonly tokenTtlMs?: number
  /** Issue and accept JWTs. */
  readonly jwtTokens?: JwtTokens
  /** `host:port` under which clients reach this member. Default: where it listens. */
  readonly advertiseClient?: string
  /**
   * TLS for clients: `https://` is in front of `advertiseClient` then, and the members are clients of each other, with the same
   * certificates. Default: in the clear (null).
   */
  readonly clientTls?: ClientTls | null
  /** TLS between members, who prove to each other who they are. The same on every member. Default: in the clear (null). */
  readonly peerTls?: TlsSource | null
  /** Allows listening beyond loopback where nobody has to prove who they are. Default false. */
  readonly insecure?: boolean
  readonly heartbeatIntervalMs?: number
  readonly electionTimeoutMs?: number
  /** Lease reads; the same on every member. Default: off (null). */
  readonly leaseReads?: { readonly maxClockDrift: number } | null
  /** A leader whose disk or event loop is slow for long hands its leadership to a member that is not. Default: true. */
  readonly automaticTransfer?: boolean
  /** Log size that triggers a snapshot; -1 = never. */
  readonly maxLogBytes?: number
  /** How fast the whole state is sent, to all members together that need it. Default 120 MiB. */
  readonly snapshotBytesPerSecond?: number
  /** What the state may take on disk; above it writes that add are refused with NO_SPACE, on all members. Default: no limit. */
  readonly quotaBackendBytes?: number
  /** A client request that is not answered by then ends. Default 5000. */
  readonly requestTimeoutMs?: number
  /** What of the past goes by itself. Default: what is beyond the limits of the store (null). */
  readonly autoCompaction?: AutoCompactionSetting | null
  /** How often a watch of etcd's API that asked for it hears that nothing has happened. Default ten minutes. */
  readonly watchProgressIntervalMs?: number
  /** Origins of web pages that browsers may let in to etcd's JSON gateway; `*` = all. Default: none. */
  readonly corsOrigins?: readonly string[]
  readonly clientLimits?: Partial<ClientLimits>
  readonly logger?: Logger
  /** How often the state is compared with that of the other members. Default 5000. */
  readonly divergenceCheckMs?: number
  /** Nobody else uses it. Default: a new one. For tests that break one. */
  readonly stateMachine?: KvStateMachine
  /** Default: the real one. */
  readonly fileSystem?: FileSystem
}

const DEFAULTS = {
  ...DEFAULT_REQUEST_LIMITS,
  ports: 'all',
  clientTls: null,
  peerTls: null,
  insecure: false,
  heartbeatIntervalMs: DEFAULT_HEARTBEAT_INTERVAL_MS,
  electionTimeoutMs: DEFAULT_ELECTION_TIMEOUT_MS,
  leaseReads: null,
  automaticTransfer: true,
  snapshotBytesPerSecond: DEFAULT_SNAPSHOT_BYTES_PER_SECOND,
  quotaBackendBytes: Number.POSITIVE_INFINITY,
  requestTimeoutMs: 5000,
  autoCompaction: null,
  watchProgressIntervalMs: 600_000,
  corsOrigins: [],
  logger: SILENT_LOGGER,
  divergenceCheckMs: 5000,
} as const satisfies Partial<MemberOptions>

/** The same, with what is not said as it is by default. */
export type MemberSettings = MemberOptions & Required<Pick<MemberOptions, keyof typeof DEFAULTS>>

export const hasPeerPort = ({ ports }: MemberSettings): boolean => ports === 'all' || ports === 'peer'
export const hasClientPort = ({ ports }: MemberSettings): boolean => ports === 'all' || ports === 'client'

export const withDefaults = (options: MemberOptions): MemberSettings => ({ ...DEFAULTS, ...options })

/** Where peers are told to dial this member. */
export function advertisedPeerAddress({ advertisePeer, members, memberId, listenPeer }: MemberOptions): string {
  return advertisePeer ?? members.find(({ id }) => id === memberId)?.address ?? (listenPeer.port === 0 ? '' : formatAddress(listenPeer))
}

/** What peers are told. A port that the system chooses is not known yet when they are dialled: then they find out by asking. */
export function advertisedClientAddress({ advertiseClient, listenClient }: MemberOptions): string {
  return advertiseClient ?? (listenClient.port === 0 ? '' : formatAddress(listenClient))
}

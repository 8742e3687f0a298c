import { existsSync } from 'node:fs'
import { type Listener, parseAddress } from '@balsa/host/internal'
import { LARGE_REQUEST_BYTES, LARGE_TXN_OPERATIONS } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { OLDEST_SERVED_VERSION, unservedLimit } from '@balsa/raft/internal'
import type { AutoCompactionSetting, ClientLimits } from '@balsa/service/internal'
import { parseDuration } from '@balsa/util/internal'
import type { JwtSetting } from '../auth/jwt-tokens.js'
import { LOG_FORMATS, LOG_LEVELS, type LogFormat, type LogLevel } from '../base/logger.js'
import type { ClientListener } from '../listener/client-port.js'
import type { GrpcLimits } from '../transport/grpc/limits.js'
import { readAuthToken } from './auth-token.js'
import { type Bootstrap, memberName, readBootstrap } from './bootstrap.js'
import { type FlagName, FLAGS } from './flags.js'
import { readAdvertisedClient, readListeners } from './listeners.js'
import { type LogRotation, readLogRotation } from './log-rotation.js'
import { checkForeignFlags, type Environment, readSettings } from './read-settings.js'
import { configError, quoted, type Settings } from './settings.js'
import type { TlsSetting } from './tls-flags.js'
import { isSameAddress } from './urls.js'

export { memberNameFault } from './bootstrap.js'

/** The settings of a member process; `MemberOptions` describes most of them. Times are in ms, sizes in bytes. */
export interface ServerConfig extends Bootstrap {
  readonly name: string
  readonly dataDir: string
  readonly walDir?: string
  readonly listenPeer: Listener
  readonly listenClient: ClientListener
  readonly morePeerListeners?: readonly Listener[]
  readonly moreClientListeners?: readonly ClientListener[]
  /** The `host:port` at which clients reach this member. Empty if it has only Unix sockets. */
  readonly advertiseClient: string
  readonly advertiseClientUrls?: readonly string[]
  readonly heartbeatIntervalMs: number
  readonly electionTimeoutMs: number
  /** Null turns lease reads off. */
  readonly leaseReads: { readonly maxClockDrift: number } | null
  readonly automaticTransfer: boolean
  readonly maxClusterVersion?: number
  /** The log size that triggers a snapshot. -1 turns snapshots off. */
  readonly maxLogBytes: number
  readonly waitForDataDirMs?: number
  /** Whether the data directory must be on a volume. Default false. */
  readonly requireVolume?: boolean
  readonly maxHistoryBytes?: number
  readonly snapshotBytesPerSecond: number
  readonly maxRequestBytes: number
  readonly maxTxnOperations: number
  readonly clientLimits: Pick<ClientLimits, 'maxConnections' | 'maxConnectionsPerAddress'>
  readonly grpcLimits?: Partial<GrpcLimits>
  /** The storage quota. Infinity means no limit. */
  readonly quotaBackendBytes: number
  /** Null means the retention that the store has recorded. */
  readonly autoCompaction: AutoCompactionSetting | null
  readonly watchProgressIntervalMs: number
  readonly corsOrigins: readonly string[]
  readonly allowedHttpHosts?: readonly string[]
  readonly gateway?: boolean
  readonly tokenTtlMs?: number
  readonly jwt?: JwtSetting
  readonly logLevel: LogLevel
  readonly logFormat: LogFormat
  /** `stderr`, `stdout` or file paths. */
  readonly logOutputs?: readonly string[]
  readonly logRotation?: LogRotation
  readonly snapshotFormat?: 'balsa' | 'etcd'
  /** Null means no TLS. */
  readonly clientTlsSetting: TlsSetting | null
  readonly peerTlsSetting: TlsSetting | null
  readonly peerSecretFile?: string
  readonly peerPreviousSecretFile?: string
  readonly insecure: boolean
  readonly warnings: readonly string[]
}

/**
 * Reads the command line, the environment and the config file that they name.
 * @param hasData Whether a data directory is in use already. If so, outdated bootstrap flags cause a warning instead of an error.
 * @throws CONFIG (fatal), with one line that names the flag, the value and the cause.
 */
export function parseConfig(
  args: readonly string[],
  environment: Environment,
  hasData: (dataDir: string) => boolean = () => false,
): ServerConfig {
  const settings = readSettings(args, environment)
  try {
    return configOf(settings, hasData)
  } catch (error) {
    throw error instanceof BalsaError && error.code === 'CONFIG' ? configError(settings.locate(error.message), error.hint) : error
  }
}

function configOf(settings: Settings, hasData: (dataDir: string) => boolean): ServerConfig {
  const name = memberName(settings.text('name') ?? '', '--name')
  const dataDir = settings.text('data-dir') ?? `${name}.balsa`
  if (dataDir === '' || dataDir.includes('\0')) throw configError('--data-dir must name a directory')
  const isRestart = hasData(dataDir)
  checkForeignFlags(settings, isRestart)
  if (!settings.has('data-dir')) checkEtcdDirectory(settings, name)
  const [walDir, peerSecretFile] = [settings.path('wal-dir'), settings.path('peer-secret-file')]
  const peerPreviousSecretFile = settings.path('peer-previous-secret-file')
  if (peerPreviousSecretFile !== null && peerSecretFile === null) throw configError('--peer-previous-secret-file needs --peer-secret-file')
  const listeners = readListeners(settings, dataDir)
  const hasPeerTls = listeners.peerTlsSetting !== null || peerSecretFile !== null
  const bootstrap = readBootstrap(settings, { name, isRestart, hasPeerTls, hasClientTls: listeners.clientTlsSetting !== null })
  const client = readAdvertisedClient(settings)
  if (client.advertiseClient !== '' && isSameAddress(parseAddress(client.advertiseClient), parseAddress(bootstrap.advertisePeer)))
    throw configError(
      `--initial-advertise-peer-urls and --advertise-client-urls are both ${bootstrap.advertisePeer}: they need different ports`,
    )
  const times = readTimes(settings)
  const quota = settings.integer('quota-backend-bytes')
  return {
    name,
    dataDir,
    ...(settings.boolean('require-volume') ? { requireVolume: true } : {}),
    ...(settings.has('wait-for-data-dir') ? { waitForDataDirMs: settings.integer('wait-for-data-dir') } : {}),
    ...(walDir === null ? {} : { walDir }),
    ...(peerSecretFile === null ? {} : { peerSecretFile }),
    ...(peerPreviousSecretFile === null ? {} : { peerPreviousSecretFile }),
    ...listeners,
    ...bootstrap,
    ...client,
    ...times,
    ...readLimits(settings),
    ...readAuthToken(settings),
    leaseReads: readLeaseReads(settings, times),
    automaticTransfer: settings.boolean('automatic-transfer'),
    maxClusterVersion: readMaxClusterVersion(settings),
    maxLogBytes: settings.integer('max-log-bytes'),
    ...(settings.has('max-history-bytes') ? { maxHistoryBytes: settings.integer('max-history-bytes') } : {}),
    snapshotBytesPerSecond: settings.integer('snapshot-bytes-per-second'),
    quotaBackendBytes: quota > 0 ? quota : Number.POSITIVE_INFINITY,
    autoCompaction: readAutoCompaction(settings),
    watchProgressIntervalMs: readProgressInterval(settings),
    corsOrigins: readOrigins(settings),
    allowedHttpHosts: settings.list('host-whitelist'),
    gateway: settings.boolean('enable-grpc-gateway'),
    logLevel: settings.choice('log-level', LOG_LEVELS, { warning: 'warn', dpanic: 'error', panic: 'error', fatal: 'error' }),
    logFormat: settings.choice('log-format', LOG_FORMATS, { console: 'pretty' }),
    logOutputs: settings.list('log-outputs'),
    ...readLogRotation(settings),
    snapshotFormat: settings.choice('snapshot-format', ['balsa', 'etcd']),
    insecure: settings.boolean('insecure'),
    warnings: [...settings.readWarnings, ...[...new Set(settings.warnings)].map((warning) => settings.locate(warning))],
  }
}

/** Refuses to create an empty store if etcd's default data directory exists. An operator who swaps only the binary expects etcd's data. */
function checkEtcdDirectory(settings: Settings, name: string): void {
  if (!existsSync(`${name}.etcd/member`)) return
  const message = `${name}.etcd holds the data of etcd, which Balsa does not read`
  if (!existsSync(`${name}.balsa/identity`))
    throw configError(
      message,
      'Move it with etcdctl snapshot save and balsactl snapshot restore. To start with an empty store, as for balsactl migrate, set --data-dir.',
    )
  settings.warnings.push(`${message}: the store in ${name}.balsa is used`)
}

function readLimits(settings: Settings): Pick<ServerConfig, 'maxRequestBytes' | 'maxTxnOperations' | 'clientLimits' | 'grpcLimits'> {
  const atMost = (flag: FlagName, max: number): number => {
    const value = settings.integer(flag)
    if (value > max) settings.warnings.push(`--${flag} ${value} is above the highest supported value: ${max} is used`)
    return Math.min(value, max)
  }
  const [keepAliveMs, keepAliveTimeoutMs] = [settings.integer('grpc-keepalive-interval'), settings.integer('grpc-keepalive-timeout')]
  return {
    maxRequestBytes: atMost('max-request-bytes', LARGE_REQUEST_BYTES),
    maxTxnOperations: atMost('max-txn-ops', LARGE_TXN_OPERATIONS),
    clientLimits: {
      maxConnections: settings.integer('max-connections'),
      maxConnectionsPerAddress: settings.integer('max-connections-per-address'),
    },
    grpcLimits: {
      // Cap the value at 2^31 - 1, because some clients read this HTTP/2 setting as a signed integer.
      maxConcurrentStreams: Math.min(settings.integer('max-concurrent-streams') || Infinity, 2 ** 31 - 1),
      keepAliveMs: keepAliveTimeoutMs === 0 ? 0 : keepAliveMs,
      keepAliveTimeoutMs,
    },
  }
}

function readAutoCompaction(settings: Settings): AutoCompactionSetting | null {
  const mode = settings.choice('auto-compaction-mode', ['periodic', 'revision'])
  const text = settings.path('auto-compaction-retention')
  if (text === null) return null
  if (parseDuration(text) === 0) return { mode: 'default' }
  if (mode === 'revision' && /^[1-9]\d{0,14}$/.test(text)) return { mode, retention: Number(text) }
  const retentionMs = parseDuration(/^\d+$/.test(text) ? `${text}h` : text)
  if (retentionMs === null || retentionMs < 1000) {
    const expected =
      mode === 'revision' ? 'a number of revisions' : 'a duration of a second or more, such as 72h or 30m, or a number of hours'
    throw settings.invalid('auto-compaction-retention', expected)
  }
  if (mode === 'revision') settings.warnings.push(`--auto-compaction-mode revision is ignored: the retention ${text} is a duration`)
  return { mode: 'periodic', retentionMs }
}

function readOrigins(settings: Settings): readonly string[] {
  const origins = settings.list('cors')
  for (const origin of origins)
    if (origin !== '*' && !/^https?:\/\/[^/\s]+$/.test(origin))
      throw configError(`--cors: ${quoted(origin)} is not an origin such as http://localhost:8080`)
  return origins
}

/** Reads the interval of watch progress notifications. As in etcd, 0 means the default and the minimum is 100 ms. */
function readProgressInterval(settings: Settings): number {
  const intervalMs = settings.integer('watch-progress-notify-interval') || 600_000
  if (intervalMs < 100) settings.warnings.push('--watch-progress-notify-interval is below the minimum: 100ms is used')
  return Math.max(100, intervalMs)
}

type Times = Pick<ServerConfig, 'heartbeatIntervalMs' | 'electionTimeoutMs'>

function readTimes(settings: Settings): Times {
  const heartbeatIntervalMs = settings.integer('heartbeat-interval')
  const electionTimeoutMs = settings.integer('election-timeout')
  if (electionTimeoutMs < 2 * heartbeatIntervalMs) {
    // If only the heartbeat interval is set, scale the timeout instead of failing: etcd's longer default timeout allows such intervals.
    if (!settings.has('election-timeout')) return { heartbeatIntervalMs, electionTimeoutMs: 5 * heartbeatIntervalMs }
    throw configError(
      `--election-timeout (${electionTimeoutMs} ms) must be at least twice --heartbeat-interval (${heartbeatIntervalMs} ms)`,
      'Five times is recommended.',
    )
  }
  if (electionTimeoutMs < 5 * heartbeatIntervalMs)
    settings.warnings.push('--election-timeout is less than five heartbeats: a short pause can cause an election')
  return { heartbeatIntervalMs, electionTimeoutMs }
}

function readMaxClusterVersion(settings: Settings): number {
  const version = settings.integer('max-cluster-version')
  if (version < OLDEST_SERVED_VERSION) throw new BalsaError('CONFIG', unservedLimit('--max-cluster-version', version))
  return version
}

function readLeaseReads(settings: Settings, { heartbeatIntervalMs, electionTimeoutMs }: Times): ServerConfig['leaseReads'] {
  const percent = settings.integer('max-clock-drift')
  if (!settings.boolean('lease-reads')) {
    if (percent !== Number(FLAGS['max-clock-drift'].default)) throw configError('--max-clock-drift needs --lease-reads')
    return null
  }
  const leaseMs = electionTimeoutMs / (1 + percent / 100)
  if (leaseMs < 2 * heartbeatIntervalMs) {
    throw configError(
      `--max-clock-drift ${percent} leaves leases of ${Math.floor(leaseMs)} ms, less than two heartbeats of ${heartbeatIntervalMs} ms`,
      'Lower --max-clock-drift or raise --election-timeout.',
    )
  }
  return { maxClockDrift: percent / 100 }
}

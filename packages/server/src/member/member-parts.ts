import { getHeapStatistics } from 'node:v8'
import { resolve } from 'node:path'
import {
  crc32,
  type DataDirectory,
  type LmdbBackend,
  NodeClock,
  NodeFileSystem,
  NodeRandom,
  openDataDirectory,
  openTables,
  type Overgrown,
  TcpTransport,
  withFreePorts,
} from '@balsa/host'
import { KvStateMachine, MAX_CLUSTER_VERSION } from '@balsa/kv'
import {
  type BalsaError,
  type Clock,
  DurableStorage,
  foundingConfiguration,
  IncarnationTable,
  type MemberId,
  type Random,
  type Transport,
  waitingFileSystem,
} from '@balsa/raft'
import { DEFAULT_CLIENT_LIMITS, type KvReplica } from '@balsa/service'
import { drawId } from '../base/ids.js'
import type { Logger } from '../base/logger.js'
import { createMemberMetrics, type MemberMetrics } from '../base/metrics/member-metrics.js'
import { MeteredFileSystem } from '../base/metrics/metered-ports.js'
import { openReplica, type ReplicaHooks } from './member-replica.js'
import { Fate, logOvergrown, watchRemoval, watchReplica } from './member-watch.js'
import {
  advertisedClientAddress,
  advertisedPeerAddress,
  hasClientPort,
  hasPeerPort,
  type MemberOptions,
  type MemberSettings,
  withDefaults,
} from './member-options.js'
import { demandOpenFiles, openFileLimit, withinOpenFiles } from './open-files.js'
import { aloneAfterMs, checkName } from './own-directory.js'
import { type StartOptions, withProbes, withSpace } from './slow-start.js'
import { ACTIVITY, loggedDiskSpace, StorageHealth } from './storage-health.js'
import { peerNetwork, type PeerObserver } from './peer-network.js'

/** The components below the service: data directory, log, state machine, peer transport and replica. */
export interface Parts {
  readonly options: MemberSettings
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly fate: Fate
  readonly health: StorageHealth
  readonly metrics: MemberMetrics
  /** Closing it closes the tables. The host keeps the lock. */
  readonly directory: DataDirectory
  readonly storage: DurableStorage
  readonly machine: KvStateMachine
  readonly replica: KvReplica
  readonly transport: PeerTransport
  readonly hooks: ReplicaHooks
  readonly peersUp: ReadonlySet<MemberId>
}

/** What lasts as long as the member, even when its parts are reopened after corruption. */
export interface MemberHost {
  readonly settings: MemberSettings
  /** Holds the lock on the data directory. */
  readonly lock: DataDirectory
  readonly health: StorageHealth
  readonly clock: Clock
  readonly random: Random
}

export interface OpenPartsOptions extends StartOptions {
  /** The corruption that ended the previous parts. */
  readonly damage?: BalsaError
}

/** Locks the data directory and checks that the ports are free. */
export async function openHost(options: MemberOptions & StartOptions): Promise<MemberHost> {
  const settings = withDefaults(options)
  if (settings.ports !== 'none') demandOpenFiles(openFileLimit())
  const clock = new NodeClock()
  const space = loggedDiskSpace(clock, settings.logger)
  const warnings = options.logger === undefined ? {} : { onWarning: (text: string) => settings.logger.warn({}, text) }
  const locking = {
    get activity() {
      return ACTIVITY[space.isFull ? 'space' : 'open']
    },
    exportTo: ({ diskFull }: MemberMetrics) => diskFull.set({}, Number(space.isFull)),
  }
  const lock = await withProbes({ settings, clock }, locking, () =>
    withSpace(space, options, () => space.retry(() => openDataDirectory(options.dataDir, warnings))),
  )
  space.close()
  const clients = hasClientPort(settings) ? [options.listenClient, ...(options.moreClientListeners ?? [])] : []
  if (hasPeerPort(settings)) await withFreePorts(lock, [options.listenPeer, ...(options.morePeerListeners ?? [])], clients)
  const base = { settings, lock, clock, random: new NodeRandom() }
  const host: MemberHost = {
    ...base,
    health: new StorageHealth(base, ({ incarnation }, peers) => createTransport(host, incarnation, peers), space),
  }
  return host
}

/** Opens tables and log, and starts consensus. If it fails, only the host's lock remains. */
export function openParts(host: MemberHost, options: OpenPartsOptions = {}): Promise<Parts> {
  const { health } = host
  return withProbes(host, health, () => health.open(() => withSpace(health.space, options, () => openOnce(host)), options))
}

async function openOnce(host: MemberHost): Promise<Parts> {
  const { space } = host.health
  const { settings } = host
  const lock = { path: host.lock.path, close: () => Promise.resolve() }
  const metrics = createMemberMetrics()
  const tables = {
    onCommit: (ms: number) => metrics.backendCommit.observe(ms / 1000),
    fileSystem: waitingFileSystem(settings.fileSystem ?? new NodeFileSystem(), space),
    retryWhenFull: space.retry,
    onVerified: ({ occasion, bytes, ms }: { occasion: string; bytes: number; ms: number }) =>
      settings.logger[occasion === 'scrub' ? 'debug' : 'info']({ occasion, bytes, ms: Math.round(ms) }, 'verified the data file'),
    onOvergrown: (overgrown: Overgrown) => logOvergrown(settings.logger, overgrown),
  }
  const { directory, backend } = settings.stateMachine === undefined ? await openTables(lock, tables) : { directory: lock }
  try {
    return await openConsensus(host, metrics, directory, backend)
  } catch (error) {
    // Closing must not wait for space.
    space.close()
    await directory.close()
    throw error
  }
}

async function openConsensus(host: MemberHost, metrics: MemberMetrics, directory: DataDirectory, backend?: LmdbBackend): Promise<Parts> {
  const { settings: options, clock, random, health } = host
  const { logger } = options
  const fate = new Fate()
  // Also while nobody writes: what cannot go on should not look as if it did.
  void backend?.failed.then((error) => fate.seal(error))
  const identity = { clusterId: options.clusterId, memberId: options.memberId }
  // Before the log is opened, because it refuses the state of a newer release.
  const { maxClusterVersion = MAX_CLUSTER_VERSION } = options
  const heapBytes = getHeapStatistics().heap_size_limit
  if (heapBytes < 256 * 1024 * 1024)
    logger.warn(
      { heapBytes },
      'the heap limit is below 256 MB, which large commands can exhaust; set --max-old-space-size=256 or more in NODE_OPTIONS',
    )
  const machine =
    options.stateMachine ??
    new KvStateMachine({ clock, maxClusterVersion, maxReadHeapBytes: heapBytes / 4, ...(backend === undefined ? {} : { backend }) })
  let opened: KvReplica | null = null
  // A leader goes on with its peers while its own disk works, and does not need it for a quorum.
  const mayWait = (): boolean => opened !== null && opened.role !== 'leader'
  const files = {
    fileSystem: waitingFileSystem(
      new MeteredFileSystem(options.fileSystem ?? new NodeFileSystem({ mayWait }), clock, metrics),
      health.space,
    ),
    directory: directory.path,
    crc32,
  }
  const storage = await DurableStorage.open({
    ...files,
    identity,
    ...(options.walDir === undefined ? {} : { walDirectory: resolve(options.walDir) }),
    incarnation: drawId(random),
    initialConfiguration: foundingConfiguration(options.members),
  })
  let memory: IncarnationTable
  try {
    checkName(storage, options)
    memory = await IncarnationTable.open({ ...files, clusterId: options.clusterId })
  } catch (error) {
    health.space.close()
    await storage.close()
    throw error
  }
  const { tornAt, incarnation } = storage
  if (tornAt !== null)
    logger.info(
      { file: tornAt.path, offset: tornAt.offset },
      'the last write before the crash was incomplete and was truncated; nothing acknowledged is lost',
    )
  const transport = createTransport(host, incarnation, memory, {
    metrics: metrics.peers,
    configuration: () => opened?.status().configuration ?? null,
  })
  const stillMs = !hasPeerPort(options) ? 0 : aloneAfterMs(storage, memory, advertisedPeerAddress(options))
  if (stillMs > 0)
    logger.info({ forMs: stillMs }, 'delaying the first election, in case this sole member has lost its disk and former peers connect')
  const hooks: ReplicaHooks = { service: null }
  const replica = await openReplica(
    { ...options, identity },
    { clock, random, storage, stillMs, machine, metrics, health, transport, hooks },
  )
  opened = replica
  const peersUp = watchReplica(replica, metrics, logger)
  watchRemoval(replica, fate, clock, options.electionTimeoutMs)
  return { options, clock, random, logger, fate, health, metrics, directory, storage, machine, replica, transport, hooks, peersUp }
}

type PeerTransport = Transport & Pick<TcpTransport, 'clientAddressOf' | 'hasMoved'>

const NO_NETWORK: PeerTransport = {
  start: () => Promise.resolve(),
  setPeers: () => undefined,
  send: () => undefined,
  close: () => Promise.resolve(),
  clientAddressOf: () => '',
  hasMoved: () => false,
}

function createTransport(
  { settings: options, clock, random }: MemberHost,
  incarnation: number,
  memory: IncarnationTable,
  observer?: PeerObserver,
): PeerTransport {
  if (!hasPeerPort(options)) return NO_NETWORK
  const { clusterId, memberId } = options
  return new TcpTransport({
    identity: { clusterId, memberId },
    incarnation,
    memory,
    ...peerNetwork(options, clock, observer),
    clientAddress: () => (hasClientPort(options) ? advertisedClientAddress(options) : ''),
    peerAddress: () => advertisedPeerAddress(options),
    limits: { maxConnections: withinOpenFiles(DEFAULT_CLIENT_LIMITS, openFileLimit()).peerConnections },
    clock,
    random,
    crc32,
  })
}

/** Starts a store member: plugs the tables, state machine, listeners and metrics into the member lifecycle of `@balsa/raft`. */
import type { Socket } from 'node:net'
import { resolve } from 'node:path'
import { getHeapStatistics } from 'node:v8'
import { crc32, type DataDirectory, NodeClock } from '@balsa/host'
import {
  exportHealth,
  holdFile,
  LateHeartbeats,
  type MemberTransport,
  metersOf,
  networkOf,
  type NodePorts,
  openMember,
  type Place,
  type Probes,
  probesOn,
  watchReplica,
} from '@balsa/host/internal'
import { type Backend, decodeCommand, KvStateMachine, MAX_CLUSTER_VERSION } from '@balsa/machine/internal'
import type { Clock, DurableStorage, MemberId, Random } from '@balsa/raft'
import {
  CONNECTED,
  type Lifecycle,
  type Logger,
  MemberNames,
  type MemberNetwork,
  type RunContext,
  StorageHealth,
  waitingForDescriptors,
} from '@balsa/raft/internal'
import { DEFAULT_CLIENT_LIMITS, type KvReplica, type VersionLimit } from '@balsa/service/internal'
import { createMemberMetrics, type MemberMetrics } from '../base/metrics/member-metrics.js'
import { readRevisionFloor } from '../base/revision-floor.js'
import {
  advertisedClientAddress,
  advertisedPeerAddress,
  hasClientPort,
  hasPeerPort,
  type MemberOptions,
  type MemberSettings,
  withDefaults,
} from './member-options.js'
import { type ReplicaHooks, replicaOptions } from './member-replica.js'
import { openMemberTables, tableRepairs } from './member-tables.js'
import { memoryWarning } from './memory-limit.js'
import { requireOpenFiles, openFileLimit, withinOpenFiles } from './open-files.js'
import { accessOf, listOf, peerNetwork } from './peer-network.js'
import { mayRename } from './rename.js'
import { RunningMember } from './running-member.js'
import { type StartOptions, withProbes } from './slow-start.js'

/** What `openStore` and `balsad` pass to `Member.start` besides their public options. */
export interface EmbeddingOptions extends VersionLimit {
  /** Called once the directory is locked. Its result replaces the name, ids and members in the options. */
  readonly findPlace?: (ports: NodePorts, probes: Probes | null) => Promise<Place>
  /** Passed on to the service, which calls it for each renewal of a lease. */
  readonly onRenewal?: (lease: bigint) => void
  /** Receives the function that serves a connection like a client port's, with all rights. Called again after each repair. */
  readonly onServing?: (adopt: (socket: Socket) => Promise<void>) => void
  /** Passed on to the service: the age at which history is compacted if no retention is set. */
  readonly maxHistoryAgeMs?: number
  /** Passed on to the service: keeps all history of a store that has not recorded its retention. */
  readonly keepsUnrecordedHistory?: boolean
  /** After this many log entries, the tables take an early checkpoint if that is cheap. */
  readonly replayEntries?: number
  /** Shows a warning about the data directory. Default: the logger, or a process warning. */
  readonly warn?: (message: string) => void
}

/** The objects that live as long as the member, even when its `Parts` are reopened after corruption. */
interface MemberHost {
  readonly options: MemberSettings
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly names: MemberNames
  readonly fileSystem: NodePorts['fileSystem']
  readonly health: StorageHealth
  readonly directory: string
  readonly replayEntries: number | undefined
}

/** The components below the service: log, state machine, peer transport and replica. */
export interface Parts extends MemberHost {
  readonly metrics: MemberMetrics
  readonly storage: DurableStorage
  readonly machine: KvStateMachine
  /** Undefined if the caller supplied the state machine. */
  readonly backend: Backend | undefined
  readonly replica: KvReplica
  /** Undefined without a peer port. */
  readonly transport: MemberTransport | undefined
  readonly lateHeartbeats: LateHeartbeats
  readonly hooks: ReplicaHooks
  /** 0 unless a rollback of this directory was accepted. */
  readonly revisionFloor: number
  readonly peersUp: ReadonlySet<MemberId>
}

export interface StartedMember {
  readonly lifecycle: Lifecycle<Parts, RunningMember>
  readonly lock: DataDirectory
}

/** The latest metrics, transport and service. The lifecycle creates them in separate callbacks, which share this. */
interface Newest {
  metrics?: MemberMetrics
  transport?: MemberTransport
  running?: RunningMember
}

export async function startMember(given: MemberOptions & StartOptions & EmbeddingOptions): Promise<StartedMember> {
  const names = new MemberNames(given.members)
  const settings = withDefaults(given.logger === undefined ? given : { ...given, logger: names.inLog(given.logger) })
  if (settings.ports !== 'none') requireOpenFiles(openFileLimit())
  const { logger, walDir, maxClusterVersion } = settings
  const { warn = (text) => (given.logger === undefined ? process.emitWarning(text, 'BalsaWarning') : logger.warn({}, text)) } = given
  const shortage = memoryWarning()
  if (shortage !== null) warn(shortage)
  const clock = new NodeClock()
  const health = new StorageHealth(clock, logger)
  const whileOpening = <Result>(work: () => Promise<Result>) => withProbes({ settings, clock }, health, work)
  const whileLocking = <Lock>(attempt: () => Promise<Lock>) => whileOpening(() => whenSpaceAllows(given, health, attempt))
  const clientListeners = hasClientPort(settings) ? [settings.listenClient, ...(settings.moreClientListeners ?? [])] : []
  const access = hasPeerPort(settings) ? accessOf(settings, clock) : null
  return openMember<Parts, RunningMember, StartedMember>({ ...given, warn, access, clientListeners, whileLocking }, async (ports) => {
    const options = { ...settings, list: listOf(settings), ...(await given.findPlace?.(ports, access && probesOn(access))) }
    const { clusterId, memberId, fileSystem = ports.fileSystem } = options
    const host = { ...ports, options, logger, names, health, replayEntries: given.replayEntries }
    const newest: Newest = {}
    return {
      ...host,
      fileSystem,
      // Pass `holdFile` only with the default file system, because a custom file system may not use real files.
      holdFile: options.fileSystem === undefined ? holdFile : undefined,
      kind: 'store',
      isStoreCommand,
      identity: { clusterId, memberId },
      name: options.name,
      members: options.members,
      network: access && storeNetwork(host, options, newest),
      growth: options.growth,
      discovery: options.discovery,
      storage: { walDirectory: walDir === undefined ? undefined : resolve(walDir) },
      repair: { maxClusterVersion, ...tableRepairs(waitingForDescriptors(fileSystem, health.descriptors), ports.directory) },
      hidesPartialState: true,
      waitsAtStart: given.waitForSpace,
      signal: given.signal,
      whileOpening,
      open: (context) => openParts(host, context, newest),
      serve: async (parts, context) => {
        const running = (newest.running = await RunningMember.start(parts, context))
        given.onServing?.((socket) => running.adopt(socket))
        return running
      },
      onStarted: (lifecycle, lock) => ({ lifecycle, lock }),
    }
  })
}

function isStoreCommand(command: Uint8Array): boolean {
  try {
    decodeCommand(command)
    return true
  } catch {
    return false
  }
}

async function whenSpaceAllows<Lock>(
  { signal, waitForSpace }: StartOptions,
  health: StorageHealth,
  attempt: () => Promise<Lock>,
): Promise<Lock> {
  if (waitForSpace === true && signal?.aborted !== true) health.startWaiting()
  signal?.addEventListener('abort', health.stopWaiting)
  try {
    return await health.space.retry(attempt)
  } finally {
    signal?.removeEventListener('abort', health.stopWaiting)
    health.stopWaiting()
  }
}

async function openParts(host: MemberHost, context: RunContext, newest: Newest): Promise<Parts> {
  const { options, clock, logger, health } = host
  const { maxClusterVersion = MAX_CLUSTER_VERSION } = options
  const metrics = createMemberMetrics()
  newest.metrics = metrics
  exportHealth(health, metrics)
  const heapBytes = getHeapStatistics().heap_size_limit
  if (heapBytes < 256 * 1024 * 1024)
    logger.warn(
      { heapBytes },
      'the heap limit is below 256 MB, which large commands can exhaust; set --max-old-space-size=256 or more in NODE_OPTIONS',
    )
  const settings = { clock, crc32, maxClusterVersion, maxReadHeapBytes: heapBytes / 4 }
  const revisionFloor = await readRevisionFloor(options.fileSystem ?? host.fileSystem, host.directory)
  // Open the tables before the log, so that a state written by a newer release is refused first.
  const tables =
    options.stateMachine === undefined ? { backend: await openMemberTables(host, context, metrics, host.replayEntries) } : undefined
  const machine = options.stateMachine ?? new KvStateMachine({ ...settings, ...tables })
  const hooks: ReplicaHooks = { service: null }
  const lateHeartbeats = new LateHeartbeats(clock, options.heartbeatIntervalMs)
  const { replica, storage } = await context.startReplica(
    replicaOptions(options, { clock, machine, metrics, hooks }),
    metersOf(metrics, clock, lateHeartbeats),
  )
  watchReplica(replica, metrics, logger)
  return {
    ...host,
    metrics,
    storage,
    machine,
    backend: tables?.backend,
    replica,
    transport: newest.transport,
    hooks,
    revisionFloor,
    peersUp: replica[CONNECTED],
    lateHeartbeats,
  }
}

function storeNetwork(host: MemberHost, place: Place, newest: Newest): MemberNetwork {
  const { options, clock } = host
  const { advertisePeer } = options
  const clientAddress = hasClientPort(options) ? advertisedClientAddress(options) : ''
  return {
    // Pass on only an explicitly advertised address, because it overrides the address in the log. A listen address must not do that.
    advertise: advertisePeer === undefined ? undefined : { peer: advertisePeer, client: clientAddress },
    mayRename: (configuration) => options.allowRename === true && mayRename(configuration, options),
    ...networkOf({
      ...host,
      crc32,
      place,
      access: accessOf(options, clock),
      address: advertisedPeerAddress(options),
      isAddressKnown: advertisePeer !== undefined || place.list !== undefined,
      onTransport: (transport) => void (newest.transport = transport),
      settings: () => ({
        ...peerNetwork(options, newest.metrics?.peers),
        clientAddress: () => clientAddress,
        onClient: (socket) => void (newest.running?.adopt(socket) ?? socket.destroy()),
        limits: { maxConnections: withinOpenFiles({ ...DEFAULT_CLIENT_LIMITS, ...options.clientLimits }, openFileLimit()).peerConnections },
      }),
    }),
  }
}

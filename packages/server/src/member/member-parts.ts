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
  tlsPeerSockets,
  withFreePorts,
} from '@balsa/host'
import { KvStateMachine } from '@balsa/kv'
import { type Clock, DurableStorage, foundingConfiguration, IncarnationTable, type MemberId, type Random } from '@balsa/raft'
import { DEFAULT_CLIENT_LIMITS, type KvReplica } from '@balsa/service'
import { drawId } from '../base/ids.js'
import type { Logger } from '../base/logger.js'
import { createMemberMetrics, type MemberMetrics } from '../base/metrics/member-metrics.js'
import { MeteredFileSystem } from '../base/metrics/metered-ports.js'
import { openReplica } from './member-replica.js'
import { Fate, logOvergrown, transportLog, watchRemoval, watchReplica } from './member-watch.js'
import { advertisedClientAddress, advertisedPeerAddress, type MemberOptions, type MemberSettings, withDefaults } from './member-options.js'
import { demandOpenFiles, openFileLimit, withinOpenFiles } from './open-files.js'
import { aloneAfterMs, checkName } from './own-directory.js'

/** The components below the service: data directory, log, state machine, peer transport and replica. */
export interface Parts {
  readonly options: MemberSettings
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly fate: Fate
  readonly metrics: MemberMetrics
  readonly directory: DataDirectory
  readonly storage: DurableStorage
  readonly machine: KvStateMachine
  readonly replica: KvReplica
  readonly transport: TcpTransport
  readonly peersUp: ReadonlySet<MemberId>
}

/** Opens the data directory and starts consensus. Leaves nothing open if it fails. */
export async function openParts(options: MemberOptions): Promise<Parts> {
  demandOpenFiles(openFileLimit())
  const lock = await withFreePorts(await openDataDirectory(options.dataDir), options.listenPeer, options.listenClient)
  const settings = withDefaults(options)
  const tables = { fileSystem: options.fileSystem, onOvergrown: (overgrown: Overgrown) => logOvergrown(settings.logger, overgrown) }
  const { directory, backend } = options.stateMachine === undefined ? await openTables(lock, tables) : { directory: lock }
  try {
    return await openConsensus(settings, directory, backend)
  } catch (error) {
    await directory.close()
    throw error
  }
}

async function openConsensus(options: MemberSettings, directory: DataDirectory, backend?: LmdbBackend): Promise<Parts> {
  const { logger } = options
  const clock = new NodeClock()
  const random = new NodeRandom()
  const metrics = createMemberMetrics()
  const fate = new Fate()
  // Also while nobody writes: what cannot go on should not look as if it did.
  void backend?.failed.then((error) => fate.seal(error))
  const identity = { clusterId: options.clusterId, memberId: options.memberId }
  let opened: KvReplica | null = null
  // A leader goes on with its peers while its own disk works, and does not need it for a quorum.
  const mayWait = (): boolean => opened !== null && opened.role !== 'leader'
  const files = {
    fileSystem: new MeteredFileSystem(options.fileSystem ?? new NodeFileSystem({ mayWait }), clock, metrics),
    directory: directory.path,
    crc32,
  }
  const storage = await DurableStorage.open({
    ...files,
    identity,
    incarnation: drawId(random),
    initialConfiguration: foundingConfiguration(options.members),
  })
  let memory: IncarnationTable
  try {
    checkName(storage, options)
    memory = await IncarnationTable.open({ ...files, clusterId: options.clusterId })
  } catch (error) {
    await storage.close()
    throw error
  }
  const { tornAt, incarnation } = storage
  if (tornAt !== null)
    logger.info(
      { file: tornAt.path, offset: tornAt.offset },
      'the last write before the crash was incomplete and was cut off; nothing acknowledged is lost',
    )
  const machine = options.stateMachine ?? new KvStateMachine({ clock, ...(backend === undefined ? {} : { backend }) })
  const transport = new TcpTransport({
    identity,
    incarnation,
    memory,
    listen: options.listenPeer,
    clientAddress: () => advertisedClientAddress(options),
    peerAddress: () => advertisedPeerAddress(options),
    ...(options.peerTls ? { sockets: tlsPeerSockets(options.peerTls) } : {}),
    addressHints: new Map(options.members.map(({ id, address }) => [id, address])),
    limits: { maxConnections: withinOpenFiles(DEFAULT_CLIENT_LIMITS, openFileLimit()).peerConnections },
    clock,
    random,
    crc32,
    onEvent: transportLog(logger),
  })
  const stillMs = aloneAfterMs(storage, memory, advertisedPeerAddress(options))
  if (stillMs > 0)
    logger.info({ forMs: stillMs }, 'it is alone by its log, and keeps still at first: members that have met it on another disk would call')
  const replica = await openReplica({ ...options, identity }, { clock, random, storage, stillMs, machine, metrics, transport })
  opened = replica
  const peersUp = watchReplica(replica, metrics, logger)
  watchRemoval(replica, fate, clock, options.electionTimeoutMs)
  return { options, clock, random, logger, fate, metrics, directory, storage, machine, replica, transport, peersUp }
}

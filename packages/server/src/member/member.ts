import type { Server as HttpServer } from 'node:http'
import {
  crc32,
  type DataDirectory,
  dialerFor,
  freeDiskBytes,
  NodeClock,
  NodeFileSystem,
  NodeRandom,
  openDataDirectory,
  openTables,
  type LmdbBackend,
  type Overgrown,
  TcpTransport,
  tlsPeerSockets,
  withFreePorts,
} from '@balsa/host'
import { type Credentials, KvStateMachine, type MemberStatus, Upkeep } from '@balsa/kv'
import {
  asMemberId,
  BalsaError,
  type Clock,
  DurableStorage,
  foundingConfiguration,
  IncarnationTable,
  type MemberId,
  type Random,
  type Timer,
} from '@balsa/raft'
import { AdminRequests } from '../client-port/admin-requests.js'
import { type ClientLimits, DEFAULT_CLIENT_LIMITS } from '../client-port/client-limits.js'
import { Doorkeeper } from '../auth/doorkeeper.js'
import { GuardedStore } from '../auth/guarded-store.js'
import { ClientPort } from '../listener/client-port.js'
import { type Divergence, DivergenceWatch } from './divergence-watch.js'
import { createHttpServer, type Readiness } from '../listener/http.js'
import { drawId, formatId } from '../base/ids.js'
import { ClusterView } from '../api/console/cluster-view.js'
import { AutoCompaction } from './auto-compaction.js'
import { askLeader } from '../api/etcd/ask-leader.js'
import { EtcdFront } from '../api/etcd/front.js'
import { etcdMetrics } from '../api/etcd/metrics.js'
import { errorFields, type Logger } from '../base/logger.js'
import { memberStatus, statusJson } from './member-status.js'
import { collectMetrics } from '../base/metrics/collect.js'
import { countProposal, createMemberMetrics, type MemberMetrics } from '../base/metrics/member-metrics.js'
import { MeteredFileSystem } from '../base/metrics/metered-ports.js'
import { ReadinessTracker } from './readiness.js'
import { type KvReplica, openReplica } from './member-replica.js'
import { explained, Fate, logOvergrown, transportLog, watchDirectory, watchRemoval, watchReplica, withNames } from './member-watch.js'
import { MemberRequests } from '../client-port/request-handler.js'
import { advertisedClientAddress, advertisedPeerAddress, type MemberOptions, type MemberSettings, withDefaults } from './member-options.js'
import { demandOpenFiles, openFileLimit, withinOpenFiles } from './open-files.js'
import { aloneAfterMs, checkName } from './own-directory.js'
import { MemberLink } from '../store/member-link.js'
import { type MemberStore, ReplicaStore } from '../store/member-store.js'
import { WriteAdmission } from '../store/write-admission.js'

const DRAIN_TIMEOUT_MS = 2000
/** Election time-outs that somebody waits for a member that is behind, before he is refused by what it knows. */
const CATCH_UP_TIMEOUTS = 4

interface Parts {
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
  readonly writes: WriteAdmission
  readonly transport: TcpTransport
  readonly peersUp: ReadonlySet<MemberId>
}

/**
 * A member process as a library: data directory, log, consensus, store, and one port for clients and operators.
 */
export class Member implements AsyncDisposable {
  /** Resolves when the member has stopped: with null after `close()`, with the fatal error that stopped it otherwise. Never rejects. */
  readonly stopped: Promise<BalsaError | null>
  readonly metrics: MemberMetrics
  /** The store, for the process that this member runs in: nobody asks it who it is. */
  readonly store: MemberStore
  /** The same for whoever stands in front of it and asks. */
  readonly #replicaStore: ReplicaStore
  readonly #parts: Parts
  readonly #leaderLink: MemberLink
  readonly #doorkeeper: Doorkeeper
  readonly #upkeep: Upkeep
  readonly #divergence: DivergenceWatch
  readonly #cluster: ClusterView
  readonly #etcd: EtcdFront
  readonly #compaction: AutoCompaction | null
  readonly #port: ClientPort
  readonly #readiness: ReadinessTracker
  readonly #directoryWatch: Timer
  readonly #startedMs: number
  readonly #stopCollecting: () => void
  #fatal: BalsaError | null = null
  #closing: Promise<void> | null = null

  private constructor(parts: Parts) {
    const { options, clock, metrics, replica } = parts
    this.#parts = parts
    this.metrics = metrics
    this.#startedMs = clock.now()
    this.#readiness = new ReadinessTracker(replica)
    this.#upkeep = Upkeep.begin(clock, parts.machine, replica, options.quotaBackendBytes, {
      id: options.memberId,
      members: () => this.status().members.map(({ id }) => id),
      execute: (alarm) => this.store.execute(alarm, { untilMs: clock.now() + options.requestTimeoutMs }),
    })
    this.#directoryWatch = watchDirectory(options.fileSystem ?? new NodeFileSystem(), this.dataDir, parts.fate, clock)
    this.stopped = Promise.race([parts.fate.sealed, replica.closed]).then((reason) => this.#stop(reason))
    this.#doorkeeper = new Doorkeeper({
      guard: parts.machine.guard,
      clusterId: options.clusterId,
      ownAddresses: () => [options.advertiseClient ?? this.clientAddress, this.clientAddress],
      catchUp: () => this.#catchUp(),
    })
    this.#leaderLink = linkOf(parts, this.#doorkeeper)
    replica.on('role', ({ leaderId }) => leaderId !== null && this.#leaderLink.leaderChanged(() => this.status().leaderAddress))
    this.#replicaStore = new ReplicaStore({
      clusterId: options.clusterId,
      memberId: options.memberId,
      replica,
      writes: parts.writes,
      clock,
      leader: this.#leaderLink,
      watches: parts.machine.watches,
      term: () => replica.term,
      revision: () => parts.machine.revision,
      leaderElsewhere: () => this.#leaderElsewhere(),
      status: () => this.status(),
      onProposed: (outcome, tookMs) => countProposal(metrics, outcome, tookMs),
    })
    this.store = new GuardedStore({ store: this.#replicaStore, guard: parts.machine.guard, principal: '' })
    this.#divergence = watchDivergence(parts, this.#doorkeeper, () => this.status())
    const admin = new AdminRequests({
      replica,
      clock,
      random: parts.random,
      requestTimeoutMs: options.requestTimeoutMs,
      electionTimeoutMs: options.electionTimeoutMs,
      status: () => this.status(),
      hashMarks: () => parts.machine.hashMarks,
      store: this.store,
      divergence: () => this.divergence,
    })
    this.#cluster = this.#createClusterView(admin)
    this.#etcd = this.#createEtcd(admin)
    this.#port = this.#createPort(admin)
    parts.machine.guard.onChange(() => {
      this.#leaderLink.renew()
      this.#port.recheck()
    })
    this.#compaction = autoCompaction(parts, this.store)
    this.#stopCollecting = this.#collect()
  }

  /**
   * Starts a member; it then takes part in consensus and listens for clients, but is not ready before it knows a leader and has caught up.
   * Errors (fatal): CONFIG (an address cannot be listened on, or the process may open too few files), DATA_DIRECTORY, LOCKED,
   * IDENTITY_MISMATCH, CORRUPT, MISSING_SEGMENT, DISK_FULL, IO_ERROR. Nothing stays open when it fails.
   */
  static async start(options: MemberOptions): Promise<Member> {
    demandOpenFiles(openFileLimit())
    const lock = await withFreePorts(await openDataDirectory(options.dataDir), options.listenPeer, options.listenClient)
    const settings = withDefaults(options)
    const tables = { fileSystem: options.fileSystem, onOvergrown: (overgrown: Overgrown) => logOvergrown(settings.logger, overgrown) }
    const { directory, backend } = options.stateMachine === undefined ? await openTables(lock, tables) : { directory: lock }
    try {
      const member = new Member(await openParts(settings, directory, backend))
      await member.#listen()
      return member
    } catch (error) {
      await directory.close()
      throw error
    }
  }

  /** `host:port` of the client port. */
  get clientAddress(): string {
    return this.#port.address ?? ''
  }

  get dataDir(): string {
    return this.#parts.directory.path
  }

  get readiness(): Readiness {
    if (this.#fatal !== null) return { ready: false, reason: `stopped after a fatal error: ${this.#fatal.code}` }
    const { current } = this.#readiness
    const { divergence } = this
    // What only it has applied differently must not be served.
    if (current.ready && divergence?.suspect === 'this') return { ready: false, reason: divergence.text }
    return current
  }

  /** With which the process that this member runs in can be a client of the member at `address`, as a member itself. */
  credentials(address: string, challenge: string): Credentials {
    return this.#doorkeeper.memberCredentials(address, challenge)
  }

  /** What is known of states that differ although the logs are equal; null = nothing. */
  get divergence(): Divergence | null {
    return this.#divergence.current
  }

  /** Resolves when the member is ready for the first time, or has stopped before that. */
  whenReady(): Promise<void> {
    return Promise.race([this.#readiness.first, this.stopped.then(() => undefined)])
  }

  get replica(): KvReplica {
    return this.#parts.replica
  }

  /** Whether another member is known to be elsewhere than the log says. */
  hasMoved(id: MemberId): boolean {
    return this.#parts.transport.hasMoved(id)
  }

  #etcdMetrics(): string {
    const { replica, machine, metrics } = this.#parts
    const failed = (['refused', 'unknown', 'fatal'] as const).reduce((sum, outcome) => sum + metrics.proposals.get({ outcome }), 0)
    return etcdMetrics({
      status: this.status(),
      stats: machine.query({ type: 'stats' }),
      pendingProposals: replica.status().pendingProposals,
      failedProposals: failed,
      leaderChanges: metrics.leaderChanges.get({}),
      watchers: machine.watches.size,
      disk: machine.disk,
    })
  }

  /** Most members say where clients reach them; for the others the slow way finds out. */
  #leaderElsewhere(): string {
    const { replica, transport } = this.#parts
    const { leaderId } = replica
    return leaderId === null || leaderId === replica.id ? '' : transport.clientAddressOf(leaderId)
  }

  status(): MemberStatus {
    const { options, replica, machine, transport } = this.#parts
    return memberStatus({
      clusterId: options.clusterId,
      name: options.name,
      clientAddress: options.advertiseClient ?? this.clientAddress,
      peerClientAddress: (id) => transport.clientAddressOf(id),
      replica: replica.status(),
      store: machine.query({ type: 'stats' }),
    })
  }

  /**
   * Stops gracefully: not ready any more, no new requests, leadership handed to another member, requests under way answered, then
   * everything closed. Resolves when no socket, timer or file is left. May be called again.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #stop(reason: BalsaError | null): Promise<BalsaError | null> {
    const { options, logger, replica } = this.#parts
    const error = reason === null ? null : explained(reason, options.name, options.memberId, this.dataDir)
    this.#fatal = error
    this.#upkeep.stop()
    this.#directoryWatch.cancel()
    this.#divergence.stop()
    if (error === null) return null
    logger.error(errorFields(error), 'the member has stopped after a fatal error')
    // When its fate was sealed, the replica itself would go on.
    await replica.close().catch(() => undefined)
    return error
  }

  async #close(): Promise<void> {
    const { replica, directory, logger } = this.#parts
    this.#readiness.stop()
    this.#compaction?.stop()
    this.#divergence.stop()
    const others = replica.status().configuration.voters.length > 1
    if (this.#fatal === null && replica.status().role === 'leader' && others) {
      const timeoutMs = 2 * this.#parts.options.electionTimeoutMs
      await replica.transferLeadership(null, { timeoutMs }).then(
        (successor) => logger.info({ successor: formatId(successor) }, 'leadership handed over'),
        (error: unknown) => logger.warn(errorFields(error), 'leadership could not be handed over: the others will elect a leader'),
      )
    }
    await this.#port.drain(DRAIN_TIMEOUT_MS)
    await this.#port.close()
    this.#leaderLink.close()
    this.#cluster.close()
    await this.#doorkeeper.close()
    this.#stopCollecting()
    try {
      await replica.close()
    } finally {
      await directory.close()
    }
  }

  async #listen(): Promise<void> {
    try {
      await this.#port.listen()
    } catch (error) {
      await this.close()
      throw error
    }
  }

  /** Without a leader this member goes by what it knows, after the time in which another one would have been elected. */
  async #catchUp(): Promise<void> {
    const { clock, options, replica } = this.#parts
    if (replica.leaderId === null) return
    const untilMs = clock.now() + CATCH_UP_TIMEOUTS * options.electionTimeoutMs
    await this.#replicaStore.readWithAge({ type: 'stats' }, { consistency: 'linearizable', untilMs }).catch(() => undefined)
  }

  #createEtcd(admin: AdminRequests): EtcdFront {
    const { options, clock, random, machine, logger } = this.#parts
    return new EtcdFront({
      store: this.#replicaStore,
      guard: machine.guard,
      doorkeeper: this.#doorkeeper,
      clock,
      random,
      // As etcd has it.
      requestTimeoutMs: options.requestTimeoutMs + 2 * options.electionTimeoutMs,
      requestLimits: options,
      quotaBytes: options.quotaBackendBytes,
      electionTimeoutMs: options.electionTimeoutMs,
      watchProgressIntervalMs: options.watchProgressIntervalMs,
      // Its own console, under the name that it is known by.
      corsOrigins: [...options.corsOrigins, ...(options.advertiseClient === undefined ? [] : [`http://${options.advertiseClient}`])],
      schemes: { peer: options.peerTls ? 'https' : 'http', client: options.clientTls ? 'https' : 'http' },
      admin: (request, call) => askLeader({ clock, local: admin, leader: this.#leaderLink, status: () => this.status() }, request, call),
      snapshot: () => machine.snapshotAtRest(),
      disk: machine.disk,
      divergence: () => this.divergence,
      ready: () => this.readiness.ready,
      events: (signal) => this.replica.events({ signal }),
      logger,
    })
  }

  #createClusterView(admin: AdminRequests): ClusterView {
    const { clock, machine } = this.#parts
    return new ClusterView({
      clock,
      status: () => this.status(),
      readiness: () => this.readiness,
      stats: () => machine.query({ type: 'stats' }),
      divergence: () => this.divergence,
      local: admin,
      link: () => linkOf(this.#parts, this.#doorkeeper),
    })
  }

  #createPort(admin: AdminRequests): ClientPort {
    const { options, clock, metrics, logger, replica, writes, machine } = this.#parts
    const handler = new MemberRequests({
      writes,
      store: this.#replicaStore,
      guard: machine.guard,
      doorkeeper: this.#doorkeeper,
      clock,
      metrics,
      requestTimeoutMs: options.requestTimeoutMs,
      requestLimits: options,
      status: () => this.status(),
      withNames: (text) => withNames(replica.status().configuration, text),
      logger,
      admin,
    })
    return new ClientPort({
      listen: options.listenClient,
      insecure: options.insecure,
      tls: options.clientTls,
      clock,
      crc32,
      limits: this.#clientLimits(),
      metrics,
      logger,
      handler,
      grpc: this.#etcd,
      http: this.#createHttp(),
      httpInFlight: () => this.#etcd.httpInFlight,
    })
  }

  #clientLimits(): ClientLimits {
    const { options, logger } = this.#parts
    const { limits, warning } = withinOpenFiles({ ...DEFAULT_CLIENT_LIMITS, ...options.clientLimits }, openFileLimit())
    if (warning !== null) logger.warn({}, warning)
    return limits
  }

  #collect(): () => void {
    const { clock, replica, machine, peersUp, storage } = this.#parts
    return collectMetrics(this.metrics, {
      clock,
      status: () => replica.status(),
      store: () => machine.query({ type: 'stats' }),
      ready: () => this.readiness.ready,
      connections: (protocol) => this.#port.connections(protocol),
      inFlight: () => this.#port.inFlight,
      peersUp: () => peersUp.size,
      diskFreeBytes: () => freeDiskBytes(this.dataDir),
      snapshotBytes: () => storage.snapshots.latest?.sizeBytes ?? 0,
      bufferedChanges: () => machine.disk.bufferedChanges ?? 0,
      diverged: () => this.divergence?.members.length ?? 0,
    })
  }

  #createHttp(): HttpServer {
    const { replica, clock, metrics } = this.#parts
    const source = {
      fatal: () => this.#fatal?.code ?? null,
      readiness: () => this.readiness,
      alarm: () => this.divergence?.text ?? null,
      status: () => ({
        ...statusJson(this.status(), this.readiness, replica.status(), clock.now() - this.#startedMs, this.divergence),
        diskFreeBytes: freeDiskBytes(this.dataDir),
      }),
      metricsText: () => metrics.registry.render() + this.#etcdMetrics(),
      cluster: () => this.#cluster.report(),
    }
    return createHttpServer(source, metrics, this.#etcd)
  }
}

/** To the client ports of other members. */
const linkOf = ({ options, clock }: Parts, doorkeeper: Doorkeeper): MemberLink =>
  new MemberLink({
    dialer: dialerFor(clock, options.clientTls?.source ?? null),
    clock,
    crc32,
    clusterId: options.clusterId,
    credentials: (address, challenge) => doorkeeper.memberCredentials(address, challenge),
  })

/** Compares the state with that of every other member that holds data. */
function watchDivergence(parts: Parts, doorkeeper: Doorkeeper, status: () => MemberStatus): DivergenceWatch {
  const { options, clock, random, logger, machine, replica, peersUp } = parts
  const link = linkOf(parts, doorkeeper)
  const timeoutMs = options.requestTimeoutMs
  return new DivergenceWatch({
    clock,
    random,
    logger,
    everyMs: options.divergenceCheckMs,
    others: () =>
      status()
        .members.filter(({ id, role, clientAddress }) => id !== options.memberId && role !== 'witness' && clientAddress !== '')
        .map(({ id, name, clientAddress }) => ({ id: asMemberId(id), name, clientAddress, isConnected: peersUp.has(asMemberId(id)) })),
    marks: () => machine.hashMarks,
    onVerdict: (reason) => replica.reportUnfit(reason),
    link: {
      ask: (address) => link.admin(address, { type: 'stateHashes' }, { untilMs: clock.now() + timeoutMs }),
      close: () => link.close(),
    },
  })
}

function autoCompaction({ options, clock, logger, replica }: Parts, store: MemberStore): AutoCompaction | null {
  const setting = options.autoCompaction
  if (setting === null) return null
  const untilMs = (): number => clock.now() + options.requestTimeoutMs
  return new AutoCompaction({
    setting,
    clock,
    logger,
    isLeader: () => replica.leaderId === replica.id,
    revision: () => store.revision(),
    compact: async (revision) => {
      const result = await store.execute({ type: 'compact', stamp: null, revision }, { untilMs: untilMs() })
      if (result.type === 'refused') throw new BalsaError(result.code, 'the store refused to compact')
    },
  })
}

async function openParts(options: MemberSettings, directory: DataDirectory, backend?: LmdbBackend): Promise<Parts> {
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
  const writes = new WriteAdmission({ replica, machine, clock })
  return { options, clock, random, logger, fate, metrics, directory, storage, machine, replica, writes, transport, peersUp }
}

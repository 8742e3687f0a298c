import { crc32, type DataDirectory, DEFAULT_LIMITS, NodeClock, NodeRandom, TcpTransport, withFreePorts } from '@balsa/host'
import {
  checkOptions,
  type Clock,
  type DurableStorage,
  type Identity,
  type IncarnationTable,
  type MemberId,
  type OptionKinds,
  type Random,
  Replica as RaftReplica,
  type ReplicaOptions as RaftReplicaOptions,
  type StateMachine,
  type Transport,
} from '@balsa/raft'
import { ABSENCE_MS, aloneAfterMs, DEFAULT_IDENTITY, memberIdOf } from '@balsa/server'
import {
  CLUSTER_OPTIONS,
  type Cluster,
  clusterIdentity,
  type ClusterOptions,
  configError,
  peerSocketsOf,
  readClusterOptions,
} from './cluster-options.js'
import { lockOwn, openStorage } from './open-storage.js'
import { OwnedStorage } from './owned-storage.js'
import { valueCodec } from './replicate/values.js'

export interface OpenReplicaOptions<Result, Query, Answer> extends ClusterOptions {
  /** Created when it is missing. Belongs to one process at a time. */
  readonly dataDir: string
  /** The state machine to replicate. */
  readonly stateMachine: StateMachine<Result, Query, Answer>
  /** Lets `propose` work on followers and learners, which forward commands to the leader. Default false. */
  readonly forwarding?: boolean
  /**
   * Makes `propose` retry across leader changes, and applies each command at most once. Implies `forwarding`. Every member needs
   * it, and it cannot be turned off again. Pass a codec if results are not plain data.
   */
  readonly exactlyOnce?: RaftReplicaOptions<Result, Query, Answer>['exactlyOnce']
  /** Poll instead of sleeping for up to 0.3 ms while a single read waits on a fast network. Default true. */
  readonly busyPolling?: boolean
  /** Timeouts and sizes of the consensus protocol. */
  readonly core?: RaftReplicaOptions<Result, Query, Answer>['core']
  readonly snapshots?: RaftReplicaOptions<Result, Query, Answer>['snapshots']
  /** `maxCommandBytes`: 15 MiB at most. */
  readonly limits?: RaftReplicaOptions<Result, Query, Answer>['limits']
}

const OPTIONS: OptionKinds<OpenReplicaOptions<unknown, unknown, unknown>> = {
  ...CLUSTER_OPTIONS,
  dataDir: 'string',
  stateMachine: 'object',
  forwarding: 'boolean',
  exactlyOnce: 'any',
  busyPolling: 'boolean',
  core: 'object',
  snapshots: 'object',
  limits: 'object',
}

/** One member of a replicated state machine. Create one with `Replica.open`. */
export type Replica<Result = unknown, Query = unknown, Answer = unknown> = RaftReplica<Result, Query, Answer>

/** What the compiler demands of those who use it. */
function requireGiven({ stateMachine }: Partial<OpenReplicaOptions<unknown, unknown, unknown>>): void {
  const methods = ['apply', 'query', 'snapshot', 'restore'] as const
  const missing = methods.filter((method) => typeof stateMachine?.[method] !== 'function')
  if (missing.length > 0) throw configError(`stateMachine has no ${missing.join(', ')}`)
}

/** In a frame between members, for what surrounds the bytes of thousands of commands. */
const SURROUNDING_BYTES = 1024 * 1024
const MAX_SENDABLE_BYTES = DEFAULT_LIMITS.maxFrameBytes - SURROUNDING_BYTES

/** A larger message never leaves: the leader would offer it for ever, and nothing behind it could be committed. */
function requireSendable({ core, limits }: Pick<OpenReplicaOptions<unknown, unknown, unknown>, 'core' | 'limits'>): void {
  const sizes = {
    'limits.maxCommandBytes': limits?.maxCommandBytes,
    'core.maxMessageBytes': core?.maxMessageBytes,
    'core.snapshotChunkBytes': core?.snapshotChunkBytes,
  }
  for (const [name, bytes = 0] of Object.entries(sizes)) {
    if (bytes > MAX_SENDABLE_BYTES)
      throw configError(`${name} must be at most ${MAX_SENDABLE_BYTES}, not ${bytes}: that is the limit of a peer message`)
  }
}

/** What stays the same when a replica is reopened. */
export interface ReplicaHost {
  readonly cluster: Cluster
  readonly identity: Identity
  readonly directory: DataDirectory
  readonly clock: Clock
  readonly random: Random
  createTransport(incarnation: number, memory: IncarnationTable): Transport
}

/** Checks the options and the port, and locks the data directory. */
export async function openHost<Result, Query, Answer>(options: OpenReplicaOptions<Result, Query, Answer>): Promise<ReplicaHost> {
  checkOptions('Replica.open', options, OPTIONS, 'CONFIG')
  const cluster = readClusterOptions(options)
  requireGiven(options)
  requireSendable(options)
  const { own, listen } = cluster
  const identity = await clusterIdentity(options.dataDir, cluster)
  const clock = new NodeClock()
  const random = new NodeRandom()
  const directory = await withFreePorts(await lockOwn(options.dataDir), listen)
  const createTransport: ReplicaHost['createTransport'] = (incarnation, memory) =>
    new TcpTransport({
      identity,
      incarnation,
      memory,
      listen,
      peerAddress: () => own.address,
      clock,
      random,
      crc32,
      sockets: peerSocketsOf(cluster),
    })
  return { cluster, identity, directory, clock, random, createTransport }
}

/** The replica takes over the host's directory. */
export async function startReplica<Result, Query, Answer>(
  host: ReplicaHost,
  options: OpenReplicaOptions<Result, Query, Answer>,
  wrap: (transport: Transport, storage: DurableStorage) => Promise<Transport> = async (transport) => transport,
): Promise<Replica<Result, Query, Answer>> {
  const { cluster, identity, directory, clock, random } = host
  const { own } = cluster
  const { storage, memory } = await openStorage(directory, identity, cluster.joins ? [] : cluster.founding, random)
  return RaftReplica.open<Result, Query, Answer>({
    id: own.id,
    identity,
    clock,
    random,
    transport: await wrap(host.createTransport(storage.incarnation, memory), storage),
    storage: new OwnedStorage(storage, directory),
    stateMachine: options.stateMachine,
    exactlyOnce: options.exactlyOnce === true ? valueCodec() : (options.exactlyOnce ?? false),
    busyPolling: options.busyPolling ?? true,
    addressOf: ({ clientAddress, address }) => clientAddress || address,
    ...(options.forwarding === undefined ? {} : { forwarding: options.forwarding }),
    core: { absenceMs: ABSENCE_MS, aloneAfterMs: aloneAfterMs(storage, memory, own.address), ...options.core },
    ...(options.snapshots === undefined ? {} : { snapshots: options.snapshots }),
    ...(options.limits === undefined ? {} : { limits: options.limits }),
  })
}

/** Opens replicas on Node.js, with files for storage and TCP between members. */
export const Replica = {
  /** The id of the member with this name, for `changeMembership`. */
  idOf: (name: string, clusterToken: string = DEFAULT_IDENTITY.token): MemberId => memberIdOf(clusterToken, name),

  /**
   * Starts a member with your state machine. Resolves when it runs; `waitFor('caught-up')` resolves when it is ready to serve. If
   * the cluster expels it, `closed` resolves with REMOVED or DISK_REPLACED.
   * @example
   * const replica = await Replica.open({ id: 'a', dataDir, members, stateMachine, exactlyOnce: true })
   * const { result } = await replica.propose(command)
   * @throws CONFIG, DATA_DIRECTORY, LOCKED, IDENTITY_MISMATCH, CORRUPT, MISSING_SEGMENT, DISK_FULL, IO_ERROR, STATE_MACHINE_FAILED.
   */
  async open<Result, Query, Answer>(options: OpenReplicaOptions<Result, Query, Answer>): Promise<Replica<Result, Query, Answer>> {
    return startReplica(await openHost(options), options)
  },
}

/** Decides from the options of `openStore`, `replicate` and `Replica.open` whether a member bootstraps, joins or restarts. */
import { type DataDirectory, NodeClock, openDataDirectory, PeerPort } from '@balsa/host'
import {
  answerProbes,
  emptyJson,
  nodePorts,
  OPENING_JSON,
  probePeer,
  sameAddress,
  tryAnsweringProbes,
  whenUnlocked,
} from '@balsa/host/internal'
import {
  type BootstrapOptions,
  type Discovery,
  findStartingPoint,
  type Growth,
  isSingleNodeDirectory,
  type PeerState,
  type StartingPoint,
} from '@balsa/raft/internal'
import { clusterIdOf, DEFAULT_IDENTITY, type Logger, SILENT_LOGGER, soleMember } from '@balsa/server'
import { type Cluster, peerSocketsOf } from './cluster-options.js'
import type { Opening } from './embedded/opening.js'

const PROBE_TIMEOUT_MS = 2000
const WAIT_FOR_ALL_MS = 20_000
/** The fraction of `openTimeoutMs` that may be spent waiting for all members. The rest is left for the first election. */
const WAIT_SHARE = 2 / 3
/** Election timeouts to reserve for the first election. It takes up to two, and a split vote causes a second election. */
const ELECTION_TIMEOUTS = 4
/**
 * How long to wait for the directory's lock before opening the peer port to serve probes. If a cluster member holds the lock, it has opened
 * that port by then, so this process cannot take the port from it.
 */
const LOCKED_FOR_MS = 1000

export interface Search extends Pick<BootstrapOptions, 'kind' | 'directory' | 'aloneAfterMs' | 'warn'> {
  readonly opening: Opening
  readonly logger: Logger | undefined
  /** Whether the caller can reopen the member with another cluster id. */
  readonly mayRejoin?: boolean
  /** The election timeout. Set it only if the first election must also finish within `openTimeoutMs`. */
  readonly electionTimeoutMs?: number | undefined
}

export interface Place extends StartingPoint {
  readonly name: string
  readonly growth?: Growth | undefined
  readonly discovery?: Discovery
}

/** Creates the cluster's peer port. `members` supplies the response to a discovery probe. */
export function peerPortFor(cluster: Cluster, members: () => object | null): PeerPort {
  const secure = peerSocketsOf(cluster)
  return new PeerPort({ listeners: [cluster.listen], secure, insecure: false, clock: new NodeClock(), members })
}

const announceData = (cluster: Cluster): Promise<() => Promise<void>> =>
  tryAnsweringProbes(
    peerPortFor(cluster, () => OPENING_JSON),
    [cluster.listen],
  )

/** Locks the directory. If an earlier single-node process still holds the lock, meanwhile tells probing peers that there is data here. */
export async function lockAndAnnounce(
  cluster: Cluster | null,
  options: Parameters<typeof whenUnlocked>[0] & { readonly dataDir: string },
  warn: (message: string) => void,
): Promise<DataDirectory> {
  const { dataDir } = options
  let answering: Promise<(() => Promise<void>) | null> | undefined
  const announce = async () => (cluster !== null && (await isSingleNodeDirectory(nodePorts(dataDir))) ? announceData(cluster) : null)
  const timer = setTimeout(() => void (answering = announce().catch(() => null)), LOCKED_FOR_MS)
  try {
    return await whenUnlocked(options, warn, () => openDataDirectory(dataDir, { onWarning: warn }))
  } finally {
    clearTimeout(timer)
    await (await answering)?.()
  }
}

/** The upper limit of the default wait for all members, in ms. */
export const maxWaitForAllMs = (openTimeoutMs: number, electionTimeoutMs = 0): number =>
  Math.min(WAIT_SHARE * openTimeoutMs, openTimeoutMs - ELECTION_TIMEOUTS * electionTimeoutMs)

/** The waits before a bootstrap. `waitForAllMembersMs` applies even if no peer is found, or two minorities could each form a cluster. */
function waitsOf({ waitForAllMembersMs: given, joins }: Cluster, { aloneAfterMs, opening, electionTimeoutMs }: Search) {
  if (given === undefined || joins)
    return { waitForAllMs: WAIT_FOR_ALL_MS, maxWaitForAllMs: maxWaitForAllMs(opening.timeoutMs, electionTimeoutMs) }
  return { waitForAllMs: given, aloneAfterMs: Math.max(aloneAfterMs, given) }
}

/**
 * Decides which cluster and member to start as. The caller holds the directory's lock. A single node (null) gets the identity of a `balsad`
 * with default flags.
 */
export async function findPlace(cluster: Cluster | null, given: Search): Promise<Place> {
  const { opening, logger = SILENT_LOGGER, mayRejoin = false, ...search } = given
  const common = { ...nodePorts(search.directory), ...search, logger }
  if (cluster === null) {
    const { name } = DEFAULT_IDENTITY
    const probe = async (): Promise<PeerState> => ({ type: 'unreachable', reason: 'a single node has no peer port' })
    return { name, ...(await findStartingPoint({ ...common, name, addresses: [], initial: soleMember(), joins: false, peers: [], probe })) }
  }
  const { token, founding, own, joins } = cluster
  const clusterId = clusterIdOf(token, founding)
  const peers = founding.filter(({ id }) => id !== own.id)
  const port = peerPortFor(cluster, () => emptyJson(clusterId, joins))
  const discovery: Discovery = {
    peers,
    addresses: [own.address],
    sameAddress,
    probe: (address) => probePeer(port.getMembers(address, PROBE_TIMEOUT_MS)),
    announceData: () => announceData(cluster),
  }
  const plan: BootstrapOptions = {
    ...common,
    ...discovery,
    ...waitsOf(cluster, given),
    name: own.name,
    initial: { clusterId, memberId: own.id, members: peers.length < founding.length ? founding : [] },
    joins,
    answerProbes: () => answerProbes(port, cluster.listen),
  }
  return {
    ...(await findStartingPoint({ ...plan, onWaiting: (reason) => opening.check(reason) })),
    name: own.name,
    growth: { formerName: DEFAULT_IDENTITY.name, listedClusterId: clusterId },
    discovery: { ...discovery, findAgain: mayRejoin ? () => findStartingPoint(plan) : undefined },
  }
}

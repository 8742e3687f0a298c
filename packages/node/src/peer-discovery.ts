/** Decides from the options of `openStore`, `replicate` and `Replica.open` whether a member bootstraps, joins or restarts. */
import { NodeClock } from '@balsa/host'
import { type NodePorts, type PeerAccess, PeerPort, type Place, planSearch, probesOn, tokenIdOf } from '@balsa/host/internal'
import { asMemberId } from '@balsa/raft'
import { awaitMembers, type BootstrapOptions, findStartingPoint } from '@balsa/raft/internal'
import type { Logger } from '@balsa/server'
import { clusterIdOf, DEFAULT_IDENTITY, drawId, SILENT_LOGGER, soleMember } from '@balsa/server/internal'
import { type Cluster, peerSocketsOf } from './cluster-options.js'
import type { Opening } from './embedded/opening.js'

const WAIT_FOR_ALL_MS = 20_000
/** The fraction of `openTimeoutMs` that may be spent waiting for all members. The rest is left for the first election. */
const WAIT_SHARE = 2 / 3
/** Election timeouts to reserve for the first election. It takes up to two, and a split vote causes a second election. */
const ELECTION_TIMEOUTS = 4

export interface Search extends Pick<BootstrapOptions, 'kind' | 'aloneAfterMs' | 'warn'> {
  readonly opening: Opening
  readonly logger: Logger | undefined
  /** Whether the caller can reopen the member with another cluster id. */
  readonly mayRejoin?: boolean
  /** Whether the wait for all members may continue in the background. A member that does so can always rejoin. */
  readonly mayDeferWait?: boolean
  /** The election timeout. Set it only if the first election must also finish within `openTimeoutMs`. */
  readonly electionTimeoutMs?: number | undefined
}

export const accessOf = (cluster: Cluster): PeerAccess => ({
  listeners: [cluster.listen],
  tokenId: tokenIdOf(cluster.token),
  port: (members) =>
    new PeerPort({ listeners: [cluster.listen], secure: peerSocketsOf(cluster), insecure: false, clock: new NodeClock(), members }),
})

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
export async function findPlace(ports: NodePorts, cluster: Cluster | null, given: Search): Promise<Place> {
  const { opening, logger = SILENT_LOGGER, mayRejoin = false, mayDeferWait = false, ...search } = given
  const common = { ...ports, ...search, logger }
  if (cluster === null) {
    const { name } = DEFAULT_IDENTITY
    const plan = planSearch({ ...common, name, addresses: [], initial: soleMember(), joins: false, peers: [] }, {})
    return { name, ...(await findStartingPoint(plan)) }
  }
  const { token, founding, own, joins } = cluster
  const clusterId = clusterIdOf(token, founding)
  const peers = founding.filter(({ id }) => id !== own.id)
  const initial = { clusterId, memberId: own.id, members: peers.length < founding.length ? founding : [] }
  const settings = { ...common, ...waitsOf(cluster, given), name: own.name, addresses: [own.address], peers, initial, joins }
  const replacementId = cluster.replaceLostDisk === true ? asMemberId(drawId(ports.random)) : undefined
  const plan = planSearch({ ...settings, replacementId, tokenId: tokenIdOf(token) }, probesOn(accessOf(cluster)))
  let wait: Place['awaitMembers']
  let isWaitOver = false
  const defer = (): void => {
    wait = async (isStopped) => (isWaitOver ||= await awaitMembers({ ...plan, onWaiting: (reason) => opening.report(reason) }, isStopped))
  }
  const onWaitDeferred = mayDeferWait && cluster.waitForAllMembersMs === undefined && replacementId === undefined ? defer : undefined
  const timed = { ...plan, onWaiting: (reason: string) => opening.check(reason), onProgress: opening.resetTimeout }
  return {
    ...(await findStartingPoint({ ...timed, onWaitDeferred })),
    name: own.name,
    awaitMembers: wait,
    onObstacle: (obstacle) => void (opening.obstacle = obstacle),
    list: { members: founding, addresses: [own, ...peers].map(({ address }) => address) },
    growth: { formerName: DEFAULT_IDENTITY.name, listedClusterId: clusterId },
    discovery: { ...timed, findAgain: mayRejoin || wait !== undefined ? () => findStartingPoint(plan) : undefined },
  }
}

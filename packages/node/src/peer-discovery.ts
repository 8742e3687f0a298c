/** Decides from the options of `openStore`, `replicate` and `Replica.open` whether a member bootstraps, joins or restarts. */
import { NodeClock } from '@balsa/host'
import {
  clusterIdOf,
  DEFAULT_IDENTITY,
  findStartOrDefer,
  type NodePorts,
  type PeerAccess,
  PeerPort,
  type Place,
  planSearch,
  probesOn,
  soleMember,
  tokenIdOf,
  type Upgrade,
} from '@balsa/host/internal'
import { asMemberId } from '@balsa/raft'
import { type BootstrapOptions, drawId, findStartingPoint, type Logger, SILENT_LOGGER } from '@balsa/raft/internal'
import { type Cluster, peerSocketsOf } from './cluster-options.js'
import type { Opening } from './embedded/opening.js'

export interface Search extends Pick<BootstrapOptions, 'kind' | 'aloneAfterMs' | 'warn'> {
  readonly opening: Opening
  readonly logger: Logger | undefined
  /** Whether the caller can reopen the member with another cluster id. */
  readonly mayRejoin?: boolean
  /** Whether the wait for all members may continue in the background. A member that does so can always rejoin. */
  readonly mayDeferWait?: boolean
}

export const accessOf = (cluster: Cluster, onUpgrade?: (upgrade: Upgrade) => void): PeerAccess => ({
  listeners: [cluster.listen],
  tokenId: tokenIdOf(cluster.token),
  port: (members) =>
    new PeerPort({
      listeners: [cluster.listen],
      secure: peerSocketsOf(cluster),
      insecure: false,
      clock: new NodeClock(),
      members,
      onUpgrade,
    }),
})

/** The waits before a bootstrap. `waitForAllMembersMs` applies even if no peer is found, or two minorities could each form a cluster. */
const waitsOf = ({ waitForAllMembersMs: given, joins }: Cluster, { aloneAfterMs }: Search) =>
  given === undefined || joins ? {} : { waitForAllMs: given, aloneAfterMs: Math.max(aloneAfterMs, given) }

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
  const timed = { ...plan, onWaiting: (reason: string) => opening.check(reason), onProgress: opening.resetTimeout }
  const start: Omit<Place, 'name'> = mayDeferWait
    ? await findStartOrDefer(timed, (reason) => opening.report(reason))
    : await findStartingPoint(timed)
  return {
    ...start,
    name: own.name,
    onObstacle: (obstacle) => void (opening.obstacle = obstacle),
    list: { members: founding, addresses: [own, ...peers].map(({ address }) => address) },
    growth: { formerName: DEFAULT_IDENTITY.name, listedClusterId: clusterId },
    discovery: { ...timed, findAgain: mayRejoin || start.awaitMembers !== undefined ? () => findStartingPoint(plan) : undefined },
  }
}

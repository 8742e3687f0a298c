/** Turns the cluster options of `openStore`, `replicate` and `Replica.open` into the lifecycle's bootstrap decision. */
import { NodeClock, PeerPort } from '@balsa/host'
import { answerProbes, nodePorts, probePeer, sameAddress } from '@balsa/host/internal'
import { formatId } from '@balsa/raft'
import { type BootstrapOptions, findStartingPoint, type Growth, type PeerState, type StartingPoint } from '@balsa/raft/internal'
import { clusterIdOf, DEFAULT_IDENTITY, type Logger, SILENT_LOGGER, soleMember } from '@balsa/server'
import { type Cluster, peerSocketsOf } from './cluster-options.js'
import type { Opening } from './embedded/opening.js'

const PROBE_TIMEOUT_MS = 2000

export interface Search extends Pick<BootstrapOptions, 'kind' | 'directory' | 'aloneAfterMs' | 'warn'> {
  readonly opening: Opening
  readonly logger: Logger | undefined
}

export interface Place extends StartingPoint {
  readonly name: string
  readonly growth?: Growth | undefined
}

/** `members` supplies the response to a probe. */
export function peerPortFor(cluster: Cluster, members: () => object | null): PeerPort {
  const secure = peerSocketsOf(cluster)
  return new PeerPort({ listeners: [cluster.listen], secure, insecure: false, clock: new NodeClock(), members })
}

/** The caller holds the directory's lock. A single node (null) has the name and identity of a `balsad` with default flags. */
export async function findPlace(cluster: Cluster | null, { opening, logger = SILENT_LOGGER, ...search }: Search): Promise<Place> {
  const common = { ...nodePorts(search.directory), ...search, logger }
  if (cluster === null) {
    const { name } = DEFAULT_IDENTITY
    const probe = async (): Promise<PeerState> => ({ type: 'unreachable', reason: 'a single node has no peer port' })
    return { name, ...(await findStartingPoint({ ...common, name, addresses: [], initial: soleMember(), joins: false, peers: [], probe })) }
  }
  const { token, founding, own, joins } = cluster
  const clusterId = clusterIdOf(token, founding)
  const peers = founding.filter(({ id }) => id !== own.id)
  // An instance that may only join must not count towards another one's bootstrap.
  const port = peerPortFor(cluster, () => (joins ? null : { clusterId: formatId(clusterId), members: [], undecided: true }))
  const probe = (address: string): Promise<PeerState> => probePeer(port.getMembers(address, PROBE_TIMEOUT_MS))
  const start = await findStartingPoint({
    ...common,
    name: own.name,
    addresses: [own.address],
    sameAddress,
    initial: { clusterId, memberId: own.id, members: peers.length < founding.length ? founding : [] },
    joins,
    peers,
    probe,
    answerProbes: () => answerProbes(port, cluster.listen),
    onWaiting: (reason) => opening.check(reason),
  })
  const runningPeers: Growth['runningPeers'] = async () => {
    const states = await Promise.all(peers.map(({ address }) => probe(address)))
    return peers.filter((_, at) => states[at]?.type === 'running')
  }
  return { ...start, name: own.name, growth: { formerName: DEFAULT_IDENTITY.name, runningPeers } }
}

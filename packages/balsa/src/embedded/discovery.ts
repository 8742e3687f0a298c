/**
 * Decides whether an empty directory bootstraps a new cluster or joins a running one, by asking the peer ports for their members.
 * While an instance is undecided it answers with the id of the cluster that it would bootstrap, and no members. Nothing is written
 * before the decision, so a wrong address or secret can simply be corrected.
 */
import type { Socket } from 'node:net'
import { listenAt, NodeClock, PeerPort } from '@balsa/host'
import { asMemberId, formatId, type Member, type MemberId, messageOf } from '@balsa/raft'
import { clusterIdOf, parseId } from '@balsa/server'
import { type Cluster, peerSocketsOf } from '../cluster-options.js'
import type { Opening } from './opening.js'

export interface StartingPoint {
  readonly clusterId: number
  readonly memberId: MemberId
  /** The initial configuration; empty for a member that joins. */
  readonly members: readonly Member[]
}

export type PeerState =
  | { readonly type: 'unreachable'; readonly reason: string }
  /** It has a cluster and is opening its directory. */
  | { readonly type: 'starting' }
  | { readonly type: 'undecided'; readonly clusterId: number }
  | { readonly type: 'running'; readonly clusterId: number; readonly members: readonly Pick<Member, 'id' | 'name'>[] }

export interface Peer extends Member {
  state: PeerState
}

const PROBE_TIMEOUT_MS = 2000
const PROBE_INTERVAL_MS = 200
/** A bare majority waits this long for the rest, in case one of them brings the data of a single node. */
const STRAGGLER_MS = 3000

export const describePeer = ({ name, address }: Pick<Member, 'name' | 'address'>): string => `${name} (${address})`

/** The starting point, or the reason to keep waiting. `isOverdue`: a majority has waited long enough for the others. */
export function decide({ token, founding, own, joins }: Cluster, peers: readonly Peer[], isOverdue: boolean): StartingPoint | string {
  const bootstrap = { clusterId: clusterIdOf(token, founding), memberId: own.id, members: founding }
  for (const { state } of peers) {
    if (state.type !== 'running') continue
    // While a member is being replaced, the newer of the two entries comes last.
    const listed = state.members.findLast(({ name }) => name === own.name)
    if (listed === undefined) continue
    const isInitial = state.clusterId === bootstrap.clusterId && founding.some(({ id }) => id === listed.id)
    return isInitial ? bootstrap : { clusterId: state.clusterId, memberId: listed.id, members: [] }
  }
  const running = peers.find(({ state }) => state.type === 'running')
  if (running !== undefined)
    return `the cluster of ${describePeer(running)} has no member ${own.name}; call addMember('${own.name}', '${own.address}') there`
  const missing = peers.filter(({ state }) => joins || state.type !== 'undecided' || state.clusterId !== bootstrap.clusterId)
  const mayProceed = isOverdue && 2 * missing.length < founding.length && missing.every(({ state }) => state.type === 'unreachable')
  if (!joins && (missing.length === 0 || mayProceed)) return bootstrap
  const why = (state: PeerState): string => {
    if (state.type === 'unreachable') return state.reason
    return state.type === 'undecided' && !joins ? 'it has other members or another clusterToken' : 'it is not part of a cluster yet'
  }
  const list = missing.map((peer) => `${describePeer(peer)}: ${why(peer.state)}`).join('; ')
  return `${joins ? 'no running cluster to join' : 'no quorum'}; missing ${list}`
}

export async function discover(cluster: Cluster, opening: Opening): Promise<StartingPoint> {
  const clusterId = formatId(clusterIdOf(cluster.token, cluster.founding))
  // An instance that may only join must not count towards another one's bootstrap.
  const port = peerPort(cluster, () => (cluster.joins ? null : { clusterId, members: [], undecided: true }))
  const stopAnswering = await answerProbes(port, cluster)
  const peers = peersOf(cluster)
  const dueMs = new Map<Peer, number>()
  const refresh = async (peer: Peer): Promise<void> => {
    dueMs.set(peer, Number.POSITIVE_INFINITY)
    peer.state = await probe(port, peer.address)
    dueMs.set(peer, performance.now() + PROBE_INTERVAL_MS)
  }
  try {
    for (let majoritySinceMs = performance.now(); ; ) {
      const nowMs = performance.now()
      for (const peer of peers) if ((dueMs.get(peer) ?? 0) <= nowMs) void refresh(peer)
      if (typeof decide(cluster, peers, true) === 'string') majoritySinceMs = nowMs
      const decision = decide(cluster, peers, nowMs - majoritySinceMs >= STRAGGLER_MS)
      if (typeof decision !== 'string') return decision
      await opening.blocked(decision)
    }
  } finally {
    await stopAnswering()
  }
}

/** The listed peers that already run as members of some cluster. */
export async function runningPeers(cluster: Cluster): Promise<readonly Member[]> {
  const port = peerPort(cluster, () => null)
  const peers = await Promise.all(peersOf(cluster).map(async (peer) => ({ ...peer, state: await probe(port, peer.address) })))
  return peers.filter(({ state }) => state.type === 'running')
}

const peersOf = ({ founding, own }: Cluster): Peer[] =>
  founding.filter(({ id }) => id !== own.id).map((member) => ({ ...member, state: { type: 'unreachable', reason: 'no response yet' } }))

function peerPort(cluster: Cluster, members: () => object | null): PeerPort {
  const secure = (cluster.secret ?? cluster.tls) === undefined ? null : peerSocketsOf(cluster)
  return new PeerPort({ listeners: [cluster.listen], secure, insecure: false, clock: new NodeClock(), members })
}

async function answerProbes(port: PeerPort, { listen }: Cluster): Promise<() => Promise<void>> {
  const server = port.socketsFor(listen).createServer((socket) => socket.destroy())
  const sockets = new Set<Socket>()
  server.maxConnections = 256
  server.on('connection', (socket: Socket) => sockets.add(socket.once('close', () => sockets.delete(socket))))
  await listenAt(server, listen, 'peers')
  return () =>
    new Promise((resolve) => {
      server.close(() => resolve())
      for (const socket of sockets) socket.destroy()
    })
}

async function probe(port: PeerPort, address: string): Promise<PeerState> {
  try {
    const { code, body } = await port.getMembers(address, PROBE_TIMEOUT_MS)
    return code === 503 ? { type: 'starting' } : readState(body)
  } catch (error) {
    return { type: 'unreachable', reason: messageOf(error) }
  }
}

function readState(body: string): PeerState {
  try {
    const view = JSON.parse(body) as { clusterId: string; undecided?: boolean; members: { id: string; name: string }[] }
    const clusterId = parseId(view.clusterId)
    if (view.undecided === true) return { type: 'undecided', clusterId }
    return { type: 'running', clusterId, members: view.members.map(({ id, name }) => ({ id: asMemberId(parseId(id)), name })) }
  } catch {
    return { type: 'unreachable', reason: 'that is not the peer port of a Balsa member' }
  }
}

/** The peer listeners and dialer that a member's options ask for. */
import { PeerPort, pskPeerSockets, type TcpTransportOptions, tlsPeerSockets } from '@balsa/host'
import { type Clock, type Configuration, formatId } from '@balsa/raft'
import { kindOf } from '@balsa/service'
import type { PeerMetrics } from '../base/metrics/peer-metrics.js'
import type { MemberOptions, MemberSettings } from './member-options.js'
import { transportLog } from './member-watch.js'

/** Absent while the transport runs without a replica. */
export interface PeerObserver {
  readonly metrics: PeerMetrics
  /** Null until the replica is open. */
  readonly configuration: () => Configuration | null
}

/** `members` supplies the list that joining members ask for. */
export function peerPortOf(options: MemberOptions, clock: Clock, members: () => object | null = () => null): PeerPort {
  const { listenPeer, morePeerListeners = [], peerTls, peerSecret, insecure = false } = options
  const secure = peerSecret === undefined ? (peerTls ? tlsPeerSockets(peerTls) : null) : pskPeerSockets(peerSecret)
  return new PeerPort({ listeners: [listenPeer, ...morePeerListeners], secure, insecure, clock, members })
}

export function peerNetwork(options: MemberSettings, clock: Clock, observer?: PeerObserver) {
  const port = peerPortOf(options, clock, () => {
    const configuration = observer?.configuration() ?? null
    if (configuration === null) return null
    const members = configuration.members.map((member) => ({ ...member, id: formatId(member.id), role: kindOf(configuration, member.id) }))
    return { clusterId: formatId(options.clusterId), members }
  })
  const log = transportLog(options.logger)
  return {
    listen: options.listenPeer,
    sockets: port.socketsFor(options.listenPeer),
    alsoListen: (options.morePeerListeners ?? []).map((at) => ({ at, sockets: port.socketsFor(at) })),
    addressHints: new Map(
      options.members.map(({ id, address }) => [id, [...new Set([address, ...(options.peerAddresses?.get(id) ?? [])])]]),
    ),
    onRoundTrip: (peer, ms) => observer?.metrics.of(peer).roundTrip.observe(ms / 1000),
    onEvent: (event) => {
      if (event.type === 'disconnected' && observer !== undefined) observer.metrics.of(event.peer).failures++
      log(event)
    },
  } satisfies Partial<TcpTransportOptions>
}

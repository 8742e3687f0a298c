import { PeerPort, pskPeerSockets, type TcpTransportOptions, tlsPeerSockets } from '@balsa/host'
import { viewJson } from '@balsa/host/internal'
import type { Clock } from '@balsa/raft'
import type { TransportParts } from '@balsa/raft/internal'
import type { PeerMetrics } from '../base/metrics/peer-metrics.js'
import type { MemberOptions, MemberSettings } from './member-options.js'
import { transportLog } from './member-watch.js'

/** Creates the peer port. `members` supplies the member list that joining members request. */
export function peerPortOf(options: MemberOptions, clock: Clock, members: () => object | null = () => null): PeerPort {
  const { listenPeer, morePeerListeners = [], peerTls, peerSecret, insecure = false } = options
  const secure =
    peerSecret === undefined ? (peerTls ? tlsPeerSockets(peerTls) : null) : pskPeerSockets(peerSecret, options.peerPreviousSecret)
  return new PeerPort({ listeners: [listenPeer, ...morePeerListeners], secure, insecure, clock, members })
}

/** Returns the network options of the peer transport. `metrics` is absent while the transport runs without a replica. */
export function peerNetwork(options: MemberSettings, clock: Clock, view: TransportParts['view'], metrics?: PeerMetrics) {
  const port = peerPortOf(options, clock, () => viewJson(view()))
  const log = transportLog(options.logger)
  return {
    listen: options.listenPeer,
    sockets: port.socketsFor(options.listenPeer),
    alsoListen: (options.morePeerListeners ?? []).map((at) => ({ at, sockets: port.socketsFor(at) })),
    addressHints: new Map(
      options.members.map(({ id, address }) => [id, [...new Set([address, ...(options.peerAddresses?.get(id) ?? [])])]]),
    ),
    onRoundTrip: (peer, ms) => metrics?.of(peer).roundTrip.observe(ms / 1000),
    onEvent: (event) => {
      if (event.type === 'disconnected' && metrics !== undefined) metrics.of(event.peer).failures++
      log(event)
    },
  } satisfies Partial<TcpTransportOptions>
}

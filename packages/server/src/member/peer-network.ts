import {
  type PeerAccess,
  type PeerMetrics,
  PeerPort,
  type Place,
  pskPeerSockets,
  type TcpTransportOptions,
  tlsPeerSockets,
  tokenIdOf,
  transportLog,
} from '@balsa/host/internal'
import type { Clock } from '@balsa/raft'
import type { MemberOptions, MemberSettings } from './member-options.js'

/** Creates the peer port. `members` supplies the member list that joining members request. */
export function peerPortOf(options: MemberOptions, clock: Clock, members: () => object | null = () => null): PeerPort {
  const { listenPeer, morePeerListeners = [], peerTls, peerSecret, insecure = false } = options
  const withSecret =
    peerSecret === undefined ? null : pskPeerSockets(peerSecret, options.peerPreviousSecret, tokenIdOf(options.clusterToken))
  const secure = withSecret ?? (peerTls ? tlsPeerSockets(peerTls) : null)
  return new PeerPort({ listeners: [listenPeer, ...morePeerListeners], secure, insecure, clock, members })
}

export const accessOf = (options: MemberOptions, clock: Clock): PeerAccess => ({
  listeners: [options.listenPeer, ...(options.morePeerListeners ?? [])],
  tokenId: tokenIdOf(options.clusterToken),
  port: (members) => peerPortOf(options, clock, members),
})

/** Returns the configured member list. A sole entry counts only if the user wrote it, because that is also the default. */
export function listOf(options: MemberOptions & { readonly hasMemberList?: boolean }): Place['list'] {
  const { members, peerAddresses, advertisePeer, hasMemberList = members.length > 1 } = options
  const addresses = [advertisePeer ?? [], ...members.map(({ id, address }) => [address, ...(peerAddresses?.get(id) ?? [])])].flat()
  return hasMemberList ? { members, addresses } : undefined
}

/** Returns the network options of the peer transport. `metrics` is absent while the transport runs without a replica. */
export function peerNetwork(options: MemberSettings, metrics?: PeerMetrics) {
  const log = transportLog(options.logger)
  return {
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

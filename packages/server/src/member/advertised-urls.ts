/**
 * The full URL lists for etcd's MemberList. The Raft configuration holds one address per member and no scheme, so members exchange their
 * lists whenever they connect.
 */
import type { Listener } from '@balsa/host/internal'
import { BalsaError, type MemberId, type Replica } from '@balsa/raft'
import type { MemberUrls } from '../api/etcd/cluster-service.js'
import type { MemberOptions } from './member-options.js'

const METHOD = 'balsad.urls'
const ATTEMPTS = 20
const RETRY_MS = 500
const isTexts = (value: unknown): value is string[] => Array.isArray(value) && value.every((item) => typeof item === 'string')

/** Changes http URLs to https if all listeners use TLS. This is needed when a program parses plain flags and adds certificates later. */
const withScheme = (hasTls: boolean, listeners: readonly Listener[], urls: readonly string[] = []): readonly string[] =>
  hasTls && listeners.every(({ plain }) => plain !== true) ? urls.map((url) => url.replace(/^http:/, 'https:')) : urls

/** Exchanges URL lists with peers, and returns a lookup by member ID. The lookup omits peers that have not connected yet. */
export function exchangeUrls(
  replica: Pick<Replica, 'id' | 'on' | 'callPeer' | 'handlePeerCalls'>,
  connected: ReadonlySet<MemberId>,
  options: MemberOptions,
): (id: number) => MemberUrls | undefined {
  const { peerTls, clientTls, listenPeer, listenClient, morePeerListeners = [], moreClientListeners = [] } = options
  const own = {
    peer: withScheme(Boolean(peerTls), [listenPeer, ...morePeerListeners], options.advertisePeerUrls),
    client: withScheme(Boolean(clientTls), [listenClient, ...moreClientListeners], options.advertiseClientUrls),
  }
  const known = new Map<number, MemberUrls>([[replica.id, own]])
  const encoded = Buffer.from(JSON.stringify(own))
  const learn = (id: MemberId, bytes: Uint8Array): void => {
    const { peer, client } = JSON.parse(Buffer.from(bytes).toString()) as Record<string, unknown>
    if (isTexts(peer) && isTexts(client)) known.set(id, { peer, client })
  }
  // Retry the call, because a peer counts as up once one direction is connected, so the first calls may be lost.
  const exchange = (id: MemberId, attemptsLeft = ATTEMPTS): void => {
    replica
      .callPeer(id, METHOD, encoded, { timeoutMs: RETRY_MS })
      .then((bytes) => learn(id, bytes))
      .catch((error: unknown) => {
        const isStopped = error instanceof BalsaError && error.code === 'STOPPED'
        if (!isStopped && attemptsLeft > 1 && connected.has(id)) setTimeout(exchange, RETRY_MS, id, attemptsLeft - 1).unref()
      })
  }
  replica.handlePeerCalls(METHOD, (bytes, from) => {
    learn(from, bytes)
    return encoded
  })
  replica.on('peer', ({ id, up }) => up && exchange(id))
  for (const id of connected) exchange(id)
  return (id) => known.get(id)
}

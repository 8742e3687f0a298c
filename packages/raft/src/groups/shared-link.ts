/**
 * Carries all groups of a host on the transport of its member in the list of groups. That transport authenticates the hosts, and refuses
 * one that was removed, has lost its disk or runs on a copy. So those checks cover every group.
 */
import { invariant } from '@balsa/util/internal'
import type { Identity, MemberId } from '../base/types.js'
import type { MemberNetwork, PeerTransport } from '../member/options.js'
import type { Clock } from '../ports/clock.js'
import type { Lane, Transport, TransportHandlers } from '../ports/transport.js'
import { tryDecode } from '../repair/messages.js'
import { assumedVersion } from '../replica/peers/peer-versions.js'
import { PEER_PROTOCOL } from '../wire/handshake.js'
import { FairLane } from './fair-lane.js'
import { GroupTransport, type HostLink } from './group-transport.js'
import {
  decodeLinkMessage,
  encodeMark,
  encodeParcels,
  isLinkMessage,
  LinkMessage,
  type Parcel,
  parcelBytes,
  ParcelKind,
} from './link-messages.js'

/** Gathered control messages leave at once when they reach this size. */
const MAX_GATHERED_BYTES = 256 * 1024

interface CallReceiver {
  receive(host: MemberId, parcel: Parcel): void
  onHostLost(host: MemberId): void
}

export class SharedLink implements HostLink {
  /** Gets the requests and responses of the groups' calls. Until it is set they are dropped, and their callers ask again. */
  calls: CallReceiver | null = null
  readonly #clock: Clock
  readonly #members = new Map<MemberId, GroupTransport>()
  /** The control messages of this turn, by host. */
  readonly #gathered = new Map<MemberId, { readonly parcels: Parcel[]; bytes: number }>()
  readonly #lanes = new Map<MemberId, Partial<Record<Lane, FairLane>>>()
  /** The hosts that have sent something since they last went down. */
  readonly #heard = new Set<MemberId>()
  #hosts = new Map<string, MemberId>()
  #own: Identity | null = null
  #ownVersion = PEER_PROTOCOL.max
  /** Null while the list of groups reopens for a repair. */
  #transport: Transport | null = null
  #isSendDue = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The identity of this host's member of the list of groups. */
  get identity(): Identity {
    invariant(this.#own !== null, "the list's member has opened")
    return this.#own
  }

  get isOpen(): boolean {
    return this.#transport !== null
  }

  /** Returns the network for the member of the list of groups. Each transport that it creates also carries the groups. */
  share(network: MemberNetwork): MemberNetwork {
    return { ...network, createTransport: (parts) => this.#share(network.createTransport(parts), parts.identity) }
  }

  /** The network for the members of groups. They are never probed: the list of groups says who they are. */
  readonly network: MemberNetwork = {
    createTransport: ({ identity }) => new GroupTransport(this, identity.memberId),
    aloneAfterMs: () => 0,
    probe: () => Promise.resolve({ type: 'unreachable', reason: 'a member of a group has no port' }),
  }

  #share(inner: PeerTransport, own: Identity): PeerTransport {
    this.#own = own
    return {
      start: async (handlers) => {
        this.#transport = inner
        await inner.start(this.#handlers(handlers))
        this.#greet()
      },
      setPeers: (members, removed = []) => {
        // A host's replacement is listed after it.
        this.#hosts = new Map(members.map(({ name, id }) => [name, id]))
        inner.setPeers(members, removed)
        for (const host of removed) this.#lose(host)
        this.#greet()
      },
      setVersions: (range) => {
        this.#ownVersion = range.max
        inner.setVersions?.(range)
      },
      send: (to, lane, message, version, isResponse) => inner.send(to, lane, message, version, isResponse),
      peerVersion: (peer) => assumedVersion(inner, peer),
      hasMoved: (peer) => inner.hasMoved?.(peer) ?? false,
      flush: () => inner.flush?.(),
      close: () => {
        if (this.#transport === inner) this.#unplug()
        return inner.close()
      },
    }
  }

  #handlers(list: TransportHandlers): TransportHandlers {
    return {
      ...list,
      onMessage: (host, bytes) => (isLinkMessage(bytes) ? this.#receive(host, bytes) : list.onMessage(host, bytes)),
      onPeerState: (host, up) => {
        if (up) this.#greet()
        else this.#lose(host)
        list.onPeerState?.(host, up)
      },
    }
  }

  #unplug(): void {
    this.flush()
    this.#transport = null
    for (const host of [...this.#heard, ...this.#lanes.keys()]) this.#lose(host)
  }

  #greet(): void {
    for (const member of this.#members.values()) member.greet()
  }

  #lose(host: MemberId): void {
    for (const lane of Object.values(this.#lanes.get(host) ?? {})) lane.close()
    this.#lanes.delete(host)
    this.calls?.onHostLost(host)
    if (this.#heard.delete(host)) for (const member of this.#members.values()) member.onHostLost(host)
  }

  #receive(host: MemberId, bytes: Uint8Array): void {
    const message = tryDecode(decodeLinkMessage, bytes)
    if (message === null || this.#transport === null) return
    this.#heard.add(host)
    if (message.type === 'parcels') for (const parcel of message.parcels) this.#deliver(host, parcel)
    else if (message.type === 'mark') this.#transmit(host, 'control', encodeMark(LinkMessage.echo, message.lane, message.position))
    else this.#lanes.get(host)?.[message.lane]?.onEcho(message.position)
  }

  #deliver(host: MemberId, parcel: Parcel): void {
    if (parcel.kind === ParcelKind.requests || parcel.kind === ParcelKind.responses) this.calls?.receive(host, parcel)
    // A parcel for an unknown member is dropped. That member is not open yet, or its group was deleted.
    else this.#members.get(parcel.to)?.receive(host, parcel)
  }

  /** A host calls its own members, and a member that is replaced on its own host talks to its successor there. */
  #transmit(host: MemberId, lane: Lane, bytes: Uint8Array): void {
    if (host === this.#own?.memberId) this.#clock.defer(() => this.#receive(host, bytes))
    else this.#transport?.send(host, lane, bytes)
  }

  hostNamed(name: string): MemberId | undefined {
    return this.#hosts.get(name)
  }

  versionOf(host: MemberId): number | null {
    if (this.#transport === null) return null
    return host === this.#own?.memberId ? this.#ownVersion : assumedVersion(this.#transport, host)
  }

  send(host: MemberId, lane: Lane, parcel: Parcel): void {
    if (this.#transport === null) return
    if (lane !== 'control') return this.#laneTo(host, lane).send(parcel)
    const gathered = this.#gathered.getOrInsertComputed(host, () => ({ parcels: [], bytes: 0 }))
    gathered.parcels.push(parcel)
    gathered.bytes += parcelBytes(parcel)
    if (gathered.bytes >= MAX_GATHERED_BYTES) return this.#sendGathered()
    if (this.#isSendDue) return
    this.#isSendDue = true
    // This runs after the work that other groups have already scheduled, such as the other heartbeats of a tick.
    this.#clock.defer(() => {
      this.#isSendDue = false
      this.flush()
    })
  }

  #laneTo(host: MemberId, lane: Lane): FairLane {
    const lanes = this.#lanes.getOrInsertComputed(host, () => ({}))
    lanes[lane] ??= new FairLane({
      clock: this.#clock,
      send: (message) => this.#transmit(host, lane, message),
      mark: (position) => this.#transmit(host, lane, encodeMark(LinkMessage.mark, lane, position)),
    })
    return lanes[lane]
  }

  #sendGathered(): void {
    for (const [host, { parcels }] of this.#gathered) this.#transmit(host, 'control', encodeParcels(parcels))
    this.#gathered.clear()
  }

  flush(): void {
    if (this.#gathered.size > 0) this.#sendGathered()
    this.#transport?.flush?.()
  }

  attach(transport: GroupTransport): void {
    this.#members.set(transport.id, transport)
  }

  detach({ id }: GroupTransport): void {
    this.#members.delete(id)
    for (const lanes of this.#lanes.values()) for (const lane of Object.values(lanes)) lane.drop(id)
  }
}

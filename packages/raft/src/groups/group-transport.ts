/** The transport of one member of a group, on its host's link. A member's address is the name of its host. */
import { BalsaError } from '@balsa/util/internal'
import type { Member, MemberId } from '../base/types.js'
import type { Lane, Transport, TransportHandlers, VersionRange } from '../ports/transport.js'
import { type Parcel, ParcelKind } from './link-messages.js'

/** A host is identified by its id in the list of groups, which changes when it loses its disk. */
export interface HostLink {
  hostNamed(name: string): MemberId | undefined
  /** Null without a connection. */
  versionOf(host: MemberId): number | null
  send(host: MemberId, lane: Lane, parcel: Parcel): void
  flush(): void
  attach(transport: GroupTransport): void
  detach(transport: GroupTransport): void
}

const NOTHING = new Uint8Array(0)

export class GroupTransport implements Transport {
  readonly id: MemberId
  readonly #link: HostLink
  /** The host name of each configured peer. */
  #peers = new Map<MemberId, string>()
  #removed: readonly MemberId[] = []
  /** The host of each peer that is known to be open. It includes callers that this member's log does not list yet. */
  readonly #present = new Map<MemberId, MemberId>()
  #minVersion = 1
  #handlers: TransportHandlers | null = null
  #isClosed = false

  constructor(link: HostLink, id: MemberId) {
    this.#link = link
    this.id = id
  }

  async start(handlers: TransportHandlers): Promise<void> {
    if (this.#isClosed) throw new BalsaError('STOPPED', 'this transport was closed')
    this.#handlers = handlers
    this.#link.attach(this)
    this.greet()
  }

  setPeers(members: readonly Member[], removed: readonly MemberId[] = []): void {
    this.#peers = new Map(members.filter(({ id }) => id !== this.id).map(({ id, address }) => [id, address]))
    this.#removed = removed
    for (const id of removed) this.#lose(id)
    this.greet()
  }

  setVersions({ min }: VersionRange): void {
    this.#minVersion = min
  }

  peerVersion(peer: MemberId): number | null {
    const host = this.#present.get(peer)
    return host === undefined ? null : this.#link.versionOf(host)
  }

  send(to: MemberId, lane: Lane, message: Uint8Array, version = 1): void {
    const host = this.#hostOf(to)
    if (host === undefined || (version > 1 && version > (this.#link.versionOf(host) ?? 0))) return
    this.#link.send(host, lane, { to, from: this.id, kind: ParcelKind.message, message })
  }

  flush(): void {
    this.#link.flush()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    if (this.#handlers === null) return
    for (const peer of this.#present.keys()) this.#signal(peer, ParcelKind.goodbye)
    this.#handlers = null
    this.#link.detach(this)
  }

  /** Tells the peers that are not known to be open that this member is. */
  greet(): void {
    for (const peer of this.#peers.keys()) if (!this.#present.has(peer)) this.#signal(peer, ParcelKind.hello)
  }

  onHostLost(lost: MemberId): void {
    for (const [peer, host] of this.#present) if (host === lost) this.#lose(peer)
  }

  receive(host: MemberId, { from, kind, message }: Parcel): void {
    if (kind === ParcelKind.goodbye) return this.#lose(from)
    if (this.#minVersion > 1 && (this.#link.versionOf(host) ?? 0) < this.#minVersion) return
    if (!this.#present.has(from)) {
      // A removed member needs no refusal: the list of groups tells its host.
      if (this.#removed.includes(from)) return
      this.#present.set(from, host)
      this.#handlers?.onPeerState?.(from, true)
    }
    if (kind === ParcelKind.hello) this.#signal(from, ParcelKind.welcome)
    if (kind === ParcelKind.message) this.#handlers?.onMessage(from, message)
  }

  #hostOf(peer: MemberId): MemberId | undefined {
    if (this.#handlers === null) return undefined
    const name = this.#peers.get(peer)
    return this.#present.get(peer) ?? (name === undefined ? undefined : this.#link.hostNamed(name))
  }

  #signal(to: MemberId, kind: number): void {
    const host = this.#hostOf(to)
    if (host !== undefined) this.#link.send(host, 'control', { to, from: this.id, kind, message: NOTHING })
  }

  #lose(peer: MemberId): void {
    if (this.#present.delete(peer)) this.#handlers?.onPeerState?.(peer, false)
  }
}

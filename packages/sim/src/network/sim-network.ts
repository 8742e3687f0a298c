import type { VersionRange, Lane, Member, MemberId, MessageType, SeededRandom, Transport, TransportHandlers } from '@balsa/raft'
import { commonVersion, isReplicaMessage, LANES, MESSAGE_TYPES, PEER_PROTOCOL, replicaMessageType } from '@balsa/raft/internal'
import type { Coverage } from '../world/coverage.js'
import type { Admission, PeerRejection } from './admission.js'
import type { Dialing } from './dialing.js'
import { cancel, type EventOwner, type Scheduler } from '../world/scheduler.js'

/** The conditions of the peer network. A change affects only messages sent afterwards. */
export interface NetworkConditions {
  /** Each message takes `delayMs`, plus an exponential delay with mean `tailMs`. */
  delayMs: number
  tailMs: number
  lossRate: number
  duplicateRate: number
  /** A duplicate arrives up to this much later, possibly after elections or restarts. */
  lateCopyMs: number
  /** Share of messages that are held for up to `lateCopyMs`. */
  holdRate: number
  /** If true, each lane delivers in order, like a TCP connection. */
  ordered: boolean
  /** If true, members see a closed connection when a peer's process ends. Message loss then also causes occasional false reports. */
  closeHints: boolean
}

export const CALM_NETWORK: NetworkConditions = {
  delayMs: 1,
  tailMs: 0.5,
  lossRate: 0,
  duplicateRate: 0,
  lateCopyMs: 0,
  holdRate: 0,
  ordered: true,
  closeHints: true,
}

/** One direction between two members. */
export interface Link {
  readonly from: number
  readonly to: number
  /** The cluster id of the process that last sent on this link. */
  clusterId?: number | undefined
  /** The faults that currently cut this link. It is open when the set is empty. */
  readonly cuts: Set<string>
  /** Added to the delay of every message. */
  extraDelayMs: number
  /** Messages are held until this time. */
  cloggedUntilMs: number
  /** The bandwidth. Infinity means unlimited. */
  bytesPerSecond: number
  freeAtMs: number
  queued: number
  lost: number
  /** Limits the bandwidth of the append lane alone, without loss, as TCP does. `sizes` records its messages, but no peer calls. */
  appendLane?: { readonly bytesPerSecond: number; freeAtMs: number; readonly sizes: number[] } | undefined
  /** A larger message hangs its lane, as with a wrong MTU, until the transport replaces the connection. */
  mtuBytes: number
  /** Whether the append lane delivers nothing, while the other lanes work. */
  isStarved: boolean
  /** Until when each lane hangs. */
  readonly hungUntilMs: Float64Array
  /** The latest arrival time on each lane. A typed array, because the values change with every message. */
  readonly lastArrivalMs: Float64Array
}

export interface MessageFilter {
  /** The sender, or 0 for any. */
  readonly from: number
  readonly to: number
  readonly type: MessageType
  readonly rate: number
  /** If set, matching messages are delayed by this much instead of dropped. */
  readonly lateMs?: number
}

const MAX_QUEUED_ON_SLOW_LINK = 16
/** After this time without a response, the TCP transport replaces a connection and drops its queue. */
const HUNG_CONNECTION_MS = 5000

/** A message in flight. */
interface Packet {
  readonly link: Link
  readonly message: Uint8Array
  /** The sender's disk incarnation when it sent the message. */
  readonly incarnation: number
}

/** The peer network, with independent state for each pair of members, direction and lane. */
export class SimNetwork {
  conditions: NetworkConditions = { ...CALM_NETWORK }
  filters: MessageFilter[] = []
  delivered = 0
  /** The latest arrival time of any message sent so far. */
  latestArrivalMs = 0
  readonly #scheduler: Scheduler
  readonly #random: SeededRandom
  readonly #coverage: Coverage
  readonly #links = new Map<number, Link>()
  readonly #transports = new Map<number, SimTransport>()
  /** Whether peers refuse a removed member and tell it so. If false, only the Raft protocol protects them from it. */
  tellsRemoved = true
  /** If null, every member can dial every other, whatever its address. */
  dialing: Dialing | null = null

  /** Called for each message that is sent, before any fault applies. */
  onSend: ((from: number, to: number, message: Uint8Array) => void) | null = null
  /** Called for each message that goes in flight. Calling `drop` before `arrivalMs` loses the message. */
  onTransit: ((link: Link, message: Uint8Array, arrivalMs: number, drop: () => void) => void) | null = null

  constructor(scheduler: Scheduler, random: SeededRandom, coverage: Coverage) {
    this.#scheduler = scheduler
    this.#random = random
    this.#coverage = coverage
  }

  link(from: number, to: number): Link {
    const key = from * 1024 + to
    let link = this.#links.get(key)
    if (link === undefined) {
      const lastArrivalMs = new Float64Array(LANES.length)
      link = {
        from,
        to,
        cuts: new Set(),
        extraDelayMs: 0,
        cloggedUntilMs: 0,
        bytesPerSecond: Infinity,
        freeAtMs: 0,
        queued: 0,
        lost: 0,
        mtuBytes: Infinity,
        isStarved: false,
        hungUntilMs: new Float64Array(LANES.length),
        lastArrivalMs,
      }
      this.#links.set(key, link)
    }
    return link
  }

  links(): Iterable<Link> {
    return this.#links.values()
  }

  /** Ends every fault of the network, but for the cut links of the members in `except`. */
  heal(except: readonly number[] = []): void {
    this.filters = []
    for (const link of this.#links.values()) {
      if (!except.includes(link.from) && !except.includes(link.to)) link.cuts.clear()
      link.cloggedUntilMs = 0
      link.bytesPerSecond = Infinity
      link.freeAtMs = 0
      link.appendLane = undefined
      link.mtuBytes = Infinity
      link.isStarved = false
    }
  }

  /** Creates a member's transport. Without `admission`, it skips the disk and cluster checks. */
  transport(id: number, owner: EventOwner, admission: Admission | null = null): Transport {
    return new SimTransport(this, id, owner, admission)
  }

  markUnsettled(): void {
    this.#scheduler.unsettled = true
  }

  attach(transport: SimTransport): void {
    this.#transports.set(transport.id, transport)
  }

  transportOf(id: number): SimTransport | undefined {
    return this.#transports.get(id)
  }

  detach(id: number, owner: EventOwner): void {
    if (this.#transports.get(id)?.owner !== owner) return
    this.#transports.delete(id)
    if (this.conditions.closeHints) for (const other of this.#transports.keys()) this.#hint(id, other)
  }

  /** Tells `to` that its connections with `from` have closed. */
  #hint(from: number, to: number): void {
    const transport = this.#transports.get(to)
    if (transport === undefined) return
    const arrive = (): void => {
      if (this.#transports.get(to) !== transport || !transport.owner.alive || this.link(from, to).cuts.size > 0) return
      if (transport.owner.paused) this.#scheduler.hold(transport.owner, arrive)
      else transport.handlers?.onPeerState?.(from as MemberId, false)
    }
    // The close arrives after all messages already sent on the link.
    this.#scheduler.at(Math.max(this.#scheduler.nowMs + this.conditions.delayMs, ...this.link(from, to).lastArrivalMs), null, arrive)
  }

  send(from: number, to: number, lane: Lane, message: Uint8Array, incarnation: number): void {
    this.onSend?.(from, to, message)
    const link = this.link(from, to)
    const random = this.#random
    const { lossRate, duplicateRate, lateCopyMs, holdRate } = this.conditions
    if (link.cuts.size > 0) return this.#coverage.hit('network cut')
    if (this.#hangs(link, lane, message)) return this.#coverage.hit('network hung connection')
    const filter = this.filters.length === 0 ? null : this.#filterOf(link, message)
    if (filter !== null) {
      this.#coverage.hit('network filter')
      if (filter.lateMs !== undefined)
        this.#deliverAt(link, message, this.#scheduler.nowMs + this.#delayMs(link) + filter.lateMs, incarnation)
      return
    }
    if (lossRate > 0 && random.bool(lossRate)) {
      this.#coverage.hit('network loss')
      // Every tenth loss also breaks the connection, although the peer is alive.
      if (this.conditions.closeHints && link.lost++ % 10 === 9) this.#hint(from, to)
      return
    }
    if (duplicateRate > 0 && random.bool(duplicateRate)) {
      this.#coverage.hit('network duplicate')
      const lateMs = random.next() * random.next() * lateCopyMs
      this.#deliverAt(link, message.slice(), this.#scheduler.nowMs + this.#delayMs(link) + lateMs, incarnation)
    }
    if (holdRate > 0 && random.bool(holdRate)) {
      this.#coverage.hit('network hold')
      this.#deliverAt(link, message, this.#scheduler.nowMs + random.next() * lateCopyMs, incarnation)
      return
    }
    this.#transmit(link, lane, message, incarnation)
  }

  #hangs(link: Link, lane: Lane, { length }: Uint8Array): boolean {
    if (link.isStarved && lane === 'append') return true
    if (link.mtuBytes === Infinity) return false
    const { nowMs } = this.#scheduler
    const at = LANES.indexOf(lane)
    if (nowMs < (link.hungUntilMs[at] ?? 0)) return true
    if (length > link.mtuBytes) link.hungUntilMs[at] = nowMs + HUNG_CONNECTION_MS
    return length > link.mtuBytes
  }

  #transmit(link: Link, lane: Lane, message: Uint8Array, incarnation: number): void {
    const { nowMs } = this.#scheduler
    let arrivalMs = nowMs + this.#delayMs(link)
    if (link.bytesPerSecond !== Infinity) {
      if (link.queued >= MAX_QUEUED_ON_SLOW_LINK) return this.#coverage.hit('network slow link overflow')
      link.freeAtMs = Math.max(link.freeAtMs, nowMs) + (message.length / link.bytesPerSecond) * 1000
      arrivalMs += link.freeAtMs - nowMs
      link.queued++
      this.#scheduler.at(link.freeAtMs, null, () => link.queued--)
    }
    const { appendLane } = link
    if (appendLane !== undefined && lane === 'append') {
      if (replicaMessageType(message) !== 'call') appendLane.sizes.push(message.length)
      appendLane.freeAtMs = Math.max(appendLane.freeAtMs, nowMs) + (message.length / appendLane.bytesPerSecond) * 1000
      arrivalMs += appendLane.freeAtMs - nowMs
    }
    const newest = link.lastArrivalMs
    const at = LANES.indexOf(lane)
    const newestMs = newest[at] ?? 0
    if (arrivalMs >= newestMs) newest[at] = arrivalMs
    else if (this.conditions.ordered) arrivalMs = newestMs
    else this.#coverage.hit('network reorder')
    this.#deliverAt(link, message, arrivalMs, incarnation)
  }

  #delayMs(link: Link): number {
    const { delayMs, tailMs } = this.conditions
    const tail = tailMs === 0 ? 0 : -Math.log(1 - this.#random.next()) * tailMs
    const clogMs = Math.max(0, link.cloggedUntilMs - this.#scheduler.nowMs)
    return delayMs + tail + clogMs + link.extraDelayMs
  }

  #filterOf(link: Link, message: Uint8Array): MessageFilter | null {
    for (const filter of this.filters) {
      const { from, to, type, rate } = filter
      const matches = (from === 0 || from === link.from) && (to === 0 || to === link.to) && MESSAGE_TYPES[message[0] ?? 0] === type
      if (matches && this.#random.bool(rate)) return filter
    }
    return null
  }

  #deliverAt(link: Link, message: Uint8Array, timeMs: number, incarnation: number): void {
    if (timeMs > this.latestArrivalMs) this.latestArrivalMs = timeMs
    const arrival = this.#scheduler.give(timeMs, null, this.#arrive, { link, message, incarnation })
    this.onTransit?.(link, message, timeMs, cancel.bind(null, arrival))
  }

  /** Delivers the messages that waited for a handshake. `take` runs in the same event, so that no later message overtakes them. */
  redeliver(take: () => readonly Packet[]): void {
    this.#scheduler.after(0, null, () => take().forEach(this.#arrive))
  }

  readonly #arrive = (packet: Packet): void => {
    const { link, message } = packet
    const transport = this.#transports.get(link.to)
    if (transport === undefined || !transport.owner.alive || link.cuts.size > 0) return
    if (transport.owner.paused) {
      this.#scheduler.hold(transport.owner, () => this.#arrive(packet))
      return
    }
    // Drop newer message types if the receiver was rolled back to version 1. Its restart would have closed a real connection.
    if (transport.versions.max === 1 && (message[0] ?? 0) >= MESSAGE_TYPES.length) return
    const { clusterId = link.clusterId } = transport.admission ?? {}
    if (link.clusterId !== undefined && link.clusterId !== clusterId) return transport.admission?.foreign?.(link.from, link.clusterId)
    if (!this.#admitEachOther(transport, packet)) return
    this.delivered++
    if (isReplicaMessage(message)) this.markUnsettled()
    transport.handlers?.onMessage(link.from as MemberId, message)
  }

  /** Whether the receiver admits the packet's sender, and the sender the receiver. A real handshake checks in both directions. */
  #admitEachOther(receiver: SimTransport, packet: Packet): boolean {
    const { link, incarnation } = packet
    if (!receiver.admits(link.from, incarnation, packet)) return false
    const sender = this.#transports.get(link.from)
    if (sender === undefined || sender.admission?.incarnation !== incarnation) return true
    return sender.admits(link.to, receiver.admission?.incarnation ?? 0, packet)
  }
}

/** The Transport port of one incarnation. */
class SimTransport implements Transport {
  readonly id: number
  readonly owner: EventOwner
  readonly admission: Admission | null
  handlers: TransportHandlers | null = null
  versions: VersionRange = PEER_PROTOCOL
  readonly #network: SimNetwork
  #peers: readonly number[] = []
  /** Peers that have connected. They get responses even if this member's configuration lacks them, unless they were removed. */
  readonly #callers = new Set<number>()
  #removed: ReadonlySet<number> = new Set()
  /** The disk incarnation with which each peer was accepted. */
  #admitted: number[] = []
  /** By peer: the messages, in either direction, that wait until this member has recorded the peer on its disk. */
  readonly #handshakes = new Map<number, Packet[]>()

  constructor(network: SimNetwork, id: number, owner: EventOwner, admission: Admission | null) {
    this.#network = network
    this.id = id
    this.owner = owner
    this.admission = admission
  }

  start(handlers: TransportHandlers): Promise<void> {
    this.handlers = handlers
    if (this.owner.alive) this.#network.attach(this)
    return Promise.resolve()
  }

  setPeers(members: readonly Member[], removed: readonly MemberId[] = []): void {
    if (removed.length !== this.#removed.size) this.#admitted = []
    this.#removed = new Set(removed)
    this.#peers = members.map(({ id }) => id as number).filter((id) => id !== this.id)
  }

  setVersions(range: VersionRange): void {
    this.versions = range
  }

  /** Returns the peer's highest version, or null if it is down or incompatible. A partitioned peer still counts as connected. */
  peerVersion(peer: MemberId): number | null {
    const theirs = this.#network.transportOf(peer)?.versions
    return theirs === undefined || commonVersion(this.versions, theirs) === null ? null : theirs.max
  }

  send(to: MemberId, lane: Lane, message: Uint8Array, version = 1): void {
    if ((commonVersion(this.versions, this.#network.transportOf(to)?.versions ?? this.versions) ?? 0) < version) return
    const known = this.#peers.includes(to) || (this.#callers.has(to) && !this.#removed.has(to))
    if (!this.owner.alive || !known || this.#network.dialing?.connects(this.id, to) === false) return
    this.#network.link(this.id, to).clusterId = this.admission?.clusterId
    this.#network.send(this.id, to, lane, message, this.admission?.incarnation ?? 0)
  }

  /**
   * Decides for each message, as the handshake would, whether the peer still has the disk that it first connected with. A new peer must be
   * recorded on disk first, and its messages are queued meanwhile, as in the TCP transport.
   */
  admits(from: number, incarnation: number, packet: Packet): boolean {
    if (this.#admitted[from] === incarnation) return true
    const queue = this.#handshakes.get(from)
    if (queue !== undefined) {
      queue.push(packet)
      return false
    }
    const { admission } = this
    if (this.#network.tellsRemoved && this.#removed.has(from)) return this.#refuse(from, incarnation, 'REMOVED')
    const known = admission === null ? incarnation : admission.peerIncarnations.meet(from as MemberId, incarnation)
    if (typeof known !== 'number') {
      this.#awaitHandshake(from, known, [packet])
      // The disk write may start only after some microtasks, so the scheduler must drain them.
      this.#network.markUnsettled()
      return false
    }
    if (known !== incarnation) return this.#refuse(from, incarnation, 'DISK_REPLACED')
    this.#admitted[from] = incarnation
    admission?.accepted(from, incarnation)
    this.#callers.add(from)
    return true
  }

  /** Queues a peer's messages until the peer is recorded on disk, then delivers them. If recording fails, they are dropped. */
  #awaitHandshake(peer: number, recorded: Promise<number>, queue: Packet[]): void {
    this.#handshakes.set(peer, queue)
    const end = (): Packet[] => {
      this.#handshakes.delete(peer)
      return queue
    }
    recorded.then(() => this.#network.redeliver(end), end)
  }

  /** Whether this member has durably recorded the peer with this disk incarnation. */
  hasMet(from: number, incarnation: number): boolean {
    return this.#admitted[from] === incarnation
  }

  /** Refuses the peer, and tells it why if the link to it is open. */
  #refuse(from: number, incarnation: number, why: PeerRejection): false {
    const other = this.#network.transportOf(from)
    const reachable = this.#network.link(this.id, from).cuts.size === 0
    if (reachable && other?.admission?.incarnation === incarnation) other.admission.refused(why)
    return false
  }

  close(): Promise<void> {
    this.#network.detach(this.id, this.owner)
    return Promise.resolve()
  }
}

/** The peer network of a member on Node.js. */
import { type BalsaError, formatId, type Lane, type Member, type MemberId, type TransportHandlers } from '@balsa/raft'
import {
  entryOf,
  Expulsions,
  type FormerAddresses,
  type FormerAddressPorts,
  formerAddresses,
  type MemberNames,
  type MemberNetwork,
  type MemberPorts,
  type TransportParts,
} from '@balsa/raft/internal'
import { sameAddress } from '../net/same-address.js'
import { randomId, TcpTransport, type TcpTransportOptions } from '../net/tcp-transport.js'
import { aloneAfterMs, isReachable } from './own-directory.js'
import { emptyJson, type PeerAccess, PROBE_TIMEOUT_MS, probePeer, probesOn, viewJson } from './peer-probes.js'
import type { Place } from './place.js'

interface NetworkPlan extends Pick<MemberPorts, 'directory' | 'fileSystem' | 'clock' | 'random' | 'crc32' | 'logger'> {
  readonly access: PeerAccess
  readonly place: Place
  readonly names: MemberNames
  /** The address at which peers dial this member. */
  readonly address: string
  /** False if the options do not say where this member is, so that `address` is only a default. */
  readonly isAddressKnown: boolean
  /** Returns the entry point's own settings for the next transport. */
  settings(): Pick<TcpTransportOptions, 'addressHints' | 'clientAddress' | 'limits' | 'onClient' | 'onEvent' | 'onRoundTrip'>
  onTransport?(transport: MemberTransport): void
}

export function networkOf(plan: NetworkPlan): MemberNetwork {
  const { getMembers } = probesOn(plan.access)
  return {
    aloneAfterMs: (storage, peers) => aloneAfterMs(storage, peers, plan.place.keepsOptions === true || isReachable(plan.address)),
    probe: (address) => probePeer(getMembers(address, PROBE_TIMEOUT_MS)),
    createTransport(parts) {
      const transport = new MemberTransport(plan, parts)
      plan.onTransport?.(transport)
      return transport
    },
  }
}

function formerAddressPorts(plan: NetworkPlan, identity: TransportParts['identity']): FormerAddressPorts {
  const { name, list, discovery, joinedAddresses } = plan.place
  const given = [plan.address, discovery?.addresses ?? [], list?.addresses ?? [], joinedAddresses ?? []].flat()
  const listed = list?.members.filter((member) => member.name !== name) ?? []
  return { ...plan, identity, given: plan.isAddressKnown ? given : null, listed, sameAddress, discovery }
}

/** Logs at error level, which an application without a logger gets as a process warning. */
function logDuplicate({ logger }: NetworkPlan, peer: MemberId, remotes: readonly string[]): void {
  const hint = "One of them runs on a copy of the member's directory. Stop the one that does not listen at the member's address."
  logger.error({ peer: formatId(peer), hint }, `two processes connect as the same member, from ${remotes.join(' and from ')}`)
}

function logUnverified({ logger }: NetworkPlan, peer: MemberId, members: readonly Member[]): void {
  const address = members.find(({ id }) => id === peer)?.address
  if (address === undefined) return
  const hint =
    "Check DNS and firewalls. If that process runs on a copy of the member's directory, stop it: writes that it acknowledges can be lost."
  logger.error({ peer: formatId(peer), hint }, `a process is connected as the member at ${address}, but does not respond there`)
}

/** The places whose wait for all members is over. A repair gives a member a new transport, which must not wait again. */
const waitedAt = new WeakSet<Place>()

/** Dials no former address, and stays silent while a new cluster waits for all its members. */
export class MemberTransport extends TcpTransport {
  readonly #plan: NetworkPlan
  readonly #identity: TransportParts['identity']
  readonly #hints: Map<MemberId, string | readonly string[]>
  #former: FormerAddresses | undefined
  /** The arguments of the latest `setPeers`. Nothing is dialed until `start` has read the former addresses. */
  #logged: Parameters<TcpTransport['setPeers']> = [[]]
  /** The members that the configuration still lists at a former address. */
  #outdated: readonly Member[] = []
  #state: 'waiting' | 'open' | 'closed'

  constructor(plan: NetworkPlan, { peers, view, ...parts }: TransportParts) {
    const { access, place } = plan
    const { tokenId } = access
    const processId = randomId(plan.random)
    // A waiting member counts as undecided, or a node that brings data would take the waiting majority for a second cluster.
    const port = access.port(() =>
      this.#state === 'waiting' ? emptyJson(place.clusterId, false) : { ...viewJson(view(), this.#former?.entries), tokenId, processId },
    )
    const [listen, ...more] = access.listeners
    const settings = plan.settings()
    const addressHints = new Map(settings.addressHints)
    super({
      ...plan,
      ...settings,
      ...parts,
      addressHints,
      tokenId,
      processId,
      probe: (address) => probePeer(port.getMembers(address, PROBE_TIMEOUT_MS)),
      onDuplicate: (peer, remotes) => logDuplicate(plan, peer, remotes),
      onUnverified: (peer) => logUnverified(plan, peer, this.#logged[0]),
      memory: peers,
      expulsions: new Expulsions(peers, view),
      listen,
      sockets: port.socketsFor(listen),
      alsoListen: more.map((at) => ({ at, sockets: port.socketsFor(at) })),
      peerAddress: () => plan.address,
      mayDial: (id, address) => this.#former?.entries.has(entryOf({ id, address })) !== true,
      sharesPlaceWith: (id) => this.#sharesPlaceWith(id),
    })
    this.#plan = plan
    this.#hints = addressHints
    this.#identity = parts.identity
    this.#state =
      place.awaitMembers !== undefined && !waitedAt.has(place) && parts.identity.clusterId === place.clusterId ? 'waiting' : 'open'
  }

  override async start(handlers: TransportHandlers): Promise<void> {
    this.#former = await formerAddresses(formerAddressPorts(this.#plan, this.#identity), this.#logged[0])
    if (this.#former.obstacle !== null) this.#plan.place.onObstacle?.(this.#former.obstacle)
    if (this.#state !== 'closed') await this.#former.save()
    this.setPeers(...this.#logged)
    if (this.#state !== 'waiting') return super.start(handlers)
    // A peer that sends a message has data, or has heard from all members. That ends the wait even if this member's probes cannot pass.
    const onMessage: TransportHandlers['onMessage'] = (from, message) => {
      this.#endWait()
      handlers.onMessage(from, message)
    }
    await super.start({ ...handlers, onMessage })
    const { awaitMembers } = this.#plan.place
    awaitMembers?.(() => this.#state !== 'waiting').then(
      () => this.#endWait(),
      (error: BalsaError) => this.#state !== 'closed' && handlers.onExpelled?.(error),
    )
  }

  #endWait(): void {
    if (this.#state !== 'waiting') return
    this.#state = 'open'
    waitedAt.add(this.#plan.place)
  }

  /** A member that its log does not list yet cannot tell whom it replaces, and assumes that it is this one. */
  #sharesPlaceWith(id: MemberId): boolean {
    const [members, removed = []] = this.#logged
    const own = members.find((member) => member.id === this.#identity.memberId)
    const other = members.find((member) => member.id === id)
    return own === undefined || removed.includes(id) || other?.address === own.address
  }

  /** The entries (see `entryOf`) that this member does not dial. */
  get formerEntries(): readonly string[] {
    return [...(this.#former?.entries ?? [])]
  }

  /** Like `clientAddressOf`, but null if the configuration's client address must not be used instead: clients would reach the original. */
  announcedClientAddress(peer: MemberId): string | null {
    return this.clientAddressOf(peer) || (this.#outdated.some(({ id }) => id === peer) ? null : '')
  }

  override setPeers(members: readonly Member[], removed?: readonly MemberId[]): void {
    const { list } = this.#plan.place
    this.#plan.names.learn(members)
    this.#logged = [members, removed]
    if (this.#former === undefined || this.#state === 'closed') return
    const { entries, save } = this.#former
    void save()
    this.#outdated = members.filter((member) => entries.has(entryOf(member)))
    // Match by name, because the list cannot tell the id of a replacement or of a former single node.
    for (const { id, name } of this.#outdated) {
      const listed = list?.members.find((member) => member.name === name)
      if (listed !== undefined) this.#hints.set(id, this.#hints.get(listed.id) ?? listed.address)
    }
    super.setPeers(members, removed)
  }

  override send(to: MemberId, lane: Lane, message: Uint8Array, version?: number, isResponse?: boolean): void {
    if (this.#state !== 'waiting') super.send(to, lane, message, version, isResponse)
  }

  override async close(): Promise<void> {
    this.#state = 'closed'
    await Promise.all([this.#former?.save(), super.close()])
  }
}

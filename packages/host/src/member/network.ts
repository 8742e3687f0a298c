/** The peer network of a member on Node.js. */
import type { Lane, Member, MemberId, TransportHandlers } from '@balsa/raft'
import type { MemberNetwork, MemberPorts, TransportParts } from '@balsa/raft/internal'
import { TcpTransport, type TcpTransportOptions } from '../net/tcp-transport.js'
import { entryOf, formerAddresses } from './former-addresses.js'
import { aloneAfterMs } from './own-directory.js'
import { emptyJson, type PeerAccess, viewJson } from './peer-probes.js'
import type { Place } from './place.js'

interface NetworkPlan extends Pick<MemberPorts, 'directory' | 'clock' | 'random' | 'crc32' | 'logger'> {
  readonly access: PeerAccess
  readonly place: Place
  /** The address at which peers dial this member. */
  readonly address: string
  /** Returns the entry point's own settings for the next transport. */
  settings(): Pick<TcpTransportOptions, 'addressHints' | 'clientAddress' | 'limits' | 'onEvent' | 'onRoundTrip'>
  onTransport?(transport: TcpTransport): void
}

export const networkOf = (plan: NetworkPlan): MemberNetwork => ({
  aloneAfterMs: (storage, peers) => aloneAfterMs(storage, peers, plan.address),
  createTransport(parts) {
    const transport = new MemberTransport(plan, parts)
    plan.onTransport?.(transport)
    return transport
  },
})

/** Dials no former address, and stays silent while a new cluster waits for all its members. */
class MemberTransport extends TcpTransport {
  readonly #plan: NetworkPlan
  readonly #identity: TransportParts['identity']
  #former: ReadonlySet<string> | undefined
  #state: 'waiting' | 'open' | 'closed'

  constructor(plan: NetworkPlan, { peers, view, ...parts }: TransportParts) {
    const { access, place } = plan
    // A waiting member counts as undecided, or a node that brings data would take the waiting majority for a second cluster.
    const port = access.port(() => (this.#state === 'waiting' ? emptyJson(place.clusterId, false) : viewJson(view())))
    const [listen, ...more] = access.listeners
    super({
      ...plan,
      ...plan.settings(),
      ...parts,
      memory: peers,
      listen,
      sockets: port.socketsFor(listen),
      alsoListen: more.map((at) => ({ at, sockets: port.socketsFor(at) })),
      peerAddress: () => plan.address,
      mayDial: (id, address) => this.#former?.has(entryOf({ id, address })) !== true,
    })
    this.#plan = plan
    this.#identity = parts.identity
    this.#state = place.awaitMembers !== undefined && parts.identity.clusterId === place.clusterId ? 'waiting' : 'open'
  }

  override async start(handlers: TransportHandlers): Promise<void> {
    await super.start(handlers)
    if (this.#state !== 'waiting') return
    void this.#plan.place.awaitMembers?.(() => this.#state === 'closed').then((isOver) => isOver && (this.#state = 'open'))
  }

  override setPeers(members: readonly Member[], removed?: readonly MemberId[]): void {
    this.#former ??= formerAddresses(this.#plan, this.#identity, this.#plan.place.list, members)
    super.setPeers(members, removed)
  }

  override send(to: MemberId, lane: Lane, message: Uint8Array, version?: number): void {
    if (this.#state !== 'waiting') super.send(to, lane, message, version)
  }

  override close(): Promise<void> {
    this.#state = 'closed'
    return super.close()
  }
}

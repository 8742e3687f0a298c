/** The peer link of a member that waits for its repair. It takes no part in consensus, but serves its intact entries to others. */
import { voteResult } from '../core/quorum.js'
import type { BalsaError } from '../errors.js'
import type { ResetPoint } from '../log/identity-file.js'
import type { Transport } from '../ports/transport.js'
import { assumedVersion } from '../replica/peer-versions.js'
import type { Configuration, Entry, MemberId } from '../types.js'
import { decodeMessage, encodeMessage } from '../wire/message-codec.js'
import { Fence } from './fence.js'
import type { MemberFiles } from './files.js'
import {
  decodeRepairMessage,
  type Fetch,
  type Fetched,
  isRepairMessage,
  type Position,
  REPAIR_VERSION,
  sendRepairMessage,
  tryDecode,
} from './messages.js'
import { loadPositions, NOWHERE } from './peer-positions.js'
import { FetchServer, type SalvagedMembership } from './salvage.js'

/** An answer costs a peer a scan of its log, so a peer that has answered is asked again only every so many rounds. */
const REFRESH_ROUNDS = 8
/** Rounds that a patch gets, once a majority is known, before the member settles for a reset. */
const PATCH_ROUNDS = 8
/** Rounds that the other damaged members get to repair themselves. */
const HOPELESS_ROUNDS = 60
export const NO_ENTRIES: Fetch = { kind: 'fetch', from: 0, count: 0 }

export class RepairSession {
  readonly #id: MemberId
  readonly #files: MemberFiles
  readonly #transport: Transport
  readonly #membership: SalvagedMembership
  readonly #ownVersion: number
  readonly #fence: Fence
  readonly #server: FetchServer
  /** The newest answer of each known peer. */
  readonly #peers = new Map<MemberId, Fetched | null>()
  #positions: ReadonlyMap<MemberId, Position> = new Map()
  #expelled: BalsaError | null = null
  #rounds = 0
  #majorityRounds = 0
  #hopelessRounds = 0

  constructor(files: MemberFiles, transport: Transport, membership: SalvagedMembership, nonce: number, ownVersion: number) {
    this.#id = files.identity.memberId
    this.#files = files
    this.#transport = transport
    this.#membership = membership
    this.#ownVersion = ownVersion
    this.#fence = new Fence(this.#id, nonce)
    this.#server = new FetchServer(files, transport, true)
  }

  async start(): Promise<void> {
    this.#positions = await loadPositions(this.#files)
    const members = this.#membership.newest?.members ?? []
    for (const { id } of members) this.#meet(id)
    this.#transport.setPeers(members)
    return this.#transport.start({
      onMessage: (from, bytes) => this.#receive(from, bytes),
      onExpelled: (error) => void (this.#expelled = error),
    })
  }

  #meet(peer: MemberId): void {
    if (peer !== this.#id && !this.#peers.has(peer)) this.#peers.set(peer, null)
  }

  #receive(from: MemberId, bytes: Uint8Array): void {
    this.#meet(from)
    if (isRepairMessage(bytes)) {
      const message = tryDecode(decodeRepairMessage, bytes)
      if (message?.kind === 'fetch') this.#server.serve(from, message)
      // A peer that has just started listens to this member only after the answer.
      if (message?.kind === 'recall') {
        sendRepairMessage(this.#transport, from, { ...message, kind: 'recalled', position: this.#positions.get(from) ?? NOWHERE })
      }
      if (message?.kind === 'fetched') this.#peers.set(from, message)
    } else {
      const message = tryDecode(decodeMessage, bytes)
      if (message?.from === from && message.to === this.#id) this.#fence.receive(message)
    }
  }

  /** Sends the requests of one round. Throws REMOVED or DISK_REPLACED (fatal) if the cluster has refused this member. */
  round(request: Fetch = NO_ENTRIES): void {
    if (this.#expelled !== null) throw this.#expelled
    const refreshes = ++this.#rounds % REFRESH_ROUNDS === 0
    for (const [peer, answer] of this.#peers) {
      if (refreshes || answer?.from !== request.from) sendRepairMessage(this.#transport, peer, request)
    }
    if (this.#fence.hasMajority) this.#majorityRounds++
    this.#hopelessRounds = this.#lacksMajority() || this.lacksBase ? this.#hopelessRounds + 1 : 0
    const message = this.#fence.next(!this.lacksBase && (request.count === 0 || this.#majorityRounds > PATCH_ROUNDS))
    if (message !== null) this.#transport.send(message.to, 'control', encodeMessage(message))
  }

  /** Every peer has answered, and too few voters are healthy. A silent peer may still bring what is missing. */
  #lacksMajority(): boolean {
    const { newest } = this.#membership
    if (newest === null || newest.voters.length === 0 || this.#fence.hasMajority) return false
    const healthy = new Map([[this.#id, false]])
    for (const [peer, answer] of this.#peers) {
      // A peer outside of the configuration shows that the configuration is out of date.
      if (answer === null || !newest.members.some(({ id }) => id === peer)) return false
      healthy.set(peer, !answer.isDamaged)
    }
    return voteResult(newest, healthy) === 'lost'
  }

  /** A reset needs a base configuration. This log has lost it, and cluster version 1 has no message that fetches one. */
  get lacksBase(): boolean {
    if (this.#base !== null) return false
    const versions = [...this.#peers.keys()].flatMap((peer) => assumedVersion(this.#transport, peer) ?? [])
    return versions.length > 0 && Math.min(this.#ownVersion, Math.max(...versions)) < REPAIR_VERSION
  }

  progressed(): void {
    this.#hopelessRounds = 0
  }

  get isHopeless(): boolean {
    return this.#hopelessRounds > HOPELESS_ROUNDS
  }

  /** The others have had some time to show a majority, and have not. */
  get isStuck(): boolean {
    return !this.#fence.hasMajority && this.#rounds >= REFRESH_ROUNDS - 1
  }

  get values(): Uint8Array[] {
    return [...this.#peers.values()].flatMap((answer) => (answer === null ? [] : [answer.values]))
  }

  get entries(): (readonly Entry[])[] {
    return [...this.#peers.values()].map((answer) => answer?.entries ?? [])
  }

  /**
   * Any member's base configuration will do. If the membership has never changed, they are all equal. Otherwise the entries or the
   * snapshot that lift the vote floor replace it, and until then the member does not campaign.
   */
  get #base(): Configuration | null {
    return this.#membership.base ?? [...this.#peers.values()].find((answer) => answer?.base)?.base ?? null
  }

  get resetPoint(): ResetPoint | null {
    const { result } = this.#fence
    const configuration = this.#base
    return result === null || configuration === null ? null : { ...result, configuration }
  }

  async close(): Promise<void> {
    await this.#transport.close()
    await this.#server.idle()
  }
}

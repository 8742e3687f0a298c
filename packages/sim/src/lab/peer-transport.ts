import { BalsaError, type Lane, type Member, type MemberId, type Transport, type TransportHandlers } from '@balsa/raft'
import { MESSAGE_TYPE_CODES as Kind } from '@balsa/raft/internal'
import type { LabNetwork, LabLink, RpcServer } from './network.js'

/**
 * Maps Balsa's one-way messages to the RPCs that the course counts. A response travels as the reply to the oldest pending request of a
 * matching type. A response without a request, which should not occur, is sent as its own RPC, so that every message is counted.
 */

/** For each response type, the request types that it can answer, best match first. A stale leader always gets a heartbeat response. */
const ANSWERS: ReadonlyMap<number, readonly number[]> = new Map<number, readonly number[]>([
  [Kind.requestVoteResponse, [Kind.requestVote]],
  [Kind.appendEntriesResponse, [Kind.appendEntries]],
  [Kind.heartbeatResponse, [Kind.heartbeat, Kind.appendEntries, Kind.installSnapshot]],
  [Kind.installSnapshotResponse, [Kind.installSnapshot]],
  [Kind.readIndexResponse, [Kind.readIndexRequest]],
])

const NOTHING = new Uint8Array(0)
/** The maximum number of pending requests per peer. Some are never answered, such as a vote request to a member that has a leader. */
const MAX_UNANSWERED = 256

interface Unanswered {
  readonly kind: number
  readonly reply: (bytes: Uint8Array) => void
}

export class LabTransport implements Transport, RpcServer {
  readonly #network: LabNetwork
  /** The links to the peers, by member id. */
  readonly #links: ReadonlyMap<number, LabLink>
  readonly #unanswered = new Map<number, Unanswered[]>()
  #handlers: TransportHandlers | null = null
  #closed = false

  constructor(network: LabNetwork, links: ReadonlyMap<number, LabLink>) {
    this.#network = network
    this.#links = links
  }

  async start(handlers: TransportHandlers): Promise<void> {
    if (this.#closed) throw new BalsaError('STOPPED', 'this transport was closed')
    this.#handlers = handlers
  }

  setPeers(_members: readonly Member[]): void {
    // The test controls the links.
  }

  send(to: MemberId, _lane: Lane, message: Uint8Array): void {
    if (this.#closed) return
    const link = this.#links.get(to)
    if (link === undefined) return
    const answered = ANSWERS.get(message[0] ?? 0)
    const request = answered === undefined ? undefined : this.#take(to, answered)
    if (request === undefined) this.#network.send(link, message, null, (bytes) => this.#deliver(to, bytes))
    else request.reply(message)
  }

  #take(peer: number, kinds: readonly number[]): Unanswered | undefined {
    const list = this.#unanswered.get(peer) ?? []
    for (const kind of kinds) {
      const at = list.findIndex((request) => request.kind === kind)
      if (at >= 0) return list.splice(at, 1)[0]
    }
    return undefined
  }

  #deliver(from: MemberId, bytes: Uint8Array): void {
    if (bytes.length > 0) this.#handlers?.onMessage(from, bytes)
  }

  /** Handles a peer's request. */
  handle(caller: number, request: Uint8Array, reply: (bytes: Uint8Array) => void): void {
    const from = caller as MemberId
    const kind = request[0] ?? 0
    if (kind === Kind.timeoutNow || ANSWERS.has(kind)) {
      reply(NOTHING)
    } else {
      const list = this.#unanswered.getOrInsert(from, [])
      list.push({ kind, reply })
      if (list.length > MAX_UNANSWERED) list.shift()
    }
    this.#handlers?.onMessage(from, request)
  }

  async close(): Promise<void> {
    this.#closed = true
    this.#handlers = null
    this.#unanswered.clear()
  }
}

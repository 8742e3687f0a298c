import { ServerConnection } from '@balsa/client/internal'
import type { StoreAnswer } from '@balsa/kv/internal'
import { BalsaError, type Clock, type Crc32, formatId, type Timer } from '@balsa/raft'
import type { Dialer } from '@balsa/raft/internal'
import type { Authenticator } from '../ports/authenticator.js'
import type { PeerRequest } from '../peers/peer-protocol.js'

export interface LegacyLinkOptions {
  readonly dialer: Dialer
  readonly clock: Clock
  readonly crc32: Crc32
  readonly authenticator: Pick<Authenticator, 'memberCredentials'>
  readonly clusterId: number
}

const CONNECT_TIMEOUT_MS = 2000
/** How long requests keep waiting for a former leader. A live one learns of its successor and reports their outcomes within this time. */
const FORMER_LEADER_GRACE_MS = 1000
const MAX_BUFFERED_BYTES = 64 * 1024 * 1024
/** The maximum retired connections per address, so that timeouts at a slow member do not open ever more connections. */
const MAX_RETIRED = 8

interface Link {
  readonly connection: ServerConnection
  pending: number
  /** A retired connection takes no new requests, and closes after its last response. */
  retired: boolean
}

/** Calls members at their client port. Release 0.1.0 takes no requests over the peer link, so a rolling upgrade needs this route. */
export class LegacyLink {
  readonly #options: LegacyLinkOptions
  readonly #links = new Set<Link>()
  #graceTimer: Timer | null = null
  #closed = false

  constructor(options: LegacyLinkOptions) {
    this.#options = options
  }

  /** Makes one attempt. It may be refused by the member itself, or with UNAVAILABLE, CLUSTER_MISMATCH, DEADLINE or STOPPED. */
  request(address: string, request: PeerRequest, untilMs: number): Promise<StoreAnswer> {
    if (this.#closed) return Promise.reject(new BalsaError('STOPPED', 'this member is stopping'))
    const { clock } = this.#options
    const link = this.#linkTo(address)
    link.pending += 1
    let timer: Timer | undefined
    return new Promise<StoreAnswer>((resolve, reject) => {
      const sent = link.connection.request(request, { onAnswer: resolve, onError: (error) => reject(asRetryable(error)) })
      timer = clock.setTimer(untilMs - clock.now(), () => {
        const code = sent.cancel() ? 'DEADLINE' : 'OUTCOME_UNKNOWN'
        // Retire the connection after a timeout: if it is half-open or has a corrupt frame length, it stays silent without closing.
        if (code === 'OUTCOME_UNKNOWN' && this.#retiredTo(address) < MAX_RETIRED) link.retired = true
        reject(new BalsaError(code, `${request.type} request to the member at ${address} timed out`))
      })
    }).finally(() => {
      timer?.cancel()
      link.pending -= 1
      closeIfUnused(link)
    })
  }

  /** Makes later requests open new connections and log in again. */
  retire(): void {
    for (const link of [...this.#links]) {
      link.retired = true
      closeIfUnused(link)
    }
  }

  /** After a grace period, fails the requests that still wait for a former leader, which may be gone and never respond. */
  leaderChanged(leaderAddress: () => string): void {
    if (this.#links.size === 0) return
    this.#graceTimer?.cancel()
    this.#graceTimer = this.#options.clock.setTimer(FORMER_LEADER_GRACE_MS, () => {
      const current = leaderAddress()
      if (current === '') return
      for (const { connection } of [...this.#links]) if (connection.endpoint !== current) connection.close('the leader has changed')
    })
  }

  close(): void {
    this.#closed = true
    this.#graceTimer?.cancel()
    for (const { connection } of [...this.#links]) connection.close('this member is stopping')
  }

  #retiredTo(address: string): number {
    return [...this.#links].filter(({ retired, connection }) => retired && connection.endpoint === address).length
  }

  #linkTo(address: string): Link {
    for (const link of this.#links) if (!link.retired && link.connection.endpoint === address && link.connection.usable) return link
    const { dialer, clock, crc32, clusterId, authenticator } = this.#options
    const connection = new ServerConnection({
      endpoint: address,
      dialer,
      clock,
      crc32,
      connectTimeoutMs: CONNECT_TIMEOUT_MS,
      maxBufferedBytes: MAX_BUFFERED_BYTES,
      credentials: (challenge) => authenticator.memberCredentials(address, challenge),
      onWelcome: (welcome) => {
        if (welcome.clusterId !== clusterId)
          throw new BalsaError('CLUSTER_MISMATCH', `${address} belongs to cluster ${formatId(welcome.clusterId)}`)
      },
      onClosed: () => void this.#links.delete(link),
    })
    const link: Link = { connection, pending: 0, retired: false }
    this.#links.add(link)
    return link
  }
}

function closeIfUnused({ retired, pending, connection }: Link): void {
  if (retired && pending === 0) connection.close('the connection is no longer used')
}

/** Makes a failed login between members retryable. It only means that one of them has not applied the latest authentication change. */
const asRetryable = (error: BalsaError): BalsaError =>
  error.code === 'UNAUTHENTICATED'
    ? new BalsaError('UNAVAILABLE', `an authentication change has not reached all members yet: ${error.message}`, { cause: error })
    : error

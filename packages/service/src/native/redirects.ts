import { BalsaError, type Clock, type MemberId, type Replica } from '@balsa/raft'

/**
 * What a follower does with a write or an admin call of a native client.
 * - `fallback`: redirects the client to the leader, which saves a hop, and forwards if the client cannot get there.
 * - `always`: forwards whenever it knows a leader.
 * - `never`: refuses with NOT_LEADER.
 */
export type Forwarding = 'fallback' | 'always' | 'never'

export interface RedirectsOptions {
  readonly replica: Pick<Replica, 'id' | 'leaderId'>
  readonly clock: Pick<Clock, 'now'>
  /** Empty when unknown. */
  readonly clientAddressOf: (id: MemberId) => string
}

/** A client that still sends here this long after a redirect has failed to reach the leader. */
const RETURNED_AFTER_MS = 250
/** The leader may have become reachable since. */
const REDIRECT_AGAIN_AFTER_MS = 60_000

/** Chooses between redirecting a native client and forwarding its request. */
export class Redirects {
  readonly #options: RedirectsOptions
  /** The last redirect of each connection. */
  readonly #sent = new WeakMap<object, { readonly leaderId: MemberId; readonly atMs: number }>()

  constructor(options: RedirectsOptions) {
    this.#options = options
  }

  shouldForward(forwarding: Forwarding, connection: object | undefined): boolean {
    const { replica, clock, clientAddressOf } = this.#options
    const { id, leaderId } = replica
    if (leaderId === null || leaderId === id) return false
    if (forwarding !== 'fallback') return forwarding === 'always'
    const address = clientAddressOf(leaderId)
    // Members on different hosts may all advertise the same loopback address.
    if (address === '' || address === clientAddressOf(id)) return true
    if (connection === undefined) return false
    const nowMs = clock.now()
    const last = this.#sent.get(connection)
    if (last?.leaderId === leaderId && nowMs - last.atMs < REDIRECT_AGAIN_AFTER_MS) return nowMs - last.atMs >= RETURNED_AFTER_MS
    this.#sent.set(connection, { leaderId, atMs: nowMs })
    return false
  }

  /** Puts the leader's client address into a NOT_LEADER error. The replica may know only its id or its peer address. */
  withLeaderAddress(error: unknown): unknown {
    const { leaderId } = this.#options.replica
    if (!(error instanceof BalsaError) || error.code !== 'NOT_LEADER' || leaderId === null || error.leaderId !== leaderId) return error
    const leaderAddress = this.#options.clientAddressOf(leaderId)
    if (leaderAddress === '' || leaderAddress === error.leaderAddress) return error
    return new BalsaError('NOT_LEADER', `the leader is at ${leaderAddress}`, { leaderId, leaderAddress, cause: error })
  }
}

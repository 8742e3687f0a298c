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
  /** Returns a member's client address, or '' if it is unknown. */
  readonly clientAddressOf: (id: MemberId) => string
}

/** If a client still writes to this member this long after a redirect, it is assumed to be unable to reach the leader. */
const RETURNED_AFTER_MS = 250
/** After this long, a client is redirected again, because the leader may have become reachable. */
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
    // Forward if a redirect cannot work: the address is unknown, or equals ours (all hosts may advertise one loopback address).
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

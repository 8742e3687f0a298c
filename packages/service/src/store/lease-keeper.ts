/**
 * The leader's part in renewing leases without the log. An open lease (machine/mvcc/open-leases.ts) cannot expire. The leader confirms its
 * renewals as it confirms a read, and keeps their time in memory. When they pause, it logs the last one, which closes the lease.
 *
 * A lease never ends before a TTL has passed since a confirmed renewal was sent. Suppose that leader A confirms a renewal of Ann's.
 * - If A closes the lease, it logs that renewal or a later one, because it confirms none once it has proposed to close the lease. Those go
 *   through the log, behind that entry. A renewal that the log has ahead of the entry is known to the state machine, which takes the later.
 * - If A crashes, restarts, freezes, hands over or cannot write, the lease stays open. The next leader B closes every open lease as if it
 *   had been renewed when B was elected. That was after Ann sent her renewal, because a majority still followed A when it had arrived.
 *   If B fails before that entry commits, C does the same. Once it has committed, no further failover extends the lease.
 * - If Bob revokes the lease, A either applies that before it looks at the lease, or the two calls overlap and Ann's comes first.
 *
 * The price is that B cannot tell a dead holder from a live one. A closes a lease within MAX_OPEN_PAUSE_MS plus one poll, so B's allowance
 * exceeds the true deadline by less than two seconds. That is why a lease with longer pauses is not opened: if A confirmed its renewal
 * alone, B would have to extend every lease by such a pause. Those renewals share a log entry instead (lease-renewals.ts).
 */
import { type Command, encodeCommand, MAX_COMMAND_LEASES, MAX_OPEN_PAUSE_MS, OPEN_LEASES, openPauseMs } from '@balsa/machine/internal'
import { BalsaError, type Timer } from '@balsa/raft'
import { TIME_OFFSET } from '@balsa/raft/internal'
import type { ServiceSettings } from '../service-options.js'
import type { StoreCallOptions } from './member-store.js'

export type LeaseSettings = Pick<ServiceSettings, 'replica' | 'machine' | 'clock' | 'electionTimeoutMs' | 'renewalWaitMs'>

export type Renewal = Extract<Command, { readonly type: 'leaseRevoke' | 'leaseKeepAlive' }>

/** The leader's response, with one number of milliseconds for each lease of the request. */
export interface LeaseTimes {
  readonly revision: number
  readonly timesMs: readonly number[]
}

const POLL_MS = 200

interface KeptLease {
  /** The cluster time of the last renewal that is known here. */
  renewedAtMs: number
  /** The cluster time at which the lease is closed, unless it is renewed before. */
  closeAtMs: number
  /** `closing`: an entry that closes the lease is in flight. `uncertain`: that has failed, but the entry may be in the log. */
  state: 'open' | 'closing' | 'uncertain'
}

/** What this member knows as the leader of one term. */
interface Leadership {
  readonly term: number
  /** Cluster time minus the time of this member's clock. */
  readonly offsetMs: number
  readonly electedAtMs: number
  readonly leases: Map<bigint, KeptLease>
  /** `leases` has every open lease whose last logged renewal was before this cluster time. */
  listedUntilMs: number
  pendingProposals: number
}

export class LeaseKeeper {
  readonly #settings: LeaseSettings
  readonly #roles: Disposable
  #leadership: Leadership | null = null
  #timer: Timer | null = null

  constructor(settings: LeaseSettings) {
    this.#settings = settings
    this.#roles = settings.replica.on('role', () => this.#roleChanged())
    this.#roleChanged()
  }

  stop(): void {
    this.#roles[Symbol.dispose]()
    this.#timer?.cancel()
    this.#leadership = null
  }

  /** Renews open leases, and returns their TTLs. It returns 0 for any other renewal, including a forbidden one: the log must decide it. */
  async renew(renewals: readonly Renewal[], options: StoreCallOptions): Promise<LeaseTimes> {
    const leadership = await this.#confirmed(options)
    const { machine } = this.#settings
    const open = machine[OPEN_LEASES]
    const nowMs = this.#nowMs(leadership)
    const renew = (renewal: Renewal): number => {
      const lease = open.get(renewal.lease)
      if (lease === null || machine.guard.authorizer.ofCommand(renewal, open.tables) !== null) return 0
      const kept = this.#kept(leadership, renewal.lease, lease.loggedAtMs, lease.ttlMs)
      // This member was frozen for longer than the TTL. Close the lease ahead of the renewal, which has come too late.
      if (kept.state === 'open' && nowMs > kept.renewedAtMs + lease.ttlMs) this.#closeDue(leadership)
      if (kept.state !== 'open') return 0
      kept.renewedAtMs = nowMs
      kept.closeAtMs = nowMs + openPauseMs(lease.ttlMs)
      return lease.ttlMs
    }
    return { revision: machine.revision, timesMs: renewals.map(renew) }
  }

  /** Returns the time that each lease has left, or 0 if it has ended. */
  async remaining(leases: readonly bigint[], options: StoreCallOptions): Promise<LeaseTimes> {
    const leadership = await this.#confirmed(options)
    const { machine } = this.#settings
    const remainingMs = (id: bigint): number => {
      const lease = machine[OPEN_LEASES].get(id)
      if (lease === null) return machine.query({ type: 'lease', lease: id, withKeys: false, keysFrom: '' }).lease?.remainingMs ?? 0
      const { renewedAtMs } = this.#kept(leadership, id, lease.loggedAtMs, lease.ttlMs)
      return Math.max(0, renewedAtMs + lease.ttlMs - this.#nowMs(leadership))
    }
    return { revision: machine.revision, timesMs: leases.map(remainingMs) }
  }

  /** Resolves once a majority has confirmed that this member leads, and it has applied all that was committed before the call. */
  async #confirmed({ untilMs }: StoreCallOptions): Promise<Leadership> {
    const leadership = this.#leadership
    if (leadership !== null) await this.#settings.replica.readIndex({ untilMs })
    if (leadership === null || !this.#leads(leadership)) throw new BalsaError('NOT_LEADER', 'this member does not lead')
    return leadership
  }

  #leads(leadership: Leadership): boolean {
    const { role, term } = this.#settings.replica
    return this.#leadership === leadership && role === 'leader' && term === leadership.term
  }

  #nowMs({ offsetMs }: Leadership): number {
    return Math.floor(this.#settings.clock.now() + offsetMs)
  }

  #roleChanged(): void {
    const { replica, clock } = this.#settings
    if (this.#leadership !== null && this.#leads(this.#leadership)) return
    const { term, [TIME_OFFSET]: offsetMs } = replica
    this.#timer?.cancel()
    this.#leadership = null
    if (offsetMs === null) return
    const electedAtMs = Math.floor(clock.now() + offsetMs)
    this.#leadership = { term, offsetMs, electedAtMs, leases: new Map(), listedUntilMs: 0, pendingProposals: 0 }
    this.#pollIn(this.#leadership, 1)
  }

  /** Polls are frequent after an election, so that even a short-lived leader closes the leases that it has inherited. */
  #pollIn(leadership: Leadership, delayMs: number): void {
    this.#timer = this.#settings.clock.setTimer(delayMs, () => {
      if (!this.#leads(leadership)) return
      this.#pollIn(leadership, Math.min(POLL_MS, 2 * delayMs))
      try {
        this.#closeDue(leadership)
      } catch {
        // The store is unreadable. Its owner stops the member and reports the error.
      }
    })
  }

  /** Returns what is known of an open lease, including its last logged renewal. An inherited lease is due to be closed at once. */
  #kept({ leases, electedAtMs }: Leadership, id: bigint, loggedAtMs: number, ttlMs: number): KeptLease {
    const kept = leases.getOrInsertComputed(id, () => ({ renewedAtMs: electedAtMs, closeAtMs: electedAtMs, state: 'open' }))
    if (loggedAtMs > kept.renewedAtMs) {
      kept.renewedAtMs = loggedAtMs
      kept.closeAtMs = loggedAtMs + openPauseMs(ttlMs)
    }
    return kept
  }

  #track(leadership: Leadership, ids: readonly bigint[]): void {
    const open = this.#settings.machine[OPEN_LEASES]
    for (const id of ids) {
      const lease = open.get(id)
      if (lease !== null) this.#kept(leadership, id, lease.loggedAtMs, lease.ttlMs)
    }
  }

  #closeDue(leadership: Leadership): void {
    const { machine } = this.#settings
    const open = machine[OPEN_LEASES]
    this.#track(leadership, open.loggedSince(leadership.listedUntilMs))
    leadership.listedUntilMs = machine.timeMs
    const nowMs = this.#nowMs(leadership)
    const due: [bigint, KeptLease][] = []
    for (const [id, kept] of leadership.leases)
      if (kept.state === 'uncertain' || (kept.state === 'open' && nowMs >= kept.closeAtMs)) due.push([id, kept])
    for (let at = 0; at < due.length; at += MAX_COMMAND_LEASES) void this.#close(leadership, due.slice(at, at + MAX_COMMAND_LEASES))
    // A new leader resumes from the last logged time, so a gap in the log extends the other leases. Logged renewals would have filled it.
    const hasGap = leadership.leases.size > 0 && nowMs - machine.timeMs > MAX_OPEN_PAUSE_MS
    if (hasGap && leadership.pendingProposals === 0 && open.hasDeadlines) void this.#close(leadership, [])
  }

  async #close(leadership: Leadership, due: readonly (readonly [bigint, KeptLease])[]): Promise<void> {
    const leases = due.map(([lease, { renewedAtMs }]) => ({ lease, renewedAtMs }))
    const ids = due.map(([id]) => id)
    for (const [, kept] of due) kept.state = 'closing'
    leadership.pendingProposals++
    try {
      const command = encodeCommand({ type: 'closeLeases', term: leadership.term, leases })
      await this.#settings.replica.propose(command, { forward: false, untilMs: Number.POSITIVE_INFINITY })
      for (const id of ids) leadership.leases.delete(id)
      // A renewal behind the entry may have opened a lease again, and a poll may already have passed it.
      this.#track(leadership, ids)
    } catch {
      // The next poll tries again.
      for (const [, kept] of due) kept.state = 'uncertain'
    } finally {
      leadership.pendingProposals--
    }
  }
}

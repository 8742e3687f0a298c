import { BalsaError, type Replica, type ReplicaStatus, type Term } from '@balsa/raft'

/** Whether the member should receive traffic. */
export interface Readiness {
  /** True if the member can serve requests. */
  readonly ready: boolean
  /** A one-line explanation, for operators and logs. */
  readonly reason: string
}

type Watched = Pick<Replica, 'on' | 'status' | 'waitFor' | 'ageMs'> & Partial<Pick<Replica, 'stall' | 'onStall'>>

/** A follower that lags by more than this is not ready. At default settings, reads on it would time out. */
const MAX_LAG_MS = 5000

/**
 * Tracks readiness. A member is ready when it knows a leader and has applied a ReadIndex of the current term, so a restarted member does
 * not serve old data. A follower that falls behind again, for example while it receives a snapshot, is not ready meanwhile.
 */
export class ReadinessTracker {
  readonly #replica: Watched
  #caughtUpTerm: Term | null = null
  #stopping = false
  #wasReady = false
  /** Resolves when the member first becomes ready. Never settles if it stops before that. */
  readonly first: Promise<void>
  readonly #first = Promise.withResolvers<void>()

  constructor(replica: Watched) {
    this.#replica = replica
    this.first = this.#first.promise
    replica.on('role', ({ leaderId, term }) => {
      if (leaderId === null) return
      if (this.#caughtUpTerm === term) this.#resolveIfReady()
      else void this.#confirm(term)
    })
    replica.onStall?.(() => this.#resolveIfReady())
    const { leaderId, term } = replica.status()
    if (leaderId !== null) void this.#confirm(term)
  }

  /** Reports the member as not ready from now on, so that load balancers stop using it. */
  stop(): void {
    this.#stopping = true
  }

  get current(): Readiness {
    const status = this.#replica.status()
    const reason = this.#whyNot(status)
    return { ready: reason === null, reason: reason ?? `${status.role} in term ${status.term}, applied ${status.appliedIndex}` }
  }

  #whyNot({ state, role, leaderId, term, appliedIndex, commitIndex, noLeaderReason, networkFault }: ReplicaStatus): string | null {
    if (state === 'failed') return 'the replica has stopped after a fatal error'
    if (this.#stopping || state !== 'running') return 'the member is stopping'
    if (this.#replica.stall) return `the disk is stalled: ${this.#replica.stall.reason}`
    if (networkFault !== undefined) return networkFault
    if (leaderId === null)
      return `no leader is known in term ${term}: ${noLeaderReason ?? 'an election is in progress, or no majority can be reached'}`
    if (this.#caughtUpTerm !== term) return `catching up in term ${term}: applied ${appliedIndex} of ${commitIndex} known to be committed`
    return this.#isBehind(role) ? `catching up in term ${term}: its state may be ${Math.round(this.#replica.ageMs / 1000)} s old` : null
  }

  #isBehind(role: ReplicaStatus['role']): boolean {
    const { ageMs } = this.#replica
    // An age of Infinity does not count as lag: the member has just caught up and does not know its age yet.
    return role !== 'leader' && ageMs > MAX_LAG_MS && ageMs < Infinity
  }

  /** Resolves `first` if the member is ready. If the leader was lost during the ReadIndex round, the next role change checks again. */
  #resolveIfReady(): void {
    if (this.#wasReady || this.#stopping) return
    const { role, term } = this.#replica.status()
    this.#wasReady = this.current.ready
    if (this.#wasReady) this.#first.resolve()
    // After a long catch-up the state may already be too old. No event signals that it is fresh again, so run another ReadIndex round.
    else if (this.#isBehind(role)) void this.#confirm(term)
  }

  async #confirm(term: Term): Promise<void> {
    try {
      await this.#replica.waitFor('caught-up')
      if (this.#replica.status().term !== term) return
      this.#caughtUpTerm = term
      this.#resolveIfReady()
    } catch (error) {
      if (!(error instanceof BalsaError && error.code === 'STOPPED')) throw error
    }
  }
}

import { BalsaError, type Replica, type ReplicaStatus, type Term } from '@balsa/raft'

/** Whether the member should receive traffic. */
export interface Readiness {
  readonly ready: boolean
  /** One line, for people and logs. */
  readonly reason: string
}

type Watched = Pick<Replica, 'on' | 'status' | 'waitFor' | 'ageMs'>

/** Reads that wait for a member so far behind run out of their time, at default settings. */
const MOST_BEHIND_MS = 5000

/**
 * Whether a member should be sent traffic: it runs, knows a leader, and since this term began it has applied everything that was committed
 * when it asked the leader. So a member that was restarted is ready only when its answers are no older than the others'. A follower
 * that falls behind again, as one does that was paused and now receives the whole state, is not ready meanwhile.
 */
export class ReadinessTracker {
  readonly #replica: Watched
  #caughtUpTerm: Term | null = null
  #stopping = false
  /** Resolves when the member is ready for the first time; never when it stops before. */
  readonly first: Promise<void>
  #resolveFirst: () => void = () => undefined

  constructor(replica: Watched) {
    this.#replica = replica
    this.first = new Promise((resolve) => {
      this.#resolveFirst = resolve
    })
    replica.on('role', ({ leaderId, term }) => {
      if (leaderId === null) return
      if (this.#caughtUpTerm === term) this.#tell()
      else void this.#confirm(term)
    })
    const { leaderId, term } = replica.status()
    if (leaderId !== null) void this.#confirm(term)
  }

  /** From now on the member is not ready, so that load balancers leave it. */
  stop(): void {
    this.#stopping = true
  }

  get current(): Readiness {
    const status = this.#replica.status()
    const reason = this.#whyNot(status)
    return { ready: reason === null, reason: reason ?? `${status.role} in term ${status.term}, applied ${status.appliedIndex}` }
  }

  #whyNot({ state, role, leaderId, term, appliedIndex, commitIndex }: ReplicaStatus): string | null {
    if (state === 'failed') return 'the replica has stopped after a fatal error'
    if (this.#stopping || state !== 'running') return 'the member is stopping'
    if (leaderId === null) return `no leader is known in term ${term}: an election is under way, or no majority can be reached`
    if (this.#caughtUpTerm !== term) return `catching up in term ${term}: applied ${appliedIndex} of ${commitIndex} known to be committed`
    const { ageMs } = this.#replica
    // Infinity: it has just caught up, and nobody has told it its age yet.
    const isBehind = role !== 'leader' && ageMs > MOST_BEHIND_MS && ageMs < Infinity
    return isBehind ? `catching up in term ${term}: its state may be ${Math.round(ageMs / 1000)} s old` : null
  }

  /** The leader may have been lost while it was asked: then the member is ready when it hears of it again. */
  #tell(): void {
    if (this.current.ready) this.#resolveFirst()
  }

  async #confirm(term: Term): Promise<void> {
    try {
      await this.#replica.waitFor('caught-up')
      if (this.#replica.status().term !== term) return
      this.#caughtUpTerm = term
      this.#tell()
    } catch (error) {
      if (!(error instanceof BalsaError && error.code === 'STOPPED')) throw error
    }
  }
}

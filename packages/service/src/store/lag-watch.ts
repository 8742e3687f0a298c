import { BalsaError, type Clock, type Replica, type Timer } from '@balsa/raft'
import { sweepEvery } from '../flow/sweeper.js'

const CHECK_MS = 1000
/** The lag at which a member counts as behind, for example on a slow link. A stalled disk is reported separately. */
const MAX_LAG_MS = 4000

export type LaggingReplica = Pick<Replica, 'id' | 'leaderId'> & Partial<Pick<Replica, 'stall' | 'ageMs'>>

/** Notifies watches and lock waiters, which have no deadline, when this member has fallen behind the cluster. */
export class LagWatch {
  readonly #replica: LaggingReplica
  readonly #clock: Clock
  readonly #maxLagMs: number
  readonly #listeners = new Set<(error: BalsaError) => void>()
  /** The timer of the periodic check. It runs only while there are listeners. */
  #timer: Timer | null = null
  #wasLagging = false

  constructor(replica: LaggingReplica, clock: Clock, electionTimeoutMs = 0) {
    // Scale the limit with the election timeout, because a healthy follower's state is up to three heartbeat intervals old.
    this.#maxLagMs = Math.max(MAX_LAG_MS, 2 * electionTimeoutMs)
    this.#replica = replica
    this.#clock = clock
  }

  subscribe(listener: (error: BalsaError) => void): () => void {
    this.#listeners.add(listener)
    this.#timer ??= sweepEvery(this.#clock, CHECK_MS, () => this.#check())
    return () => {
      this.#listeners.delete(listener)
      if (this.#listeners.size > 0) return
      this.#timer?.cancel()
      this.#timer = null
      this.#wasLagging = false
    }
  }

  #check(): void {
    const { id, leaderId, stall, ageMs = 0 } = this.#replica
    const isLagging = leaderId !== null && leaderId !== id && ageMs > this.#maxLagMs && ageMs < Infinity
    // Require two lagging checks in a row, because the state looks old for a few heartbeats after a pause or an election.
    const error = stall?.refusal ?? (isLagging && this.#wasLagging ? laggingError(ageMs) : null)
    this.#wasLagging = isLagging
    if (error !== null) for (const listener of [...this.#listeners]) listener(error)
  }
}

const laggingError = (ageMs: number): BalsaError =>
  new BalsaError('UNAVAILABLE', `this member is ${Math.round(ageMs / 1000)} s behind the cluster`, { hint: 'Use another member.' })

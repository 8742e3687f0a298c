import type { Clock, MemberId } from '@balsa/raft'

/** Counts the gaps of more than two heartbeat intervals between a leader's messages to one follower. It needs no timer. */
export class LateHeartbeats {
  count = 0
  readonly #clock: Clock
  readonly #intervalMs: number
  readonly #lastSentMs = new Map<MemberId, number>()

  constructor(clock: Clock, intervalMs: number) {
    this.#clock = clock
    this.#intervalMs = intervalMs
  }

  sent(to: MemberId, type: string): void {
    // Reset on a new election, because the time between two terms as leader is not a delay.
    if (type === 'requestVote') this.#lastSentMs.clear()
    if (type !== 'heartbeat' && type !== 'appendEntries') return
    const nowMs = this.#clock.now()
    if (nowMs - (this.#lastSentMs.get(to) ?? nowMs) > 2 * this.#intervalMs) this.count++
    this.#lastSentMs.set(to, nowMs)
  }
}

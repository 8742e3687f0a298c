import type { LogIndex } from '../base/types.js'

/** A follower's catch-up rounds (thesis, section 4.2.1). A round ends when the follower has every entry that existed at its start. */
export class CatchUp {
  rounds = 0
  /** Until this time, compaction keeps the entries that the follower lacks. It is set by a snapshot transfer. */
  keepLogUntilMs = -Infinity
  /** When the follower last acknowledged a snapshot. It restores its state machine after that. */
  installedMs = -Infinity
  #lastRoundMs = 0
  /** The index that ends the current round, or 0 between rounds. */
  #target = 0
  #startMs = 0

  /** Starts a round unless one is in progress. Called for each append. */
  startRound(lastIndex: LogIndex, nowMs: number): void {
    if (this.#target > 0) return
    this.#target = lastIndex
    this.#startMs = nowMs
  }

  acknowledged(index: LogIndex, nowMs: number): void {
    if (this.#target === 0 || index < this.#target) return
    this.rounds++
    this.#target = 0
    this.#lastRoundMs = nowMs - this.#startMs
  }

  /** Whether the last round, or the current one so far, took more than `limitMs`. */
  isOverdue(limitMs: number, nowMs: number): boolean {
    return this.#lastRoundMs > limitMs || this.isCurrentOverdue(limitMs, nowMs)
  }

  isCurrentOverdue(limitMs: number, nowMs: number): boolean {
    return this.#target > 0 && nowMs - this.#startMs > limitMs
  }
}

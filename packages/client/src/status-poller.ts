import type { Attempt, StoreAnswer, StoreBackend } from '@balsa/kv/internal'
import type { Clock, Timer } from '@balsa/raft'

const INTERVAL_MS = 1000
/** Intervals without news of a leader before the client moves. With fewer, each election would make all idle clients dial at once. */
const MAX_MISSES = 3

/**
 * Requests a status at intervals, from which the backend learns the member list. It also runs while the client is idle, because a deploy
 * can move every member of an embedded store within seconds.
 */
export class StatusPoller {
  readonly #backend: Pick<StoreBackend, 'attempt'>
  readonly #clock: Clock
  readonly #leave: () => void
  #timer: Timer
  #pending: Attempt | null = null
  #misses = 0

  /** `leave` makes the backend use another member. */
  constructor(backend: Pick<StoreBackend, 'attempt'>, clock: Clock, leave: () => void) {
    this.#backend = backend
    this.#clock = clock
    this.#leave = leave
    this.#timer = clock.setTimer(INTERVAL_MS, () => this.#poll())
  }

  close(): void {
    this.#timer.cancel()
  }

  #poll(): void {
    this.#timer = this.#clock.setTimer(INTERVAL_MS, () => this.#poll())
    if (++this.#misses > MAX_MISSES) {
      if (this.#pending === null) this.#leave()
      else if (this.#pending.silent() === null) return
      this.#pending?.cancel()
      this.#reset()
    }
    const onAnswer = (answer: StoreAnswer): void => {
      this.#pending = null
      if (answer.type === 'status' && answer.status.leaderId !== null) this.#misses = 0
    }
    // After an error, the backend has already moved to another member.
    this.#pending ??= this.#backend.attempt({ type: 'status', endpoint: null }, { onAnswer, onError: () => this.#reset() })
  }

  #reset(): void {
    this.#pending = null
    this.#misses = 0
  }
}

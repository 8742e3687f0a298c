import type { QueryCaller } from '@balsa/machine/internal'
import type { Clock } from '@balsa/raft'

/** The interval between progress frames for a long query: a fifth of the client's default attempt timeout. */
export const WORKING_EVERY_MS = 100

/**
 * Represents the client of one query, and sends it progress frames. Without them the client could not distinguish a long scan from a lost
 * request, so it would retry, slow the member further and finally disconnect.
 */
export class WaitingClient implements QueryCaller {
  readonly #connection: QueryCaller
  readonly #clock: Pick<Clock, 'now'>
  readonly #notify: () => void
  #notifiedMs: number
  #gaveUp = false

  constructor(connection: QueryCaller, clock: Pick<Clock, 'now'>, notify: () => void) {
    this.#connection = connection
    this.#clock = clock
    this.#notify = notify
    this.#notifiedMs = clock.now()
  }

  get cancelled(): object | null {
    return this.#gaveUp ? this : this.#connection.cancelled
  }

  /** Called when the client cancels the query but stays connected. */
  giveUp(): void {
    this.#gaveUp = true
  }

  working(): void {
    const nowMs = this.#clock.now()
    if (nowMs - this.#notifiedMs < WORKING_EVERY_MS) return
    this.#notifiedMs = nowMs
    this.#notify()
  }
}

import type { QueryCaller } from '@balsa/kv'
import type { Clock } from '@balsa/raft'

/** A fifth of the client's default attempt timeout. */
export const WORKING_EVERY_MS = 100

/**
 * The caller of one query. A client cannot tell a long scan from a lost request. It would retry, slow the member further and
 * finally disconnect, so it is sent progress frames.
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

  /** The client has cancelled the query but stays connected. */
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

import type { QueryCaller } from '@balsa/kv'
import type { Clock } from '@balsa/raft'

/** A fifth of the silence after which a client asks again, by default. */
export const WORKING_EVERY_MS = 100

/**
 * Who waits for one query. That may be about millions of keys, and he cannot tell a member at work from one that has lost it. He would ask
 * again and again, which makes it slower, and then give up the connection with all that was done: so he is told that it goes on.
 */
export class WaitingClient implements QueryCaller {
  readonly #connection: QueryCaller
  readonly #clock: Pick<Clock, 'now'>
  readonly #tell: () => void
  #toldMs: number
  #gaveUp = false

  constructor(connection: QueryCaller, clock: Pick<Clock, 'now'>, tell: () => void) {
    this.#connection = connection
    this.#clock = clock
    this.#tell = tell
    this.#toldMs = clock.now()
  }

  get cancelled(): object | null {
    return this.#gaveUp ? this : this.#connection.cancelled
  }

  /** He waits no more, although his connection goes on. */
  giveUp(): void {
    this.#gaveUp = true
  }

  working(): void {
    const nowMs = this.#clock.now()
    if (nowMs - this.#toldMs < WORKING_EVERY_MS) return
    this.#toldMs = nowMs
    this.#tell()
  }
}

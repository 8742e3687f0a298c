import type { Clock } from '../../ports/clock.js'

/** How long queries may run before they yield to the event loop, in ms. */
export const QUERY_SLICE_MS = 4

/**
 * The time budget for queries. Thousands of reads of unknown cost may become ready at once, and running them all could delay heartbeats
 * beyond the election timeout. The budget carries over between iterations, so a few reads need no extra work.
 */
export class QueryTime {
  readonly #clock: Pick<Clock, 'now' | 'defer'>
  readonly #onMore: () => void
  #spentMs = 0

  /** `onMore` is called in the iteration after the budget runs out. */
  constructor(clock: Pick<Clock, 'now' | 'defer'>, onMore: () => void) {
    this.#clock = clock
    this.#onMore = onMore
  }

  get isUp(): boolean {
    return this.#spentMs >= QUERY_SLICE_MS
  }

  /** Runs a query and charges its time to the budget. Must not be called while `isUp` is true. */
  spend<Argument, Answer>(query: (argument: Argument) => Answer, argument: Argument): Answer {
    const startMs = this.#clock.now()
    try {
      return query(argument)
    } finally {
      this.#spentMs += this.#clock.now() - startMs
      if (this.isUp) this.#clock.defer(this.#renew)
    }
  }

  readonly #renew = (): void => {
    this.#spentMs = 0
    this.#onMore()
  }
}

import type { Clock } from '../ports/clock.js'

/** Of queries before others have a turn, in ms. */
export const QUERY_SLICE_MS = 4

/**
 * The time that queries take. Thousands of reads may become ready at the same moment, and nobody knows before what one costs: answered in
 * one turn of the event loop they would hold up heart-beats for longer than followers wait.
 *
 * It is counted across turns, so that nothing has to be done for a turn with a few reads.
 */
export class QueryTime {
  readonly #clock: Pick<Clock, 'now' | 'defer'>
  readonly #onMore: () => void
  #spentMs = 0

  /** `onMore` is called in the turn after the one in which it was up. */
  constructor(clock: Pick<Clock, 'now' | 'defer'>, onMore: () => void) {
    this.#clock = clock
    this.#onMore = onMore
  }

  get isUp(): boolean {
    return this.#spentMs >= QUERY_SLICE_MS
  }

  /** Not when it is up. */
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

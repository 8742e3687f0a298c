/** The maximum backoff, in batches that are sent without delay after delays have proved useless. */
const MAX_SKIPPED = 32

/** The tolerance for a timer that fires early through rounding. Waiting out so small a remainder would spin without advancing the clock. */
const ROUNDING_MS = 1e-3

/**
 * The group commit delay. A batch costs the same messages and fsyncs for one command as for a hundred. Clients that get their results
 * together send their next commands at nearly the same time, and two overlapping batches never merge unless one waits for the other.
 *
 * So a batch is delayed until it has as many callers as were pending when the previous batch left, but at most for `maxMs`. A single client
 * is never delayed. If delays repeatedly gain few callers, they are suspended with exponential backoff.
 */
export class GroupCommit {
  readonly #maxMs: number
  /** The batch size to wait for: the number of callers that were pending when the previous batch was sent. */
  #wanted = 1
  /** When the current delay started, or Infinity. */
  #sinceMs = Infinity
  /** The number of callers that were waiting when the current delay started. */
  #first = 0
  #backoff = 0
  #skip = 0

  constructor(maxMs: number) {
    this.#maxMs = maxMs
  }

  /** The deadline of the delayed batch, or Infinity. */
  get untilMs(): number {
    return this.#sinceMs + this.#maxMs
  }

  /** Whether to delay the batch further. `waiting` counts its callers, and `inFlight` those of earlier batches without a result. */
  shouldDelay(waiting: number, inFlight: number, nowMs: number): boolean {
    if (waiting < this.#wanted && this.#skip === 0 && this.#maxMs > 0) {
      if (this.#sinceMs === Infinity) {
        this.#sinceMs = nowMs
        this.#first = waiting
      }
      if (nowMs < this.untilMs - ROUNDING_MS) return true
    }
    if (this.#sinceMs !== Infinity) this.#ended(waiting)
    else if (this.#skip > 0) this.#skip -= 1
    this.#sinceMs = Infinity
    this.#wanted = waiting + inFlight
    return false
  }

  /** Updates the backoff after a delay. The delay counts as useful if the batch grew by at least half. */
  #ended(waiting: number): void {
    if (waiting * 2 >= this.#first * 3) {
      this.#backoff = 0
      return
    }
    this.#backoff = Math.min(MAX_SKIPPED, this.#backoff * 2 + 1)
    this.#skip = this.#backoff - 1
  }
}

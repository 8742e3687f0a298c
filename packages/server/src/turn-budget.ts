/** Of one turn of the event loop that clients' requests may begin in: a small part of a heart-beat's interval. */
const BUDGET_MS = 20

/**
 * Node hands over what all sockets have in one turn, and what a request costs is not told by its bytes: a few hundred connections could
 * keep consensus waiting for seconds. So whatever comes when the turn has lasted long waits for one of its own.
 */
export class TurnBudget {
  readonly #nowMs: () => number
  #beganMs: number | null = null

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /** The time of a turn runs from the first question in it. */
  get isSpent(): boolean {
    if (this.#beganMs !== null) return this.#nowMs() - this.#beganMs > BUDGET_MS
    this.#beganMs = this.#nowMs()
    // Not by the clock's queue of deferred work, which may be many turns long.
    setImmediate(this.#end)
    return false
  }

  readonly #end = (): void => {
    this.#beganMs = null
  }
}

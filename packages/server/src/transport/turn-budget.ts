import { Fifo } from '@balsa/raft'

/** Of one turn of the event loop that clients' requests may begin in: a small part of a heart-beat's interval. */
const BUDGET_MS = 20

/**
 * Node hands over what all sockets have in one turn, and what a request costs is not told by its bytes: a few hundred connections could
 * keep consensus waiting for seconds. So whatever comes when the turn has lasted long stands in a line, and nobody passes that: a lease
 * would end while its renewal waits.
 */
export class TurnBudget {
  readonly #nowMs: () => number
  readonly #line = new Fifo<() => void>()
  #beganMs: number | null = null
  #isServing = false

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /** Whether what comes now has to `wait`. The time of a turn runs from the first question in it. */
  get isSpent(): boolean {
    if (this.#isServing) return true
    if (this.#beganMs !== null) return this.#nowMs() - this.#beganMs > BUDGET_MS
    this.#beganMs = this.#nowMs()
    // Not by the clock's queue of deferred work, which may be many turns long.
    setImmediate(this.#end)
    return false
  }

  /** Calls `begin` after all who have waited before, in a turn that has time left. */
  wait(begin: () => void): void {
    this.#line.push(begin)
    if (!this.#isServing) void this.#serve()
  }

  async #serve(): Promise<void> {
    this.#isServing = true
    while (this.#line.length > 0) {
      await new Promise((resolve) => setImmediate(resolve))
      const untilMs = this.#nowMs() + BUDGET_MS
      do {
        this.#line.shift()?.()
        // Behind all promises that it has settled: they are most of its cost.
        await new Promise((resolve) => process.nextTick(resolve))
      } while (this.#line.length > 0 && this.#nowMs() <= untilMs)
    }
    this.#isServing = false
  }

  readonly #end = (): void => {
    this.#beganMs = null
  }
}

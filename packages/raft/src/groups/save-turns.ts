/**
 * Lets a host's members save their peers' positions one at a time. A save takes two fsyncs. When a host fails, every group would otherwise
 * save at once, ahead of the votes and entries that clients wait for.
 */
import type { Clock } from '../ports/clock.js'
import type { SaveTurn } from '../repair/guarded-transport.js'

/** The longest turn. One member's files may be blocked while the others work. */
const MAX_TURN_MS = 1000

export class SaveTurns {
  readonly #clock: Clock
  /** The oldest first. */
  readonly #waiting = new Set<() => Promise<void>>()
  #isRunning = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  readonly take: SaveTurn = (save) => {
    this.#waiting.add(save)
    if (!this.#isRunning) void this.#run()
    return { cancel: () => void this.#waiting.delete(save) }
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    // The first member must have its timer before its turn begins.
    await Promise.resolve()
    for (const save of this.#waiting) {
      const limit = Promise.withResolvers<void>()
      const timer = this.#clock.setTimer(MAX_TURN_MS, limit.resolve)
      this.#waiting.delete(save)
      await Promise.race([save(), limit.promise])
      timer.cancel()
    }
    this.#isRunning = false
  }
}

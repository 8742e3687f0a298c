/**
 * Keeps a closing store open for the messages and requests that an adapter has accepted, and for those that follow from them.
 *
 * A server shuts down with `io.close()` and then `store.close()`. Ann's disconnect handler awaits `fetchSockets`, and then tells the room
 * `lobby` who is left. The store stays open until that message has been written too.
 */
import { setImmediate } from 'node:timers/promises'
import type { BeforeClose } from '../before-close.js'

/** Enough for an election. */
const PATIENCE_MS = 5000
/** Time is counted in ticks. While the event loop is blocked no work can succeed, and only one tick passes. */
const TICK_MS = 500

export class AcceptedWork {
  readonly #beforeClose: BeforeClose
  /** The work, with the ms that it may need besides PATIENCE_MS. */
  readonly #pending = new Map<Promise<unknown>, number>()
  #finishing: Promise<void> | null = null

  constructor(beforeClose: BeforeClose) {
    this.#beforeClose = beforeClose
  }

  /** `extraMs` is how long the work can wait although the store is healthy, as a request does for the lease of a dead server. */
  add(work: Promise<unknown>, extraMs = 0): void {
    const remove = (): void => {
      this.#pending.delete(work)
      if (this.#pending.size === 0) this.#beforeClose.delete(this.finish)
    }
    this.#pending.set(work, extraMs)
    this.#beforeClose.add(this.finish)
    work.then(remove, remove)
  }

  /**
   * Resolves when no work is pending, or when none of the work that is pending now has succeeded for too long. The success of later work
   * does not extend the wait, so an application that keeps emitting cannot hold the store open.
   */
  readonly finish = (): Promise<void> =>
    (this.#finishing ??= new Promise((resolve) => {
      const end = (): void => {
        clearInterval(ticks)
        resolve()
      }
      let [stalledMs, limitMs] = [0, PATIENCE_MS]
      const ticks = setInterval(() => {
        stalledMs += TICK_MS
        if (stalledMs >= limitMs) end()
      }, TICK_MS)
      for (const [work, extraMs] of this.#pending) {
        limitMs = Math.max(limitMs, PATIENCE_MS + extraMs)
        work.then(() => (stalledMs = 0)).catch(() => undefined)
      }
      void this.#idle().then(end)
    }))

  async #idle(): Promise<void> {
    while (this.#pending.size > 0) {
      await Promise.allSettled(this.#pending.keys())
      // A handler that has awaited `fetchSockets` emits next.
      await setImmediate()
    }
  }
}

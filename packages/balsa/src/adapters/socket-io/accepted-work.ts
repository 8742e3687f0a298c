/** Keeps a closing store open for the messages and requests that an adapter has accepted, and for those that follow from them. */
import { setImmediate } from 'node:timers/promises'
import type { BeforeClose } from '../before-close.js'

/** Enough for an election, or for a dead server's lease to end. */
const PATIENCE_MS = 5000

export class AcceptedWork {
  readonly #beforeClose: BeforeClose
  readonly #pending = new Set<Promise<unknown>>()
  #finishing: Promise<void> | null = null

  constructor(beforeClose: BeforeClose) {
    this.#beforeClose = beforeClose
  }

  add(work: Promise<unknown>): void {
    const remove = (): void => {
      this.#pending.delete(work)
      if (this.#pending.size === 0) this.#beforeClose.delete(this.finish)
    }
    this.#pending.add(work)
    this.#beforeClose.add(this.finish)
    work.then(remove, remove)
  }

  /**
   * Resolves when no work is pending, or when none of the work that is pending now has succeeded for PATIENCE_MS. Later work earns no
   * time, so an application that keeps emitting cannot hold the store open.
   */
  readonly finish = (): Promise<void> =>
    (this.#finishing ??= new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer)
        resolve()
      }
      const timer = setTimeout(end, PATIENCE_MS)
      for (const work of this.#pending) work.then(() => timer.refresh()).catch(() => undefined)
      void this.#idle().then(end)
    }))

  async #idle(): Promise<void> {
    while (this.#pending.size > 0) {
      await Promise.allSettled(this.#pending)
      // A handler that has awaited `fetchSockets` emits next.
      await setImmediate()
    }
  }
}

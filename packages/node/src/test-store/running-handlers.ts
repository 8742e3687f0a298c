import timers from 'node:timers'

// Captured at load time, because a test may install fake timers later.
const { clearTimeout, setTimeout } = timers

/** How long to wait for a job handler. One that takes longer is probably waiting for its signal, or for the test. */
const HANDLER_TIMEOUT_MS = 2000

/** The job handlers that `advance` waits for before it lets time pass. */
export class RunningHandlers {
  readonly #running = new Set<Promise<unknown>>()

  /** Tracks a running handler. The promise must never reject. */
  add(handler: Promise<unknown>): void {
    this.#running.add(handler)
    void handler.then(() => this.#running.delete(handler))
  }

  /** Waits for the running handlers, and resolves to false if there were none. A handler that times out is not awaited again. */
  async wait(): Promise<boolean> {
    const running = [...this.#running]
    if (running.length === 0) return false
    let timeout: NodeJS.Timeout | undefined
    await Promise.race([Promise.all(running), new Promise((resolve) => (timeout = setTimeout(resolve, HANDLER_TIMEOUT_MS)))])
    clearTimeout(timeout)
    for (const handler of running) this.#running.delete(handler)
    return true
  }
}

/** Polling pays off only for ReadIndex rounds faster than this, in ms. */
const QUICK_MS = 0.5

/**
 * Decides whether to poll instead of sleeping while a single read waits for its round. On a fast network, waking the process takes much of
 * the round-trip time. After a slow round polling would only waste CPU, and with several reads the event loop is busy anyway.
 */
export class BusyPolling {
  #sinceMs = Infinity
  #wasQuick = false

  /** Called after each iteration of the driver, with the number of pending reads. */
  shouldPoll(waiting: number, nowMs: number): boolean {
    if (waiting === 1) {
      if (this.#sinceMs === Infinity) this.#sinceMs = nowMs
      return this.#wasQuick && nowMs - this.#sinceMs < QUICK_MS
    }
    if (waiting === 0 && this.#sinceMs !== Infinity) this.#wasQuick = nowMs - this.#sinceMs < QUICK_MS
    this.#sinceMs = Infinity
    return false
  }
}

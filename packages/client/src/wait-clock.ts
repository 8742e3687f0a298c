/**
 * The time that requests have waited since their last result, for each key. Overlapping waits count once, and idle time does not count.
 * The waits of calls with short deadlines add up, or a client that makes only such calls would stay with a silent server forever.
 */
export class WaitClock<Key> {
  readonly #waits = new Map<Key, { readonly totalMs: number; readonly untilMs: number }>()

  totalMs(key: Key): number {
    return this.#waits.get(key)?.totalMs ?? 0
  }

  /** Records that a request has had no result since `sinceMs`, and returns the total. */
  add(key: Key, sinceMs: number, nowMs: number): number {
    const totalMs = this.totalMs(key) + Math.max(0, nowMs - Math.max(sinceMs, this.#waits.get(key)?.untilMs ?? sinceMs))
    this.#waits.set(key, { totalMs, untilMs: nowMs })
    return totalMs
  }

  reset(key: Key, nowMs: number): void {
    this.#waits.set(key, { totalMs: 0, untilMs: nowMs })
  }
}

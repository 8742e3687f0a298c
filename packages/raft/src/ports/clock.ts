/** Time and turns. The only source of both for the packages that must be deterministic. */
export interface Clock {
  /** Monotonic time in ms since an arbitrary start. Never the wall clock: NTP steps must not move leases or elections. */
  now(): number
  /** Unix time in ms, which may jump. A member uses it only for expiring keys; without it, they count only the time that it runs. */
  wallMs?(): number
  /** Calls `callback` once, `delayMs` or more from now. */
  setTimer(delayMs: number, callback: () => void): Timer
  /** Calls `callback` after all input that has already arrived was delivered. */
  defer(callback: () => void): void
  /**
   * Something is expected within so many ms, and somebody waits for it: to wait awake is quicker than to be woken. Only a hint; a host
   * whose processes do not sleep, or a simulated one, needs no such thing.
   */
  stayAwake?(forMs: number): void
}

export interface Timer {
  cancel(): void
}

/** Source of randomness for election time-outs and back-off. */
export interface Random {
  /** A number in [0, 1). */
  next(): number
}

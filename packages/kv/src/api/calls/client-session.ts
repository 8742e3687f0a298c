/** The client's side of a session. */
export interface ClientSession {
  readonly id: number
  readonly ttlMs: number
  nextSequence: number
  /** Whether a write has had a response since the keep-alive timer last fired. */
  isUsed: boolean
  /** The cluster has renewed the session at this time or later. It is measured on a clock that counts suspensions of the machine. */
  renewedMs: number
}

/** The round-trip time to one follower. It is measured with heartbeats, which wait neither for a disk nor behind entries. */
export class RoundTrip {
  /** The smaller of the last two samples, so that one lost or late heartbeat does not count. 0 until there are two. */
  ms = 0
  #lastSampleMs = 0
  /** The round of the heartbeat that is being timed, or Infinity. */
  #round = Infinity
  #sentMs = 0

  sent(round: number, nowMs: number): void {
    if (this.#round !== Infinity) return
    this.#round = round
    this.#sentMs = nowMs
  }

  /** A sample above `maxMs` means that the follower was down, not that it is far away. */
  responded(round: number, nowMs: number, maxMs: number): void {
    if (round < this.#round) return
    this.#round = Infinity
    const sampleMs = nowMs - this.#sentMs
    if (sampleMs > maxMs) return
    this.ms = Math.min(sampleMs, this.#lastSampleMs)
    this.#lastSampleMs = sampleMs
  }
}

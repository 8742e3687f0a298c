/** The client's side of a session: assigns sequence numbers to writes and tracks which have no response yet. */
export class ClientSession {
  readonly id: number
  readonly ttlMs: number
  #next = 1
  #firstUnanswered = 1
  /** The sequence numbers above `#firstUnanswered` that already have a response. */
  readonly #answered = new Set<number>()
  /** False once the cluster has reported the session as expired. */
  alive = true
  /** Whether a write has renewed the session since the keep-alive timer last fired. Set by each response to a write. */
  used = false
  /** The cluster has renewed the session at this time or later. It is measured on a clock that counts suspensions of the machine. */
  renewedMs = 0

  constructor(id: number, ttlMs: number) {
    this.id = id
    this.ttlMs = ttlMs
  }

  get firstUnanswered(): number {
    return this.#firstUnanswered
  }

  /** How many sequence numbers have been assigned, counting from `firstUnanswered`. The cluster caches at most that many results. */
  get span(): number {
    return this.#next - this.#firstUnanswered
  }

  /** Records the response to a write. The time of sending counts, because a frozen process may read a response much later. */
  renewedBy(sentMs: number): void {
    this.used = true
    this.renewedMs = Math.max(this.renewedMs, sentMs)
  }

  nextSequence(): number {
    return this.#next++
  }

  /** Marks a sequence as finished: the client will not retry it, whatever its outcome. */
  answered(sequence: number): void {
    if (sequence === this.#firstUnanswered) this.#firstUnanswered += 1
    else this.#answered.add(sequence)
    while (this.#answered.size > 0 && this.#answered.delete(this.#firstUnanswered)) this.#firstUnanswered += 1
  }
}

/** The client's side of a session: assigns sequence numbers to writes and tracks which have no response yet. */
export class ClientSession {
  readonly id: number
  readonly ttlMs: number
  #next = 1
  #firstUnanswered = 1
  /** Answered sequences above the first unanswered one. */
  readonly #answered = new Set<number>()
  /** False once the cluster has reported the session as expired. */
  alive = true
  /** Set by every response to a write, which also renews the session. The keep-alive timer resets it. */
  used = false

  constructor(id: number, ttlMs: number) {
    this.id = id
    this.ttlMs = ttlMs
  }

  get firstUnanswered(): number {
    return this.#firstUnanswered
  }

  /** The number of sequences assigned from `firstUnanswered` on. The cluster keeps at most that many results. */
  get span(): number {
    return this.#next - this.#firstUnanswered
  }

  nextSequence(): number {
    return this.#next++
  }

  /** Marks a sequence as finished: the client will not retry it, whatever its outcome. */
  answered(sequence: number): void {
    if (sequence === this.#firstUnanswered) this.#firstUnanswered += 1
    else this.#answered.add(sequence)
    while (this.#answered.delete(this.#firstUnanswered)) this.#firstUnanswered += 1
  }
}

import type { LogIndex, MemberId } from '../base/types.js'

/** The source of a read: a local caller, or a follower on behalf of its callers. */
export type ReadOrigin =
  { readonly kind: 'local'; readonly ref: number } | { readonly kind: 'remote'; readonly from: MemberId; readonly request: number }

/** A follower's ReadIndex request, with the reads that arrived since its previous one. */
interface PendingRequest {
  readonly request: number
  readonly refs: readonly number[]
  readonly sentMs: number
}

interface Round {
  readonly number: number
  readonly index: LogIndex
  readonly origins: readonly ReadOrigin[]
}

/**
 * The state of ReadIndex (thesis, section 6.4). A round is confirmed when a quorum responds to messages that carry its number. The leader
 * assigns increasing numbers, so a delayed response cannot confirm a later round. One round is in flight at a time, and all reads that
 * arrive meanwhile share the next.
 */
export class Reads {
  #round = 0
  #active: Round | null = null
  #waiting: ReadOrigin[] = []
  /** A follower's state: its request counter, its pending requests in order, and the reads that wait for the next request. */
  #requestNumber: number
  #requests: PendingRequest[] = []
  #unsent: number[] = []

  /** `firstRequest` must differ at each start, so that a delayed response from before a restart cannot match a new request. */
  constructor(firstRequest: number) {
    this.#requestNumber = firstRequest
  }

  /** Starts a round without reads. Its confirmation extends the lease and the staleness bounds. */
  nextRound(): void {
    this.#round++
  }

  /** Makes all later rounds have numbers above `round`. */
  skipTo(round: number): void {
    this.#round = Math.max(this.#round, round)
  }

  get currentRound(): number {
    return this.#round
  }

  get hasActiveRound(): boolean {
    return this.#active !== null
  }

  get pending(): number {
    const pending = this.#requests.reduce((sum, { refs }) => sum + refs.length, 0)
    return this.#waiting.length + (this.#active?.origins.length ?? 0) + this.#unsent.length + pending
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0
  }

  add(origin: ReadOrigin): void {
    this.#waiting.push(origin)
  }

  /** Starts a round for all waiting reads. They arrived earlier, so the current commit index is a valid read index for each. */
  startRound(commitIndex: LogIndex): void {
    this.#active = { number: ++this.#round, index: commitIndex, origins: this.#waiting }
    this.#waiting = []
  }

  /** Called when a quorum has confirmed `round`. Returns the reads that this releases, if any. */
  confirm(round: number): { readonly index: LogIndex; readonly origins: readonly ReadOrigin[] } | null {
    const active = this.#active
    if (active === null || round < active.number) return null
    this.#active = null
    return active
  }

  /** Removes and returns all pending reads when the leader steps down. Round numbers restart in each term. */
  clear(): readonly ReadOrigin[] {
    const origins = [...(this.#active?.origins ?? []), ...this.#waiting]
    this.#active = null
    this.#waiting = []
    this.#round = 0
    return origins
  }

  addForwarded(ref: number): void {
    this.#unsent.push(ref)
  }

  /** The number of a new request to the leader. Null if no read waits, or if a pending request is younger than `retryAfterMs`. */
  nextRequest(nowMs: number, retryAfterMs: number): number | null {
    // Compare with `retryAtMs` itself. A formula that rounds differently could make the timer fire again and again without a retry.
    if (this.#requests.length > 0 ? nowMs < this.retryAtMs(retryAfterMs) : this.#unsent.length === 0) return null
    this.#requests.push({ request: ++this.#requestNumber, refs: this.#unsent, sentMs: nowMs })
    this.#unsent = []
    return this.#requestNumber
  }

  retryAtMs(retryAfterMs: number): number {
    const newest = this.#requests[this.#requests.length - 1]
    return newest === undefined ? Infinity : newest.sentMs + retryAfterMs
  }

  /**
   * Handles a response: removes and returns all reads that arrived before this request was sent. A response to a request that was already
   * retried counts too. Otherwise no read would complete while the round-trip time exceeds the retry interval.
   */
  answered(request: number): { readonly refs: readonly number[]; readonly sentMs: number } | null {
    const at = this.#requests.findIndex((pending) => pending.request === request)
    const pending = this.#requests[at]
    if (pending === undefined) return null
    const refs = this.#requests.splice(0, at + 1).flatMap((answered) => answered.refs)
    // Drop the later requests if they were only retries.
    if (this.#requests.every((later) => later.refs.length === 0)) this.#requests = []
    return { refs, sentMs: pending.sentMs }
  }

  clearForwarded(): readonly number[] {
    const refs = [...this.#requests.flatMap((pending) => pending.refs), ...this.#unsent]
    this.#requests = []
    this.#unsent = []
    return refs
  }
}

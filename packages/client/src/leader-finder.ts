import { BalsaError, type Random } from '@balsa/raft'

interface BackOff {
  /** The delay in ms after the first round in which every known member failed. It doubles each round. */
  readonly initialMs: number
  readonly maxMs: number
}

const DEFAULT_BACK_OFF: BackOff = { initialMs: 20, maxMs: 400 }
/** The maximum number of endpoints learned from hints and member lists, in addition to the configured endpoints. */
const MAX_LEARNED = 16
/** The maximum number of leader hints followed in one round. */
const MAX_HOPS = 3
const MAX_ADDRESS_LENGTH = 255

/**
 * Chooses the member for the next attempt, and the delay before it. After a failure it follows that member's leader hint, or else moves to
 * the next member. A round tries each member once without delay, and rounds are separated by exponential backoff with jitter. So neither a
 * leaderless cluster nor a cycle of hints causes a tight loop.
 */
export class LeaderFinder {
  readonly #configured: readonly string[]
  readonly #learned: string[] = []
  readonly #random: Random
  readonly #backOff: BackOff
  /** Members that failed in this round. */
  readonly #tried = new Set<string>()
  readonly #order: 'listed' | 'random'
  #target: string
  #hops = 0
  #rounds = 0
  #notBeforeMs = 0
  /** When the current leadership transfer was first and last reported. */
  #transferSinceMs = -Infinity
  #transferHeardMs = -Infinity

  /** Clients that stay wherever they arrive need the `random` order, or all that leave a member would go to the same next one. */
  constructor(endpoints: readonly string[], random: Random, backOff: BackOff = DEFAULT_BACK_OFF, order: 'listed' | 'random' = 'listed') {
    const [first] = endpoints
    if (first === undefined) throw new BalsaError('INVALID', 'a client needs at least one endpoint')
    this.#configured = [...new Set(endpoints)]
    this.#random = random
    this.#backOff = backOff
    this.#order = order
    this.#target = first
  }

  /** The member for the next attempt. */
  get target(): string {
    return this.#target
  }

  /** The configured endpoints, followed by the learned endpoints. */
  get known(): readonly string[] {
    return [...this.#configured, ...this.#learned]
  }

  /** Records a successful request that required the leader, which resets the backoff. */
  succeeded(endpoint: string): void {
    if (endpoint !== this.#target) return
    this.#tried.clear()
    this.#rounds = 0
    this.#hops = 0
    this.#notBeforeMs = 0
  }

  /** Records a refusal, timeout or connection failure, with the member's leader hint. Returns the delay in ms before the next attempt. */
  failed(endpoint: string, hint: string | undefined, nowMs: number): number {
    // A late failure from a previous target must not displace the current one.
    if (endpoint === this.#target) this.#moveOn(endpoint, this.#usable(endpoint, hint), nowMs)
    return Math.max(0, this.#notBeforeMs - nowMs)
  }

  /** Returns the delay in ms before retrying on the same member. */
  later(): number {
    return this.#jittered(this.#backOff.maxMs)
  }

  /**
   * Returns the delay in ms before retrying on a leader that is transferring leadership. The delay grows with the transfer's age: a
   * transfer usually takes a few round trips, but a failed one takes an election timeout.
   */
  transferring(nowMs: number): number {
    const { initialMs, maxMs } = this.#backOff
    if (nowMs - this.#transferHeardMs > 2 * maxMs) this.#transferSinceMs = nowMs
    this.#transferHeardMs = nowMs
    return this.#jittered(Math.min(maxMs, initialMs / 4 + (nowMs - this.#transferSinceMs) / 2))
  }

  #jittered(longestMs: number): number {
    return longestMs * (0.5 + this.#random.next() / 2)
  }

  #usable(endpoint: string, hint: string | undefined): string | null {
    return hint === undefined || hint === '' || hint === endpoint || hint.length > MAX_ADDRESS_LENGTH ? null : hint
  }

  #moveOn(endpoint: string, hint: string | null, nowMs: number): void {
    this.#tried.add(endpoint)
    if (hint !== null) this.#learn(hint)
    if (hint !== null && !this.#tried.has(hint) && this.#hops < MAX_HOPS) {
      this.#hops += 1
      this.#target = hint
      return
    }
    const next = this.#pick(this.#after(endpoint).filter((candidate) => !this.#tried.has(candidate)))
    if (next !== undefined) {
      this.#target = next
      return
    }
    this.#target = hint ?? this.#pick(this.#after(endpoint)) ?? endpoint
    this.#tried.clear()
    this.#hops = 0
    const longestMs = Math.min(this.#backOff.maxMs, this.#backOff.initialMs * 2 ** Math.min(this.#rounds, 20))
    this.#rounds += 1
    this.#notBeforeMs = nowMs + this.#jittered(longestMs)
  }

  #pick(candidates: readonly string[]): string | undefined {
    return candidates[this.#order === 'listed' ? 0 : Math.floor(this.#random.next() * candidates.length)]
  }

  /** Returns the other known members in rotation, starting after `endpoint`. */
  #after(endpoint: string): string[] {
    const known = this.known
    const at = known.indexOf(endpoint)
    return [...known.slice(at + 1), ...known.slice(0, Math.max(0, at))]
  }

  /** Replaces the learned endpoints with a member list. Empty addresses are skipped. */
  learn(addresses: readonly string[]): void {
    const usable = addresses.filter((address) => address !== '' && address.length <= MAX_ADDRESS_LENGTH)
    // Ignore an empty list, which a member reports while it is waiting to join.
    if (usable.length === 0) return
    // Keep the current target until it fails, even if it is being removed from the cluster.
    if (!this.#configured.includes(this.#target) && this.#learned.includes(this.#target)) usable.push(this.#target)
    this.#learned.length = 0
    for (const address of usable.slice(-MAX_LEARNED)) this.#learn(address)
  }

  /** Learns the leader's address from a handshake, in case the member gives no hint later (a witness refuses reads without one). */
  heard(endpoint: string, leader: string): void {
    const usable = this.#usable(endpoint, leader)
    if (usable !== null) this.#learn(usable)
  }

  #learn(hint: string): void {
    if (this.#configured.includes(hint) || this.#learned.includes(hint)) return
    this.#learned.push(hint)
    if (this.#learned.length > MAX_LEARNED) this.#learned.shift()
  }
}

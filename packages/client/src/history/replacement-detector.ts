import { BalsaError, type Clock, type Timer } from '@balsa/raft'

export interface ReplacementDetectorOptions {
  readonly clock: Clock
  /** Every endpoint that the client knows. */
  readonly endpoints: () => readonly string[]
  /** Resolves if a linearizable read succeeds on a verified connection: the client's own cluster still has a quorum. */
  readonly probe: (endpoint: string) => Promise<unknown>
  readonly onReplaced: (error: BalsaError) => void
}

// The interval between probe rounds. Waits are counted in rounds, not time, so after a pause the process reads responses before deciding.
const ROUND_MS = 250
/** The rounds to wait if every endpoint serves another cluster. One is too few: a load balancer may have just one wrong backend. */
const ROUNDS_IF_UNANIMOUS = 4
/** The rounds to wait if some endpoints are down or have no leader. It allows for an election in the client's own cluster. */
const ROUNDS_OTHERWISE = 20

/**
 * Distinguishes a replaced cluster from a stray endpoint. An endpoint is "foreign" when it serves another cluster or history.
 *
 * The detector probes all endpoints once a former member, or a majority of the endpoints, is foreign. If the client's cluster responds on
 * any endpoint, the foreign endpoints are strays. If it responds on none, it was replaced.
 */
export class ReplacementDetector {
  readonly #options: ReplacementDetectorOptions
  readonly #members = new Set<string>()
  readonly #foreign = new Map<string, BalsaError>()
  readonly #strays = new Set<string>()
  readonly #probing = new Set<string>()
  #timer: Timer | null = null
  #closed = false

  constructor(options: ReplacementDetectorOptions) {
    this.#options = options
  }

  /** Records that the endpoint serves the client's history. */
  verified(endpoint: string): void {
    this.#members.add(endpoint)
    this.#foreign.delete(endpoint)
    this.#strays.delete(endpoint)
  }

  /** Records a foreign endpoint. `wasMember` means that the client's cluster listed it as a member, even if it was never used. */
  foreign(endpoint: string, error: BalsaError, wasMember = false): void {
    if (wasMember) this.#members.add(endpoint)
    this.#foreign.set(endpoint, error)
    if (this.#timer === null) this.#schedule(0, 0)
  }

  close(): void {
    this.#closed = true
    this.#timer?.cancel()
  }

  #schedule(round: number, delayMs: number): void {
    if (!this.#closed) this.#timer = this.#options.clock.setTimer(delayMs, () => this.#round(round))
  }

  #round(round: number): void {
    this.#timer = null
    const endpoints = this.#options.endpoints()
    const foreign = endpoints.filter((endpoint) => this.#foreign.has(endpoint))
    const former = foreign.find((endpoint) => this.#members.has(endpoint) && !this.#strays.has(endpoint))
    if (former === undefined && foreign.length * 2 <= endpoints.length) return
    if (round >= (foreign.length === endpoints.length ? ROUNDS_IF_UNANIMOUS : ROUNDS_OTHERWISE)) {
      this.close()
      return this.#options.onReplaced(replacedError(this.#foreign.get(former ?? foreign[0] ?? '')))
    }
    this.#schedule(round + 1, ROUND_MS)
    for (const endpoint of endpoints) if (!this.#probing.has(endpoint)) void this.#probe(endpoint)
  }

  async #probe(endpoint: string): Promise<void> {
    this.#probing.add(endpoint)
    try {
      await this.#options.probe(endpoint)
      for (const stray of this.#foreign.keys()) this.#strays.add(stray)
      this.#timer?.cancel()
      this.#timer = null
    } catch {
      // The endpoint is down, has no leader, or serves another cluster (already reported to `foreign`). The next round tries again.
    } finally {
      this.#probing.delete(endpoint)
    }
  }
}

const replacedError = (cause: BalsaError | undefined): BalsaError =>
  new BalsaError('CLUSTER_MISMATCH', `the cluster was re-created, restored or rolled back: ${cause?.message}`, {
    cause,
    hint: 'Close this client, connect again and reload your state. Earlier revisions, leases and locks are no longer valid.',
  })

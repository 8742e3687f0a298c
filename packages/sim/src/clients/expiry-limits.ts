import type { StoreAnswer, StoreBackend, StoreRequest } from '@balsa/kv/internal'

/** At cluster version 1 a mirror adds a second, because etcd rounds TTLs. */
const ETCD_ROUNDING_MS = 1000
/** Allows for rounding, because a client's clock has an offset. */
const CLOCK_ROUNDING_MS = 1

/**
 * How long one client's mirror may show each expiring key. Cluster time can stand still, so a key can outlive its TTL on the world's
 * clock. The mirror may then show it for the remaining time that the cluster has reported to this client.
 */
export class ExpiryLimits {
  readonly #now: () => number
  readonly #ttlMs: number
  readonly #shownAtMs = new Map<bigint, number>()
  readonly #confirmedUntilMs = new Map<bigint, number>()

  /** Records the responses of `backend`. The store's own methods would not do: a batch of lookups passes through none of them. */
  constructor(backend: StoreBackend, now: () => number, ttlMs: number) {
    this.#now = now
    this.#ttlMs = ttlMs
    const attempt = backend.attempt.bind(backend)
    backend.attempt = (request, handlers) =>
      attempt(request, {
        onAnswer: (answer) => {
          this.#record(request, answer, backend.isEtcd === true)
          handlers.onAnswer(answer)
        },
        onError: (error, retryAfterMs) => handlers.onError(error, retryAfterMs),
      })
  }

  /** Records that the mirror shows the key of `lease` now. Returns by how many ms that is too late, or 0. */
  shown(lease: bigint): number {
    const nowMs = this.#now()
    const firstMs = this.#shownAtMs.getOrInsert(lease, nowMs)
    const limitMs = Math.max(firstMs + this.#ttlMs + ETCD_ROUNDING_MS, this.#confirmedUntilMs.get(lease) ?? 0)
    return Math.max(0, nowMs - limitMs - CLOCK_ROUNDING_MS)
  }

  #record(request: StoreRequest, response: StoreAnswer, isEtcd: boolean): void {
    if (request.type !== 'query' || response.type !== 'answer') return
    const [{ query }, { answer }] = [request, response]
    const fromMs = this.#now() + (isEtcd ? ETCD_ROUNDING_MS : 0)
    const confirm = (lease: bigint, remainingMs: number): void => {
      if (remainingMs > 0) this.#confirmedUntilMs.set(lease, Math.max(this.#confirmedUntilMs.get(lease) ?? 0, fromMs + remainingMs))
    }
    if (query.type === 'lease' && answer.type === 'lease') confirm(query.lease, answer.lease?.remainingMs ?? 0)
    if (query.type === 'leaseTimes' && answer.type === 'leaseTimes')
      query.leases.forEach((lease, at) => confirm(lease, answer.remainingMs[at] ?? 0))
  }
}

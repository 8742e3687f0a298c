/** The counters of express-rate-limit and @fastify/rate-limit: one key for each client, which expires with its window. */
import type { Namespace, WithTtl } from '@balsa/kv'
import { checkOptions } from '@balsa/raft'
import { adapterNamespace, keyOf, toTtlMs } from './adapter-store.js'
import type { AdapterStore } from './promised-store.js'

/** Options of the rate limit stores. */
export interface RateLimitStoreOptions {
  /** Counters are stored as `PREFIX + KEY`. Limiters that have the same prefix share their counts. Default `rate-limit/`. */
  readonly prefix?: string | undefined
}

export class HitCounters {
  readonly prefix: string
  readonly #keys: AdapterStore

  constructor(adapter: string, store: Namespace | PromiseLike<Namespace>, options: RateLimitStoreOptions) {
    checkOptions(adapter, options, { prefix: 'string' })
    this.prefix = options.prefix ?? 'rate-limit/'
    this.#keys = adapterNamespace(adapter, store, this.prefix)
  }

  async hit(client: string, windowMs: number): Promise<WithTtl<number>> {
    const { value, remainingMs } = await this.#add(client, 1, windowMs)
    // The counter is below zero for a moment if refunds overlap.
    return { value: Math.max(1, value), remainingMs }
  }

  /** Returns null if the client has no window. */
  async read(client: string): Promise<WithTtl<number> | null> {
    const entry = await this.#keys.getWithTtl(keyOf(client))
    if (entry === null) return null
    return { value: Math.max(0, Number(entry.text())), remainingMs: Number.isFinite(entry.remainingMs) ? entry.remainingMs : 0 }
  }

  /** Gives a hit back, down to zero. It uses no compare-and-swap, which a busy client's hits could keep from succeeding. */
  async refund(client: string, windowMs: number): Promise<WithTtl<number> | null> {
    const before = await this.read(client)
    if (before === null || before.value === 0) return before
    const after = await this.#add(client, -1, windowMs)
    if (after.value >= 0) return after
    // The window has ended since the read, or another refund came first.
    await this.#add(client, 1, windowMs)
    return { ...after, value: 0 }
  }

  /** Makes the client's window end `windowMs` from now, and returns that time. */
  async extend(client: string, windowMs: number): Promise<number> {
    const ttlMs = toTtlMs(windowMs)
    await this.#keys.touch(keyOf(client), ttlMs)
    return ttlMs
  }

  async reset(client: string): Promise<void> {
    await this.#keys.delete(keyOf(client))
  }

  #add(client: string, by: number, windowMs: number): Promise<WithTtl<number>> {
    return this.#keys.increment(keyOf(client), by, { windowMs: toTtlMs(windowMs) })
  }
}

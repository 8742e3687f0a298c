import type { Namespace, WithTtl } from '@balsa/kv'
import { HitCounters, type RateLimitStoreOptions } from './adapters/hit-counters.js'

export type { RateLimitStoreOptions } from './adapters/hit-counters.js'

/** A client's current window. */
export interface ClientHits {
  /** The number of hits in the window. */
  totalHits: number
  /** When the window ends. */
  resetTime: Date
}

const hitsOf = ({ value, remainingMs }: WithTtl<number>): ClientHits => ({
  totalHits: value,
  resetTime: new Date(Date.now() + remainingMs),
})

/** An application's `keyGenerator` may return a number or undefined, which other stores accept. */
const textOf = (key: unknown): string => String(key)

/**
 * A store for express-rate-limit. Give each limiter its own, with its own `prefix`. A request costs one write.
 * @throws INVALID if `store` is not a store, a namespace or the promise of one, or for bad options.
 */
export class ExpressRateLimitStore {
  /** Lets express-rate-limit detect two limiters that count one request under the same key. */
  readonly prefix: string
  readonly #counters: HitCounters
  #windowMs = 60_000

  constructor(store: Namespace | PromiseLike<Namespace>, options: RateLimitStoreOptions = {}) {
    this.#counters = new HitCounters('ExpressRateLimitStore', store, options)
    this.prefix = this.#counters.prefix
  }

  /** Called by the limiter with its options. */
  init({ windowMs }: { readonly windowMs: number }): void {
    this.#windowMs = windowMs
  }

  /** Reads a client's window, or undefined if it has none. */
  async get(key: string): Promise<ClientHits | undefined> {
    const window = await this.#counters.read(textOf(key))
    return window === null ? undefined : hitsOf(window)
  }

  /** Counts a hit. A client's first hit starts its window. */
  async increment(key: string): Promise<ClientHits> {
    return hitsOf(await this.#counters.hit(textOf(key), this.#windowMs))
  }

  /** Gives a hit back, unless the window has ended. */
  async decrement(key: string): Promise<void> {
    await this.#counters.refund(textOf(key), this.#windowMs)
  }

  /** Ends a client's window. */
  resetKey(key: string): Promise<void> {
    return this.#counters.reset(textOf(key))
  }
}

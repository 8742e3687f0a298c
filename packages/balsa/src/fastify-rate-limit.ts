import type { Namespace, WithTtl } from '@balsa/kv'
import { type Callback, settle } from './adapters/adapter-store.js'
import { HitCounters, type RateLimitStoreOptions } from './adapters/hit-counters.js'

export type { RateLimitStoreOptions } from './adapters/hit-counters.js'

/** A client's current window. */
export interface RateLimitWindow {
  /** The number of hits in the window. */
  current: number
  /** The ms until the window ends. */
  ttl: number
}

/** What @fastify/rate-limit calls for one limit. */
export interface FastifyRateLimitStore {
  /** Counts a hit. A client's first hit starts its window. */
  incr(key: string, callback: Callback<RateLimitWindow>, timeWindow: number, max: number): void
  /** Reads a client's window without counting. */
  read(key: string, callback: Callback<RateLimitWindow>): void
  /** Gives a hit back, unless the window has ended. */
  decr(key: string, callback: Callback<RateLimitWindow>, timeWindow: number): void
  /** Returns the store of a route that has a limit of its own. */
  child(limit: object): FastifyRateLimitStore
}

/** The options of the plugin, or of a route. */
interface Limit {
  readonly continueExceeding?: boolean
  readonly exponentialBackoff?: boolean
  readonly routeInfo?: { readonly method?: string | readonly string[]; readonly url?: string }
}

const windowOf = (window: WithTtl<number> | null): RateLimitWindow => ({ current: window?.value ?? 0, ttl: window?.remainingMs ?? 0 })

class LimitStore implements FastifyRateLimitStore {
  readonly #counters: HitCounters
  readonly #limit: Limit
  readonly #scope: string

  constructor(counters: HitCounters, limit: Limit) {
    this.#counters = counters
    this.#limit = limit
    const { routeInfo } = limit
    this.#scope = routeInfo === undefined ? 'global ' : `${String(routeInfo.method ?? '*')} ${routeInfo.url ?? '*'} `
  }

  incr(key: string, callback: Callback<RateLimitWindow>, timeWindow: number, max: number): void {
    void settle(this.#hit(this.#scope + key, timeWindow, max), callback)
  }

  read(key: string, callback: Callback<RateLimitWindow>): void {
    void settle(this.#counters.read(this.#scope + key).then(windowOf), callback)
  }

  decr(key: string, callback: Callback<RateLimitWindow>, timeWindow: number): void {
    void settle(this.#counters.refund(this.#scope + key, timeWindow).then(windowOf), callback)
  }

  child(limit: object): FastifyRateLimitStore {
    return new LimitStore(this.#counters, limit)
  }

  async #hit(client: string, windowMs: number, max: number): Promise<RateLimitWindow> {
    const window = windowOf(await this.#counters.hit(client, windowMs))
    const { continueExceeding = false, exponentialBackoff = false } = this.#limit
    if (window.current <= max || !(continueExceeding || exponentialBackoff)) return window
    const factor = continueExceeding ? 1 : 2 ** (window.current - max - 1)
    return { ...window, ttl: await this.#counters.extend(client, windowMs * factor) }
  }
}

/**
 * Returns the `store` option for @fastify/rate-limit. A request costs one write, and a second one if it extends the window.
 * @throws INVALID if `store` is not a store, a namespace or the promise of one, or for bad options.
 */
export function fastifyRateLimitStore(
  store: Namespace | PromiseLike<Namespace>,
  options: RateLimitStoreOptions = {},
): new (
  limit: object,
) => FastifyRateLimitStore {
  const counters = new HitCounters('fastifyRateLimitStore', store, options)
  return class extends LimitStore {
    constructor(limit: object) {
      super(counters, limit)
    }
  }
}

import type { Namespace, WithTtl } from '@balsa/kv'
import { checkOptions } from '@balsa/util/internal'
import { type Callback, settle } from './adapter-store.js'
import { COUNTER_OPTIONS, checkBlockSize, type CounterName, HitCounters, type RateLimitStoreOptions } from './hit-counters.js'
import { Registration } from './limit-registration.js'

export type { RateLimitStoreOptions } from './hit-counters.js'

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
  readonly timeWindow?: unknown
  readonly max?: unknown
  readonly keyGenerator?: unknown
  /** Not an option of the plugin, which passes on a route's unknown options but not its own. */
  readonly blockSize?: unknown
  readonly continueExceeding?: boolean
  readonly exponentialBackoff?: boolean
  readonly routeInfo?: { readonly method?: string | readonly string[]; readonly url?: string }
}

const windowOf = (window: WithTtl<number> | null): RateLimitWindow => ({ current: window?.value ?? 0, ttl: window?.remainingMs ?? 0 })

const lengthOf = ({ timeWindow }: Limit): number | 'variable' => (typeof timeWindow === 'number' ? timeWindow : 'variable')

/**
 * Reads the last arguments of `incr`. They are `timeWindow, max` from version 10 of the plugin, `max, ban` in version 9, and `max` before.
 * Only from version 10 can a function compute the window.
 */
function argumentsOf(limit: Limit, third: number, fourth = -1): { readonly windowMs: number; readonly max: number } {
  if (typeof limit.timeWindow === 'function' || !('timeWindow' in limit)) return { windowMs: third, max: fourth }
  const windowMs = Number(limit.timeWindow)
  if (typeof limit.max === 'number') return { windowMs, max: limit.max }
  return { windowMs, max: third === windowMs && fourth >= 0 ? fourth : third }
}

const extendingOptionOf = (limit: Limit): string | null =>
  (['continueExceeding', 'exponentialBackoff'] as const).find((name) => limit[name]) ?? null

/** What sets a limit from `fastify.rateLimit()` or `createRateLimit()` apart, as it has no route. */
function variantOf(limit: Limit): string | undefined {
  if (limit.routeInfo === undefined || limit.routeInfo.url !== undefined) return undefined
  return ['max', typeof limit.max === 'number' ? limit.max : 'variable', extendingOptionOf(limit)].filter((part) => part !== null).join(' ')
}

class LimitStore implements FastifyRateLimitStore {
  readonly #counters: HitCounters
  readonly #registration: Registration
  readonly #limit: Limit
  readonly #scope: string
  readonly #variant: string | undefined
  readonly #blockSize: number

  constructor(counters: HitCounters, registration: Registration, limit: Limit, blockSize: unknown) {
    this.#counters = counters
    this.#registration = registration
    this.#limit = limit
    const { routeInfo } = limit
    this.#scope = routeInfo === undefined ? 'global ' : `${String(routeInfo.method ?? '*')} ${routeInfo.url ?? '*'} `
    this.#variant = variantOf(limit)
    this.#blockSize = checkBlockSize('fastifyRateLimitStore', blockSize, extendingOptionOf(limit))
    registration.add(this.#scope, lengthOf(limit), limit)
  }

  incr(key: string, callback: Callback<RateLimitWindow>, third: number, fourth?: number): void {
    const { windowMs, max } = argumentsOf(this.#limit, third, fourth)
    const extensionMs = (count: number): number | null => this.#extensionMs(windowMs, count - max)
    const { refusal } = this.#registration
    const hit = { windowMs, blockSize: this.#blockSize, extensionMs }
    void settle(refusal === null ? this.#counters.hit(this.#nameOf(key), hit).then(windowOf) : Promise.reject(refusal), callback)
  }

  read(key: string, callback: Callback<RateLimitWindow>): void {
    void settle(this.#counters.read(this.#nameOf(key)).then(windowOf), callback)
  }

  decr(key: string, callback: Callback<RateLimitWindow>, timeWindow: number): void {
    void settle(this.#counters.refund(this.#nameOf(key), timeWindow).then(windowOf), callback)
  }

  /** A route inherits no blocks: those that suit the plugin's limit would use up a small one, such as that of a login. */
  child(limit: Limit): FastifyRateLimitStore {
    return new LimitStore(this.#counters, this.#registration, limit, limit.blockSize)
  }

  #nameOf(client: string): CounterName {
    return { scope: this.#scope, window: lengthOf(this.#limit), variant: this.#variant, client }
  }

  #extensionMs(windowMs: number, excess: number): number | null {
    if (excess <= 0) return null
    if (this.#limit.continueExceeding) return windowMs
    return this.#limit.exponentialBackoff ? windowMs * 2 ** (excess - 1) : null
  }
}

/**
 * Returns the `store` option for @fastify/rate-limit. A request costs at most one write, and a second one if it extends the window.
 * @throws INVALID if `store` is not a store, a namespace or the promise of one, or for bad options. Registering the plugin throws INVALID
 * if another registration without a `prefix` would share its counts.
 */
export function fastifyRateLimitStore(
  store: Namespace | PromiseLike<Namespace>,
  options: RateLimitStoreOptions = {},
): new (
  limit: object,
) => FastifyRateLimitStore {
  checkOptions('fastifyRateLimitStore', options, COUNTER_OPTIONS)
  checkBlockSize('fastifyRateLimitStore', options.blockSize)
  const counters = new HitCounters('fastifyRateLimitStore', store, options)
  return class extends LimitStore {
    constructor(limit: object) {
      super(counters, new Registration(options.prefix === undefined ? store : null), limit, options.blockSize)
    }
  }
}

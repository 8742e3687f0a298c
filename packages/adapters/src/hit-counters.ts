/**
 * The counters of express-rate-limit and @fastify/rate-limit: one key for each client, which expires with its window.
 *
 *     SCOPE CLIENT          a counter of the first window that was used in SCOPE. Release 0.6.0 counts every window here.
 *     SCOPE CLIENT #WINDOW  a counter of another window
 *     #window SCOPE         that first window, so that all instances agree on it
 *
 * Limits that have no scope of their own are told apart in the same way. `#window SCOPE #WINDOW` records the first variant that was used
 * with a window, and the counters of any other end in ` #VARIANT`.
 *
 * Two limiters share the prefix `rate-limit/`. The one with a window of a minute counts first, so `#window ` records 60000, and its counter
 * for Ann is `ann`. The one with a window of an hour counts her hits in `ann #3600000`.
 */
import type { CallOptions, Namespace, Transaction, WithTtl } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import { AdapterCalls } from './adapter-calls.js'
import { digestOf, keyOf, toTtlMs, whenOpenIn } from './adapter-store.js'
import { deleteRange } from './delete-range.js'
import { type Hit, SharedHits } from './shared-hits.js'

/** Options of the rate limit stores. */
export interface RateLimitStoreOptions {
  /** Counters are stored under this prefix. Limiters with the same prefix and window share their counts. Default `rate-limit/`. */
  readonly prefix?: string | undefined
  /** How long a request waits for its count, in ms, also while the store is opening. Default: the store's `deadlineMs`, once it is open. */
  readonly deadlineMs?: number | undefined
  /**
   * How many of a client's hits one write counts in advance. The instance serves the others from memory, so a client can be refused up to
   * `blockSize - 1` hits early for each other instance. Default 1, which keeps the counts exact.
   */
  readonly blockSize?: number | undefined
}

export const COUNTER_OPTIONS = { prefix: 'string', deadlineMs: 'number', blockSize: 'number' } as const

/** Returns the size of a limit's blocks. `extending` names its option that makes hits extend the window, if it has one. */
export function checkBlockSize(adapter: string, given: unknown = 1, extending: string | null = null): number {
  if (typeof given !== 'number' || !Number.isInteger(given) || given < 1 || given >= 2 ** 31)
    throw new BalsaError('INVALID', `${adapter}: blockSize must be a whole number of at least 1 and below 2^31, not ${String(given)}`)
  if (given === 1 || extending === null) return given
  throw new BalsaError('INVALID', `${adapter}: blockSize cannot be combined with ${extending}`, {
    hint: 'A hit that extends its window needs a write and an exact count. Leave out one of the two options.',
  })
}

/** Names one client's counter in one limit. */
export interface CounterName {
  readonly scope: string
  /** The length in ms, `variable` if a function computes it, or null if no limiter has named it. */
  readonly window: number | 'variable' | null
  readonly variant?: string | undefined
  readonly client: string
}

const FIRST_WINDOWS = '#window '
const AFTER_FIRST_WINDOWS = '#window!'

/** Records `window` as the first of its scope, unless there is one. Returns whether it is the first. */
async function claimScope(keys: Namespace, scope: string, window: string): Promise<boolean> {
  const key = FIRST_WINDOWS + (scope && keyOf(scope))
  const { results } = await keys.transaction({
    compare: [{ key, version: 0 }],
    success: [{ type: 'put', key, value: window }],
    failure: [{ type: 'range', key }],
  })
  return results[0]?.type !== 'range' || results[0].entries[0]?.text() === window
}

/** Raises a negative counter to zero, or deletes it if the refund has created it. As text, a minus sign sorts before every digit. */
const atLeastZero = (key: string): Transaction => ({
  compare: [{ key, is: '<', value: '0' }],
  success: [
    {
      type: 'transaction',
      compare: [{ key, version: 1 }],
      success: [{ type: 'delete', key }],
      failure: [{ type: 'put', key, value: '0', lease: 'keep' }],
    },
  ],
})

export class HitCounters {
  readonly prefix: string
  readonly #calls: AdapterCalls
  readonly #hits = new SharedHits()

  constructor(adapter: string, store: Namespace | PromiseLike<Namespace>, { prefix = 'rate-limit/', deadlineMs }: RateLimitStoreOptions) {
    if (deadlineMs !== undefined && !(deadlineMs >= 1 && deadlineMs < 2 ** 31))
      throw new BalsaError('INVALID', `${adapter}: deadlineMs must be at least 1 and below 2^31, not ${deadlineMs}`)
    this.prefix = prefix
    this.#calls = new AdapterCalls(whenOpenIn(adapter, store, prefix), deadlineMs)
  }

  hit(name: CounterName, hit: Hit): Promise<WithTtl<number>> {
    return this.#run(name, (keys, key, options) => this.#hits.count(keys, key, hit, options))
  }

  /** Returns null if the client has no window. */
  async read(name: CounterName): Promise<WithTtl<number> | null> {
    const entry = await this.#run(name, (keys, key, options) => {
      this.#hits.flush(key)
      return keys.getWithTtl(key, options)
    })
    if (entry === null) return null
    return { value: Math.max(0, Number(entry.text())), remainingMs: Number.isFinite(entry.remainingMs) ? entry.remainingMs : 0 }
  }

  /** Gives a hit back, down to zero. It reads nothing first, so the client's next hit cannot overtake it, and it cannot conflict. */
  refund(name: CounterName, windowMs: number): Promise<WithTtl<number> | null> {
    return this.#run(name, async (keys, key, options) => {
      const inBlock = this.#hits.refundToBlock(key)
      if (inBlock !== null) return inBlock
      const [after, { results }] = await Promise.all([
        keys.increment(key, -1, { ...options, windowMs: toTtlMs(windowMs) }),
        keys.transaction(atLeastZero(key), options),
      ])
      const hadNoWindow = results[0]?.type === 'transaction' && results[0].succeeded
      return hadNoWindow ? null : { ...after, value: Math.max(0, after.value) }
    })
  }

  /** Ends the client's window, or all its windows if `name` has none. */
  async reset(name: CounterName): Promise<void> {
    await this.#run(name, (keys, key, options) => {
      this.#hits.forget(key)
      const selections = name.window === null ? [key, { prefix: `${key} #` }] : [key]
      return keys.transaction({ success: selections.map((selection) => ({ type: 'delete', key: selection })) }, options)
    })
  }

  /** Keeps the records of first windows, on which running instances rely. */
  resetAll(): Promise<void> {
    return this.#calls.alone(async (keys) => {
      this.#hits.forgetAll()
      await deleteRange(keys, '', FIRST_WINDOWS)
      await deleteRange(keys, AFTER_FIRST_WINDOWS, null)
    })
  }

  #run<Result>(name: CounterName, work: (keys: Namespace, key: string, options: CallOptions) => Promise<Result>): Promise<Result> {
    const { scope, window, variant, client } = name
    const text = scope + client
    const key = `${text} `.startsWith(FIRST_WINDOWS) ? `#${digestOf(text)}` : keyOf(text)
    if (window === null) return this.#calls.run((keys, options) => work(keys, key, options))
    const isFirst = this.#calls.prepare(`${window} ${scope}`, (keys) => claimScope(keys, scope, String(window)))
    const shared = `${scope}#${window}`
    const isFirstVariant = variant === undefined || this.#calls.prepare(`${variant} ${shared}`, (keys) => claimScope(keys, shared, variant))
    const suffix = (): string => (isFirst() ? '' : ` #${window}`) + (isFirstVariant === true || isFirstVariant() ? '' : ` #${variant}`)
    return this.#calls.run((keys, options) => work(keys, key + suffix(), options))
  }
}

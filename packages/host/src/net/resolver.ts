import { lookup } from 'node:dns'
import { isIP } from 'node:net'
import type { Clock, Timer } from '@balsa/raft'

export type LookupResult = { readonly addresses: readonly string[] } | { readonly failure: string }
export type Lookup = (host: string, answer: (result: LookupResult) => void) => void

const systemLookup: Lookup = (host, answer) => {
  lookup(host, { all: true, order: 'verbatim' }, (error, found) => {
    if (error !== null) answer({ failure: `the name ${host} cannot be resolved: ${error.code ?? error.message}` })
    else answer({ addresses: found.map(({ address }) => address) })
  })
}

interface Waiting {
  readonly callers: ((result: LookupResult) => void)[]
  /** The timer for falling back to the last known addresses, or null if there are none. */
  readonly timer: Timer | null
}

/** How long results are cached: long enough for a burst of reconnects, and short enough to find a member that has moved. */
const CACHE_MS = 5000
const MAX_CACHED_NAMES = 256
/** After this long, callers get the last known addresses. The system takes many seconds to give up on a silent DNS server. */
const LAST_KNOWN_AFTER_MS = 1000

/** The most concurrent lookups. libuv runs at most two. Further ones wait here, where healthy names can go first, not in libuv's queue. */
const MAX_LOOKUPS = 2

/**
 * Resolves host names. A system lookup can block a thread for many seconds, so callers of one name share a lookup. Of the names that failed
 * last time, only one is looked up at a time, so they never delay a healthy name. While DNS is down, a name keeps its last addresses.
 */
export class Resolver {
  readonly #clock: Clock
  readonly #lookup: Lookup
  readonly #cache = new Map<string, { readonly addresses: readonly string[]; readonly untilMs: number }>()
  /** The pending lookups by name, oldest first. */
  readonly #waiting = new Map<string, Waiting>()
  readonly #running = new Set<string>()
  readonly #failed = new Set<string>()

  constructor(clock: Clock, lookupName: Lookup = systemLookup) {
    this.#clock = clock
    this.#lookup = lookupName
  }

  /** Calls back exactly once, unless the resolver is closed first. The call is synchronous for IP literals and cached names. */
  resolve(host: string, answer: (result: LookupResult) => void): void {
    if (isIP(host) !== 0) return answer({ addresses: [host] })
    const cached = this.#cache.get(host)
    if (cached !== undefined && cached.untilMs > this.#clock.now()) return answer({ addresses: cached.addresses })
    const waiting = this.#waiting.get(host)
    if (waiting !== undefined) {
      waiting.callers.push(answer)
      return
    }
    const timer = cached === undefined ? null : this.#clock.setTimer(LAST_KNOWN_AFTER_MS, () => this.#settle(host, cached))
    this.#waiting.set(host, { callers: [answer], timer })
    this.#next()
  }

  #settle(host: string, result: LookupResult): void {
    const waiting = this.#waiting.get(host)
    this.#waiting.delete(host)
    waiting?.timer?.cancel()
    for (const answer of waiting?.callers ?? []) answer(result)
  }

  /** Drops the pending lookups without calling their callbacks. */
  close(): void {
    for (const { timer } of this.#waiting.values()) timer?.cancel()
    this.#waiting.clear()
    this.#cache.clear()
  }

  #next(): void {
    if (this.#running.size >= MAX_LOOKUPS) return
    const queued = [...this.#waiting.keys()].filter((name) => !this.#running.has(name))
    const host =
      queued.find((name) => !this.#failed.has(name)) ?? ([...this.#running].some((name) => this.#failed.has(name)) ? undefined : queued[0])
    if (host === undefined) return
    this.#running.add(host)
    this.#lookup(host, (result) => {
      this.#running.delete(host)
      if (this.#failed.size >= MAX_CACHED_NAMES) this.#failed.clear()
      if ('failure' in result) this.#failed.add(host)
      else this.#failed.delete(host)
      if ('addresses' in result) this.#remember(host, result.addresses)
      this.#settle(host, 'addresses' in result ? result : (this.#cache.get(host) ?? result))
      this.#next()
    })
  }

  #remember(host: string, addresses: readonly string[]): void {
    if (this.#cache.size >= MAX_CACHED_NAMES) this.#cache.clear()
    this.#cache.set(host, { addresses, untilMs: this.#clock.now() + CACHE_MS })
  }
}

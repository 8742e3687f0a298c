import { lookup } from 'node:dns'
import { isIP } from 'node:net'
import type { Clock, Timer } from '@balsa/raft'

export type LookupResult = { readonly addresses: readonly string[] } | { readonly failure: string }
/** One question to the system's resolver. */
export type Lookup = (host: string, answer: (result: LookupResult) => void) => void

const systemLookup: Lookup = (host, answer) => {
  lookup(host, { all: true, verbatim: true }, (error, found) => {
    if (error !== null) answer({ failure: `the name ${host} cannot be resolved: ${error.code ?? error.message}` })
    else answer({ addresses: found.map(({ address }) => address) })
  })
}

interface Waiting {
  readonly callers: ((result: LookupResult) => void)[]
  /** Until what the name meant last has to do; null when nobody knows. */
  readonly timer: Timer | null
}

/** Long enough that a reconnect storm asks once, short enough that a moved member is found. */
const CACHE_MS = 5000
const MAX_CACHED_NAMES = 256
/** Whoever waits for so long is given what the name meant last: the system gives up a server that is silent after many seconds only. */
const LAST_KNOWN_AFTER_MS = 1000

/**
 * Names to addresses. The system's resolver occupies a thread of the pool that file syncs need too, and may do so for many seconds:
 * so at most one question is under way, equal questions share it, and IP literals ask nothing. While the name servers are away, names mean
 * what they meant last: members and clients that have known each other must be able to connect again.
 */
export class Resolver {
  readonly #clock: Clock
  readonly #lookup: Lookup
  readonly #cache = new Map<string, { readonly addresses: readonly string[]; readonly untilMs: number }>()
  /** By name, in order of their first question. */
  readonly #waiting = new Map<string, Waiting>()
  #busy = false

  constructor(clock: Clock, lookupName: Lookup = systemLookup) {
    this.#clock = clock
    this.#lookup = lookupName
  }

  /** Answers at once for literals and cached names, else later; always exactly once, unless the resolver is closed before. */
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

  /** Forgets everybody who waits. */
  close(): void {
    for (const { timer } of this.#waiting.values()) timer?.cancel()
    this.#waiting.clear()
    this.#cache.clear()
  }

  #next(): void {
    if (this.#busy) return
    const [host] = this.#waiting.keys()
    if (host === undefined) return
    this.#busy = true
    this.#lookup(host, (result) => {
      this.#busy = false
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

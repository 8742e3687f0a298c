/**
 * Refuses limits that would share their counters although the application may think them apart. They cannot be separated here, because all
 * instances must derive the same key, and the libraries pass nothing that identifies such a limit in another process.
 *
 * For example, `/login` and `/search` each get a limiter with a window of a minute, and neither store has a `prefix`. Both would count
 * Ann's requests in `rate-limit/ann`, so her searches would use up her login attempts.
 */
import { BalsaError } from '@balsa/raft'

interface LimitFunctions {
  readonly timeWindow?: unknown
  readonly keyGenerator?: unknown
}

/** For each store, the first limiter without a prefix that has used each scope and window. */
const firstUsers = new WeakMap<object, Map<string, symbol>>()

/** Records that `user` counts under `name` in the store. Returns false if another user has done so first. */
export function takeCounters(store: object, name: string, user: symbol): boolean {
  const users = firstUsers.get(store) ?? new Map<string, symbol>()
  firstUsers.set(store, users)
  if (!users.has(name)) users.set(name, user)
  return users.get(name) === user
}

export const needsPrefix = (problem: string): BalsaError =>
  new BalsaError('INVALID', `${problem}. Give this one's store a prefix, as in { prefix: 'logins/' }`, {
    hint: "If they should share their counts, give it { prefix: 'rate-limit/' }, which is the default.",
  })

const warn = (message: string): void => process.emitWarning(`fastifyRateLimitStore: ${message}`, 'BalsaWarning')

/** One registration of @fastify/rate-limit. */
export class Registration {
  readonly #id = Symbol('registration')
  readonly #unprefixed: object | null
  /** The first limit of each scope whose window a function computes. Null once the registration has had its warning. */
  #computed: Map<string, LimitFunctions> | null = new Map()

  /** `unprefixed` is the store, unless the application has chosen a prefix. */
  constructor(unprefixed: object | null) {
    this.#unprefixed = unprefixed
  }

  add(scope: string, window: number | 'variable', limit: LimitFunctions): void {
    if (this.#unprefixed !== null) this.#checkOtherRegistrations(this.#unprefixed, scope, window)
    if (typeof limit.timeWindow === 'function') this.#checkOtherFunctions(scope, limit)
  }

  /** The plugin does not pass `nameSpace` to a store, so a second registration is the only sign that an application may rely on it. */
  #checkOtherRegistrations(store: object, scope: string, window: number | 'variable'): void {
    const name = `${scope}${window}`
    if (takeCounters(store, name, this.#id)) return
    throw needsPrefix(`fastifyRateLimitStore: two registrations would share the counts of a limit (${name}), whatever their nameSpace`)
  }

  #checkOtherFunctions(scope: string, limit: LimitFunctions): void {
    const first = this.#computed?.get(scope) ?? limit
    this.#computed?.set(scope, first)
    if (first.timeWindow === limit.timeWindow || first.keyGenerator !== limit.keyGenerator) return
    this.#computed = null
    warn(
      'two limits whose timeWindow is a function share their counts, so the shorter window can end the longer one. ' +
        'Give each a keyGenerator of its own, or the same function if they should share.',
    )
  }
}

/**
 * Warns of limits that share their counters although the application may think them apart. They cannot be separated here, because all
 * instances must derive the same key, and the libraries pass nothing that identifies such a limit in another process.
 *
 * For example, `/login` and `/search` each get a limiter with a window of a minute, and neither store has a `prefix`. Both count Ann's
 * requests in `rate-limit/ann`, so her searches use up her login attempts.
 */

interface LimitFunctions {
  readonly timeWindow?: unknown
  readonly keyGenerator?: unknown
}

/** For each store, the first limiter without a prefix that has used each scope and window. Null once it has had its warning. */
const firstUsers = new WeakMap<object, Map<string, symbol> | null>()

/** Records that `user` counts under `name` in the store. Returns true, once for each store, if another user does so too. */
export function isNewlyShared(store: object, name: string, user: symbol): boolean {
  if (!firstUsers.has(store)) firstUsers.set(store, new Map())
  const users = firstUsers.get(store)
  if (!users) return false
  if (!users.has(name)) users.set(name, user)
  if (users.get(name) === user) return false
  firstUsers.set(store, null)
  return true
}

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
    if (!isNewlyShared(store, name, this.#id)) return
    warn(
      `two registrations have a limit with the same route and timeWindow (${name}), and share its counts, whatever their nameSpace. ` +
        'Give each store a prefix, or the same prefix if they should share.',
    )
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

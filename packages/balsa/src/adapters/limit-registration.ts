/**
 * Warns of limits of @fastify/rate-limit that share their counters although the application may think them apart. They cannot be separated
 * here, because all instances must derive the same key, and the plugin passes nothing that identifies such a limit in another process.
 */

interface LimitFunctions {
  readonly timeWindow?: unknown
  readonly keyGenerator?: unknown
}

/** For each store, the first registration without a prefix that has used each scope and window. Null once it has had its warning. */
const firstUsers = new WeakMap<object, Map<string, symbol> | null>()

const warn = (message: string): void => process.emitWarning(`fastifyRateLimitStore: ${message}`, 'BalsaWarning')

/** One registration of the plugin. */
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
    if (!firstUsers.has(store)) firstUsers.set(store, new Map())
    const [users, name] = [firstUsers.get(store), `${scope}${window}`]
    if (!users) return
    if (!users.has(name)) users.set(name, this.#id)
    if (users.get(name) === this.#id) return
    firstUsers.set(store, null)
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

/**
 * Refuses limits that would share their counters although the application may think them apart. They cannot be separated here, because all
 * instances must derive the same key, and the libraries pass nothing that identifies such a limit in another process.
 *
 * For example, `/login` and `/search` each get a limiter with a window of a minute, and neither store has a `prefix`. Both would count
 * Ann's requests in `rate-limit/ann`, so her searches would use up her login attempts.
 */
import type { Namespace } from '@balsa/kv'
import { adapterLinkOf } from '@balsa/kv/internal'
import { BalsaError } from '@balsa/raft'

interface LimitFunctions {
  readonly timeWindow?: unknown
  readonly max?: unknown
  readonly keyGenerator?: unknown
}

export type GivenStore = Namespace | PromiseLike<Namespace>

/** For each store or promise of one, the first limiter without a prefix that has used each namespace, scope and window. */
const firstUsers = new WeakMap<object, Map<string, symbol>>()

/**
 * Records that `user` counts under `name` in the store. Returns false if another user has done so first. For a promised store that may show
 * only when it has opened, and `onTaken` is then called.
 */
export function takeCounters(store: GivenStore, name: string, user: symbol, onTaken: () => void): boolean {
  const takeOpen = (open: Namespace): boolean => takeCounters(open, name, user, onTaken)
  // The adapter's calls report a store that fails to open.
  if ('then' in store)
    Promise.resolve(store)
      .then((open) => takeOpen(open) || onTaken())
      .catch(() => undefined)
  const link = adapterLinkOf(store)
  // All namespaces of a store have the same set of tasks.
  const users = firstUsers.getOrInsertComputed(link?.closeTasks ?? store, () => new Map())
  return users.getOrInsert(`${link?.prefix?.toHex() ?? ''} ${name}`, user) === user
}

export const needsPrefix = (problem: string): BalsaError =>
  new BalsaError('INVALID', `${problem}. Give this one's store a prefix, as in { prefix: 'logins/' }`, {
    hint: "If they should share their counts, give it { prefix: 'rate-limit/' }, which is the default.",
  })

const warn = (message: string): void => process.emitWarning(`fastifyRateLimitStore: ${message}`, 'BalsaWarning')

/** One registration of @fastify/rate-limit. */
export class Registration {
  /** Set if a promised store has turned out to be another registration's. Every hit then fails. */
  refusal: BalsaError | null = null
  readonly #id = Symbol('registration')
  readonly #unprefixed: GivenStore | null
  /** The first limit of each scope and window whose window or `max` a function computes. Null once the registration has had its warning. */
  #computed: Map<string, LimitFunctions> | null = new Map()

  /** `unprefixed` is the store, unless the application has chosen a prefix. */
  constructor(unprefixed: GivenStore | null) {
    this.#unprefixed = unprefixed
  }

  add(scope: string, window: number | 'variable', limit: LimitFunctions): void {
    if (this.#unprefixed !== null) this.#checkOtherRegistrations(this.#unprefixed, scope, window)
    if (typeof limit.timeWindow === 'function' || typeof limit.max === 'function')
      this.#checkOtherFunctions(`${scope}${window} ${typeof limit.max === 'number' ? limit.max : 'variable'}`, limit)
  }

  /** The plugin does not pass `nameSpace` to a store, so a second registration is the only sign that an application may rely on it. */
  #checkOtherRegistrations(store: GivenStore, scope: string, window: number | 'variable'): void {
    const name = `${scope}${window}`
    const refusal = (): BalsaError =>
      needsPrefix(`fastifyRateLimitStore: two registrations would share the counts of a limit (${name}), whatever their nameSpace`)
    if (!takeCounters(store, name, this.#id, () => (this.refusal = refusal()))) throw refusal()
  }

  #checkOtherFunctions(scope: string, limit: LimitFunctions): void {
    const first = this.#computed?.get(scope) ?? limit
    this.#computed?.set(scope, first)
    if ((first.timeWindow === limit.timeWindow && first.max === limit.max) || first.keyGenerator !== limit.keyGenerator) return
    this.#computed = null
    warn(
      'two limits whose timeWindow or max is a function share their counts, so one can use up or end the window of the other. ' +
        'Give each a keyGenerator of its own, or the same function if they should share.',
    )
  }
}

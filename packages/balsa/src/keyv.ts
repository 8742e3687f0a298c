import { EventEmitter } from 'node:events'
import type { Namespace } from '@balsa/kv'
import { BalsaError, checkOptions } from '@balsa/raft'
import { Entries, inBatches } from './keyv/entries.js'
import { areasOf } from './keyv/layout.js'

export interface KeyvBalsaOptions {
  /** Keys are stored as `PREFIX + NAMESPACE/KEY`. Default `keyv/`. */
  readonly prefix?: string
}

const alreadyInUse = (): BalsaError =>
  new BalsaError('INVALID', 'KeyvBalsa: another Keyv instance already uses this adapter', {
    hint: 'Give each Keyv instance its own `new KeyvBalsa(store)`. The adapters can share the store.',
  })

/**
 * A storage adapter for Keyv 5 and 6. Give each Keyv instance its own adapter; they can all share one store.
 * The store stays yours: `keyv.disconnect()` does not close it.
 * @throws INVALID if `store` is not the result of `openStore`, `connect` or `namespace`.
 * @example
 * import Keyv from 'keyv'
 * import { KeyvBalsa } from 'balsa/keyv'
 *
 * const cache = new Keyv({ store: new KeyvBalsa(store), namespace: 'sessions' })
 * await cache.set('ann', { admin: true }, 60_000)
 */
export class KeyvBalsa extends EventEmitter {
  /** Keyv 5 offers `iterator()` only for the dialects that it knows. */
  readonly opts: { readonly dialect: string; readonly url: string } = { dialect: 'etcd', url: '' }
  readonly #root: Namespace
  #namespace: string | undefined = undefined
  #major: 5 | 6 = 5
  #mayBeKeyv6 = false
  /** Each Keyv instance subscribes to `error` before it sets the namespace. This is the listener count with the first instance. */
  #ownerListeners = 0

  constructor(store: Namespace, options: KeyvBalsaOptions = {}) {
    super()
    checkOptions('KeyvBalsa', options, { prefix: 'string' })
    if (typeof store?.namespace !== 'function')
      throw new BalsaError('INVALID', 'KeyvBalsa: the first argument must be an open store', {
        hint: 'Await openStore() or connect() first.',
      })
    this.#root = store.namespace(options.prefix ?? 'keyv/')
    this.on('newListener', (event) => {
      if (event === 'error' && this.#mayBeKeyv6) this.#attachKeyv6()
    })
  }

  /** Set by Keyv. A second instance that would change it is refused with INVALID. */
  get namespace(): string | undefined {
    return this.#namespace
  }

  set namespace(namespace: string | undefined) {
    const listeners = this.listenerCount('error')
    this.#ownerListeners ||= listeners
    if (listeners > this.#ownerListeners && namespace !== this.#namespace) throw alreadyInUse()
    this.#namespace = namespace
  }

  /** Keyv 6 reads this and at once subscribes to `error`. Keyv 5 never reads it, which tells the two apart. */
  get capabilities(): { readonly expires: true } {
    this.#mayBeKeyv6 = true
    void Promise.resolve().then(() => (this.#mayBeKeyv6 = false))
    return { expires: true }
  }

  /** Keyv 6 requires these methods. Keyv 5 must not see them: it would trust `has` instead of checking the exact expiry time. */
  #attachKeyv6(): void {
    this.#mayBeKeyv6 = false
    // A second instance without a namespace would silently take on that of the first.
    if (this.#ownerListeners > 0) throw alreadyInUse()
    this.#ownerListeners = this.listenerCount('error') + 1
    this.#major = 6
    Object.assign(this, {
      has: async (key: string) => (await this.get(key)) !== undefined,
      hasMany: async (keys: string[]) => (await this.getMany(keys)).map((value) => value !== undefined),
      setMany: async (entries: { key: string; value: string; expires?: number }[]) =>
        inBatches(entries, ({ key, value, expires }) => this.set(key, value, expires)),
      deleteMany: async (keys: string[]) => inBatches(keys, (key) => this.delete(key)),
    })
  }

  get #entries(): Entries {
    return new Entries(this.#root, areasOf(this.namespace ?? '', this.#major))
  }

  async get<Value = string>(key: string): Promise<Value | undefined> {
    return (await this.getMany<Value>([key]))[0]
  }

  async getMany<Value = string>(keys: string[]): Promise<(Value | undefined)[]> {
    return (await this.#entries.get(keys)).map((entry) => entry?.text() as Value | undefined)
  }

  /**
   * `expiry` is a duration in ms from Keyv 5, and a Unix time in ms from Keyv 6. Keyv also stores the exact time in the value and checks it
   * on every read. The key's TTL, which is at least a second, frees the space.
   */
  async set(key: string, value: string, expiry: number = 0): Promise<boolean> {
    const ttlMs = Math.max(1, Math.ceil(this.#major === 6 ? expiry - Date.now() : expiry))
    await this.#entries.put(key, value, expiry === 0 || !Number.isFinite(expiry) ? {} : { ttlMs })
    return true
  }

  async delete(key: string): Promise<boolean> {
    return this.#entries.delete(key)
  }

  /** Deletes the keys of this adapter's namespace, and no others. */
  async clear(): Promise<void> {
    await this.#entries.clear()
  }

  async *iterator(): AsyncGenerator<[string, string], void> {
    yield* this.#entries.list()
  }
}

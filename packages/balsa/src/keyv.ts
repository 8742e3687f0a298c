import { EventEmitter } from 'node:events'
import type { Namespace } from '@balsa/kv'
import { BalsaError, checkOptions } from '@balsa/raft'

export interface KeyvBalsaOptions {
  /** Keys are stored as `PREFIX + NAMESPACE/KEY`. Default `keyv/`. */
  readonly prefix?: string
}

/**
 * A storage adapter for Keyv. Give each Keyv instance its own adapter; they can all share one store.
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
  /** Set by Keyv. */
  namespace: string | undefined = undefined
  readonly #root: Namespace
  #view: { readonly namespace: string; readonly keys: Namespace } | null = null

  constructor(store: Namespace, options: KeyvBalsaOptions = {}) {
    super()
    checkOptions('KeyvBalsa', options, { prefix: 'string' })
    if (typeof store?.namespace !== 'function')
      throw new BalsaError('INVALID', 'KeyvBalsa: the first argument must be an open store', {
        hint: 'Await openStore() or connect() first.',
      })
    this.#root = store.namespace(options.prefix ?? 'keyv/')
  }

  get #keys(): Namespace {
    const { namespace = '' } = this
    // Escaped, so that clearing "a" leaves "a/b" alone.
    if (this.#view?.namespace !== namespace) this.#view = { namespace, keys: this.#root.namespace(`${encodeURIComponent(namespace)}/`) }
    return this.#view.keys
  }

  async get<Value = string>(key: string): Promise<Value | undefined> {
    return (await this.#keys.get(key))?.text() as Value | undefined
  }

  async getMany<Value = string>(keys: string[]): Promise<(Value | undefined)[]> {
    return (await this.#keys.getMany(keys)).map((entry) => entry?.text() as Value | undefined)
  }

  /**
   * Keyv stores the exact expiry time in the value and checks it on every read. The lease, which lasts at least a second, frees the space.
   * For the same reason there is no `has`: Keyv then falls back to a read.
   */
  async set(key: string, value: string, ttl?: number): Promise<boolean> {
    await this.#keys.put(key, value, ttl === undefined || ttl === 0 || !Number.isFinite(ttl) ? {} : { ttlMs: Math.max(1, Math.ceil(ttl)) })
    return true
  }

  async delete(key: string): Promise<boolean> {
    return (await this.#keys.delete(key)).deleted
  }

  /** Deletes the keys of this adapter's namespace, and no others. */
  async clear(): Promise<void> {
    await this.#keys.delete({ prefix: '' })
  }

  async *iterator(): AsyncGenerator<[string, string], void> {
    for await (const entry of this.#keys.entries({ prefix: '' })) yield [entry.keyText(), entry.text()]
  }
}

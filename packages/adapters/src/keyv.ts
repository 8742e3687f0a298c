import { EventEmitter } from 'node:events'
import timers from 'node:timers/promises'
import type { Namespace } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import { checkOptions } from '@balsa/util/internal'
import { AdapterCalls, type Prepared } from './adapter-calls.js'
import { whenOpenIn } from './adapter-store.js'
import { classUnderConstruction, isCalledBy } from './keyv/call-stack.js'
import { EarlyReads } from './keyv/early-reads.js'
import { CONCURRENT_CALLS, Entries, inBatches } from './keyv/entries.js'
import { areasOf, sharedAreasOf, splitBridged } from './keyv/layout.js'
import { collectMisplaced, evictMisplaced, markIfUnprefixed, markUnprefixed } from './keyv/misplaced.js'

/** Options of {@link KeyvBalsa}. */
export interface KeyvBalsaOptions {
  /** Keys are stored as `PREFIX + NAMESPACE/KEY`. Default `keyv/`. */
  readonly prefix?: string
}

// Read now, so that the fake timers of an application's tests do not replace it.
const { setImmediate } = timers

const OWN_ADAPTER = 'Give each Keyv instance its own `new KeyvBalsa(store)`. The adapters can share the store.'

/** Returns the entries of a namespace, or throws if the store could not be prepared for it. */
type EntriesIn = (root: Namespace) => Entries

type Write = (root: Namespace) => Promise<boolean>

/**
 * A storage adapter for Keyv 5 and 6. Give each Keyv instance its own adapter; they can all share one store.
 * The store stays yours: `keyv.disconnect()` does not close it.
 * @throws INVALID if `store` is not a store, a namespace or the promise of one.
 * @example
 * import Keyv from 'keyv'
 * import { KeyvBalsa } from 'balsa/keyv'
 *
 * const cache = new Keyv({ store: new KeyvBalsa(store), namespace: 'sessions' })
 * await cache.set('ann', { admin: true }, 60_000)
 */
export class KeyvBalsa extends EventEmitter {
  readonly #calls: AdapterCalls
  readonly #earlyReads = new EarlyReads()
  #opts = { dialect: 'etcd', url: '' }
  #namespace: string | undefined = undefined
  /** The major version of the first Keyv instance that attached to this adapter. */
  #major: 5 | 6 | null = null
  /**
   * Tracks the steps by which a Keyv instance attaches, within one synchronous run. Keyv 6 reads `capabilities` and subscribes to `error`.
   * Keyv 5 subscribes, sets `namespace` and reads `opts`. An application's own listener matches neither sequence.
   * `inspector` is the class whose constructor last looked for the adapter's methods. When Keyv 6 subscribes, that is its bridge.
   */
  #attaching: { step: 'probed' | 'subscribed' | 'named'; readonly namespace: string | undefined; inspector: string | null } | null = null
  /** The namespaces of the Keyv 5 instances that share this adapter. Empty unless there are several. */
  readonly #shared = new Set<string>()
  /** The name of Keyv 6's bridge class, a wrapper through which every instance except the first calls the adapter. */
  #bridge: string | null = null

  constructor(store: Namespace | PromiseLike<Namespace>, options: KeyvBalsaOptions = {}) {
    super()
    checkOptions('KeyvBalsa', options, { prefix: 'string' })
    this.#calls = new AdapterCalls(whenOpenIn('KeyvBalsa', store, options.prefix ?? 'keyv/'))
    this.on('newListener', (event) => {
      if (event !== 'error') return
      if (this.#attaching?.step === 'probed') this.#attachKeyv6(this.#attaching.inspector)
      else this.#recordAttachStep('subscribed')
    })
  }

  /** The namespace of the entries. Keyv sets it. */
  get namespace(): string | undefined {
    return this.#namespace
  }

  set namespace(namespace: string | undefined) {
    if (this.#attaching?.step === 'subscribed') this.#attaching.step = 'named'
    this.#namespace = namespace
  }

  /** Read by Keyv 5, which offers `iterator()` only for the dialects that it knows. */
  get opts(): { readonly dialect: string; readonly url: string } {
    if (this.#attaching?.step === 'named') this.#attachKeyv5(this.#attaching.namespace)
    return this.#opts
  }

  set opts(opts: { readonly dialect: string; readonly url: string }) {
    this.#opts = opts
  }

  /** Read by Keyv 6. Only the first instance gets `expires: true`. Given false, the others add their namespace to each key. */
  get capabilities(): { readonly expires: boolean } {
    this.#recordAttachStep('probed')
    return { expires: this.#major === null }
  }

  #recordAttachStep(step: 'probed' | 'subscribed'): void {
    this.#attaching = { step, namespace: this.#namespace, inspector: null }
    void Promise.resolve().then(() => (this.#attaching = null))
  }

  #attachKeyv5(earlier: string | undefined): void {
    this.#attaching = null
    if (this.#major === 6) {
      this.#namespace = earlier
      throw new BalsaError('INVALID', 'KeyvBalsa: Keyv 5 cannot use an adapter that Keyv 6 already uses', { hint: OWN_ADAPTER })
    }
    if (this.#major === 5 && earlier !== this.#namespace) {
      if (this.#shared.size === 0)
        process.emitWarning(`KeyvBalsa: clear() and iterator() cannot tell apart the users of one adapter. ${OWN_ADAPTER}`, 'BalsaWarning')
      this.#shared.add(earlier ?? '').add(this.#namespace ?? '')
    }
    this.#major = 5
  }

  #attachKeyv6(bridge: string | null): void {
    this.#attaching = null
    this.#bridge ??= bridge
    if (this.#major !== null) return
    this.#major = 6
    const methods = {
      has: async (key: string) => (await this.get(key)) !== undefined,
      hasMany: async (keys: string[]) => (await this.getMany(keys)).map((value) => value !== undefined),
      setMany: async (entries: { key: string; value: string; expires?: number }[]) =>
        entries.length <= CONCURRENT_CALLS
          ? Promise.all(entries.map(({ key, value, expires }) => this.set(key, value, expires)))
          : this.#writeInBatches(entries.map(({ key, value, expires }) => this.#setOf(key, value, expires ?? 0, false))),
      deleteMany: async (keys: string[]) => {
        for (const key of keys) this.#earlyReads.noteWrite(String(key))
        if (keys.length <= CONCURRENT_CALLS) return Promise.all(keys.map((key) => this.delete(key)))
        return this.#writeInBatches(keys.map((key) => this.#deleteOf(key, false)))
      },
    }
    // Keyv 6 requires these methods. Hide them from Keyv 5, which would trust `has` instead of checking the exact expiry time. Hide them
    // from Keyv 6's bridge too, which would otherwise not add its namespace to the keys.
    for (const [name, method] of Object.entries(methods))
      Object.defineProperty(this, name, {
        configurable: true,
        get: () => {
          if (this.#attaching?.step !== 'probed') return method
          this.#attaching.inspector = classUnderConstruction()
          return undefined
        },
        set: (value: unknown) => {
          Object.defineProperty(this, name, { value, writable: true })
        },
      })
  }

  /** Whether Keyv 6's bridge made the current call. This inspects the call stack, so call it before the first `await`. */
  #isBridged(): boolean {
    return this.#bridge !== null && isCalledBy(this.#bridge)
  }

  #locate(key: string, isBridged: boolean): { readonly namespace: string; readonly key: string } {
    const namespace = this.#namespace ?? ''
    return isBridged ? splitBridged(String(key), namespace) : { namespace, key }
  }

  #entries(namespace: string): EntriesIn {
    if (this.#shared.size > 0) return (root) => new Entries(root, sharedAreasOf(namespace, this.#shared))
    const requireCollected =
      namespace === '' ? null : this.#calls.prepare(`collect ${namespace}`, (root) => collectMisplaced(root, namespace))
    return (root) => {
      requireCollected?.()
      return new Entries(root, areasOf(namespace, this.#major ?? 5))
    }
  }

  /**
   * Call this before writing `key`. If the namespace's keys lack Keyv 5's `NS:` prefix, it records that in the store. Otherwise
   * `collectMisplaced` could mistake a key such as `a:b` for an entry of namespace `a`, and move it there.
   */
  #mark(namespace: string, key: string): Prepared<void> | null {
    if (namespace === '' || this.#shared.size > 0) return null
    if (this.#major === 6) return this.#calls.prepare(`mark ${namespace}`, (root) => markIfUnprefixed(root, namespace))
    if (!key.includes(':') || key.startsWith(`${namespace}:`)) return null
    return this.#calls.prepare(`mark ${namespace}`, (root) => markUnprefixed(root, namespace))
  }

  #setOf(key: string, value: string, expiry: number, isBridged: boolean): Write {
    const place = this.#locate(key, isBridged)
    const entriesIn = this.#entries(place.namespace)
    const requireMarked = this.#mark(place.namespace, String(place.key))
    this.#earlyReads.noteWrite(String(place.key))
    return async (root) => {
      requireMarked?.()
      const ttlMs = Math.max(1, Math.ceil(this.#major === 6 && !isBridged ? expiry - Date.now() : expiry))
      await entriesIn(root).put(place.key, value, expiry === 0 || !Number.isFinite(expiry) ? {} : { ttlMs })
      return true
    }
  }

  #deleteOf(key: string, isBridged: boolean): Write {
    const place = this.#locate(key, isBridged)
    const entriesIn = this.#entries(place.namespace)
    return async (root) => entriesIn(root).delete(place.key)
  }

  #writeInBatches(writes: readonly Write[]): Promise<boolean[]> {
    return this.#calls.alone((root) => inBatches(writes, (write) => write(root)))
  }

  #read(namespace: string, keys: string[]): ReturnType<Entries['get']> {
    const entriesIn = this.#entries(namespace)
    return this.#earlyReads.run(keys.map(String), () => this.#calls.run((root) => entriesIn(root).get(keys)))
  }

  /** Returns the serialized value, or undefined if there is none. */
  async get<Value = string>(key: string): Promise<Value | undefined> {
    return (await this.getMany<Value>([key]))[0]
  }

  /** Returns the serialized value of each key, or undefined for a key that has none. */
  async getMany<Value = string>(keys: string[]): Promise<(Value | undefined)[]> {
    const isBridged = this.#isBridged()
    const places = keys.map((key) => this.#locate(key, isBridged))
    const found = isBridged
      ? (await inBatches(places, ({ namespace, key }) => this.#read(namespace, [key]))).flat()
      : await this.#read(this.#namespace ?? '', keys)
    return found.map((entry) => entry?.text() as Value | undefined)
  }

  /**
   * Stores a serialized value. `expiry` is a duration in ms from Keyv 5, and a Unix time in ms from Keyv 6. Keyv also stores the exact time
   * in the value and checks it on every read. The key's TTL frees the space.
   */
  async set(key: string, value: string, expiry: number = 0): Promise<boolean> {
    return this.#calls.run(this.#setOf(key, value, expiry, this.#isBridged()))
  }

  /** Deletes an entry, and returns whether it existed. */
  async delete(key: string): Promise<boolean> {
    return this.#calls.run(this.#deleteOf(key, this.#isBridged()))
  }

  /**
   * Deletes the keys of this adapter's namespace, and no others.
   * @throws INVALID if Keyv 5 instances with different namespaces share the adapter, because Keyv does not say which one is meant.
   */
  async clear(): Promise<void> {
    if (this.#shared.size > 0)
      throw new BalsaError('INVALID', 'KeyvBalsa: clear() cannot tell which of the Keyv instances on this adapter called it', {
        hint: OWN_ADAPTER,
      })
    // Keyv 6's bridge calls clear() only for an instance without a namespace.
    const namespace = this.#isBridged() ? '' : (this.#namespace ?? '')
    const entriesIn = this.#entries(namespace)
    await this.#calls.alone(async (root) => {
      const entries = entriesIn(root)
      if (namespace !== '') await evictMisplaced(root, namespace)
      await entries.clear()
    })
  }

  /** Lists the keys and serialized values of this adapter's namespace. Keyv passes the argument. */
  iterator(namespace?: string): AsyncGenerator<[string, string], void> {
    if (!this.#isBridged()) return this.#list(this.#namespace ?? '', '')
    return namespace ? this.#listBridged(namespace) : this.#list('', '')
  }

  /**
   * Lists a namespace for Keyv 6's bridge. `whole` is split at `::` as a key would be, so the list may include other namespaces' keys. The
   * bridge drops the keys that do not start with `whole`.
   */
  #listBridged(whole: string): AsyncGenerator<[string, string], void> {
    const { namespace } = this.#locate(`${whole}::`, true)
    return this.#list(namespace, `${namespace}::`)
  }

  async *#list(namespace: string, prefix: string): AsyncGenerator<[string, string], void> {
    // Let the sets arrive that Keyv is still serializing.
    await setImmediate()
    const entriesIn = this.#entries(namespace)
    const entries = await this.#calls.run((root) => Promise.resolve(entriesIn(root)))
    for await (const [key, value] of entries.list()) yield [prefix + key, value]
  }
}

import type { IfJsonChanges, JsonInput, JsonOf } from '@balsa/machine/internal'
import type { Jobs } from '../libraries/jobs/types.js'
import type { KeyValueStore } from './key-value-store.js'
import type {
  BytesLike,
  CallOptions,
  EntriesOptions,
  GetOptions,
  JsonEvent,
  KeyValue,
  Operation,
  PutOptions,
  PutResult,
  Selection,
  SortOrder,
  StartWatchOptions,
  Watch,
  WatchEvent,
  WatchOptions,
  WriteOptions,
} from './store-types.js'
import type { StandardSchema } from './views/parsers.js'
import type { JsonMirror, Mirror, MirrorOptions } from '../libraries/mirror/types.js'

/** Options of {@link Store.increment}. */
export interface IncrementOptions extends CallOptions {
  /**
   * If this call creates the key, the key expires after this time. It has no effect on an existing key, even one that never expires, so
   * use {@link WindowOptions.windowMs} for a rate limit.
   */
  readonly ttlMs?: number
}

/** Options of {@link Store.increment} for a counter that starts again after a fixed time. */
export interface WindowOptions extends CallOptions {
  /** If the key is missing or has no TTL, it expires after this time. Later increments do not extend it. */
  readonly windowMs: number
}

/** A value, and the time that its key has left. */
export interface WithTtl<T> {
  /** The key's value. */
  readonly value: T
  /** The ms until the key expires, or Infinity if it never does. Over the etcd API, it is rounded down to seconds. */
  readonly remainingMs: number
}

/** Options of {@link JsonStore.page}. */
export interface PageOptions extends CallOptions {
  /** The maximum number of entries. Default 100. */
  readonly limit?: number | undefined
  /** Continue after this key: the `next` of the previous page. Whatever it is, the page stays within the selection. */
  readonly after?: string | null | undefined
  /** The order of the keys. Default `ascending`. */
  readonly order?: SortOrder | undefined
  /** Read at this revision. Pass the first page's, so that all pages show one state. Default: the current one. */
  readonly revision?: number | undefined
}

/** One page of a listing. */
export interface JsonPage<T> {
  /** The `[key, value]` pairs. */
  readonly entries: [string, T][]
  /** The `after` option for the next page, or undefined if this page is the last. */
  readonly next: string | undefined
  /** The revision that was read. */
  readonly revision: number
}

/** A named stream of JSON messages. It needs no setup and holds no resources. */
export interface Channel<T, Input = T> {
  /**
   * Sends a message to all current subscribers. It is a durable write: it is applied once, in order with this store's other writes.
   * Over the etcd API it is in order only with this store's other messages on the channel.
   * @throws The errors of `put`; INVALID if JSON would lose the message, or the parser could not read it or is asynchronous.
   */
  publish(message: Input, options?: CallOptions): Promise<void>
  /**
   * Resolves when the subscription has started. It yields each later message once, in the same order for all subscribers, also across a
   * failover. `deadlineMs` limits the start, and `signal` ends the subscription with ABORTED.
   * @throws DEADLINE. The iteration throws COMPACTED if the subscriber has missed messages, and whatever the parser throws.
   */
  subscribe(options?: CallOptions): Promise<Watch<T>>
}

/** A {@link Channel} whose messages JSON changes. Subscribers get `JsonOf<T>`, and `publish` takes either form. */
export interface ConvertingChannel<T> extends Pick<Channel<JsonOf<T>>, 'subscribe'> {
  /** Like {@link Channel.publish}. */
  publish(message: JsonInput<T>, options?: CallOptions): Promise<void>
}

/** Options of {@link Store.update}. */
export interface UpdateOptions extends WriteOptions {
  /** The key expires this long after the write. Default: the key keeps its current lease, if it has one. */
  readonly ttlMs?: number
}

/** Options of {@link Store.getMany}. */
export interface GetManyOptions extends CallOptions {
  /** Read at this revision. Default: the current one. */
  readonly revision?: number
}

/** Returns the new value, `null` to delete the key, or `undefined` to leave it unchanged. It may run more than once. */
export type Updater = (current: KeyValue | null) => BytesLike | null | undefined | Promise<BytesLike | null | undefined>

/** The transaction of one attempt of {@link Store.updateMany}. Use it only until the updater returns. */
export interface UpdateTransaction {
  /** Deletes one of the updated keys. Return `undefined` as its value. */
  delete(key: BytesLike): void
  /**
   * Makes one of the updated keys expire `ttlMs` after the write, whether or not its value changes. The other keys keep their expiry.
   * It has no effect on a key that is deleted or stays missing.
   */
  expire(key: BytesLike, ttlMs: number): void
  /** Adds operations on other keys, such as `queue.adding(data)`. They take effect if and only if this attempt does. */
  add(...operations: readonly Operation[]): void
}

/** Returns a new value for each key, where `undefined` leaves the key unchanged, or returns nothing. It may run more than once. */
export type ManyUpdater<Current, Next> = (
  current: Current,
  transaction: UpdateTransaction,
) => Next | void | Promise<Next | undefined> | Promise<void>

/** What `openStore` and `connect` return: a {@link KeyValueStore} with helpers for everyday tasks. */
export interface Store extends KeyValueStore, Jobs {
  /**
   * Makes a key expire `ttlMs` from now, without sending its value. Returns false if the key does not exist. Like a put, it takes a
   * revision, is seen by watchers, and replaces any lease that the key had.
   * @throws INVALID if `ttlMs` is not a positive integer; FENCED.
   * @example
   * const isLoggedIn = await store.touch('session/42', 3_600_000)
   */
  touch(key: BytesLike, ttlMs: number, options?: WriteOptions): Promise<boolean>
  /**
   * Like `get`, and also returns the time that the key has left. For an expiring key, that takes a second request.
   * @example
   * const remainingMs = (await store.getWithTtl('session/42'))?.remainingMs
   */
  getWithTtl(key: BytesLike, options?: CallOptions): Promise<(KeyValue & WithTtl<Uint8Array>) | null>
  /**
   * Counts in a fixed window, for a rate limit. Like the plain `increment`, but the key always ends up with a TTL, and the result has the
   * time that is left.
   * @example
   * const { value: hits, remainingMs } = await store.increment('logins/ann', 1, { windowMs: 60_000 })
   */
  increment(key: BytesLike, by: number, options: WindowOptions): Promise<WithTtl<number>>
  /**
   * Atomically adds `by` (default 1) to a counter and returns the new value. The counter is stored as decimal text, and a missing key
   * counts as 0. This takes one command at cluster version 2, and a compare-and-swap loop on older clusters and over the etcd API.
   * @throws INVALID if `by` or the stored value is not a safe integer; TOO_LARGE if the sum is not.
   * @example
   * const hits = await store.increment(`rate/${ip}`, 1, { ttlMs: 60_000 })
   */
  increment(key: BytesLike, by?: number, options?: IncrementOptions): Promise<number>
  /**
   * Reads a key, calls `updater`, and writes its result unless the key has changed meanwhile. On a conflict it backs off and starts again.
   * Returns the resulting entry, or null if the key does not exist. The store's later calls on the key wait for the update, but reads and
   * plain writes pass it while a promise that `updater` has returned is pending.
   * @throws Whatever `updater` throws, with nothing written; DEADLINE if conflicts last until the deadline; FENCED.
   * @example
   * await store.update('tags', (entry) => `${entry?.text() ?? ''} new`)
   */
  update(key: BytesLike, updater: Updater, options?: UpdateOptions): Promise<KeyValue | null>
  /**
   * Like `update`, for several keys: reads them at one revision, and writes in one transaction unless any of them has changed meanwhile.
   * A new value of `null` deletes its key, and `ttlMs` applies to every key that is written. To give only one of them a TTL, call
   * {@link UpdateTransaction.expire}. Returns the resulting entries.
   * @throws The errors of `update` and of a transaction; INVALID if a key is listed twice, or the values do not match the keys.
   * @example
   * await store.updateMany(['draft', 'published'], ([draft]) => (draft === null ? undefined : [null, draft.value]))
   */
  updateMany(
    keys: readonly BytesLike[],
    updater: ManyUpdater<(KeyValue | null)[], readonly (BytesLike | null | undefined)[]>,
    options?: UpdateOptions,
  ): Promise<(KeyValue | null)[]>
  /**
   * Reads any number of keys at one revision, linearizably. The result has the order of `keys`, with null for each missing key.
   * @throws COMPACTED or FUTURE_REVISION if the revision is not available.
   * @example
   * const [host, port] = await store.getMany(['db/host', 'db/port'])
   */
  getMany(keys: readonly BytesLike[], options?: GetManyOptions): Promise<(KeyValue | null)[]>
  /**
   * Like `watch`, but starts at once. When it resolves, the watch reports every later write, by any store or instance.
   * @throws DEADLINE if no member opens the watch in time. The iteration throws the errors of `watch`.
   * @example
   * const replies = await store.startWatch('reply/7')
   * await store.put('reply/7', 'done')
   * const { value: event } = await replies.next()
   * await replies.close()
   */
  startWatch(selection: Selection, options?: StartWatchOptions): Promise<Watch<WatchEvent>>
  /**
   * Loads the selected keys into this process's memory and keeps them current, for synchronous reads. A write of this store to those keys
   * resolves when the mirror shows it. The mirror closes with the store.
   * @throws TOO_LARGE if the keys exceed `maxBytes`.
   * @example
   * const routes = await store.mirror({ prefix: 'routes/' })
   * const target = routes.get('routes/checkout')?.text()
   */
  mirror(selection: Selection, options?: MirrorOptions): Promise<Mirror>
  /**
   * Returns a view that adds `prefix` to every key and lock name, and removes it from results. Revisions, leases and compaction still
   * belong to the whole store. A view holds no resources.
   * @throws INVALID if the prefix is neither text nor bytes.
   * @example
   * await store.namespace('users/').put('ann', 'admin') // writes users/ann
   */
  namespace(prefix: BytesLike): Namespace
  /** The channel for a `T` that JSON changes, such as one with a `Date`. */
  channel<T = unknown>(this: IfJsonChanges<T>, name: string, parse?: undefined): ConvertingChannel<T>
  /** Returns a channel whose messages `schema` validates at both ends. `publish` takes its input, and subscribers get its output. */
  channel<T, Input = T>(name: string, schema: StandardSchema<Input, T>): Channel<T, Input>
  /**
   * Returns a channel for publishing and subscribing to messages of type `T`. `parse` validates each message at both ends.
   * @throws INVALID if the name is empty.
   * @example
   * const chat = store.channel<{ text: string }>('chat')
   * const messages = await chat.subscribe()
   * await chat.publish({ text: 'hello' })
   * const { value: message } = await messages.next()
   * await messages.close()
   */
  channel<T = unknown>(name: string, parse?: (value: unknown) => T): Channel<T>
  /** The view for a `T` that JSON changes, such as one with a `Date`. Its reads return {@link JsonOf} `T`. */
  json<T = unknown>(this: IfJsonChanges<T>, parse?: undefined): ConvertingJsonStore<T>
  /**
   * Returns a view whose values `schema` validates. Writes take its input, and reads return its output. Both reject with INVALID, whose
   * `cause` is the list of issues, if the value does not match.
   */
  json<T, Input = T>(schema: StandardSchema<Input, T>): JsonStore<T, Input>
  /**
   * Returns a view with text keys and JSON values of type `T`. `parse` validates each read and write; without it `T` is not checked.
   * @example
   * const limits = store.namespace('limits/').json<{ rps: number }>()
   * await limits.put('api', { rps: 100 })
   */
  json<T = unknown>(parse?: (value: unknown) => T): JsonStore<T>
}

/** A view of the keys under one prefix. It has no `close`: close the store that it came from. */
export type Namespace = Omit<Store, 'close' | typeof Symbol.asyncDispose>

/**
 * A store of JSON values. A missing key reads as `undefined`, because `null` is a JSON value. `Input` is what writes take: it differs from
 * `T` if a schema has defaults or transforms.
 * Reads reject with INVALID if the stored value is not JSON, and writes if JSON would lose the value (NaN, a Map, an Error, a cycle)
 * or the parser could not read it. With an asynchronous parser, `put` rejects with INVALID: use `update`, which waits for it.
 * Listings, watches, mirrors and deletions of a range leave out the keys of locks, elections, jobs and channels.
 */
export interface JsonStore<T, Input = T> extends Pick<Store, 'delete' | 'touch'> {
  /** Returns the parsed value, or undefined if the key does not exist. */
  get(key: string, options?: GetOptions): Promise<T | undefined>
  /** Like {@link Store.getWithTtl}. Returns undefined if the key does not exist. */
  getWithTtl(key: string, options?: CallOptions): Promise<WithTtl<T> | undefined>
  /** Reads the keys at one revision. The result has their order, with undefined for each missing key. */
  getMany(keys: readonly string[], options?: GetManyOptions): Promise<(T | undefined)[]>
  /** Stores a value as JSON. */
  put(key: string, value: Input, options?: PutOptions): Promise<PutResult>
  /** Like {@link Store.update}. `updater` must return the new value. */
  update(key: string, updater: (current: T | undefined) => Input | Promise<Input>, options?: UpdateOptions): Promise<T>
  /** Like {@link Store.updateMany}. `null` is a JSON value, so delete a key with `transaction.delete`. */
  updateMany(
    keys: readonly string[],
    updater: ManyUpdater<(T | undefined)[], readonly (Input | undefined)[]>,
    options?: UpdateOptions,
  ): Promise<(T | undefined)[]>
  /** The same with a type for each key, as in `store.json().updateMany<[Stock, Order]>(keys, updater)`. */
  updateMany<Values extends readonly T[]>(
    keys: { readonly [At in keyof Values]: string },
    updater: ManyUpdater<
      { [At in keyof Values]: JsonOf<Values[At]> | undefined },
      { readonly [At in keyof Values]: JsonInput<Values[At]> | undefined }
    >,
    options?: UpdateOptions,
  ): Promise<{ [At in keyof Values]: JsonOf<Values[At]> | undefined }>
  /** Yields `[key, value]` pairs at one revision. Default: all keys. */
  entries(selection?: Selection, options?: Omit<EntriesOptions, 'keysOnly'>): AsyncIterable<[string, T]>
  /** Reads one page of the selected keys, in key order. Default: all keys. */
  page(selection?: Selection, options?: PageOptions): Promise<JsonPage<T>>
  /** Like {@link KeyValueStore.watch}. Default: all keys. */
  watch(selection?: Selection, options?: Omit<WatchOptions, 'previous' | 'progress'>): AsyncIterable<JsonEvent<T>>
  /** Like {@link Store.startWatch}. Default: all keys. */
  startWatch(selection?: Selection, options?: Omit<StartWatchOptions, 'previous' | 'progress'>): Promise<Watch<JsonEvent<T>>>
  /** Like {@link Store.mirror}. Default: all keys. */
  mirror(selection?: Selection, options?: MirrorOptions): Promise<JsonMirror<T>>
}

/**
 * A {@link JsonStore} whose values JSON changes. Reads return `JsonOf<T>`, and writes take either form. It can be assigned to a
 * `JsonStore<T>`, which is then as unchecked as a cast.
 */
export type ConvertingJsonStore<T> = {
  /** Stores a value as JSON. */
  put(key: string, value: JsonInput<T>, options?: PutOptions): Promise<PutResult>
  /** Like {@link JsonStore.update}. Resolves to the value that `updater` returned. */
  update<Next extends JsonInput<T>>(
    key: string,
    updater: (current: JsonOf<T> | undefined) => Next | Promise<Next>,
    options?: UpdateOptions,
  ): Promise<Next>
  /** Like {@link JsonStore.updateMany}. */
  updateMany(
    keys: readonly string[],
    updater: ManyUpdater<(JsonOf<T> | undefined)[], readonly (JsonInput<T> | undefined)[]>,
    options?: UpdateOptions,
  ): Promise<(JsonOf<T> | undefined)[]>
} & JsonStore<JsonOf<T>> &
  JsonStore<T>

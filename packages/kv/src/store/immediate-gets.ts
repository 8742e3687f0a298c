/**
 * Serves gets without a request, if the member is a sole voter on this thread. Each method returns null for an invalid key, or if the get
 * must wait for an earlier call. The caller then sends the usual request, which also reports every error.
 */
import { type ByteString, DEFAULT_TXN_OPERATIONS, keyToString } from '@balsa/machine/internal'
import type { Clock } from '@balsa/raft'
import { READ_AT_ONCE } from '@balsa/raft/internal'
import type { ImmediateReader, StoreBackend } from '../api/calls/backend.js'
import type { OnTimeLeft } from '../api/calls/get-batcher.js'
import { toKeys } from '../api/calls/get-many.js'
import type { CallOrder } from '../api/order/call-order.js'
import { readFootprint, reading } from '../api/order/footprint.js'
import { IN_TURN, ordered } from '../api/order/order-option.js'
import { toKey } from '../api/calls/selection.js'
import type { WithTtl } from '../api/store.js'
import { type BytesLike, type CallOptions, KeyValue } from '../api/store-types.js'
import { CACHE_BYTES, completeOne } from './caching-backend.js'
import { ReadSlice } from './read-slice.js'
import { ValueCache } from './value-cache.js'

type EntryWithTtl = KeyValue & WithTtl<Uint8Array>

/** The store's usual requests, for a get that the member cannot serve at once. */
interface GetRequests {
  readonly get: (key: Uint8Array, options: CallOptions) => Promise<KeyValue | null>
  readonly getMany: (keys: readonly Uint8Array[], options: CallOptions) => Promise<(KeyValue | null)[]>
  readonly getWithTtl: (key: Uint8Array) => Promise<EntryWithTtl | null>
}

/** The order of calls is checked when a get is called. If its request leaves an iteration later, it must not wait for a later update. */
const ADMITTED = ordered<CallOptions>({}, IN_TURN)

export class ImmediateGets {
  readonly #backend: StoreBackend
  readonly #order: CallOrder
  readonly #requests: GetRequests
  readonly #slice: ReadSlice
  /** The numbers with which a member confirms cached values start again when it reopens, so each reader has its own cache. */
  #cached: { readonly reader: ImmediateReader; readonly cache: ValueCache } | null = null

  constructor(backend: StoreBackend, order: CallOrder, clock: Clock, requests: GetRequests) {
    this.#backend = backend
    this.#order = order
    this.#requests = requests
    this.#slice = new ReadSlice(clock)
  }

  get(given: BytesLike, onTimeLeft: OnTimeLeft | undefined): Promise<KeyValue | null> | null {
    return this.#serve(
      [given],
      (reader, keys, names) => this.#read(reader, keys, names, onTimeLeft)?.[0],
      ([key]) => this.#requests.get(key as Uint8Array, ADMITTED),
    )
  }

  getMany(given: readonly BytesLike[]): Promise<(KeyValue | null)[]> | null {
    if (given?.length > DEFAULT_TXN_OPERATIONS) return null
    return this.#serve(
      given,
      (reader, keys, names) => this.#read(reader, keys, names),
      (keys) => this.#requests.getMany(keys, ADMITTED),
    )
  }

  getWithTtl(given: BytesLike): Promise<EntryWithTtl | null> | null {
    return this.#serve(
      [given],
      (reader, keys, names) => this.#readWithTtl(reader, keys, names),
      ([key]) => this.#requests.getWithTtl(key as Uint8Array),
    )
  }

  /** Serves the gets that wait for the next iteration. A write must not overtake them, and neither must `close`. */
  flush(): void {
    this.#slice.flush()
  }

  #serve<Result>(
    given: readonly BytesLike[],
    read: (reader: ImmediateReader, keys: readonly Uint8Array[], names: readonly ByteString[]) => Result | undefined,
    request: (keys: readonly Uint8Array[]) => Promise<Result>,
  ): Promise<Result> | null {
    const keys = validKeys(given)
    if (keys === null) return null
    const names = keys.map(keyToString)
    if (this.#order.blocksRead(() => reading(names))) return null
    const readAtOnce = (): Result | undefined => {
      const reader = this.#backend[READ_AT_ONCE]
      try {
        return reader && read(reader, keys, names)
      } catch {
        // The request meets the same unreadable file, and rejects or waits for the repair.
        return undefined
      }
    }
    return this.#slice.run(readAtOnce, () => request(keys))
  }

  #readWithTtl(reader: ImmediateReader, keys: readonly Uint8Array[], names: readonly ByteString[]): EntryWithTtl | null | undefined {
    const entry = this.#read(reader, keys, names)?.[0]
    if (entry === undefined || entry === null) return entry
    if (entry.lease === 0n) return Object.assign(entry, { remainingMs: Number.POSITIVE_INFINITY })
    // The cached deadline may be too early, because renewing a lease writes no key.
    const query = { type: 'lease', lease: entry.lease, withKeys: false, keysFrom: '' } as const
    if (this.#order.blocksRead(() => readFootprint({ type: 'query', query, consistency: 'linearizable' }))) return undefined
    const answer = reader(query)
    return answer?.type === 'lease' && answer.lease !== null ? Object.assign(entry, { remainingMs: answer.lease.remainingMs }) : undefined
  }

  #read(
    reader: ImmediateReader,
    keys: readonly Uint8Array[],
    names: readonly ByteString[],
    onTimeLeft?: OnTimeLeft,
  ): (KeyValue | null)[] | undefined {
    if (this.#cached?.reader !== reader) this.#cached = { reader, cache: new ValueCache(CACHE_BYTES) }
    const { cache } = this.#cached
    const gets = names.map((name) => cache.find(name))
    const answer = reader({ type: 'gets', gets })
    if (answer?.type !== 'gets') return undefined
    const entries = gets.map((get, at) => {
      const outcome = completeOne(cache, get, answer.outcomes[at], answer.read)
      if (typeof outcome !== 'object') return undefined
      const { record, liveUntilMs } = outcome
      if (liveUntilMs !== Number.POSITIVE_INFINITY) onTimeLeft?.(Math.max(0, liveUntilMs - answer.nowMs))
      return record && new KeyValue(keys[at] as Uint8Array, record.value, record, answer.revision, 0)
    })
    return entries.every((entry) => entry !== undefined) ? entries : undefined
  }
}

function validKeys(given: readonly BytesLike[]): Uint8Array[] | null {
  try {
    return Array.isArray(given) && given.length === 1 ? [toKey(given[0] as BytesLike)] : toKeys(given)
  } catch {
    return null
  }
}

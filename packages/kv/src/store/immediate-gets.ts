/**
 * Serves gets without a request, if the member is a sole voter on this thread. Each method returns null unless it has the result. The
 * caller then sends the usual request, which also reports every error.
 */
import type { Clock } from '@balsa/raft'
import { READ_AT_ONCE } from '@balsa/raft/internal'
import type { ImmediateReader, StoreBackend } from '../api/calls/backend.js'
import type { OnTimeLeft } from '../api/calls/get-batcher.js'
import { toKeys } from '../api/calls/get-many.js'
import type { CallOrder } from '../api/order/call-order.js'
import { readFootprint, reading } from '../api/order/footprint.js'
import { toKey } from '../api/calls/selection.js'
import type { WithTtl } from '../api/store.js'
import { type BytesLike, KeyValue } from '../api/store-types.js'
import { keyToString } from '../backend/byte-string.js'
import { DEFAULT_TXN_OPERATIONS } from '../model/limits.js'
import { CACHE_BYTES, complete } from './caching-backend.js'
import { ReadSlice } from './read-slice.js'
import { ValueCache } from './value-cache.js'

export class ImmediateGets {
  readonly #backend: StoreBackend
  readonly #order: CallOrder
  readonly #slice: ReadSlice
  /** The numbers with which a member confirms cached values start again when it reopens, so each reader has its own cache. */
  #cached: { readonly reader: ImmediateReader; readonly cache: ValueCache } | null = null

  constructor(backend: StoreBackend, order: CallOrder, clock: Clock) {
    this.#backend = backend
    this.#order = order
    this.#slice = new ReadSlice(clock)
  }

  get(key: BytesLike, onTimeLeft: OnTimeLeft | undefined): Promise<KeyValue | null> | null {
    return this.#serve((reader) => this.#read(reader, [toKey(key)], onTimeLeft)?.[0])
  }

  getMany(keys: readonly BytesLike[]): Promise<(KeyValue | null)[]> | null {
    return this.#serve((reader) => (keys.length > DEFAULT_TXN_OPERATIONS ? undefined : this.#read(reader, toKeys(keys))))
  }

  getWithTtl(key: BytesLike): Promise<(KeyValue & WithTtl<Uint8Array>) | null> | null {
    return this.#serve((reader) => {
      const entry = this.#read(reader, [toKey(key)])?.[0]
      if (entry === undefined || entry === null) return entry
      if (entry.lease === 0n) return Object.assign(entry, { remainingMs: Number.POSITIVE_INFINITY })
      // The cached deadline may be too early, because renewing a lease writes no key.
      const query = { type: 'lease', lease: entry.lease, withKeys: false, keysFrom: '' } as const
      if (this.#order.blocksRead(() => readFootprint({ type: 'query', query, consistency: 'linearizable' }))) return undefined
      const answer = reader(query)
      return answer?.type === 'lease' && answer.lease !== null ? Object.assign(entry, { remainingMs: answer.lease.remainingMs }) : undefined
    })
  }

  #serve<Result>(read: (reader: ImmediateReader) => Result | undefined): Promise<Result> | null {
    const reader = this.#backend[READ_AT_ONCE]
    try {
      return reader === undefined ? null : this.#slice.run(read, reader)
    } catch {
      // The request meets the same invalid key or unreadable file, and rejects or waits for the repair.
      return null
    }
  }

  #read(reader: ImmediateReader, keys: readonly Uint8Array[], onTimeLeft?: OnTimeLeft): (KeyValue | null)[] | undefined {
    const names = keys.map(keyToString)
    if (this.#order.blocksRead(() => reading(names))) return undefined
    if (this.#cached?.reader !== reader) this.#cached = { reader, cache: new ValueCache(CACHE_BYTES) }
    const { cache } = this.#cached
    const gets = names.map((name) => cache.find(name))
    const answer = reader({ type: 'gets', gets })
    if (answer?.type !== 'gets') return undefined
    const { outcomes, revision, nowMs } = complete(cache, gets, answer)
    const entries: (KeyValue | null)[] = []
    for (const key of keys) {
      const outcome = outcomes[entries.length]
      if (typeof outcome !== 'object') return undefined
      const { record, liveUntilMs } = outcome
      if (liveUntilMs !== Number.POSITIVE_INFINITY) onTimeLeft?.(Math.max(0, liveUntilMs - nowMs))
      entries.push(record === null ? null : new KeyValue(key, record.value, record, revision, 0))
    }
    return entries
  }
}

/** One attempt of `updateMany`. updates.ts repeats it after a conflict. */
import { bytesEqual } from '../../backend/byte-string.js'
import { refusalError } from '../../model/refusal-error.js'
import { describeValue, invalid, toBytes, toKey, toNumber } from '../calls/selection.js'
import { unexpectedResponse } from '../calls/transactions.js'
import { type BytesLike, KeyValue, type Operation } from '../store-types.js'
import type { Budget, ConvenienceEnvironment } from './budget.js'
import { getMany } from './get-many.js'
import type { Store, UpdateOptions } from './types.js'

export type EntriesUpdater = Parameters<Store['updateMany']>[1]

export function checkUpdater(updater: unknown): void {
  if (typeof updater !== 'function') throw invalid(`updateMany: the second argument must be a function, not ${typeof updater}`)
}

/** Returns the resulting entries, or null after a conflict. */
export async function tryUpdateMany(
  environment: ConvenienceEnvironment,
  keys: readonly Uint8Array[],
  updater: EntriesUpdater,
  { fence, ttlMs: commonTtlMs }: UpdateOptions,
  budget: Budget,
): Promise<(KeyValue | null)[] | null> {
  const entries = await getMany(environment, keys, budget.remaining())
  const { values, ttls, added } = await budget.wait(() => runUpdater(keys, entries, updater))
  const writes = keys.flatMap((key, at) => (values[at] === undefined ? [] : [{ key, at, value: values[at] }]))
  if (writes.length + added.length === 0) return entries
  const operations = writes.map(({ key, at, value }): Operation => {
    if (value === null) return { type: 'delete', key }
    const ttlMs = ttls.get(at) ?? commonTtlMs
    return { type: 'put', key, value, ...(ttlMs === undefined ? { lease: entries[at] === null ? 0n : 'keep' } : { ttlMs }) }
  })
  const fences = fence === undefined ? [] : [{ key: fence.key, createRevision: fence.createRevision }]
  const { succeeded, results, revision } = await environment.store.transaction(
    {
      compare: [...fences, ...keys.map((key, at) => ({ key, modRevision: entries[at]?.modRevision ?? 0 }))],
      success: [...operations, ...added],
      failure: fences.map(({ key }) => ({ type: 'range', key, keysOnly: true })),
    },
    budget.remaining(),
  )
  if (!succeeded) {
    if (results[0]?.type === 'range' && results[0].entries[0]?.createRevision !== fence?.createRevision) throw refusalError('FENCED')
    return null
  }
  for (const [place, { key, at, value }] of writes.entries()) {
    const result = results[place]
    if (value === null) entries[at] = null
    else if (result?.type === 'put') entries[at] = new KeyValue(key, value, result, revision)
    else throw unexpectedResponse(result?.type ?? 'no result')
  }
  return entries
}

interface UpdaterOutcome {
  /** Null deletes a key, and undefined leaves it. */
  readonly values: readonly (Uint8Array | null | undefined)[]
  /** The TTLs given with `expire`, by the key's index. */
  readonly ttls: ReadonlyMap<number, number>
  readonly added: readonly Operation[]
}

async function runUpdater(
  keys: readonly Uint8Array[],
  entries: readonly (KeyValue | null)[],
  updater: EntriesUpdater,
): Promise<UpdaterOutcome> {
  const added: Operation[] = []
  const deleted = new Set<number>()
  const ttls = new Map<number, number>()
  let hasReturned = false
  const requireRunning = (): void => {
    if (hasReturned) throw invalid('updateMany: the transaction was used after its updater had returned')
  }
  const indexOf = (given: BytesLike, method: string): number => {
    requireRunning()
    const key = toKey(given)
    const at = keys.findIndex((each) => bytesEqual(each, key))
    if (at < 0) throw invalid(`updateMany: ${method} takes one of the updated keys`)
    return at
  }
  const returned = await updater([...entries], {
    add(...operations) {
      requireRunning()
      added.push(...operations)
    },
    delete: (key) => void deleted.add(indexOf(key, 'delete')),
    expire: (key, ttlMs) => void ttls.set(indexOf(key, 'expire'), toNumber(ttlMs, 'ttlMs', 1)),
  })
  hasReturned = true
  const found: unknown = returned
  if (found !== undefined && !(Array.isArray(found) && found.length === keys.length)) {
    const given = Array.isArray(found) ? found.length : describeValue(found)
    throw invalid(`updateMany: the updater must return undefined or an array of ${keys.length} values, not ${given}`)
  }
  const values = keys.map((_, at) => {
    const value = returned?.[at]
    if (value === null || (value === undefined && deleted.has(at))) return null
    if (value === undefined) return ttls.has(at) ? entries[at]?.value : undefined
    if (deleted.has(at)) throw invalid(`updateMany: the key at index ${at} is both deleted and given a value`)
    return toBytes(value, 'value')
  })
  return { values, ttls, added }
}

import { DEFAULT_TXN_OPERATIONS, keyToString } from '@balsa/machine/internal'
import { checkCall } from './call-options.js'
import { invalid, toKey } from './selection.js'
import { reading } from '../order/footprint.js'
import { ordered, orderingOf } from '../order/order-option.js'
import { type BytesLike, KeyValue } from '../store-types.js'
import { Budget, type MultiStepEnvironment, hasCode } from './budget.js'
import type { GetManyOptions } from '../store.js'

export function toKeys(keys: readonly BytesLike[], call = 'getMany'): Uint8Array[] {
  const given: unknown = keys
  if (!Array.isArray(given)) throw invalid(`${call}: keys must be an array, not ${typeof given}`)
  return Array.from(keys, toKey)
}

/** Reads the keys in transactions as large as the server allows. Later transactions read at the revision of the first. */
export async function getMany(
  environment: MultiStepEnvironment,
  given: readonly BytesLike[],
  options: GetManyOptions,
): Promise<(KeyValue | null)[]> {
  checkCall('getMany', options)
  const keys = toKeys(given)
  const budget = new Budget(environment, 'getMany', options)
  const found: (KeyValue | null)[] = []
  let { revision = 0 } = options
  for (let size = DEFAULT_TXN_OPERATIONS; found.length < keys.length;) {
    const success = keys.slice(found.length, found.length + size).map((key) => ({ type: 'range', key, revision }) as const)
    try {
      // The read that fixes the revision waits for the earlier writes to all keys.
      const whole = revision === 0 && size < keys.length ? { footprint: reading(keys.map((key) => keyToString(key))) } : {}
      const read = await environment.store.transaction({ success }, ordered(budget.remaining(), { ...orderingOf(options), ...whole }))
      revision ||= read.revision
      for (const result of read.results) {
        const entry = result.type === 'range' ? result.entries[0] : undefined
        // Callers watch from `entry.revision + 1`, so it must be the revision that was read.
        found.push(entry === undefined ? null : new KeyValue(entry.key, entry.value, entry, revision))
      }
    } catch (error) {
      if (success.length === 1 || !hasCode(error, 'TOO_LARGE', 'TOO_MANY_OPERATIONS')) throw error
      size = Math.ceil(success.length / 4)
    }
  }
  return found
}

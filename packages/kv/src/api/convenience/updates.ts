import { BalsaError } from '@balsa/raft'
import { keyToString } from '../../backend/byte-string.js'
import { parseCounter } from '../../model/counter.js'
import { checkCall } from '../calls/call-options.js'
import { incrementResult } from '../calls/results.js'
import { describeValue, invalid, toKey, toNumber } from '../calls/selection.js'
import type { BytesLike, KeyValue } from '../store-types.js'
import { Budget, type ConvenienceEnvironment, hasCode } from './budget.js'
import type { IncrementOptions, UpdateOptions, Updater } from './types.js'
import { toKeys } from './get-many.js'
import { checkUpdater, type Entries, type EntriesUpdater, tryUpdate, type Update } from './update-attempt.js'
import { UpdateLines } from './update-lines.js'

/** Implements `update`, `updateMany` and `increment`. */
export class Updates {
  readonly #environment: ConvenienceEnvironment
  readonly #lines: UpdateLines

  constructor(environment: ConvenienceEnvironment) {
    this.#environment = environment
    this.#lines = new UpdateLines(environment)
  }

  async update(key: BytesLike, updater: Updater, options: UpdateOptions): Promise<KeyValue | null> {
    checkCall('update', options)
    if (Array.isArray(key)) throw new BalsaError('INVALID', 'update takes one key', { hint: 'Use updateMany for several keys.' })
    if (typeof updater !== 'function') throw invalid(`update: the second argument must be a function, not ${typeof updater}`)
    const budget = new Budget(this.#environment, 'update', options)
    const ofOne: EntriesUpdater = async ([current = null]) => {
      const next = await updater(current)
      return next === null && current === null ? undefined : [next]
    }
    const [entry = null] = await this.#run(updateOf([toKey(key)], ofOne, budget, options))
    return entry
  }

  async updateMany(given: readonly BytesLike[], updater: EntriesUpdater, options: UpdateOptions): Promise<Entries> {
    checkCall('updateMany', options)
    checkUpdater(updater)
    const update = updateOf(toKeys(given, 'updateMany'), updater, new Budget(this.#environment, 'updateMany', options), options)
    if (new Set(update.names).size < update.names.length) throw invalid('updateMany: a key is listed twice')
    return this.#run(update)
  }

  async increment(givenKey: BytesLike, by: number, options: IncrementOptions): Promise<number> {
    checkCall('increment', options)
    if (!Number.isSafeInteger(by)) throw invalid(`increment: the amount must be a safe integer, not ${describeValue(by)}`)
    const key = toKey(givenKey)
    const ttlMs = options.ttlMs === undefined ? 0 : toNumber(options.ttlMs, 'ttlMs', 1)
    const budget = new Budget(this.#environment, 'increment', options)
    try {
      const draft = { type: 'increment', stamp: null, key, by, ttlMs } as const
      return await this.#environment.commands.write('increment', budget.remaining(), incrementResult, () => draft)
    } catch (error) {
      // Fall back to compare-and-swap. INVALID and TOO_LARGE fall back too, because reading the value gives a more precise error.
      if (!hasCode(error, 'FEATURE_UNAVAILABLE', 'UNSUPPORTED', 'INVALID', 'TOO_LARGE')) throw error
    }
    const add: EntriesUpdater = ([current = null], transaction) => {
      if (current === null && ttlMs > 0) transaction.expire(key, ttlMs)
      return [String(sumOf(current, by))]
    }
    const [entry] = await this.#lines.run(updateOf([key], add, budget, {}))
    return Number(entry?.text())
  }

  async #run(update: Update): Promise<Entries> {
    // Updates queue only after a conflict, so that a slow updater does not normally hold up others.
    const entries = this.#lines.isBusy(update.names) ? null : await tryUpdate(this.#environment, update)
    return entries ?? this.#lines.run(update)
  }
}

function updateOf(keys: readonly Uint8Array[], updater: EntriesUpdater, budget: Budget, { fence, ttlMs }: UpdateOptions): Update {
  return { keys, names: keys.map((key) => keyToString(key)), updater, budget, fence, ttlMs }
}

function sumOf(current: KeyValue | null, by: number): number {
  const value = current === null ? 0 : parseCounter(current.value)
  const hint = 'Reset the counter with put, or delete the key.'
  if (value === null) throw new BalsaError('INVALID', 'increment: the stored value is not a safe integer in decimal notation', { hint })
  if (!Number.isSafeInteger(value + by)) throw new BalsaError('TOO_LARGE', `increment: ${value} + ${by} is not a safe integer`, { hint })
  return value + by
}

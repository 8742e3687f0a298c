import { keyToString } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { checkCall } from '../calls/call-options.js'
import { invalid, toKey } from '../calls/selection.js'
import type { BytesLike, KeyValue } from '../store-types.js'
import { Budget, type MultiStepEnvironment } from '../calls/budget.js'
import type { UpdateOptions, Updater } from '../store.js'
import { toKeys } from '../calls/get-many.js'
import { andThen } from '../calls/maybe-promise.js'
import { checkUpdater, type Entries, type EntriesUpdater } from './update-attempt.js'
import { UpdateLines } from './update-lines.js'

/** Implements `update` and `updateMany`. */
export class Updates {
  readonly #environment: MultiStepEnvironment
  readonly #lines: UpdateLines

  constructor(environment: MultiStepEnvironment) {
    this.#environment = environment
    this.#lines = new UpdateLines(environment)
  }

  async update(key: BytesLike, updater: Updater, options: UpdateOptions): Promise<KeyValue | null> {
    checkCall('update', options)
    if (Array.isArray(key)) throw new BalsaError('INVALID', 'update takes one key', { hint: 'Use updateMany for several keys.' })
    if (typeof updater !== 'function') throw invalid(`update: the second argument must be a function, not ${typeof updater}`)
    const budget = new Budget(this.#environment, 'update', options)
    const ofOne: EntriesUpdater = ([current = null]) =>
      andThen(updater(current), (next) => (next === null && current === null ? undefined : [next]))
    const [entry = null] = await this.run([toKey(key)], ofOne, budget, options)
    return entry
  }

  async updateMany(given: readonly BytesLike[], updater: EntriesUpdater, options: UpdateOptions): Promise<Entries> {
    checkCall('updateMany', options)
    checkUpdater(updater)
    return this.run(toKeys(given, 'updateMany'), updater, new Budget(this.#environment, 'updateMany', options), options)
  }

  run(keys: readonly Uint8Array[], updater: EntriesUpdater, budget: Budget, { fence, ttlMs }: UpdateOptions): Promise<Entries> {
    const names = keys.map((key) => keyToString(key))
    if (new Set(names).size < names.length) throw invalid('updateMany: a key is listed twice')
    this.#environment.commands.requireOpen('update')
    return this.#lines.run({ keys, names, updater, budget, fence, ttlMs })
  }

  /** Rejects the pending updates, because the store has closed or failed. */
  refuseAll(error: BalsaError): void {
    this.#lines.refuseAll(error)
  }
}

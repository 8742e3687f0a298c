import { BalsaError } from '@balsa/raft'
import { keyToString } from '../../backend/byte-string.js'
import { parseCounter } from '../../model/counter.js'
import { checkCall } from '../calls/call-options.js'
import { refusalError } from '../../model/refusal-error.js'
import { incrementResult } from '../calls/results.js'
import { describeValue, invalid, toBytes, toKey, toNumber } from '../calls/selection.js'
import { type BytesLike, type Fence, KeyValue } from '../store-types.js'
import { Budget, type ConvenienceEnvironment, hasCode } from './budget.js'
import { expiringPut } from './expiring-put.js'
import type { IncrementOptions, UpdateOptions, Updater } from './types.js'
import { toKeys } from './get-many.js'
import { checkUpdater, type EntriesUpdater, tryUpdateMany } from './update-many.js'

interface Update {
  readonly key: Uint8Array
  readonly updater: Updater
  readonly budget: Budget
  readonly fence?: Fence | undefined
  readonly ttlMs: (current: KeyValue | null) => number | undefined
}

const CONFLICT = Symbol('conflict')
type Attempt<Result> = () => Promise<Result | typeof CONFLICT>

/** Implements `update`, `updateMany` and `increment`. */
export class Updates {
  readonly #environment: ConvenienceEnvironment
  /** The tail of each contended key's update queue. Without queueing, n concurrent updates take about n * n / 2 attempts. */
  readonly #queues = new Map<string, Promise<unknown>>()

  constructor(environment: ConvenienceEnvironment) {
    this.#environment = environment
  }

  async update(key: BytesLike, updater: Updater, options: UpdateOptions): Promise<KeyValue | null> {
    checkCall('update', options)
    if (Array.isArray(key)) throw new BalsaError('INVALID', 'update takes one key', { hint: 'Use updateMany for several keys.' })
    if (typeof updater !== 'function') throw invalid(`update: the second argument must be a function, not ${typeof updater}`)
    const budget = new Budget(this.#environment, 'update', options)
    const update = { key: toKey(key), updater, budget, fence: options.fence, ttlMs: () => options.ttlMs }
    return this.#run([keyToString(update.key)], budget, () => this.#attempt(update))
  }

  async updateMany(given: readonly BytesLike[], updater: EntriesUpdater, options: UpdateOptions): Promise<(KeyValue | null)[]> {
    checkCall('updateMany', options)
    checkUpdater(updater)
    const keys = toKeys(given, 'updateMany')
    const names = keys.map((key) => keyToString(key))
    if (new Set(names).size < names.length) throw invalid('updateMany: a key is listed twice')
    const budget = new Budget(this.#environment, 'updateMany', options)
    return this.#run(names, budget, async () => (await tryUpdateMany(this.#environment, keys, updater, options, budget)) ?? CONFLICT)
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
    const updater: Updater = (current) => String(sumOf(current, by))
    const update: Update = { key, updater, budget, ttlMs: (current) => (current === null ? options.ttlMs : undefined) }
    const entry = await this.#enqueue([keyToString(key)], budget, () => this.#attempt(update))
    return Number(entry?.text())
  }

  async #run<Result>(names: readonly string[], budget: Budget, attempt: Attempt<Result>): Promise<Result> {
    // Updates queue only after a conflict, so that a slow updater does not normally hold up others.
    const first = names.some((name) => this.#queues.has(name)) ? CONFLICT : await attempt()
    return first === CONFLICT ? this.#enqueue(names, budget, attempt) : first
  }

  /** Joins the queues of all keys at once, so that two updates cannot wait for each other. */
  #enqueue<Result>(names: readonly string[], budget: Budget, attempt: Attempt<Result>): Promise<Result> {
    const before = Promise.all(names.flatMap((name) => this.#queues.get(name) ?? []))
    const result = budget.wait(() => before).then(() => this.#retry(budget, attempt))
    // This update may time out while `before` still runs. The next update therefore waits for both, so that it cannot overtake `before`.
    const end: Promise<unknown> = Promise.allSettled([before, result]).then(() => {
      for (const name of names) if (this.#queues.get(name) === end) this.#queues.delete(name)
    })
    for (const name of names) this.#queues.set(name, end)
    return result
  }

  async #retry<Result>(budget: Budget, attempt: Attempt<Result>): Promise<Result> {
    let outcome = await attempt()
    try {
      while (outcome === CONFLICT) {
        await budget.backOff()
        outcome = await attempt()
      }
      return outcome
    } catch (error) {
      // The last step knows only its own few milliseconds. A spent budget throws an error that names the conflicts.
      if (hasCode(error, 'DEADLINE')) budget.remaining()
      throw error
    }
  }

  async #attempt(update: Update): Promise<KeyValue | null | typeof CONFLICT> {
    const { key, updater, budget } = update
    const current = await this.#environment.store.get(key, budget.remaining())
    const next = await budget.wait(() => updater(current))
    if (next === undefined) return current
    if (next === null) return current === null ? null : this.#delete(update, current)
    try {
      return await this.#put(update, current, toBytes(next, 'value'))
    } catch (error) {
      if (hasCode(error, 'COMPARE_FAILED')) return CONFLICT
      throw error
    }
  }

  async #put(update: Update, current: KeyValue | null, value: Uint8Array): Promise<KeyValue> {
    const { key, budget, fence } = update
    const ttlMs = update.ttlMs(current)
    const options = { ...budget.remaining(), ifModRevision: current?.modRevision ?? 0, ...(fence === undefined ? {} : { fence }) }
    const { result, lease } =
      ttlMs === undefined
        ? {
            result: await this.#environment.store.put(key, value, { ...options, keepLease: current !== null }),
            lease: current?.lease ?? 0n,
          }
        : await expiringPut(this.#environment, key, value, { ...options, ttlMs })
    return new KeyValue(key, value, { ...result, lease }, result.revision)
  }

  async #delete({ key, budget, fence }: Update, { modRevision }: KeyValue): Promise<null | typeof CONFLICT> {
    const { succeeded, results } = await this.#environment.store.transaction(
      {
        compare: fence === undefined ? [] : [{ key: fence.key, createRevision: fence.createRevision }],
        success: [{ type: 'transaction', compare: [{ key, modRevision }], success: [{ type: 'delete', key }] }],
      },
      budget.remaining(),
    )
    if (!succeeded) throw refusalError('FENCED')
    return results[0]?.type === 'transaction' && results[0].succeeded ? null : CONFLICT
  }
}

function sumOf(current: KeyValue | null, by: number): number {
  const value = current === null ? 0 : parseCounter(current.value)
  const hint = 'Reset the counter with put, or delete the key.'
  if (value === null) throw new BalsaError('INVALID', 'increment: the stored value is not a safe integer in decimal notation', { hint })
  if (!Number.isSafeInteger(value + by)) throw new BalsaError('TOO_LARGE', `increment: ${value} + ${by} is not a safe integer`, { hint })
  return value + by
}

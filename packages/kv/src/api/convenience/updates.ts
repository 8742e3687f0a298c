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

interface Update {
  readonly key: Uint8Array
  readonly updater: Updater
  readonly budget: Budget
  readonly fence?: Fence | undefined
  readonly ttlMs: (current: KeyValue | null) => number | undefined
}

const CONFLICT = Symbol('conflict')

/** Implements `update` and `increment`. */
export class Updates {
  readonly #environment: ConvenienceEnvironment
  /** The tail of each contended key's update queue. Without queueing, n concurrent updates take about n * n / 2 attempts. */
  readonly #queues = new Map<string, Promise<unknown>>()

  constructor(environment: ConvenienceEnvironment) {
    this.#environment = environment
  }

  async update(key: BytesLike, updater: Updater, options: UpdateOptions): Promise<KeyValue | null> {
    checkCall('update', options)
    if (typeof updater !== 'function') throw invalid(`update: the second argument must be a function, not ${typeof updater}`)
    const budget = new Budget(this.#environment, 'update', options)
    const update = { key: toKey(key), updater, budget, fence: options.fence, ttlMs: () => options.ttlMs }
    // Updates queue only after a conflict, so that a slow updater does not normally hold up others.
    const first = this.#queues.has(keyToString(update.key)) ? CONFLICT : await this.#attempt(update)
    return first === CONFLICT ? this.#enqueue(update) : first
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
    const entry = await this.#enqueue({ key, updater, budget, ttlMs: (current) => (current === null ? options.ttlMs : undefined) })
    return Number(entry?.text())
  }

  #enqueue(update: Update): Promise<KeyValue | null> {
    const name = keyToString(update.key)
    const before = this.#queues.get(name)
    const result = update.budget.wait(() => before).then(() => this.#retry(update))
    // This update may time out while `before` still runs. The next update therefore waits for both, so that it cannot overtake `before`.
    const end: Promise<unknown> = Promise.allSettled([before, result]).then(
      () => this.#queues.get(name) === end && this.#queues.delete(name),
    )
    this.#queues.set(name, end)
    return result
  }

  async #retry(update: Update): Promise<KeyValue | null> {
    for (;;) {
      const outcome = await this.#attempt(update)
      if (outcome !== CONFLICT) return outcome
      await update.budget.backOff()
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

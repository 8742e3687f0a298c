import { BalsaError, type Clock } from '@balsa/raft'
import { hasCode } from '../../api/calls/budget.js'
import type { KeyValueStore } from '../../api/key-value-store.js'
import type { Condition, Operation, OperationResult, TransactionResult } from '../../api/store-types.js'
import { resultsIn, when } from './layout.js'

export interface BatchItem {
  /** Builds the item's operation when the item is sent. It may be called more than once. */
  build(): Operation
  /** The items of a lane are sent in order. Lanes take turns, so that a long one does not delay the others. */
  readonly lane: string
  /** Items with the same line go in separate transactions, because their conditions would not see each other's writes. */
  readonly line?: string | undefined
  /** The name of the token that the item moves or drops. Two such items in one transaction would both find the token in place. */
  readonly token?: string
  /** An alternative to `build`, used after the line's first item in a transaction. Items of a line share one only if all have this. */
  readonly follow?: (() => Operation) | undefined
  /** Whether the operation is a transaction whose conditions nearly always hold, so that the batcher may flatten it. */
  readonly isLikely?: boolean
  /** The size of the item's payload in bytes. */
  readonly bytes?: number
}

export interface BatchResult {
  readonly result: OperationResult | undefined
  readonly revision: number
}

interface Pending {
  readonly item: BatchItem
  resolve(result: BatchResult): void
  reject(error: unknown): void
  /** The next item of the lane. */
  next: Pending | null
}

interface Lane {
  first: Pending
  last: Pending
}

/** The maximum items per batch: half of the default limit on operations, which leaves the other half for nested transactions. */
const MAX_ITEMS = 64
/** A flattened batch starts a new nested transaction once the current one has this many operations. */
const CHUNK_OPERATIONS = 48
const MAX_BYTES = 256 * 1024
/** A batch ends at this many conditions and operations, so that its last item fits into the store's limit of 1,024. */
const MAX_OPERATIONS = 960

const sizeOf = (operations: readonly Operation[] = []): number =>
  operations.reduce(
    (sum, one) => sum + 1 + (one.type === 'transaction' ? (one.compare?.length ?? 0) + sizeOf(one.success) + sizeOf(one.failure) : 0),
    0,
  )

/** Sends one transaction at a time. Each transaction batches the operations queued during the previous one. */
export class Batcher {
  /** How long the last successful batch took. */
  roundTripMs = 0
  readonly #store: Pick<KeyValueStore, 'transaction'>
  readonly #clock: Clock
  readonly #deadlineMs: number
  /** The lanes that have unsent items, in the order of their turns. */
  readonly #turns: Lane[] = []
  readonly #lanes = new Map<string, Lane>()
  #maxItems = MAX_ITEMS
  #sending: Promise<void> | null = null

  /** `deadlineMs` is the store's default deadline. */
  constructor(store: Pick<KeyValueStore, 'transaction'>, clock: Clock, deadlineMs: number) {
    this.#deadlineMs = deadlineMs
    this.#store = store
    this.#clock = clock
  }

  /** Resolves when the queue is empty. Null if it is empty now. */
  get sending(): Promise<void> | null {
    return this.#sending
  }

  send(item: BatchItem): Promise<BatchResult> {
    return new Promise((resolve, reject) => {
      const pending = { item, resolve, reject, next: null }
      const lane = this.#lanes.get(item.lane)
      if (lane === undefined) {
        const created = { first: pending, last: pending }
        this.#lanes.set(item.lane, created)
        this.#turns.push(created)
      } else lane.last = lane.last.next = pending
      // The loop starts in a callback of the clock, so that it does not inherit the async context of its first caller.
      this.#sending ??= new Promise((sent) => this.#clock.defer(() => sent(this.#sendAll())))
    })
  }

  async #sendAll(): Promise<void> {
    while (this.#lanes.size > 0) {
      await this.#sendBatch(...this.#take())
      await new Promise<void>((resolve) => this.#clock.defer(resolve))
    }
    this.#sending = null
  }

  #take(): [Pending[], Operation[]] {
    const batch: Pending[] = []
    const operations: Operation[] = []
    const lines = new Map<string, BatchItem>()
    const tokens = new Set<string | undefined>()
    let [bytes, size] = [0, 0]
    const turns = this.#turns
    const skipped: Lane[] = []
    // A lane that has had its turn moves to the end. A skipped lane is first in the next batch.
    for (let lane = turns[0]; lane !== undefined; lane = turns[0]) {
      const pending = lane.first
      const { item } = pending
      const first = item.line === undefined ? undefined : lines.get(item.line)
      const follow = first?.follow === undefined ? undefined : item.follow
      if ((first !== undefined && follow === undefined) || tokens.has(item.token)) {
        skipped.push(...turns.splice(0, 1))
        continue
      }
      bytes += item.bytes ?? 0
      if (bytes > MAX_BYTES && batch.length > 0) break
      if (item.line !== undefined) lines.set(item.line, item)
      if (item.token !== undefined) tokens.add(item.token)
      turns.shift()
      if (pending.next === null) this.#lanes.delete(item.lane)
      else {
        lane.first = pending.next
        turns.push(lane)
      }
      const operation = follow?.() ?? item.build()
      operations.push(operation)
      size += sizeOf([operation])
      if (batch.push(pending) >= this.#maxItems || size >= MAX_OPERATIONS) break
    }
    turns.unshift(...skipped)
    return [batch, operations]
  }

  async #sendBatch(batch: readonly Pending[], operations: readonly Operation[]): Promise<void> {
    const sentMs = this.#clock.now()
    try {
      const { results, revision } = (await this.#tryFlat(batch, operations)) ?? (await this.#store.transaction({ success: operations }))
      this.roundTripMs = this.#clock.now() - sentMs
      batch.forEach((pending, at) => pending.resolve({ result: results[at], revision }))
    } catch (error) {
      const isOutage = !(error instanceof BalsaError) || error.family !== 'refused' || hasCode(error, 'DEADLINE', 'STOPPED', 'OVERLOADED')
      if (isOutage || batch.length === 1) {
        for (const pending of batch) pending.reject(error)
        // If the batch used up its deadline, fail the queued items too. The factor 0.9 allows for a timer that fires early.
        if (isOutage && this.#clock.now() - sentMs >= 0.9 * this.#deadlineMs) this.#refuseQueued(error)
        return
      }
      if (hasCode(error, 'TOO_MANY_OPERATIONS')) this.#maxItems = Math.ceil(batch.length / 2)
      // Retry the items one by one, because the refusal may concern only one of them.
      for (const pending of batch) await this.#sendBatch([pending], [pending.item.build()])
    }
  }

  /**
   * Sends the batch with the conditions of all `isLikely` items merged, and without their failure branches. The store handles that much
   * faster than one nested transaction per item. Returns null, with nothing written, if a condition does not hold or there are too many.
   */
  async #tryFlat(
    batch: readonly Pending[],
    operations: readonly Operation[],
  ): Promise<Pick<TransactionResult, 'results' | 'revision'> | null> {
    if (this.#maxItems < MAX_ITEMS) return null
    const compare = new Set<Condition>()
    const chunks: Operation[][] = [[]]
    const lengths = operations.map((operation, at) => {
      const isFlat = batch[at]?.item.isLikely === true && operation.type === 'transaction'
      if (isFlat) for (const condition of operation.compare ?? []) compare.add(condition)
      const steps = isFlat ? (operation.success ?? []) : [operation]
      if ((chunks.at(-1)?.push(...steps) ?? 0) >= CHUNK_OPERATIONS) chunks.push([])
      return isFlat ? steps.length : null
    })
    if (lengths.every((length) => length === null)) return null
    const success = chunks.length === 1 ? chunks.flat() : chunks.map((chunk) => when([], chunk))
    const outcome = await this.#store.transaction({ compare: [...compare], success }).catch((error: unknown) => {
      if (!hasCode(error, 'TOO_MANY_OPERATIONS')) throw error
      return null
    })
    if (outcome?.succeeded !== true) return null
    const { results, revision } = outcome
    const flat = chunks.length === 1 ? results : results.flatMap(resultsIn)
    let next = 0
    const resultOf = (length: number | null): OperationResult =>
      length === null
        ? (flat[next++] as OperationResult)
        : { type: 'transaction', succeeded: true, results: flat.slice(next, (next += length)) }
    return { revision, results: lengths.map(resultOf) }
  }

  /** Rejects all unsent items with DEADLINE. Otherwise each batch of a long queue would wait for its own deadline in turn. */
  #refuseQueued(cause: unknown): void {
    const error = new BalsaError('DEADLINE', 'the call was not sent, because the one before it timed out', { cause })
    for (const { first } of this.#turns.splice(0))
      for (let pending: Pending | null = first; pending !== null; pending = pending.next) pending.reject(error)
    this.#lanes.clear()
  }
}

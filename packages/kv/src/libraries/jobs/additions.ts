import type { ProposalLine } from '@balsa/raft/internal'
import { Budget } from '../../api/calls/budget.js'
import { DEFAULT_MAX_CALL_BYTES, overloaded } from '../../api/calls/overloaded.js'
import type { BatchResult } from './batcher.js'
import type { JobEnvironment } from './environment.js'
import { groupOf, holderPath, type Layout, when } from './layout.js'
import { holdersIn, KeyedManager, mayBeAbandoned } from './keyed-manager.js'
import type { Transact } from './manage.js'
import { addJob, enqueue, type NewJob, storeJob } from './moves.js'
import { addition, change, type QueueCall, type QueueOrder } from './queue-order.js'
import type { AddedJob, AddOptions } from './types.js'
import type { QueueWorker, Reservation } from './worker.js'

const isPlain = ({ once, record }: NewJob): boolean => once === undefined && record.coalesce === undefined

/** Sends the `add` calls of one store. */
export class Additions {
  readonly #environment: JobEnvironment
  readonly #workersOf: (layout: Layout) => Iterable<QueueWorker>
  readonly #order: QueueOrder
  #pendingCalls = 0
  #pendingBytes = 0

  constructor(environment: JobEnvironment, order: QueueOrder, workersOf: (layout: Layout) => Iterable<QueueWorker>) {
    this.#environment = environment
    this.#order = order
    this.#workersOf = workersOf
  }

  /** Resolves when all additions so far have been sent. Null if they have been. */
  get sending(): Promise<unknown> | null {
    const { sending } = this.#environment.writes
    return this.#order.isIdle ? sending : Promise.all([sending, this.#order.changed()])
  }

  /** Throws OVERLOADED at once. Additions wait here, where the store's limit on pending calls does not count them. */
  add(layout: Layout, job: NewJob, options: AddOptions): Promise<AddedJob> {
    const bytes = job.value.length
    if (this.#pendingBytes + bytes > DEFAULT_MAX_CALL_BYTES) throw overloaded(bytes, this.#pendingCalls, this.#pendingBytes)
    this.#pendingCalls += 1
    this.#pendingBytes += bytes
    return this.#add(layout, job, options).finally(() => {
      this.#pendingCalls -= 1
      this.#pendingBytes -= bytes
    })
  }

  async #add(layout: Layout, job: NewJob, options: AddOptions): Promise<AddedJob> {
    const { signal, deadlineMs, once, coalesce = '' } = options
    let earlier: string | undefined
    if (options.replace === true) {
      const [kind, key] = once === undefined ? (['coalesce', coalesce] as const) : (['once', once] as const)
      await this.#inTurn(layout, change(options), options, (manager) => manager.replace(job, kind, key))
    } else if (signal !== undefined || deadlineMs !== undefined) {
      earlier = await this.#inTurn(layout, addition(options, 'unbatched'), options, (manager) => manager.add(job))
    } else {
      // The deadline of a batch starts when it is sent.
      earlier = await this.#order.run(layout, addition(options, 'batched'), { deadlineMs: Infinity }, async ({ unbatched }) => {
        const { result } = await this.#batched(layout, job)
        const holders = isPlain(job) ? [] : holdersIn(result)
        if (!mayBeAbandoned(layout, job, holders)) return holders[0]?.text()
        return this.#unbatched(layout, unbatched, new Budget(this.#environment, 'add', {}), (manager) => manager.add(job, holders))
      })
    }
    return { id: earlier ?? job.id, added: earlier === undefined }
  }

  #batched(layout: Layout, job: NewJob): Promise<BatchResult> {
    const canStart = groupOf(job.id) === '' && isPlain(job) && job.record.dueMs === undefined
    let reservation: Reservation | null = null
    const sent: Promise<BatchResult> = this.#environment.writes.send({
      lane: `${layout.id}add`,
      isLikely: isPlain(job),
      bytes: 2 * job.value.length,
      line: layout.lineOf(job.id) ?? (job.once && layout.id + holderPath('once', job.once.key)),
      follow: isPlain(job) ? () => storeJob(layout, job) : undefined,
      build: () => {
        for (const worker of canStart && reservation === null ? this.#workersOf(layout) : []) {
          reservation = worker.reserve(job)
          reservation?.settle(sent)
          if (reservation !== null) break
        }
        return reservation === null ? addJob(layout, job, true) : when(reservation.compare, reservation.success, enqueue(layout, job))
      },
    })
    return sent
  }

  #inTurn<Result>(layout: Layout, call: QueueCall, options: AddOptions, send: (manager: KeyedManager) => Promise<Result>): Promise<Result> {
    const budget = new Budget(this.#environment, 'add', options)
    return this.#order.run(layout, call, budget.limits(), ({ unbatched }) => this.#unbatched(layout, unbatched, budget, send))
  }

  #unbatched<Result>(
    layout: Layout,
    line: ProposalLine,
    budget: Budget,
    send: (manager: KeyedManager) => Promise<Result>,
  ): Promise<Result> {
    const environment = this.#environment
    const transact: Transact = (transaction) => environment.store.transaction(transaction, budget.remaining())
    const { deadlineMs: timeoutMs, signal } = budget.limits()
    return line.run({ timeoutMs, ...(signal && { signal }) }, () => send(new KeyedManager(transact, layout, () => environment.wallMs())))
  }
}

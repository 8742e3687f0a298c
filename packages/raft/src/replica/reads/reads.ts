import { BalsaError, Fifo, NumberMap } from '@balsa/util/internal'
import type { ReadOutcome } from '../../core/effects.js'
import type { Clock } from '../../ports/clock.js'
import { type LogIndex, ZERO_INDEX } from '../../base/types.js'
import type { CallGuards, CallOptions, Cancellable, CancelReason, Guard } from '../calls/calls.js'
import { cancelled, stopped } from '../calls/calls.js'
import { type DescribeMember, refusalError } from '../calls/proposals.js'
import { QueryTime } from './query-time.js'

/** One pending read. There may be thousands, so this class allocates no closures. */
class PendingRead implements Cancellable {
  guard: Guard | null = null
  done = false
  readonly #table: ReadTable
  readonly #ready: (index: LogIndex) => unknown
  readonly #resolve: (answer: unknown) => void
  readonly reject: (error: unknown) => void

  constructor(table: ReadTable, ready: (index: LogIndex) => unknown, resolve: (answer: unknown) => void, reject: (error: unknown) => void) {
    this.#table = table
    this.#ready = ready
    this.#resolve = resolve
    this.reject = reject
  }

  answer(index: LogIndex, time: QueryTime): void {
    try {
      this.#resolve(time.spend(this.#ready, index))
    } catch (error) {
      // A failed query rejects its read and does not stop the replica.
      this.reject(error instanceof Error ? error : new BalsaError('INVALID', `the query failed: ${String(error)}`))
    }
  }

  cancel(reason: CancelReason, cause: unknown): void {
    this.#table.fail(this, cancelled(reason, cause))
  }
}

interface Confirmed {
  readonly index: LogIndex
  readonly reads: readonly PendingRead[]
  /** How many of `reads` have been served. */
  passed: number
}

export interface ReadTableOptions {
  readonly maxPending: number
  readonly guards: CallGuards
  readonly clock: Pick<Clock, 'now' | 'defer'>
  /** Called when reads have a new time slice. The driver must call `applied` again. */
  readonly onResume: () => void
  /** Returns NO_LEADER if this member knows no leader, or else null. */
  readonly noLeader: () => BalsaError | null
}

/**
 * Pending reads. A linearizable read waits for the core to confirm a read index, then for the state machine to apply it. All reads of one
 * iteration share a request to the core, which is safe because each started before it. A stale read waits here only for a time slice.
 */
export class ReadTable {
  readonly #guards: CallGuards
  readonly #maxPending: number
  readonly #noLeader: () => BalsaError | null
  #queue: PendingRead[] = []
  #submitted = new NumberMap<readonly PendingRead[]>()
  #confirmed: Confirmed[] = []
  #nextRef = 1
  #pending = 0
  readonly #stale = new Fifo<PendingRead>()
  readonly #time: QueryTime
  /** The time budget for stale reads. It is separate so that neither kind of read starves the other. */
  readonly #staleTime: QueryTime

  constructor({ maxPending, guards, clock, onResume, noLeader }: ReadTableOptions) {
    this.#noLeader = noLeader
    this.#maxPending = maxPending
    this.#guards = guards
    this.#time = new QueryTime(clock, onResume)
    this.#staleTime = new QueryTime(clock, () => {
      this.#answerStale()
      onResume()
    })
  }

  get pending(): number {
    return this.#pending
  }

  /** The number of reads that have not been passed to the core yet. */
  get queued(): number {
    return this.#queue.length
  }

  get hasQueued(): boolean {
    return this.#queue.length > 0
  }

  /** Queues a linearizable read. `ready` runs synchronously once the state machine has applied the confirmed read index. */
  add<T>(options: CallOptions, ready: (index: LogIndex) => T): Promise<T> {
    // Without a leader, a full table may never drain. OVERLOADED would make the client retry here instead of at another member.
    const refusal = this.#pending < this.#maxPending ? null : this.#noLeader()
    return refusal === null ? this.#admit(options, ready, this.#queue) : Promise.reject(refusal)
  }

  /** Runs `query` at once, or in the next time slice if this one is used up. */
  async addStale<T>(options: CallOptions, query: () => T): Promise<T> {
    return this.#staleTime.isUp ? this.#admit(options, query, this.#stale) : this.#staleTime.spend(query, undefined)
  }

  #answerStale(): void {
    while (!this.#staleTime.isUp) {
      const read = this.#stale.shift()
      if (read === undefined) return
      if (this.#finish(read)) read.answer(ZERO_INDEX, this.#staleTime)
    }
  }

  #admit<T>(options: CallOptions, ready: (index: LogIndex) => T, line: { push(read: PendingRead): unknown }): Promise<T> {
    if (this.#pending >= this.#maxPending) {
      return Promise.reject(
        new BalsaError('OVERLOADED', `${this.#maxPending} reads are already pending`, { hint: 'Wait a little, then try again.' }),
      )
    }
    const refusal = this.#guards.refusal(options)
    if (refusal !== null) return Promise.reject(refusal)
    return new Promise<T>((resolve, reject) => {
      const read = new PendingRead(this, ready, resolve as (answer: unknown) => void, reject)
      read.guard = this.#guards.guard(read, options)
      line.push(read)
      this.#pending++
    })
  }

  /** Moves all queued reads into one batch. Returns the `ref` that identifies the batch to the core, or null if no read is waiting. */
  take(): number | null {
    const waiting = this.#queue.filter((read) => !read.done)
    this.#queue = []
    if (waiting.length === 0) return null
    const ref = this.#nextRef++
    this.#submitted.set(ref, waiting)
    return ref
  }

  outcomes(outcomes: readonly ReadOutcome[], describe: DescribeMember): void {
    for (const outcome of outcomes) {
      const reads = this.#submitted.get(outcome.ref)
      if (reads === undefined) continue
      this.#submitted.delete(outcome.ref)
      if ('refused' in outcome) {
        const error = outcome.refused === 'UNAVAILABLE' ? unconfirmed() : refusalError(outcome.refused, outcome.leaderId, describe)
        for (const read of reads) this.fail(read, error)
      } else {
        this.#confirmed.push({ index: outcome.index, reads, passed: 0 })
      }
    }
  }

  /** Serves the reads whose read index is at most `index`. Call it only while the state machine is idle. */
  applied(index: LogIndex): void {
    if (this.#confirmed.length === 0) return
    for (const confirmed of this.#confirmed) if (confirmed.index <= index) this.#answer(confirmed)
    this.#confirmed = this.#confirmed.filter(({ reads, passed }) => passed < reads.length)
  }

  /** Serves reads until the time slice ends. A postponed read may see a later state, which is still linearizable. */
  #answer(confirmed: Confirmed): void {
    while (!this.#time.isUp) {
      const read = confirmed.reads[confirmed.passed]
      if (read === undefined) return
      confirmed.passed += 1
      if (this.#finish(read)) read.answer(confirmed.index, this.#time)
    }
  }

  stop(cause?: unknown): void {
    const error = stopped(cause)
    this.refuseLinearizable(error)
    for (let read = this.#stale.shift(); read !== undefined; read = this.#stale.shift()) this.fail(read, error)
  }

  /** Fails every read that waits for the leader or for the apply loop. */
  refuseLinearizable(error: BalsaError): void {
    const all = [...this.#queue, ...this.#submitted.values().flat(), ...this.#confirmed.flatMap(({ reads }) => reads)]
    this.#queue = []
    this.#submitted = new NumberMap()
    this.#confirmed = []
    for (const read of all) this.fail(read, error)
  }

  fail(read: PendingRead, error: BalsaError): void {
    if (this.#finish(read)) read.reject(error)
  }

  #finish(read: PendingRead): boolean {
    if (read.done) return false
    read.done = true
    this.#pending--
    read.guard?.release()
    read.guard = null
    return true
  }
}

/** The key of a replica's synchronous linearizable read. It is a symbol so that it stays out of the public API. */
export const READ_AT_ONCE: unique symbol = Symbol('readAtOnce')

const unconfirmed = (): BalsaError =>
  new BalsaError('UNAVAILABLE', "too many of this member's reads wait for the leader to confirm them", { hint: 'Ask another member.' })

import { onAbort } from '@balsa/raft'
import { Waiting } from '../../api/calls/waiting.js'
import type { CallOptions, KeyValue } from '../../api/store-types.js'
import type { BatchResult } from './batcher.js'
import type { JobEnvironment } from './environment.js'
import { groupOf, holderPath, type Layout, when } from './layout.js'
import { holdersIn, KeyedManager, mayBeAbandoned } from './keyed-manager.js'
import type { Transact } from './manage.js'
import { addJob, enqueue, type NewJob, storeJob } from './moves.js'
import type { AddedJob, AddOptions } from './types.js'
import type { QueueWorker, Reservation } from './worker.js'

/** How many unbatched additions to one queue are in flight. More would fill the store's write queue, ahead of all other work. */
const MAX_UNBATCHED = 64

const isPlain = ({ once, record }: NewJob): boolean => once === undefined && record.coalesce === undefined

/** Sends the `add` calls of one store. */
export class Additions {
  readonly #environment: JobEnvironment
  readonly #workersOf: (layout: Layout) => Iterable<QueueWorker>
  /** For each queue or replaced key: its last few unbatched additions. */
  readonly #turns = new Map<string, Promise<unknown>[]>()

  constructor(environment: JobEnvironment, workersOf: (layout: Layout) => Iterable<QueueWorker>) {
    this.#environment = environment
    this.#workersOf = workersOf
  }

  /** Resolves when all additions so far have been sent. Null if they have been. */
  get sending(): Promise<unknown> | null {
    const { sending } = this.#environment.writes
    return this.#turns.size === 0 ? sending : Promise.all([sending, ...[...this.#turns.values()].flat()])
  }

  async add(layout: Layout, job: NewJob, options: AddOptions): Promise<AddedJob> {
    const { signal, deadlineMs, once, coalesce = '' } = options
    const manager = (transact: Transact): KeyedManager => new KeyedManager(transact, layout, () => this.#environment.wallMs())
    if (options.replace === true) {
      const [kind, key] = once === undefined ? (['coalesce', coalesce] as const) : (['once', once] as const)
      await this.#unbatched(layout, holderPath(kind, key), options, (transact) => manager(transact).replace(job, kind, key))
      return { id: job.id, added: true }
    }
    const send = (refusedBy?: readonly KeyValue[]): Promise<string | undefined> =>
      this.#unbatched(layout, null, options, (transact) => manager(transact).add(job, refusedBy))
    let earlier: string | undefined
    if (signal !== undefined || deadlineMs !== undefined) earlier = await send()
    else {
      const { result } = await this.#batched(layout, job)
      const holders = isPlain(job) ? [] : holdersIn(result)
      earlier = mayBeAbandoned(layout, job, holders) ? await send(holders) : holders[0]?.text()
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

  /** Runs `send` in its turn. Calls with the same `key` run one at a time, so that the last one wins. */
  #unbatched<Result>(
    layout: Layout,
    key: string | null,
    options: CallOptions,
    send: (transact: Transact) => Promise<Result>,
  ): Promise<Result> {
    const { store, clock, defaultDeadlineMs } = this.#environment
    const { signal, deadlineMs = defaultDeadlineMs } = options
    const startMs = clock.now()
    const names = key === null ? [layout.id] : [layout.id, layout.id + key]
    const lists = names.map((name) => this.#turns.get(name) ?? [])
    const ahead = lists.flatMap((list, at) => (at > 0 || list.length >= MAX_UNBATCHED ? list.splice(0, 1) : []))
    const run = async (): Promise<Result> => {
      if (ahead.length > 0) await this.#waitFor(Promise.all(ahead), new Waiting(clock, 'add', { signal, deadlineMs }))
      // An invalid deadline stays as it is, for the store to refuse.
      const leftMs = (): number => Math.min(deadlineMs, Math.max(1, Math.ceil(startMs + deadlineMs - clock.now())))
      return send((transaction) => store.transaction(transaction, { ...(signal === undefined ? {} : { signal }), deadlineMs: leftMs() }))
    }
    const sent = run()
    // A turn ends only after the one before it, so that the additions start in the order of their calls.
    const turn: Promise<unknown> = Promise.allSettled([sent, ...ahead, lists[0]?.at(-1)]).then(() => {
      for (const name of names) {
        const list = this.#turns.get(name) ?? []
        if (list[0] === turn) void list.shift()
        if (list.length === 0) this.#turns.delete(name)
      }
    })
    names.forEach((name, at) => this.#turns.set(name, [...(lists[at] ?? []), turn]))
    return sent
  }

  async #waitFor(turn: Promise<unknown>, waiting: Waiting): Promise<void> {
    if (!waiting.isOver) await Promise.race([turn, new Promise<void>((resolve) => onAbort(waiting.signal, () => resolve()))])
    waiting.close()
    if (waiting.isOver) throw waiting.error
  }
}

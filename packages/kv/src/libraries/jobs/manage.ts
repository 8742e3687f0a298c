/** Inspects, retries and cancels jobs. It needs only transactions, so that the library, `balsactl` and the console share it. */
import { invalid } from '../../api/calls/selection.js'
import type { KeyPrefix } from '../../api/convenience/key-prefix.js'
import type { BytesLike, KeyValue, Operation, OperationResult, Transaction, TransactionOutcome } from '../../api/store-types.js'
import {
  type DeadRecord,
  endOf,
  entriesIn,
  firstPlaceOf,
  groupOf,
  type JobRecord,
  lastPart,
  Layout,
  placeOf,
  queueAt,
  recordOf,
  ROOT,
  type ScheduleState,
  timeOf,
  type TokenEntry,
} from './layout.js'
import { dropIfEmpty, dropToken, enqueue, ifHeld, park, stopCoalescing } from './moves.js'
import type { JobInfo, QueueCounts } from './types.js'

export type Transact = (transaction: Transaction) => Promise<TransactionOutcome>

export interface QueueSummary extends QueueCounts {
  readonly name: string
  /** Null unless the queue belongs to a schedule. */
  readonly schedule: Pick<ScheduleState, 'pattern' | 'timeZone' | 'lastMs' | 'nextMs'> | null
}

const countIn = (result: OperationResult | undefined): number => (result?.type === 'range' ? result.count : 0)

export class QueueManager {
  readonly #transact: Transact
  readonly #layout: Layout
  readonly #wallMs: () => number

  constructor(transact: Transact, layout: Layout, wallMs: () => number) {
    this.#transact = transact
    this.#layout = layout
    this.#wallMs = wallMs
  }

  async summary(): Promise<QueueSummary> {
    const layout = this.#layout
    const [jobs, running, dead, workers, ready, timed, schedule] = await this.#read(
      ...['job/', 'working/', 'dead/', 'worker/'].map((path): Operation => ({ type: 'range', key: layout.under(path), countOnly: true })),
      ...['todo/now/', 'todo/at/'].map((path): Operation => ({ type: 'range', key: layout.under(path), limit: 1, keysOnly: true })),
      layout.read('schedule'),
    )
    const nowMs = this.#wallMs()
    const times = [...entriesIn(ready), ...entriesIn(timed)].map(({ key }) => timeOf(layout.pathOf(key)))
    const [state = null] = entriesIn(schedule).map((entry) => recordOf<ScheduleState>(entry))
    return {
      name: layout.name,
      waiting: Math.max(0, countIn(jobs) - countIn(running)),
      running: countIn(running),
      dead: countIn(dead),
      workers: countIn(workers),
      oldestMs: nowMs - Math.min(nowMs, ...times),
      schedule: state && { pattern: state.pattern, timeZone: state.timeZone, lastMs: state.lastMs, nextMs: state.nextMs },
    }
  }

  async get(id: string): Promise<JobInfo<unknown> | null> {
    const layout = this.#layout
    const [job, dead, line] = await this.#read(layout.read(`job/${checkId(id)}`), layout.read(`dead/${id}`), this.#readLine(id))
    const [entry] = entriesIn(job)
    if (entry === undefined) return entriesIn(dead).map((letter) => this.#deadInfo(letter))[0] ?? null
    const held = await this.#token(id, recordOf<JobRecord>(entry), line)
    const isFirst = held !== null && (await this.#firstJob(held)) === id
    return this.#info(entry, isFirst ? held : null)
  }

  /** Yields the jobs that are in `state`. For `waiting`, it yields only the next job of each group. */
  async *list(state: JobInfo<unknown>['state']): AsyncGenerator<JobInfo<unknown>> {
    const layout = this.#layout
    for (const prefix of { waiting: ['todo/now/', 'todo/at/'], running: ['working/'], dead: ['dead/'] }[state]) {
      for await (const found of this.#entries(prefix, state === 'dead')) {
        const held = state === 'dead' ? null : layout.tokenOf(found)
        const id = held === null ? lastPart(layout.pathOf(found.key)) : await this.#firstJob(held)
        if (id === null) continue
        // Read the jobs one at a time, because a single payload can fill a response.
        const [entry] = entriesIn((await this.#read(layout.read(`${held === null ? 'dead' : 'job'}/${id}`)))[0])
        if (entry !== undefined) yield held === null ? this.#deadInfo(entry) : this.#info(entry, held)
      }
    }
  }

  async *deadIds(): AsyncGenerator<string> {
    for await (const { key } of this.#entries('dead/', true)) yield lastPart(this.#layout.pathOf(key))
  }

  async retry(id: string): Promise<boolean> {
    const layout = this.#layout
    const path = `dead/${checkId(id)}`
    const [entry] = entriesIn((await this.#read(layout.read(path)))[0])
    if (entry === undefined) return false
    const { group, data } = recordOf<DeadRecord>(entry) ?? {}
    const record: JobRecord = { addedMs: this.#wallMs(), group }
    const added = enqueue(layout, { id, record, value: JSON.stringify({ ...record, data }) })
    return (await this.#transact({ compare: [layout.unchanged(path, entry.modRevision)], success: [layout.delete(path), ...added] }))
      .succeeded
  }

  async cancel(id: string): Promise<boolean> {
    const layout = this.#layout
    const [entry] = entriesIn((await this.#read(layout.read(`job/${checkId(id)}`)))[0])
    const record = entry === undefined ? null : recordOf<JobRecord>(entry)
    const deletions = [layout.delete(`job/${id}`), layout.delete(`dead/${id}`)]
    const { results } = await this.#transact({
      success: [...deletions, this.#readLine(id), ...(record ? stopCoalescing(layout, id, record) : [])],
    })
    const [wasLive, wasDead] = results.map((result) => result.type === 'delete' && result.count > 0)
    // Ignore cleanup errors: the job is already deleted, so its worker cannot commit it, and workers drop tokens that have no job.
    if (wasLive === true) await this.#tidy(id, record, results[2]).catch(() => undefined)
    return wasLive === true || wasDead === true
  }

  /** Cleans up after a cancelled job: notifies the worker that is running it, or else drops or requeues its waiting token. */
  async #tidy(id: string, record: JobRecord | null, line: OperationResult | undefined): Promise<void> {
    const layout = this.#layout
    const held = await this.#token(id, record, line)
    if (held === null) return
    const { worker, job = id, after } = held.token
    if (worker !== undefined)
      return void (await this.#transact({ success: [{ type: 'put', key: layout.key(`worker/${worker}`), value: id, lease: 'keep' }] }))
    const isBlocking = held.path.startsWith('todo/at/') && job === id
    const next = isBlocking ? park(layout, held, placeOf('now', this.#wallMs()), { after }) : []
    await this.#transact({
      success: [ifHeld(layout, held, groupOf(id) === '' ? dropToken(layout, held) : [dropIfEmpty(layout, held, null, next)])],
    })
  }

  #readLine(id: string): Operation {
    const group = groupOf(id)
    return group === '' ? this.#layout.read(`line/${id}`) : { type: 'range', key: this.#layout.under(`line/${group}`), limit: 1 }
  }

  /** Finds the job's token. Returns null if the token has moved since `line` was read. */
  async #token(id: string, record: JobRecord | null, line: OperationResult | undefined): Promise<TokenEntry | null> {
    const layout = this.#layout
    const [pointer] = entriesIn(line)
    const name = pointer === undefined ? id : lastPart(layout.pathOf(pointer.key))
    const place = pointer?.text() ?? firstPlaceOf(record ?? { addedMs: 0 })
    const [entry] = (await this.#read(layout.read(`working/${name}`), layout.read(`todo/${place}/${name}`))).flatMap(entriesIn)
    return entry === undefined ? null : layout.tokenOf(entry)
  }

  async #firstJob({ name }: TokenEntry): Promise<string | null> {
    const layout = this.#layout
    if (groupOf(name) === '') return name
    const [first] = await this.#read({
      type: 'range',
      key: layout.under(`job/${groupOf(name)}`),
      sortBy: 'createRevision',
      limit: 1,
      keysOnly: true,
    })
    return entriesIn(first).map(({ key }) => lastPart(layout.pathOf(key)))[0] ?? null
  }

  async *#entries(prefix: string, keysOnly: boolean): AsyncGenerator<KeyValue> {
    const layout = this.#layout
    for (let from = prefix; ; ) {
      const [page] = await this.#read({ type: 'range', key: layout.between(from, endOf(prefix)), limit: 100, keysOnly })
      const last = entriesIn(page).at(-1)
      yield* entriesIn(page)
      if (last === undefined || page?.type !== 'range' || !page.more) return
      from = `${layout.pathOf(last.key)}\0`
    }
  }

  async #read(...success: Operation[]): Promise<readonly OperationResult[]> {
    return (await this.#transact({ success })).results
  }

  #info(entry: KeyValue, held: TokenEntry | null): JobInfo<unknown> {
    const id = lastPart(this.#layout.pathOf(entry.key))
    const { addedMs = 0, dueMs = addedMs, group = null, data } = recordOf<JobRecord>(entry) ?? {}
    const { failures = 0, crashes = 0, error = null, retryMs = dueMs } = (held?.token.job ?? id) === id ? (held?.token ?? {}) : {}
    const state = held?.path.startsWith('working/') === true ? 'running' : 'waiting'
    return { id, state, data, group, addedAtMs: addedMs, atMs: held?.token.startedMs ?? retryMs, failures, crashes, error }
  }

  #deadInfo(entry: KeyValue): JobInfo<unknown> {
    const { failures = 0, crashes = 0, error = null, diedMs = 0 } = recordOf<DeadRecord>(entry) ?? {}
    return { ...this.#info(entry, null), state: 'dead', atMs: diedMs, failures, crashes, error }
  }
}

function checkId(id: string): string {
  if (typeof id !== 'string' || id === '') throw invalid(`a job id must be a string that is not empty, not ${id === '' ? "''" : typeof id}`)
  return id
}

export async function summarize(
  transact: Transact,
  namespace: KeyPrefix | null,
  wallMs: () => number,
  limit = Infinity,
): Promise<QueueSummary[]> {
  const keyOf = (path: string): BytesLike => namespace?.join(path) ?? path
  const summaries: QueueSummary[] = []
  for (let from: string | null = ROOT; from !== null && summaries.length < limit; ) {
    const first: Operation = { type: 'range', key: { from: keyOf(from), to: keyOf(endOf(ROOT)) }, limit: 1, keysOnly: true }
    const [entry] = entriesIn((await transact({ success: [first] })).results[0])
    const { name, next } = queueAt(entry && (namespace?.strip(entry.key) ?? entry.key))
    if (name !== null) summaries.push(await new QueueManager(transact, new Layout(name, namespace), wallMs).summary())
    from = next
  }
  return summaries
}

/** Inspects, retries and cancels jobs. It needs only transactions, so that the library, `balsactl` and the console share it. */
import { invalid } from '../../api/calls/selection.js'
import type { KeyPrefix } from '../../api/views/key-prefix.js'
import type { BytesLike, KeyValue, Operation, OperationResult, Selection, Transaction, TransactionOutcome } from '../../api/store-types.js'
import { deadInfo, infoOf } from './job-info.js'
import {
  type DeadRecord,
  endOf,
  entriesIn,
  firstPlaceOf,
  groupOf,
  holderPaths,
  type JobRecord,
  lastPart,
  Layout,
  priorityAfter,
  queueAt,
  recordOf,
  ROOT,
  type ScheduleState,
  type Token,
  type TokenEntry,
  withOnceGuard,
} from './layout.js'
import {
  dropIfEmpty,
  dropToken,
  enqueue,
  firstIdIn,
  freeKey,
  ifHeld,
  indexJob,
  park,
  readFirst,
  restoreGuard,
  unindexJob,
} from './moves.js'
import { FIRST_KEYS, lastStarted, overdueSince } from './oldest.js'
import type { JobInfo, QueueCounts } from './types.js'

export type Transact = (transaction: Transaction) => Promise<TransactionOutcome>

/** Awaited between reading a job and cancelling or retrying it. */
type BeforeChange = (record: JobRecord) => Promise<void>

export interface QueueSummary extends QueueCounts {
  readonly name: string
  /** Null unless the queue belongs to a schedule. `lastMs` is the last tick that started. */
  readonly schedule: Pick<ScheduleState, 'pattern' | 'timeZone' | 'lastMs' | 'nextMs'> | null
}

/** A job or dead letter that is about to be removed. */
export interface Found {
  readonly id: string
  readonly record: JobRecord
}

/** How many jobs a listing reads at once. Each takes its own request, because a single payload can fill a response. */
const READS_AT_ONCE = 16

const countIn = (result: OperationResult | undefined): number => (result?.type === 'range' ? result.count : 0)

export class QueueManager {
  protected readonly transact: Transact
  protected readonly layout: Layout
  readonly #wallMs: () => number
  readonly #beforeChange: BeforeChange | undefined

  constructor(transact: Transact, layout: Layout, wallMs: () => number, beforeChange?: BeforeChange) {
    this.#beforeChange = beforeChange
    this.transact = transact
    this.layout = layout
    this.#wallMs = wallMs
  }

  async summary(): Promise<QueueSummary> {
    const layout = this.layout
    const first = (key: Selection): Operation => ({ type: 'range', key, limit: 1 })
    const [jobs, running, dead, workers, ...firsts] = await this.#read(
      ...['job/', 'working/', 'dead/', 'worker/'].map((path): Operation => ({ type: 'range', key: layout.under(path), countOnly: true })),
      ...FIRST_KEYS.map((prefix) => first(prefix.endsWith('/') ? layout.under(prefix) : layout.key(prefix))),
    )
    const firstOf = (prefix: (typeof FIRST_KEYS)[number]): KeyValue | undefined => entriesIn(firsts[FIRST_KEYS.indexOf(prefix)])[0]
    const search = overdueSince(layout, countIn(jobs), firstOf)
    let step = search.next()
    while (step.done !== true) step = search.next(await this.readOne(first(layout.between(...step.value))))
    const state = recordOf<ScheduleState>(firstOf('schedule'))
    const lastMs = state && (lastStarted(state, firstOf('started'))?.scheduledAtMs ?? state.lastMs)
    return {
      name: layout.name,
      waiting: Math.max(0, countIn(jobs) - countIn(running)),
      running: countIn(running),
      dead: countIn(dead),
      workers: countIn(workers),
      oldestMs: Math.max(0, this.#wallMs() - step.value),
      schedule: state && { pattern: state.pattern, timeZone: state.timeZone, lastMs, nextMs: state.nextMs },
    }
  }

  async get(id: string): Promise<JobInfo<unknown> | null> {
    const layout = this.layout
    const [job, dead] = (await this.#read(layout.read(`job/${checkId(id)}`), layout.read(`dead/${id}`))).map(
      (result) => entriesIn(result)[0],
    )
    if (dead !== undefined) return deadInfo(id, recordOf<DeadRecord>(dead))
    if (job === undefined) return null
    const record = recordOf<JobRecord>(job)
    const [held] = await this.tokens(id, record)
    return infoOf(id, record, held !== undefined && (await this.firstJob(held)) === id ? held.token : {})
  }

  /** Yields the jobs that are in `state`. Without `isWhole`, it yields only the first job of each line. */
  async *list(state: JobInfo<unknown>['state'], isWhole = false): AsyncGenerator<JobInfo<unknown>> {
    if (!['waiting', 'running', 'dead'].includes(state)) throw invalid(`list: the state must be waiting, running or dead, not ${state}`)
    const read = async ([id, token]: readonly [string, Token]): Promise<JobInfo<unknown>[]> => {
      const entry = await this.readOne(this.layout.read(`${state === 'dead' ? 'dead' : 'job'}/${id}`))
      return entry === undefined ? [] : [state === 'dead' ? deadInfo(id, recordOf(entry)) : infoOf(id, recordOf(entry), token)]
    }
    const page: (readonly [string, Token])[] = []
    for await (const job of this.#idsIn(state, isWhole && state === 'waiting'))
      if (page.push(job) >= READS_AT_ONCE) yield* (await Promise.all(page.splice(0).map(read))).flat()
    yield* (await Promise.all(page.map(read))).flat()
  }

  async *#idsIn(state: JobInfo<unknown>['state'], isWhole: boolean): AsyncGenerator<readonly [id: string, token: Token]> {
    if (state === 'dead') for await (const id of this.deadIds()) yield [id, {}]
    const lines = new Set<string>()
    for (const prefix of { waiting: [...(isWhole ? ['working/'] : []), 'todo/now/', 'todo/at/'], running: ['working/'], dead: [] }[state]) {
      for await (const entry of this.#entries(prefix, false)) {
        const held = this.layout.tokenOf(entry)
        const line = groupOf(held.name)
        if (lines.has(line)) continue
        if (line !== '') lines.add(line)
        const [first = null, ...rest] = isWhole && line !== '' ? await this.idsUnder(`job/${line}`) : [await this.firstJob(held)]
        if (first !== null && (state === 'running' || prefix !== 'working/')) yield [first, held.token]
        for (const id of rest) if (id !== null) yield [id, {}]
      }
    }
  }

  async *deadIds(): AsyncGenerator<string> {
    for await (const { key } of this.#entries('dead/', true)) yield lastPart(this.layout.pathOf(key))
  }

  async retry(id: string): Promise<boolean> {
    const layout = this.layout
    const path = `dead/${checkId(id)}`
    const entry = await this.readOne(layout.read(path))
    if (entry === undefined) return false
    const { group, coalesce, once, priority, data } = recordOf<DeadRecord>(entry) ?? {}
    const record = withOnceGuard({ addedMs: this.#wallMs(), group, coalesce, once, priority })
    await this.#beforeChange?.(record)
    const job = { id, record, value: JSON.stringify({ ...record, data }) }
    const success = [layout.delete(path), ...enqueue(layout, job), ...indexJob(layout, job), ...restoreGuard(layout, id, record)]
    return (await this.transact({ compare: [layout.unchanged(path, entry.modRevision)], success })).succeeded
  }

  async cancel(id: string): Promise<boolean> {
    const found = await this.find(checkId(id))
    if (found === null) return false
    await this.#beforeChange?.(found.record)
    const isCancelled = await this.#remove(found)
    await this.tidy(found)
    return isCancelled
  }

  /** Returns the ids at the end of the paths under a prefix, oldest first. */
  protected async idsUnder(prefix: string): Promise<string[]> {
    const found: [number, string][] = []
    for await (const { key, createRevision } of this.#entries(prefix, true)) found.push([createRevision, lastPart(this.layout.pathOf(key))])
    return found.sort((a, b) => a[0] - b[0]).map(([, id]) => id)
  }

  protected async find(id: string): Promise<Found | null> {
    const layout = this.layout
    const [entry] = (await this.#read(layout.read(`job/${id}`), layout.read(`dead/${id}`))).flatMap(entriesIn)
    if (entry === undefined) return null
    const record = recordOf<JobRecord>(entry) ?? { addedMs: 0 }
    if (record.once !== undefined) return { id, record }
    // 0.4.0 did not record a job's `once` key. It was written in the same revision as the job.
    const { createRevision } = entry
    const [holders] = await this.#read({
      type: 'range',
      key: layout.under('once/'),
      minModRevision: createRevision,
      maxModRevision: createRevision,
    })
    const holder = entriesIn(holders).find((each) => each.text() === id)
    return { id, record: { ...record, once: holder && layout.pathOf(holder.key).slice('once/'.length) } }
  }

  /** Returns false if the job has completed meanwhile. Its `once` key must then stay. */
  async #remove(found: Found): Promise<boolean> {
    const isGone = ['job', 'dead'].map((kind) => this.layout.unchanged(`${kind}/${found.id}`, 0))
    return !(await this.transact({ compare: isGone, failure: this.removal(found, []) })).succeeded
  }

  /** Returns operations that delete a job and free its de-duplication keys, except those at the paths `kept`. */
  protected removal({ id, record }: Found, kept: readonly string[]): Operation[] {
    const layout = this.layout
    const freed = holderPaths(record).flatMap((path) => (kept.includes(path) ? [] : [freeKey(layout, path, id)]))
    return [layout.delete(`job/${id}`), layout.delete(`dead/${id}`), ...unindexJob(layout, id, record), ...freed]
  }

  /** Cleans up after a removed job: notifies the worker that may be running it, and drops or wakes the tokens that wait for it. */
  protected async tidy({ id, record }: Found): Promise<void> {
    const layout = this.layout
    const tidy = async (held: TokenEntry): Promise<Operation> => {
      const { worker } = held.token
      if (worker !== undefined) return { type: 'put', key: layout.key(`worker/${worker}`), value: id, lease: 'keep' }
      if (groupOf(id) === '') return ifHeld(layout, held, dropToken(layout, held))
      return ifHeld(layout, held, [dropIfEmpty(layout, held, null, this.wake(held, id, await this.#firstPriority(held, { id, record })))])
    }
    // Ignore errors: the job is already deleted, so its worker cannot commit it, and workers drop tokens that have no job.
    const tokens = await this.tokens(id, record).catch(() => [])
    await Promise.allSettled(tokens.map(async (held) => this.transact({ success: [await tidy(held)] })))
  }

  /** Returns the priority with which a line waits after the removal of one of its jobs. */
  async #firstPriority(held: TokenEntry, { id, record }: Found): Promise<number | undefined> {
    const { priority } = held.token
    const mayHaveBeenFirst = priority === record.priority
    return mayHaveBeenFirst ? priorityAfter(id, record, (await this.firstJob(held)) ?? id) : priority
  }

  /** Returns operations that make a line's token due at once with `priority`, if it may be waiting for the removed job `id`. */
  protected wake(held: TokenEntry, id: string, priority: number | undefined): Operation[] {
    const { job = id, after, worker } = held.token
    const isOutdated = job === id && worker === undefined && (held.path.startsWith('todo/at/') || priority !== held.token.priority)
    return isOutdated ? park(this.layout, held, { after, priority }, this.#wallMs()) : []
  }

  /** Finds the valid token of the job's line, and then a surplus one that the job has created. A token that moves meanwhile is left out. */
  protected async tokens(id: string, record: JobRecord | null): Promise<TokenEntry[]> {
    const layout = this.layout
    const valid: Operation[] = groupOf(id) === '' ? [] : [{ type: 'range', key: layout.under(`line/${groupOf(id)}`), limit: 1 }]
    const pointers = (await this.#read(...valid, layout.read(`line/${id}`))).flatMap(entriesIn)
    const places = new Map(pointers.map((pointer) => [lastPart(layout.pathOf(pointer.key)), pointer.text()]))
    if (places.size === 0) places.set(id, firstPlaceOf(record ?? { addedMs: 0 }))
    const reads = [...places].flatMap(([name, place]) => [layout.read(`working/${name}`), layout.read(`todo/${place}/${name}`)])
    return (await this.#read(...reads)).flatMap(entriesIn).map((entry) => layout.tokenOf(entry))
  }

  protected async firstJob({ name }: TokenEntry): Promise<string | null> {
    const layout = this.layout
    if (groupOf(name) === '') return name
    return firstIdIn(layout, (await this.#read(readFirst(layout, groupOf(name))))[0]) ?? null
  }

  async *#entries(prefix: string, keysOnly: boolean): AsyncGenerator<KeyValue> {
    const layout = this.layout
    for (let from = prefix; ; ) {
      const [page] = await this.#read({ type: 'range', key: layout.between(from, endOf(prefix)), limit: 100, keysOnly })
      const last = entriesIn(page).at(-1)
      yield* entriesIn(page)
      if (last === undefined || page?.type !== 'range' || !page.more) return
      from = `${layout.pathOf(last.key)}\0`
    }
  }

  async #read(...success: Operation[]): Promise<readonly OperationResult[]> {
    return (await this.transact({ success })).results
  }

  protected async readOne(operation: Operation): Promise<KeyValue | undefined> {
    return entriesIn((await this.#read(operation))[0])[0]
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

/** Inspects, retries and cancels jobs. It needs only transactions, so that the library, `balsactl` and the console share it. */
import { JOBS_ROOT } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { hasCode } from '../../api/calls/budget.js'
import { HAS_FALLBACK } from '../../api/calls/option-symbols.js'
import { invalid } from '../../api/calls/selection.js'
import type { KeyPrefix } from '../../api/views/key-prefix.js'
import type {
  BytesLike,
  CallOptions,
  Condition,
  KeyValue,
  Operation,
  OperationResult,
  Selection,
  Transaction,
  TransactionOutcome,
} from '../../api/store-types.js'
import { isFinal, isTransient } from './environment.js'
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
  type ScheduleState,
  type Token,
  type TokenEntry,
  withOnceGuard,
} from './layout.js'
import { enqueue, firstIdIn, freeKey, ifHeld, indexJob, type NewJob, readFirst, restoreGuard, unindexJob } from './moves.js'
import { FIRST_KEYS, lastStarted, overdueSince } from './oldest.js'
import { dropOr, type LineTokens, notify, type Pointer, unlessPostponed, waitsFor, wake, wasPostponed } from './release.js'
import type { JobInfo, QueueCounts } from './types.js'

export type Transact = (transaction: Transaction, options?: CallOptions) => Promise<TransactionOutcome>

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
  /** The mod revision of its `job/` key, or 0 for a dead letter. */
  readonly revision: number
}

/** A transaction that removes jobs, without what it does to their tokens. */
interface Removal {
  readonly removed: readonly Found[]
  readonly compare: readonly Condition[]
  readonly success: readonly Operation[]
  /** The job that it adds. */
  readonly added?: NewJob
}

/** A token that has moved to a time this near does not stop a removal. It doubles with each try, so fast retries cannot outrun one. */
const HORIZON_MS = 250

const WITH_FALLBACK: CallOptions & { readonly [HAS_FALLBACK]: true } = { [HAS_FALLBACK]: true }

const isForLackOfSpace = (error: unknown): boolean =>
  error instanceof BalsaError && (error.code === 'NO_SPACE' || isForLackOfSpace(error.cause))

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
    const [held] = (await this.lineOf(id, record)).tokens
    return infoOf(id, record, held !== undefined && (await this.firstJob(held)) === id ? held.token : {})
  }

  /** Yields the jobs that are in `state`. Without `isWhole`, it yields only the first job of each line. It omits the first `skip` jobs. */
  async *list(state: JobInfo<unknown>['state'], isWhole = false, skip = 0): AsyncGenerator<JobInfo<unknown>> {
    if (!['waiting', 'running', 'dead'].includes(state)) throw invalid(`list: the state must be waiting, running or dead, not ${state}`)
    const read = async ([id, token]: readonly [string, Token]): Promise<JobInfo<unknown>[]> => {
      const entry = await this.readOne(this.layout.read(`${state === 'dead' ? 'dead' : 'job'}/${id}`))
      return entry === undefined ? [] : [state === 'dead' ? deadInfo(id, recordOf(entry)) : infoOf(id, recordOf(entry), token)]
    }
    const page: (readonly [string, Token])[] = []
    let position = 0
    for await (const job of this.#idsIn(state, isWhole && state === 'waiting')) {
      if (position++ < skip) continue
      if (page.push(job) >= READS_AT_ONCE) yield* (await Promise.all(page.splice(0).map(read))).flat()
    }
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
    for (let tries = 0; ; tries++) {
      const found = await this.find(checkId(id))
      if (found === null) {
        // A full store or an earlier release may have removed the job without waking its line.
        if (groupOf(id) !== '') await this.tidy({ id, record: null })
        return false
      }
      await this.#beforeChange?.(found.record)
      if (!(await this.#tryToCancel(found, tries))) continue
      await this.tidy(found)
      return true
    }
  }

  /** Returns false if it must be tried again. If the job has completed meanwhile, its `once` key stays. */
  async #tryToCancel(found: Found, tries: number): Promise<boolean> {
    const exists: Condition = { key: this.layout.key(`${found.revision === 0 ? 'dead' : 'job'}/${found.id}`), is: '>', modRevision: 0 }
    const deletion = { compare: [exists], success: this.removal(found, []) }
    try {
      return await this.remove({ removed: [found], ...deletion }, tries, WITH_FALLBACK)
    } catch (error) {
      if (isFinal(error) || (isTransient(error) && !isForLackOfSpace(error))) throw error
      // A store that is full, or that allows few operations, still accepts the deletion alone.
      const tokens = isForLackOfSpace(error) ? (await this.lineOf(found.id, found.record)).tokens : []
      const drops = tokens.filter((held) => waitsFor(held, found.id)).map((held) => dropOr(this.layout, held, found.id, []))
      const { succeeded } = await this.transact({ ...deletion, success: [...deletion.success, ...drops] })
      // etcd may apply a write for which it reports a lack of space.
      return succeeded || hasCode(error, 'OUTCOME_UNKNOWN')
    }
  }

  /** Removes jobs and releases their tokens in one transaction (see release.ts). Returns false if it must be tried again. */
  protected async remove(removal: Removal, tries: number, options?: CallOptions): Promise<boolean> {
    const layout = this.layout
    const compare = [...removal.compare, ...removal.removed.map(({ id, revision }) => layout.unchanged(`job/${id}`, revision))]
    const pointers = new Map<string, Pointer>()
    // By path, because jobs can share a token or a worker, and a transaction may write a key only once.
    const moves = new Map<string, Operation>()
    for (const found of removal.removed.filter(({ revision }) => revision !== 0)) {
      const { tokens, pointer } = await this.lineOf(found.id, found.record)
      if (pointer !== undefined && !pointers.has(pointer.path)) pointers.set(pointer.path, pointer)
      for (const held of tokens) {
        const { worker } = held.token
        if (worker !== undefined) moves.set(`worker/${worker}`, notify(layout, worker, found.id))
        if (!waitsFor(held, found.id)) continue
        const nextId = await this.#firstAfter(removal, held)
        // Only the priority depends on the next job, which is not worth chasing in a busy line.
        if (nextId !== undefined && tries === 0) compare.push({ key: layout.key(`job/${nextId}`), is: '>', modRevision: 0 })
        moves.set(`line/${held.name}`, this.#release(held, found, nextId, removal.added))
      }
    }
    const horizonMs = this.#wallMs() + HORIZON_MS * 2 ** tries
    const success = unlessPostponed(layout, [...pointers.values()], horizonMs, [...removal.success, ...moves.values()])
    const { succeeded, results } = await this.transact({ compare, success }, options)
    return succeeded && !wasPostponed(results, pointers.size)
  }

  /** Returns the first job of the token's line that the removal leaves. Undefined if there is none, or the line is too long to sort. */
  async #firstAfter({ removed }: Removal, { name }: TokenEntry): Promise<string | undefined> {
    if (groupOf(name) === '') return undefined
    try {
      const [firsts] = await this.#read(readFirst(this.layout, groupOf(name), removed.length + 1))
      const ids = entriesIn(firsts).map(({ key }) => lastPart(this.layout.pathOf(key)))
      return ids.find((id) => removed.every((found) => found.id !== id))
    } catch (error) {
      if (hasCode(error, 'TOO_LARGE')) return undefined
      throw error
    }
  }

  /** Returns an operation that passes a waiting token from a job that is being removed to the next one, or drops it. */
  #release(held: TokenEntry, { id, record }: Found, nextId: string | undefined, added: NewJob | undefined): Operation {
    const layout = this.layout
    // The added job finds this token in place and creates none, but the check for an empty line would not see that job.
    const heirId = added !== undefined && groupOf(id) !== '' && groupOf(added.id) === groupOf(id) ? added.id : undefined
    const moves = wake(layout, held, priorityAfter(id, record, nextId ?? heirId ?? id), this.#wallMs())
    return heirId === undefined ? dropOr(layout, held, id, moves) : ifHeld(layout, held, moves)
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
    const revision = layout.pathOf(entry.key).startsWith('job/') ? entry.modRevision : 0
    if (record.once !== undefined) return { id, record, revision }
    // 0.4.0 did not record a job's `once` key. It was written in the same revision as the job.
    const { createRevision } = entry
    const [holders] = await this.#read({
      type: 'range',
      key: layout.under('once/'),
      minModRevision: createRevision,
      maxModRevision: createRevision,
    })
    const holder = entriesIn(holders).find((each) => each.text() === id)
    return { id, revision, record: { ...record, once: holder && layout.pathOf(holder.key).slice('once/'.length) } }
  }

  /** Returns operations that delete a job and free its de-duplication keys, except those at the paths `kept`. */
  protected removal({ id, record }: Found, kept: readonly string[]): Operation[] {
    const layout = this.layout
    const freed = holderPaths(record).flatMap((path) => (kept.includes(path) ? [] : [freeKey(layout, path, id)]))
    return [layout.delete(`job/${id}`), layout.delete(`dead/${id}`), ...unindexJob(layout, id, record), ...freed]
  }

  /**
   * Catches up with changes beside a removal: notifies a worker that has claimed the token since, drops the token of a line that is
   * empty now, and corrects its priority. Workers get by without it, so it never rejects. `record` is null if the job was gone before.
   */
  protected async tidy({ id, record }: { readonly id: string; readonly record: JobRecord | null }): Promise<void> {
    const layout = this.layout
    const tidy = async (held: TokenEntry): Promise<Operation> => {
      const { worker, job = id } = held.token
      if (worker !== undefined) return notify(layout, worker, id)
      const moves = job === id ? wake(layout, held, await this.#firstPriority(held, id, record), this.#wallMs()) : []
      return dropOr(layout, held, null, moves)
    }
    const { tokens } = await this.lineOf(id, record).catch(() => ({ tokens: [] }))
    const affected = record === null ? tokens.filter((held) => waitsFor(held, id) && held.path.startsWith('todo/at/')) : tokens
    await Promise.allSettled(affected.map(async (held) => this.transact({ success: [await tidy(held)] })))
  }

  /** Returns the priority with which a line waits after the removal of one of its jobs. */
  async #firstPriority(held: TokenEntry, id: string, record: JobRecord | null): Promise<number | undefined> {
    const { priority } = held.token
    const mayHaveBeenFirst = record === null || priority === record.priority
    return mayHaveBeenFirst ? priorityAfter(id, record ?? { addedMs: 0 }, (await this.firstJob(held)) ?? id) : priority
  }

  protected async lineOf(id: string, record: JobRecord | null): Promise<LineTokens> {
    const layout = this.layout
    const valid: Operation[] = groupOf(id) === '' ? [] : [{ type: 'range', key: layout.under(`line/${groupOf(id)}`), limit: 1 }]
    const pointers = (await this.#read(...valid, layout.read(`line/${id}`))).flatMap(entriesIn)
    const places = new Map(pointers.map((pointer) => [lastPart(layout.pathOf(pointer.key)), pointer.text()]))
    if (places.size === 0) places.set(id, firstPlaceOf(record ?? { addedMs: 0 }))
    const reads = [...places].flatMap(([name, place]) => [layout.read(`working/${name}`), layout.read(`todo/${place}/${name}`)])
    const tokens = (await this.#read(...reads)).flatMap(entriesIn).map((entry) => layout.tokenOf(entry))
    const [first] = groupOf(id) === '' ? [] : pointers
    return { tokens, pointer: first && { path: layout.pathOf(first.key), revision: first.modRevision } }
  }

  protected async firstJob({ name }: TokenEntry): Promise<string | null> {
    const layout = this.layout
    if (groupOf(name) === '') return name
    return firstIdIn(layout, (await this.#read(readFirst(layout, groupOf(name))))[0]) ?? null
  }

  async *#entries(prefix: string, keysOnly: boolean): AsyncGenerator<KeyValue> {
    const layout = this.layout
    for (let from = prefix; ;) {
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
  firstName: string | null = null,
): Promise<QueueSummary[]> {
  const keyOf = (path: string): BytesLike => namespace?.join(path) ?? path
  const summaries: QueueSummary[] = []
  const start = firstName === null ? JOBS_ROOT : `${JOBS_ROOT}${firstName}/`
  for (let from: string | null = start; from !== null && summaries.length < limit;) {
    const first: Operation = { type: 'range', key: { from: keyOf(from), to: keyOf(endOf(JOBS_ROOT)) }, limit: 1, keysOnly: true }
    const [entry] = entriesIn((await transact({ success: [first] })).results[0])
    const { name, next } = queueAt(entry && (namespace?.strip(entry.key) ?? entry.key))
    if (name !== null) summaries.push(await new QueueManager(transact, new Layout(name, namespace), wallMs).summary())
    from = next
  }
  return summaries
}

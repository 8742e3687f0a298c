import { hasCode } from '../../api/calls/budget.js'
import { invalid } from '../../api/calls/selection.js'
import type { Condition, KeyValue, OperationResult } from '../../api/store-types.js'
import {
  entriesIn,
  groupOf,
  guardPath,
  holderPath,
  holderPaths,
  indexPrefix,
  type KeyKind,
  type Layout,
  resultsIn,
  succeeded,
} from './layout.js'
import { type Found, QueueManager } from './manage.js'
import { addJob, freeKey, type NewJob, takeKeys } from './moves.js'
import type { JobInfo, JobKey } from './types.js'

interface Replaced extends Found {
  /** Holds until a worker claims the job for its retry. */
  readonly isWaiting?: Condition
}

/** How many jobs one transaction replaces. Only dead letters can exceed it, and they are removed afterwards. */
const MAX_REPLACED = 8

/** Returns the keys that have refused an `addJob`. */
export const holdersIn = (result: OperationResult | undefined): readonly KeyValue[] =>
  succeeded(result) ? [] : resultsIn(result).flatMap(entriesIn)

/** Whether only a guard has refused the job, which an earlier release may have left behind for a job in a line (see `withOnceGuard`). */
export const mayBeAbandoned = (layout: Layout, { once }: NewJob, [holder, ...others]: readonly KeyValue[]): boolean =>
  once !== undefined &&
  holder !== undefined &&
  others.length === 0 &&
  layout.pathOf(holder.key) === guardPath(once.key) &&
  groupOf(holder.text()) !== ''

/** Also adds, finds, cancels and replaces jobs by their `once` or `coalesce` key. */
export class KeyedManager extends QueueManager {
  override async get(selector: string | JobKey): Promise<JobInfo<unknown> | null> {
    for await (const id of this.#search(selector)) {
      const job = await super.get(id)
      if (job !== null) return job
    }
    return null
  }

  override async cancel(selector: string | JobKey): Promise<boolean> {
    let isCancelled = false
    for await (const id of this.#search(selector, () => isCancelled)) if (await super.cancel(id)) isCancelled = true
    return isCancelled
  }

  /**
   * Adds a job unless one of its keys is taken, and returns the id of the job that has that key. `refusedBy` holds the keys that have
   * refused an earlier try.
   */
  async add(job: NewJob, refusedBy?: readonly KeyValue[]): Promise<string | undefined> {
    const layout = this.layout
    for (let holders = refusedBy; ; holders = undefined) {
      holders ??= holdersIn((await this.transact({ success: [addJob(layout, job, true)] })).results[0])
      const [holder] = holders
      if (holder === undefined || !mayBeAbandoned(layout, job, holders)) return holder?.text()
      const id = holder.text()
      if ((await this.readOne({ type: 'range', key: layout.key(`job/${id}`), keysOnly: true })) !== undefined) return id
      await this.transact({ compare: [layout.unchanged(`job/${id}`, 0)], success: [freeKey(layout, layout.pathOf(holder.key), id)] })
    }
  }

  /** Adds a job with one de-duplication key, and in the same transaction cancels the jobs that it replaces. */
  async replace(job: NewJob, kind: KeyKind, key: string): Promise<void> {
    const layout = this.layout
    const paths = holderPaths(job.record)
    for (let tries = 0; ; tries++) {
      const holders = await Promise.all(paths.map((path) => this.readOne(layout.read(path))))
      const holderIds = [...new Set(holders.flatMap((holder) => holder?.text() ?? []))]
      const earlier = kind === 'once' ? await this.#withOnceKey(key, holderIds) : await this.#withCoalesceKey(key, holderIds)
      const later = earlier.splice(MAX_REPLACED)
      const compare = [
        ...paths.map((path, at) => layout.unchanged(path, holders[at]?.modRevision ?? 0)),
        ...earlier.flatMap(({ isWaiting }) => isWaiting ?? []),
      ]
      const success = [...takeKeys(layout, job), ...earlier.flatMap((found) => this.removal(found, paths))]
      const isReplaced = await this.remove({ removed: earlier, added: job, compare, success }, tries).catch(async (error: unknown) => {
        if (!hasCode(error, 'TOO_MANY_OPERATIONS')) throw error
        return (await this.transact({ compare, success })).succeeded
      })
      if (!isReplaced) continue
      for (const found of earlier) await this.tidy(found)
      for (const { id } of later) await super.cancel(id)
      return
    }
  }

  /** Finds the jobs that have the key, or else the newest one that had it. */
  async #withOnceKey(key: string, holderIds: readonly string[]): Promise<Replaced[]> {
    const ids = holderIds.length > 0 ? holderIds : (await this.idsUnder(indexPrefix('once', key))).slice(-1)
    return (await Promise.all(ids.map((id) => this.find(id)))).filter((found) => found !== null)
  }

  /** Finds the jobs with the key that are not running, newest first. */
  async #withCoalesceKey(key: string, holderIds: readonly string[]): Promise<Replaced[]> {
    const replaced: Replaced[] = []
    for (const id of new Set([...holderIds, ...(await this.idsUnder(indexPrefix('coalesce', key))).reverse()])) {
      const found = await this.find(id)
      if (found === null) continue
      // A job cannot start while it holds the key, even if a worker has claimed it.
      const [held] = holderIds.includes(id) ? [] : (await this.lineOf(id, found.record)).tokens
      if (held?.token.worker !== undefined && (await this.firstJob(held)) === id) continue
      replaced.push(held?.token.job === id ? { ...found, isWaiting: this.layout.unchanged(held.path, held.revision) } : found)
    }
    return replaced
  }

  /** Yields the ids that a selector may name. Until `isFound`, it looks for new ones, because a job may have been replaced meanwhile. */
  async *#search(selector: string | JobKey, isFound = (): boolean => false): AsyncGenerator<string, void, void> {
    if (typeof selector !== 'object' || selector === null) return yield selector
    for (let before = ''; !isFound();) {
      const ids = await this.#idsOf(selector)
      if (ids.join() === before) return
      before = ids.join()
      yield* ids
    }
  }

  /** Returns the ids that a selector may name, newest first. Some may belong to finished jobs. */
  async #idsOf(selector: JobKey): Promise<string[]> {
    const [[kind, key] = [], ...more] = Object.entries<unknown>(selector)
    if ((kind !== 'once' && kind !== 'coalesce') || typeof key !== 'string' || more.length > 0)
      throw invalid('select a job by its id, by { once: key } or by { coalesce: key }')
    const [holder, indexed] = await Promise.all([
      this.readOne(this.layout.read(holderPath(kind, key))),
      this.idsUnder(indexPrefix(kind, key)),
    ])
    return [...new Set([...(holder === undefined ? [] : [holder.text()]), ...indexed.reverse()])]
  }
}

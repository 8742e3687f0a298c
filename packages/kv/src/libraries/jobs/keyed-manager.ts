import { invalid } from '../../api/calls/selection.js'
import { groupOf, holderPath, indexPrefix, type KeyKind } from './layout.js'
import { QueueManager } from './manage.js'
import { addJob, ifHeld, type NewJob } from './moves.js'
import type { JobInfo, JobKey } from './types.js'

/** Also finds, cancels and replaces jobs by their `once` or `coalesce` key. */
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

  /** Adds a job with one de-duplication key, and in the same transaction cancels the job that has that key. */
  async replace(job: NewJob, kind: KeyKind, key: string): Promise<void> {
    const layout = this.layout
    const path = holderPath(kind, key)
    for (;;) {
      const holder = await this.readOne(layout.read(path))
      const id = holder?.text() ?? (kind === 'once' ? (await this.idsUnder(indexPrefix(kind, key))).at(-1) : undefined)
      const found = id === undefined ? null : await this.find(id)
      const revision = holder?.modRevision ?? 0
      const success = [addJob(layout, job, false, revision)]
      if (found !== null) {
        // The new job may inherit the line's token. Wake it now, so that it does not keep the old time if this process dies.
        const inherited = groupOf(job.id) !== '' && groupOf(job.id) === groupOf(found.id) ? await this.tokens(found.id, found.record) : []
        const wakes = inherited.map((held) => ifHeld(layout, held, this.wake(held, found.id, job.record.priority)))
        success.push(...this.removal(found, path), ...wakes)
      }
      if (!(await this.transact({ compare: [layout.unchanged(path, revision)], success })).succeeded) continue
      return found === null ? undefined : this.tidy(found)
    }
  }

  /** Yields the ids that a selector may name. Until `isFound`, it looks for new ones, because a job may have been replaced meanwhile. */
  async *#search(selector: string | JobKey, isFound = (): boolean => false): AsyncGenerator<string, void, void> {
    if (typeof selector !== 'object' || selector === null) return yield selector
    for (let before = ''; !isFound(); ) {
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

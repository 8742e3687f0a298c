/** Passes the token of a line from a job that has ended to the next one, with that job's priority. */
import type { Operation, OperationResult } from '../../api/store-types.js'
import type { JobEnvironment } from './environment.js'
import type { HeadJob, Heads } from './heads.js'
import { entriesIn, groupOf, type Layout, priorityAfter, resultsIn, type Token, type TokenEntry, when } from './layout.js'
import { dropIfEmpty, dropToken, firstIdIn, ifHeld, park, parked, readFirst } from './moves.js'

interface HandoverContext {
  readonly environment: JobEnvironment
  readonly layout: Layout
  readonly heads: Heads
}

/** `requeue` moves a line's token to the back of the queue. `close` does the same, but drops the token after the line's last job. */
type HandoverMode = 'requeue' | 'close'

/** Returns the token of a line whose first job has ended. `nextId` is the job that follows, if known. */
export const afterJob = ({ createRevision, id, record }: HeadJob, nextId?: string): Token => ({
  after: [createRevision, id],
  priority: priorityAfter(id, record, nextId ?? id),
})

/**
 * The token is requeued for the job that followed when the worker last read the line. If there was none, or it has been cancelled, the same
 * transaction reads the line's first job, and `correct` then gives the token that job's priority.
 */
export class Handover {
  /** They must be the last of their branch, after the job's deletion. */
  readonly operations: readonly Operation[]
  readonly #context: HandoverContext
  readonly #job: HeadJob
  readonly #dropsToken: boolean
  /** The requeued token, without its revision. Null unless the line has one. */
  readonly #requeued: TokenEntry | null = null

  constructor(context: HandoverContext, held: TokenEntry, job: HeadJob, mode: HandoverMode) {
    const { layout, environment, heads } = context
    const group = groupOf(job.id)
    this.#context = context
    this.#job = job
    this.#dropsToken = mode === 'close' && job.isLast
    if (group !== '' && job.isLast) heads.forget(group)
    if (group === '') {
      this.operations = dropToken(layout, held)
      return
    }
    const nextId = heads.second(job.id)?.position[1]
    const [token, nowMs] = [afterJob(job, nextId), environment.wallMs()]
    const requeue = park(layout, held, token, nowMs)
    this.#requeued = parked(held, token, nowMs)
    this.operations = [...(this.#dropsToken ? [dropIfEmpty(layout, held, job.id, requeue)] : requeue), readUnless(layout, group, nextId)]
  }

  /** Takes the results of the branch that ends with `operations`. Never rejects: without it, a job only waits with another priority. */
  async correct(results: readonly OperationResult[], revision: number): Promise<void> {
    const [read] = resultsIn(results.at(-1))
    if (this.#requeued === null || read === undefined || (this.#dropsToken && entriesIn(read).length === 0)) return
    const { layout, environment } = this.#context
    const held = { ...this.#requeued, revision }
    const send = async (operations: readonly Operation[]): Promise<readonly OperationResult[]> => {
      const item = { lane: layout.id, line: layout.lineOf(held.name), token: held.name, build: () => ifHeld(layout, held, operations) }
      return resultsIn((await environment.writes.send(item)).result)
    }
    try {
      const dropOrRead = dropIfEmpty(layout, held, null, [readFirst(layout, groupOf(held.name))])
      const firstId = firstIdIn(layout, read) ?? firstIdIn(layout, resultsIn((await send([dropOrRead]))[0])[0])
      const token = afterJob(this.#job, firstId)
      if (token.priority !== held.token.priority) await send(park(layout, held, token, environment.wallMs()))
    } catch {
      // The worker that claims the token reads the line anyway.
    }
  }
}

/** Returns an operation that reads the line's first job, unless the expected one is still there. */
function readUnless(layout: Layout, group: string, expectedId: string | undefined): Operation {
  return when(expectedId === undefined ? [] : [layout.unchanged(`job/${expectedId}`, 0)], [readFirst(layout, group)])
}

import { hasCode } from '../../api/calls/budget.js'
import type { KeyValue, Operation } from '../../api/store-types.js'
import type { JobEnvironment } from './environment.js'
import { endOf, entriesIn, groupOf, type JobRecord, lastPart, type Layout, resultsIn, type TokenEntry, when } from './layout.js'

/** The job that a claimed token lets the worker run: the first of its group, or a job without a group. */
export interface HeadJob {
  readonly id: string
  readonly createRevision: number
  readonly record: JobRecord
  readonly isLast: boolean
}

/** The result of looking up which job a claimed token lets the worker run. layout.ts explains tokens. */
export type Head =
  | { readonly type: 'job'; readonly entry: KeyValue; readonly isLast: boolean }
  | { readonly type: 'empty' }
  /** The claimed token is a duplicate. `valid` names the group's valid token. */
  | { readonly type: 'surplus'; readonly valid: string }

type Position = readonly [createRevision: number, id: string]

interface Order {
  /** The group's remaining jobs in reverse order, so that the next job can be popped. */
  readonly positions: Position[]
  /** Whether `positions` included every job of the group at the time of the scan. */
  readonly isWhole: boolean
  usedMs: number
}

const FIRST_PAGE = 100
/** How many jobs a worker keeps in its cached group orders (about 20 MB). Beyond that, it caches only MIN_KEPT jobs per further group. */
const MAX_KEPT = 200_000
const MIN_KEPT = 64
const MAX_UNUSED_MS = 60_000

const compare = (a: Position, b: Position): number => a[0] - b[0] || (a[1] < b[1] ? -1 : a[1] > b[1] ? 1 : 0)

/**
 * Finds the first job of a line (see layout.ts). A group's jobs are ordered by create revision, so finding the first takes a scan of its
 * keys. New jobs only join at the end, so the scanned order is cached and stays valid, and scanning costs one key read per job.
 */
export class Heads {
  readonly #environment: JobEnvironment
  readonly #layout: Layout
  readonly #orders = new Map<string, Order>()
  #kept = 0
  #sweptMs = 0

  constructor(environment: JobEnvironment, layout: Layout) {
    this.#environment = environment
    this.#layout = layout
  }

  async of({ name, token }: TokenEntry): Promise<Head> {
    const layout = this.#layout
    const group = groupOf(name)
    if (group === '') {
      const [entry] = entriesIn((await this.#read(layout.read(`job/${name}`))).result)
      return entry === undefined ? { type: 'empty' } : { type: 'job', entry, isLast: true }
    }
    const firstToken: Operation = { type: 'range', key: layout.under(`line/${group}`), limit: 1, keysOnly: true }
    const firstPage: Operation = { type: 'range', key: layout.under(`job/${group}`), limit: FIRST_PAGE, keysOnly: true }
    for (let after = token.after; ;) {
      const order = this.remaining(group, after)
      const next = order?.positions.at(-1)
      // A new token's line often holds only the job that created it, so read that job along with the first page.
      const reads = next !== undefined ? [layout.read(`job/${next[1]}`)] : [firstPage, ...(token.after ? [] : [layout.read(`job/${name}`)])]
      const { result, revision } = await this.#read(when([], [firstToken, ...reads]))
      const [tokens, jobs, creator] = resultsIn(result)
      const valid = entriesIn(tokens).map(({ key }) => lastPart(layout.pathOf(key)))[0] ?? name
      if (valid !== name) return { type: 'surplus', valid }
      const [only] = entriesIn(jobs).length === 1 ? entriesIn(creator) : []
      if (only !== undefined) return { type: 'job', entry: only, isLast: true }
      const [entry] = entriesIn(jobs)
      if (order !== null && next !== undefined) {
        if (entry?.createRevision === next[0]) return { type: 'job', entry, isLast: order.isWhole && order.positions.length === 1 }
        after = next
      } else if (entry === undefined) return { type: 'empty' }
      else {
        await this.#scan(group, entriesIn(jobs), jobs?.type === 'range' && jobs.more, revision)
        // Ignore `after`, the last finished job according to the token: a restore or migration may have changed the revisions since.
        after = undefined
      }
    }
  }

  /** Returns the job that follows the first of a line in its cached order, or null. It may have been cancelled since. */
  second(firstId: string): { readonly position: Position; readonly isLast: boolean } | null {
    const order = this.#orders.get(groupOf(firstId))
    const position = order?.positions.at(-1)?.[1] === firstId ? order.positions.at(-2) : undefined
    return order === undefined || position === undefined ? null : { position, isLast: order.isWhole && order.positions.length === 2 }
  }

  /** Returns the id of the group's first job at the time its token was claimed, or undefined if that can no longer be read. */
  async claimedFor({ name, revision }: TokenEntry): Promise<string | undefined> {
    const layout = this.#layout
    try {
      const first = { revision, sortBy: 'createRevision', limit: 1, keysOnly: true } as const
      const [entry] = (await this.#environment.store.range(layout.under(`job/${groupOf(name)}`), first)).entries
      return entry && lastPart(layout.pathOf(entry.key))
    } catch (error) {
      if (hasCode(error, 'COMPACTED', 'TOO_LARGE')) return undefined
      throw error
    }
  }

  /** Drops the cached order of a group. */
  forget(group: string): void {
    this.#kept -= this.#orders.get(group)?.positions.length ?? 0
    this.#orders.delete(group)
  }

  #read(operation: Operation): ReturnType<JobEnvironment['reads']['send']> {
    return this.#environment.reads.send({ lane: this.#layout.id, build: () => operation })
  }

  /** Removes the finished jobs up to `after` from a line's cached order, and returns the rest. */
  remaining(group: string, after: Position | undefined): Order | null {
    const order = this.#orders.get(group)
    if (order === undefined) return null
    order.usedMs = this.#environment.clock.now()
    const { positions } = order
    for (; after !== undefined && positions.length > 0 && compare(positions.at(-1) as Position, after) <= 0; this.#kept--) positions.pop()
    return order
  }

  async #scan(group: string, firstPage: readonly KeyValue[], more: boolean, revision: number): Promise<void> {
    const { store, clock } = this.#environment
    const layout = this.#layout
    const positionOf = (entry: KeyValue): Position => [entry.createRevision, lastPart(layout.pathOf(entry.key))]
    this.forget(group)
    this.#forgetUnused(clock.now())
    const limit = Math.max(MIN_KEPT, MAX_KEPT - this.#kept)
    const positions = firstPage.map(positionOf)
    let count = positions.length
    const trim = (): void => void positions.sort(compare).splice(limit)
    if (more) {
      const rest = layout.between(`job/${positions.at(-1)?.[1]}\0`, endOf(`job/${group}`))
      for await (const entry of store.entries(rest, { revision, keysOnly: true })) {
        count += 1
        if (positions.push(positionOf(entry)) >= 2 * limit) trim()
      }
    }
    trim()
    this.forget(group)
    this.#orders.set(group, { positions: positions.reverse(), isWhole: count <= limit, usedMs: clock.now() })
    this.#kept += positions.length
  }

  /** Evicts the cached orders that have not been used for a while, because other workers may have finished those groups. */
  #forgetUnused(nowMs: number): void {
    if (nowMs - this.#sweptMs < MAX_UNUSED_MS) return
    this.#sweptMs = nowMs
    for (const [group, { usedMs }] of this.#orders) if (nowMs - usedMs > MAX_UNUSED_MS) this.forget(group)
  }
}

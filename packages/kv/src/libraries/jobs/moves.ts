/** The operations that add jobs and move tokens. See layout.ts for the keys. */
import { MAX_LEASE_TTL_MS } from '@balsa/machine/internal'
import { isSingle, toBytes } from '../../api/calls/selection.js'
import type { BytesLike, Condition, Operation, OperationResult } from '../../api/store-types.js'
import {
  coalesceOf,
  endOf,
  entriesIn,
  firstPlaceOf,
  groupOf,
  guardPath,
  holderPath,
  holderPaths,
  indexPaths,
  type JobRecord,
  lastPart,
  type Layout,
  placeOf,
  type Token,
  type TokenEntry,
  when,
} from './layout.js'

export interface NewJob {
  readonly id: string
  /** The job's record without its `data` payload. */
  readonly record: JobRecord
  /** The record with its data, as JSON. */
  readonly value: string
  readonly once?: { readonly key: string; readonly ttlMs: number } | undefined
}

export const storeJob = (layout: Layout, { id, value }: NewJob): Operation => layout.put(`job/${id}`, value)

export const isIdle = (layout: Layout, group: string): Condition => ({ key: layout.under(`line/${group}`), createRevision: 0 })

/** Returns operations that store the job and create a token unless its group has one. They need no prior read. */
export function enqueue(layout: Layout, job: NewJob): Operation[] {
  const { id } = job
  const place = firstPlaceOf(job.record)
  const { priority } = job.record
  const token = layout.put(`todo/${place}/${id}`, priority === undefined ? '{}' : JSON.stringify({ priority } satisfies Token))
  const group = groupOf(id)
  if (group === '') return [storeJob(layout, job), token]
  return [storeJob(layout, job), when([isIdle(layout, group)], [token, layout.put(`line/${id}`, place)])]
}

export const indexJob = (layout: Layout, { id, record }: NewJob): Operation[] => indexPaths(id, record).map((path) => layout.put(path, ''))

export const unindexJob = (layout: Layout, id: string, record: JobRecord): Operation[] =>
  indexPaths(id, record).map((path) => layout.delete(path))

/** How long a job with both kinds of key may stay unfinished after it is due, and still hold its `once` key. */
const OVERDUE_GUARD_MS = 30 * 86_400_000

/** Earlier releases leave the guard of a job with a `coalesce` key behind (see `withOnceGuard`), so that one expires in the end. */
function putGuard(layout: Layout, path: string, id: string, record: JobRecord, onceMs = 0): Operation {
  if (coalesceOf(record) === undefined) return layout.put(path, id)
  const ttlMs = Math.min(MAX_LEASE_TTL_MS, (record.dueMs ?? record.addedMs) - record.addedMs + onceMs + OVERDUE_GUARD_MS)
  return { type: 'put', key: layout.key(path), value: id, ttlMs }
}

/** Returns operations that enqueue the job and take its keys, even if another job has them. */
export function takeKeys(layout: Layout, job: NewJob): Operation[] {
  const { id, once, record } = job
  const take = (path: string): Operation => {
    if (once !== undefined && path === guardPath(once.key)) return putGuard(layout, path, id, record, once.ttlMs)
    if (once === undefined || path !== holderPath('once', once.key)) return layout.put(path, id)
    return once.ttlMs === 0 ? layout.delete(path) : { type: 'put', key: layout.key(path), value: id, ttlMs: once.ttlMs }
  }
  return [...enqueue(layout, job), ...holderPaths(record).map(take), ...indexJob(layout, job)]
}

/** Enqueues the job unless its `once` or `coalesce` key is taken. With `readsEarlier`, the failure branch reads those keys. */
export function addJob(layout: Layout, job: NewJob, readsEarlier: boolean): Operation {
  const paths = holderPaths(job.record)
  const areFree = paths.map((path) => layout.unchanged(path, 0))
  return when(areFree, takeKeys(layout, job), readsEarlier ? paths.map((path) => layout.read(path)) : [])
}

/** Frees a de-duplication key of the job, unless a later job has taken that key. */
export const freeKey = (layout: Layout, path: string, id: string): Operation =>
  when([{ key: layout.key(path), value: id }], [layout.delete(path)])

export function stopCoalescing(layout: Layout, id: string, record: JobRecord): Operation[] {
  const coalesce = coalesceOf(record)
  return coalesce === undefined ? [] : [freeKey(layout, holderPath('coalesce', coalesce), id)]
}

export const dropGuard = (layout: Layout, id: string, { once }: JobRecord): Operation[] =>
  typeof once === 'string' ? [freeKey(layout, guardPath(once), id)] : []

/** Guards the `once` key of a job that has had it before, unless a later job has taken that key. */
export function restoreGuard(layout: Layout, id: string, record: JobRecord): Operation[] {
  if (typeof record.once !== 'string') return []
  const path = guardPath(record.once)
  return [when([layout.unchanged(path, 0)], [putGuard(layout, path, id, record)])]
}

/** Whether any branch of the operations puts the key. */
export function putsKey(operations: readonly Operation[], key: BytesLike): boolean {
  const bytes = toBytes(key, 'key').join()
  const puts = (operation: Operation): boolean =>
    operation.type === 'transaction'
      ? [...(operation.success ?? []), ...(operation.failure ?? [])].some(puts)
      : operation.type === 'put' && toBytes(operation.key, 'key').join() === bytes
  return operations.some(puts)
}

/** Drops the conditions that `key` is free from the additions among the operations. */
export function ignoringHolder(operations: readonly Operation[], key: BytesLike): Operation[] {
  const bytes = toBytes(key, 'key').join()
  const isKept = (condition: Condition): boolean => !isSingle(condition.key) || toBytes(condition.key, 'key').join() !== bytes
  const rewrite = (operation: Operation): Operation => {
    if (operation.type !== 'transaction') return operation
    const { compare = [], success = [], failure = [] } = operation
    return when(compare.filter(isKept), success.map(rewrite), failure.map(rewrite))
  }
  return operations.map(rewrite)
}

export const ifHeld = (layout: Layout, held: TokenEntry, operations: readonly Operation[]): Operation =>
  when([layout.unchanged(held.path, held.revision)], operations)

function move(layout: Layout, held: TokenEntry, path: string, token: Token): Operation[] {
  const put = layout.workerPut(path, JSON.stringify(token))
  return path === held.path ? [put] : [layout.delete(held.path), put]
}

export const claim = (layout: Layout, waiting: TokenEntry, token: Token): Operation[] =>
  move(layout, waiting, `working/${waiting.name}`, token)

/** Returns the token as `park` stores it, with its former revision. */
export const parked = (held: TokenEntry, token: Token, nowMs: number, dueMs?: number): TokenEntry => ({
  ...held,
  path: `todo/${placeOf(nowMs, dueMs, token.priority)}/${held.name}`,
  token: { ...token, moved: true, worker: undefined, startedMs: undefined },
})

/** Returns operations that move the token back to the waiting list. It is due at `dueMs`, or else at once. */
export function park(layout: Layout, held: TokenEntry, token: Token, nowMs: number, dueMs?: number): Operation[] {
  const next = parked(held, token, nowMs, dueMs)
  return [...move(layout, held, next.path, next.token), layout.workerPut(`line/${held.name}`, placeOf(nowMs, dueMs, token.priority))]
}

/** Returns an operation that finds the first jobs of a line. The store scans the line's keys for it. */
export const readFirst = (layout: Layout, group: string, limit = 1): Operation => ({
  type: 'range',
  key: layout.under(`job/${group}`),
  sortBy: 'createRevision',
  limit,
  keysOnly: true,
})

export const firstIdIn = (layout: Layout, result: OperationResult | undefined): string | undefined =>
  entriesIn(result).map(({ key }) => lastPart(layout.pathOf(key)))[0]

export function dropToken(layout: Layout, { path, name, token }: TokenEntry): Operation[] {
  const hasLine = token.moved === true || groupOf(name) !== ''
  return hasLine ? [layout.delete(path), layout.delete(`line/${name}`)] : [layout.delete(path)]
}

/** Drops a group's token if the group has no job other than `except`, and otherwise runs `failure`. */
export function dropIfEmpty(layout: Layout, held: TokenEntry, except: string | null, failure: readonly Operation[]): Operation {
  const jobs = `job/${groupOf(held.name)}`
  const others =
    except === null ? [layout.under(jobs)] : [layout.between(jobs, `job/${except}`), layout.between(`job/${except}\0`, endOf(jobs))]
  const areAbsent = others.map((key) => ({ key, createRevision: 0 }))
  return when(areAbsent, dropToken(layout, held), failure)
}

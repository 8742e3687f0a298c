/** The operations that add jobs and move tokens. See layout.ts for the keys. */
import type { Condition, Operation } from '../../api/store-types.js'
import {
  endOf,
  firstPlaceOf,
  groupOf,
  indexPaths,
  type JobRecord,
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

/**
 * Enqueues the job unless its `once` or `coalesce` key is taken. With `readsEarlier`, the failure branch reads those keys. With
 * `holderRevision`, the job takes over the key that was written at that revision.
 */
export function addJob(layout: Layout, job: NewJob, readsEarlier: boolean, holderRevision = 0): Operation {
  const { id, once, record } = job
  const paths: string[] = []
  const writes = enqueue(layout, job)
  if (once !== undefined) {
    paths.push(`once/${once.key}`)
    writes.push({ type: 'put', key: layout.key(`once/${once.key}`), value: id, ttlMs: once.ttlMs })
  }
  if (record.coalesce !== undefined) {
    paths.push(`pending/${record.coalesce}`)
    writes.push(layout.put(`pending/${record.coalesce}`, id))
  }
  if (paths.length > 0) writes.push(...indexJob(layout, job))
  const areFree = paths.map((path) => layout.unchanged(path, holderRevision))
  return when(areFree, writes, readsEarlier ? paths.map((path) => layout.read(path)) : [])
}

/** Frees a de-duplication key of the job, unless a later job has taken that key. */
export const freeKey = (layout: Layout, path: string, id: string): Operation =>
  when([{ key: layout.key(path), value: id }], [layout.delete(path)])

export const stopCoalescing = (layout: Layout, id: string, { coalesce }: JobRecord): Operation[] =>
  coalesce === undefined ? [] : [freeKey(layout, `pending/${coalesce}`, id)]

export const ifHeld = (layout: Layout, held: TokenEntry, operations: readonly Operation[]): Operation =>
  when([layout.unchanged(held.path, held.revision)], operations)

function move(layout: Layout, held: TokenEntry, path: string, token: Token): Operation[] {
  const put = layout.put(path, JSON.stringify(token))
  return path === held.path ? [put] : [layout.delete(held.path), put]
}

export const claim = (layout: Layout, waiting: TokenEntry, token: Token): Operation[] =>
  move(layout, waiting, `working/${waiting.name}`, token)

/** Returns operations that move the token back to the waiting list. It is due at `dueMs`, or else at once. */
export function park(layout: Layout, held: TokenEntry, token: Token, nowMs: number, dueMs?: number): Operation[] {
  const place = placeOf(nowMs, dueMs, token.priority)
  return [
    ...move(layout, held, `todo/${place}/${held.name}`, { ...token, moved: true, worker: undefined, startedMs: undefined }),
    layout.put(`line/${held.name}`, place),
  ]
}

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

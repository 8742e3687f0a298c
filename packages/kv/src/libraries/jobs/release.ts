/**
 * What the removal of a job does to its tokens. The removing transaction wakes a token that waits for the job, and notifies the worker that
 * has claimed one, so the caller may die at any moment.
 *
 * The tokens are read first, and those of a busy line move faster than that. The removal therefore does not require them to be unchanged.
 * A token that has become due or claimed needs no help, because its worker finds that the job is gone (see job-check.ts). Only a token that
 * has been postponed would hold back its line, so only that makes the removal start again.
 */
import type { Condition, Operation, OperationResult } from '../../api/store-types.js'
import { endOf, groupOf, type Layout, placeOf, resultsIn, succeeded, type TokenEntry, when } from './layout.js'
import { dropIfEmpty, dropToken, ifHeld, park } from './moves.js'

/** The tokens of a job's line, as they were read. */
export interface LineTokens {
  /** The valid token, and then a surplus one that the job has created. A token that moved during the reads is left out. */
  readonly tokens: readonly TokenEntry[]
  /** The `line/` key of the valid token. Undefined for a job that is alone. */
  readonly pointer: Pointer | undefined
}

export interface Pointer {
  readonly path: string
  readonly revision: number
}

/** Whether the token's time or priority may be that of the job. A token that has never moved belongs to the job that created it. */
export function waitsFor({ path, name, token }: TokenEntry, id: string): boolean {
  if (token.worker !== undefined) return false
  if (token.job !== undefined) return token.job === id
  return name === id || (token.moved === true && path.startsWith('todo/at/'))
}

/** Returns an operation that tells a worker of a cancelled job, unless that worker is gone. */
export function notify(layout: Layout, worker: string, id: string): Operation {
  const path = `worker/${worker}`
  return when([layout.unchanged(path, 0)], [], [layout.workerPut(path, id, 'keep')])
}

/** Returns operations that make a line's waiting token due at once with `priority`, unless it is already. */
export function wake(layout: Layout, held: TokenEntry, priority: number | undefined, nowMs: number): Operation[] {
  const isOutdated = held.path.startsWith('todo/at/') || priority !== held.token.priority
  return isOutdated ? park(layout, held, { after: held.token.after, priority }, nowMs) : []
}

/** Returns an operation that drops a waiting token if its line has no job other than `except`, and otherwise runs `moves`. */
export const dropOr = (layout: Layout, held: TokenEntry, except: string | null, moves: readonly Operation[]): Operation =>
  ifHeld(layout, held, groupOf(held.name) === '' ? dropToken(layout, held) : [dropIfEmpty(layout, held, except, moves)])

/** Wraps operations so that they do not run if one of the tokens has moved to a time after `horizonMs`. */
export function unlessPostponed(
  layout: Layout,
  pointers: readonly Pointer[],
  horizonMs: number,
  operations: readonly Operation[],
): readonly Operation[] {
  const isPostponed = ({ path, revision }: Pointer): Condition[] => [
    { key: layout.key(path), is: '>', modRevision: revision },
    { key: layout.key(path), is: '>', value: placeOf(0, horizonMs) },
    { key: layout.key(path), is: '<', value: endOf('at/') },
  ]
  return pointers.reduce<readonly Operation[]>((inner, pointer) => [when(isPostponed(pointer), [], inner)], operations)
}

/** Takes the results of `unlessPostponed` for `count` pointers. */
export const wasPostponed = ([result]: readonly OperationResult[], count: number): boolean =>
  count > 0 && (succeeded(result) || wasPostponed(resultsIn(result), count - 1))

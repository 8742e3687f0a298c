/**
 * The format of one command's changes. `paths` and `operations` are flat arrays in the format of values.ts.
 *
 *   paths       (parent, key)*. Each pair locates an object in the state before the command, and gives it the next number. The root is 0.
 *   operations  (code, object, a, b)*. Existing objects of the state appear as `shared` values with their number; all others are new.
 *
 * Objects therefore need no IDs, and a reference to an existing object stays a reference.
 */
import { decodeValue, encodeValue, encodeWith, isObject, requireStorable } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import type { TimerChange } from '../timers/timer-table.js'
import type { Editor } from './editor.js'

/** Stored operation codes. Their arguments (a, b) are, in order: (key, value), (key), (start, [count, items]), (time), (offset, bytes). */
export const OPERATION = { set: 0, delete: 1, splice: 2, setTime: 3, write: 4 } as const

export interface Changes {
  readonly paths: Uint8Array
  readonly operations: Uint8Array
  /** Present if the command has set or cancelled timers. */
  readonly timers?: readonly TimerChange[]
}

export const NO_CHANGES: Changes = { paths: new Uint8Array(0), operations: new Uint8Array(0) }

/** An object of the state, with the parent and key through which a command first accessed it. */
export interface Reached {
  readonly target: object
  readonly parent: Reached | null
  readonly key: unknown
}

/** The most linear array searches per command. Further searches use a Map from element to position, built once per array. */
const MAX_SEARCHES = 64

/** Encodes a command's operations after their rollback. `reachedBy` returns how a state object, or its view, was first accessed. */
export function encodeChanges(operations: readonly unknown[], reachedBy: (object: object) => Reached | undefined): Changes {
  if (operations.length === 0) return NO_CHANGES
  const paths = new Paths()
  const hooks = {
    check: requireStorable,
    unwrap: (view: object) => reachedBy(view)?.target,
    share: (target: object) => paths.numberOf(reachedBy(target) as Reached),
  }
  return { operations: encodeWith(operations, hooks), paths: encodeValue(paths.pairs) }
}

class Paths {
  readonly pairs: unknown[] = []
  readonly #numbers = new Map<Reached, number>()
  #indexes: Map<object, Map<unknown, number>> | undefined
  #searches = 0

  numberOf(object: Reached): number {
    const missing: Reached[] = []
    let known = object
    for (; known.parent !== null && !this.#numbers.has(known); known = known.parent) missing.push(known)
    let number = this.#numbers.get(known) ?? 0
    for (const step of missing.reverse()) {
      number = this.pairs.push(number, this.#originalKey(step)) / 2
      this.#numbers.set(step, number)
    }
    return number
  }

  /** Returns the object's key as it was before the command. It differs from `key` only if a splice moved the object before any access. */
  #originalKey({ target, parent, key }: Reached): unknown {
    const array = parent?.target
    if (!Array.isArray(array) || array[key as number] === target) return key
    if (++this.#searches <= MAX_SEARCHES) return array.indexOf(target)
    this.#indexes ??= new Map()
    const index = this.#indexes.get(array) ?? new Map<unknown, number>()
    if (index.size === 0) array.forEach((item, at) => index.set(item, at))
    this.#indexes.set(array, index)
    return index.get(target)
  }
}

/** Applies encoded changes to `state`. Throws CORRUPT, before changing anything, if they refer to an object that `state` lacks. */
export function applyChanges(state: object, changes: Changes, editor: Editor, beforeChange?: (object: object) => void): void {
  if (changes.operations.length === 0) return
  const objects = [state]
  const paths = decodeValue(changes.paths) as unknown[]
  for (let at = 0; at < paths.length; at += 2) {
    const object = editor.get(objects[paths[at] as number] as object, paths[at + 1])
    if (!isObject(object)) throw new BalsaError('CORRUPT', "a change refers to an object that this member's state does not have")
    objects.push(object)
  }
  const operations = decodeValue(changes.operations, objects) as unknown[]
  for (let at = 0; at < operations.length; at += 4) {
    const object = operations[at + 1] as object
    beforeChange?.(object)
    applyOperation(editor, operations[at], object, operations[at + 2], operations[at + 3])
  }
}

/** Stands for an existing object of the state in the result of `operationsOf`. The root is null. */
type Link = { readonly parent: Link; readonly key: unknown } | null

function isAt(link: Link, path: readonly string[]): boolean {
  let at = link
  for (const key of path.toReversed()) {
    if (at?.key !== key) return false
    at = at.parent
  }
  return at === null
}

/** Lists the operations with their arguments, for inspection, except those that change the `ignored` properties or their contents. */
export function operationsOf(
  changes: Changes,
  ignored: readonly { readonly parent: readonly string[]; readonly key: string }[] = [],
): unknown[][] {
  if (changes.operations.length === 0) return []
  const links: Link[] = [null]
  const inside = new Set<Link>()
  const isIgnored = (link: Link, key: unknown): boolean =>
    inside.has(link) || ignored.some((property) => property.key === key && isAt(link, property.parent))
  const paths = decodeValue(changes.paths) as unknown[]
  for (let at = 0; at < paths.length; at += 2) {
    const link = { parent: links[paths[at] as number] ?? null, key: paths[at + 1] }
    if (isIgnored(link.parent, link.key)) inside.add(link)
    links.push(link)
  }
  const root = {}
  const flat = decodeValue(
    changes.operations,
    links.map((link) => link ?? root),
  ) as unknown[]
  const operations: unknown[][] = []
  for (let at = 0; at < flat.length; at += 4) {
    const [code, object, key] = flat.slice(at, at + 3)
    const length = code === OPERATION.delete || code === OPERATION.setTime ? 3 : 4
    if (!isIgnored(object === root ? null : (object as Link), key)) operations.push(flat.slice(at, at + length))
  }
  return operations
}

function applyOperation(editor: Editor, code: unknown, object: object, a: unknown, b: unknown): void {
  if (code === OPERATION.set) editor.set(object, a, b)
  else if (code === OPERATION.delete) editor.delete(object, a)
  else if (code === OPERATION.splice) editor.splice(object as unknown[], a as number, ...(b as [number, unknown[]]))
  else if (code === OPERATION.setTime) editor.setTime(object as Date, a as number)
  else if (code === OPERATION.write) editor.write(object as Uint8Array, a as number, b as Uint8Array)
  else throw new BalsaError('NEWER_VERSION', `a change was written by a newer version (operation ${String(code)})`)
}

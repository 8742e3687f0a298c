/** Checks on what a migration returns and stores. */
import { isDeepStrictEqual } from 'node:util'
import { nameOf, typeOf } from './fields.js'
import { isCollection } from './state/editor.js'
import { isObject, isRecord } from './values.js'

/** Whether an object that a migration returned was meant to replace `state`. Reports such as `{ changed: 3 }` are not. */
export function isNewState(returned: object, state: object, initial: object, hasChanged: boolean): boolean {
  if (typeOf(returned) !== typeOf(initial)) return false
  if (!isRecord(returned) || !isRecord(initial)) return !hasChanged && !isDeepStrictEqual(returned, state)
  const fits = (key: string): boolean =>
    Object.hasOwn(returned, key) && [initial[key], Reflect.get(state, key)].map(typeOf).includes(typeOf(returned[key]))
  const keys = Object.keys(initial)
  const suppliesField = keys.some((key) => fits(key) && !Object.hasOwn(state, key))
  const stored = keys.filter((key) => Object.hasOwn(state, key) && initial[key] !== null)
  if (!stored.every(fits) || isDeepStrictEqual(returned, state)) return false
  // With a single field, a report can have the state's shape. It is one if the migration worked in place.
  return suppliesField || stored.length > (hasChanged ? 1 : 0)
}

/** Describes a value that computing with `undefined` produces. */
function flawOf(value: unknown): string | undefined {
  if (typeof value === 'string') return /undefined|NaN/.test(value) ? TEXT_FLAW : undefined
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? 'an invalid Date' : undefined
  return Number.isNaN(value) ? 'NaN' : undefined
}

export const TEXT_FLAW = 'text made from a missing value'
export const SOUND = 'sound'
const SOUND_TYPES = new Set(['String', 'Number', 'Date'])

interface Place {
  readonly parent: Place | null
  readonly key: unknown
}

function nameOfPlace(place: Place): string {
  const keys = []
  for (let at: Place | null = place; at !== null; at = at.parent) keys.push(String(at.key))
  return nameOf(keys.reverse())
}

/** Lists the places of flawed values, by flaw. With `listsAll`, it lists sound text, numbers and dates as SOUND. */
export function findFlaws(root: object, contentsOf = (object: object): object => object, listsAll = false): Map<string, Set<string>> {
  const flaws = new Map<string, Set<string>>()
  // A work queue: the loop also visits entries that it adds, and each object only once.
  const pending = new Map<object, Place | null>([[root, null]])
  for (const [object, parent] of pending) {
    const contents = contentsOf(object)
    for (const [key, value] of isCollection(contents) ? contents.entries() : Object.entries(contents)) {
      const flaw = flawOf(value) ?? (listsAll && SOUND_TYPES.has(typeOf(value)) ? SOUND : undefined)
      if (flaw !== undefined) flaws.set(flaw, (flaws.get(flaw) ?? new Set<string>()).add(nameOfPlace({ parent, key })))
      if (isObject(value) && !ArrayBuffer.isView(value) && !pending.has(value)) pending.set(value, { parent, key })
    }
  }
  return flaws
}

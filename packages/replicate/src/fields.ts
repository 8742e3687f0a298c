/** A field of `initial`: a property that is reachable through plain objects only. Entries of arrays, Maps and Sets are not fields. */
import { isObject, isRecord } from '@balsa/node/internal'
import { DIRECT, type Editor } from './state/editor.js'

export interface Field {
  /** The field's path as JSON. It is stored in `Schema`, so its format must not change. */
  readonly id: string
  readonly parent: readonly string[]
  readonly key: string
  readonly value: unknown
}

type Fields = Record<string, unknown>

export const idOf = (path: readonly string[]): string => JSON.stringify(path)
export const pathOf = (id: string): string[] => JSON.parse(id) as string[]
export const nameOf = (path: readonly string[]): string => ['state', ...path].join('.')
export const nameOfField = ({ parent, key }: Field): string => nameOf([...parent, key])

/** Returns a name such as `Number`, `Object` or `Map`. It is stored in `Schema`. */
export const typeOf = (value: unknown): string => Object.prototype.toString.call(value).slice('[object '.length, -1)

/** Lists the fields of `initial`, each before the fields nested in it. */
export function fieldsOf(initial: object): Field[] {
  const fields: Field[] = []
  // A work queue: the loop also visits entries that it adds, and each object only once.
  const pending = new Map<unknown, readonly string[]>([[initial, []]])
  for (const [object, parent] of pending) {
    for (const [key, value] of isRecord(object) ? Object.entries(object) : []) {
      const path = [...parent, key]
      if (value !== undefined) fields.push({ id: idOf(path), parent, key, value })
      if (isRecord(value) && !pending.has(value)) pending.set(value, path)
    }
  }
  return fields
}

export function objectAt(root: unknown, path: readonly string[], editor: Editor = DIRECT): Fields | null {
  let value = root
  for (const key of path) value = isRecord(value) ? editor.get(value, key) : null
  return isRecord(value) ? value : null
}

/** Returns the value of the field with this ID, or null if the state lacks it. */
export function findField(state: object, id: string, editor: Editor): { readonly value: unknown } | null {
  const parent = pathOf(id)
  const key = parent.pop()
  if (key === undefined) return { value: state }
  const object = objectAt(state, parent, editor)
  return object !== null && editor.has(object, key) ? { value: editor.get(object, key) } : null
}

/** Returns the object in `state` to add the field to. Returns null if the field is already there, or a command removed that object. */
export function objectLacking({ parent, key }: Field, state: unknown, editor: Editor = DIRECT): Fields | null {
  const object = objectAt(state, parent, editor)
  return object === null || editor.has(object, key) ? null : object
}

/** Returns the dotted names of the fields that `addFields` would add. */
export const missingFields = (fields: readonly Field[], state: unknown): string[] =>
  fields.filter((field) => objectLacking(field, state) !== null).map(nameOfField)

export function addFields(fields: readonly Field[], state: object): void {
  for (const field of fields) {
    const object = objectLacking(field, state)
    if (object !== null) object[field.key] = field.value
  }
}

/**
 * Turns Uint8Arrays in `state` back into Buffers wherever `initial` has a Buffer. A new cluster starts below cluster version 4, so it first
 * stores each Buffer as a Uint8Array.
 */
export function restoreBuffers(initial: object, state: object): void {
  // A work queue: the loop also visits entries that it adds, and each object only once.
  const pending = new Map<object, object>([[initial, state]])
  const restored = new Map<object, Buffer>()
  for (const [expected, stored] of pending) {
    if (expected instanceof Map !== stored instanceof Map) continue
    for (const [key, value] of expected instanceof Map ? expected : Object.entries(expected)) {
      const actual = isObject(value) ? DIRECT.get(stored, key) : null
      if (!isObject(value) || !isObject(actual) || stored instanceof Set) continue
      if (!ArrayBuffer.isView(value)) pending.set(value, pending.get(value) ?? actual)
      if (!Buffer.isBuffer(value) || !ArrayBuffer.isView(actual) || Buffer.isBuffer(actual)) continue
      restored.set(actual, restored.get(actual) ?? Buffer.from(actual as Uint8Array))
      DIRECT.set(stored, key, restored.get(actual))
    }
  }
}

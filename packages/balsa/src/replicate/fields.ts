/** A field of `initial`: a property that is reachable through plain objects only. Entries of arrays, Maps and Sets are not fields. */
import { DIRECT } from './state/editor.js'
import { isObject, isRecord } from './values.js'

export interface Field {
  /** The field's path as JSON. It is stored in `Schema`, so its format must not change. */
  readonly id: string
  readonly parent: readonly string[]
  readonly key: string
}

type Fields = Record<string, unknown>

/** Matches keys that look like a UUID, hash or timestamp. They differ on each startup, so they are not treated as fields. */
const GENERATED_KEY = /^(?:[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|[\da-f]{16,}|\d{10,})$/i

/** Lists the fields of `initial`, each before the fields nested in it. */
export function fieldsOf(initial: object): Field[] {
  const fields: Field[] = []
  // A work queue: the loop also visits entries that it adds, and each object only once.
  const pending = new Map<unknown, readonly string[]>([[initial, []]])
  for (const [object, parent] of pending) {
    for (const [key, value] of isRecord(object) ? Object.entries(object) : []) {
      if (GENERATED_KEY.test(key)) continue
      const path = [...parent, key]
      if (value !== undefined) fields.push({ id: JSON.stringify(path), parent, key })
      if (isRecord(value) && !pending.has(value)) pending.set(value, path)
    }
  }
  return fields
}

function objectAt(root: unknown, path: readonly string[]): Fields | null {
  let value = root
  for (const key of path) value = isRecord(value) && Object.hasOwn(value, key) ? value[key] : null
  return isRecord(value) ? value : null
}

/** Returns the object in `state` to add the field to. Returns null if the field is already there, or a command removed that object. */
function objectLacking({ parent, key }: Field, state: unknown): Fields | null {
  const object = objectAt(state, parent)
  return object === null || Object.hasOwn(object, key) ? null : object
}

/** Returns the dotted names of the fields that `addFields` would add. */
export const missingFields = (fields: readonly Field[], state: unknown): string[] =>
  fields.filter((field) => objectLacking(field, state) !== null).map(({ parent, key }) => ['state', ...parent, key].join('.'))

export function addFields(fields: readonly Field[], initial: unknown, state: object): void {
  for (const field of fields) {
    const object = objectLacking(field, state)
    if (object !== null) object[field.key] = objectAt(initial, field.parent)?.[field.key]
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

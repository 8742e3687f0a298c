/** The fields of `initial`: the properties that can be reached through plain objects alone. Entries of arrays and collections are data. */
import { DIRECT } from './state/editor.js'
import { isObject, isRecord } from './values.js'

export interface Field {
  /** The path as JSON. Part of the format of `Schema`. */
  readonly id: string
  readonly parent: readonly string[]
  readonly key: string
}

type Fields = Record<string, unknown>

/** A UUID, a hash or a timestamp. Such a key differs at each start, so it is data. */
const GENERATED_KEY = /^(?:[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|[\da-f]{16,}|\d{10,})$/i

/** Lists the fields, each before those nested in it. */
export function fieldsOf(initial: object): Field[] {
  const fields: Field[] = []
  // The map grows during the loop, and holds each object once.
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

/** The object that lacks the field. Null also if a command has deleted or replaced that object. */
function objectLacking({ parent, key }: Field, state: unknown): Fields | null {
  const object = objectAt(state, parent)
  return object === null || Object.hasOwn(object, key) ? null : object
}

/** The names of those fields that `addFields` would add. */
export const missingFields = (fields: readonly Field[], state: unknown): string[] =>
  fields.filter((field) => objectLacking(field, state) !== null).map(({ parent, key }) => ['state', ...parent, key].join('.'))

export function addFields(fields: readonly Field[], initial: unknown, state: object): void {
  for (const field of fields) {
    const object = objectLacking(field, state)
    if (object !== null) object[field.key] = objectAt(initial, field.parent)?.[field.key]
  }
}

/** A new cluster starts from `initial` below version 4, where a Buffer becomes a Uint8Array. This turns those back. */
export function restoreBuffers(initial: object, state: object): void {
  // The map grows during the loop, and holds each object once.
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

/**
 * Carries binary data through JSON. Bytes become a string of BINARY and their base64. An application's own string that starts with NUL
 * gets TEXT in front, so that it is never taken for bytes. Everything else is converted as `JSON.stringify` does.
 *
 * Dates and numbers that are not finite can be listed beside the JSON, so that a reader without the list still gets their JSON form.
 */
import { types } from 'node:util'

const BINARY = '\0b'
const TEXT = '\0t'

type Path = (string | number)[]

/** Where a value is, and what it is: the time of a Date, or a number as text. */
export type ExactValue = readonly [path: Path, value: number | string]

function mapValues(object: object, map: (value: unknown, name: string | number) => unknown): unknown {
  if (Array.isArray(object)) return object.map(map)
  // Copy first, so that assigning to a property named `__proto__` does not set the prototype.
  const copy: Record<string, unknown> = { ...object }
  for (const name of Object.keys(copy)) copy[name] = map(copy[name], name)
  return copy
}

/** Adds the values that JSON changes to `exact`. */
export function pack(value: unknown, exact?: ExactValue[], path: Path = []): unknown {
  if (typeof value === 'string') return value.startsWith('\0') ? TEXT + value : value
  if (typeof value === 'number' && !Number.isFinite(value)) {
    exact?.push([[...path], String(value)])
    return null
  }
  if (typeof value === 'function' || typeof value === 'symbol') return undefined
  if (typeof value !== 'object' || value === null) return value
  if (ArrayBuffer.isView(value)) return BINARY + Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('base64')
  if (types.isAnyArrayBuffer(value)) return pack(new Uint8Array(value))
  const { toJSON } = value as { toJSON?: () => unknown }
  const json = typeof toJSON === 'function' ? toJSON.call(value) : value
  // The reader makes a plain Date, which would lose the format of a subclass.
  if (value instanceof Date && json !== null && json === new Date(value).toJSON()) exact?.push([[...path], value.getTime()])
  if (json !== value) return pack(json, exact, path)
  return mapValues(value, (inner, name) => {
    path.push(name)
    const packed = pack(inner, exact, path)
    path.pop()
    return packed
  })
}

/** Returns bytes as a Buffer. */
export function unpack(value: unknown): unknown {
  if (typeof value === 'object' && value !== null) return mapValues(value, unpack)
  if (typeof value !== 'string' || !value.startsWith('\0')) return value
  return value.startsWith(BINARY) ? Buffer.from(value.slice(BINARY.length), 'base64') : value.slice(TEXT.length)
}

const hasOwn = (parent: unknown, name: string | number): parent is Record<string, unknown> =>
  typeof parent === 'object' && parent !== null && Object.hasOwn(parent, name)

/** Puts the listed values back in place. It follows only own properties, so no path leads to a prototype. */
export function restoreExact(root: object, exact: readonly ExactValue[]): void {
  for (const [path, value] of exact) {
    const parent = path.slice(0, -1).reduce<unknown>((outer, name) => (hasOwn(outer, name) ? outer[name] : undefined), root)
    const name = path.at(-1) ?? ''
    if (hasOwn(parent, name)) parent[name] = typeof value === 'number' ? new Date(value) : Number(value)
  }
}

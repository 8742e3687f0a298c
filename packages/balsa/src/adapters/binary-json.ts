/**
 * Carries binary data through JSON. Bytes become a string of BINARY and their base64. An application's own string that starts with NUL
 * gets TEXT in front, so that it is never taken for bytes. Everything else is converted as `JSON.stringify` does.
 */
import { types } from 'node:util'

const BINARY = '\0b'
const TEXT = '\0t'

function mapValues(object: object, map: (value: unknown) => unknown): unknown {
  if (Array.isArray(object)) return object.map(map)
  // Copy first, so that assigning to a property named `__proto__` does not set the prototype.
  const copy: Record<string, unknown> = { ...object }
  for (const name of Object.keys(copy)) copy[name] = map(copy[name])
  return copy
}

export function pack(value: unknown): unknown {
  if (typeof value === 'string') return value.startsWith('\0') ? TEXT + value : value
  if (typeof value === 'number') return Number.isFinite(value) ? value : null
  if (typeof value === 'function' || typeof value === 'symbol') return undefined
  if (typeof value !== 'object' || value === null) return value
  if (ArrayBuffer.isView(value)) return BINARY + Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('base64')
  if (types.isAnyArrayBuffer(value)) return pack(new Uint8Array(value))
  const { toJSON } = value as { toJSON?: () => unknown }
  const json = typeof toJSON === 'function' ? toJSON.call(value) : value
  return json === value ? mapValues(value, pack) : pack(json)
}

/** Returns bytes as a Buffer. */
export function unpack(value: unknown): unknown {
  if (typeof value === 'object' && value !== null) return mapValues(value, unpack)
  if (typeof value !== 'string' || !value.startsWith('\0')) return value
  return value.startsWith(BINARY) ? Buffer.from(value.slice(BINARY.length), 'base64') : value.slice(TEXT.length)
}

import { MAX_KEY_BYTES } from '@balsa/kv'
import { MAX_LEASE_TTL_MS, LARGE_REQUEST_BYTES } from '@balsa/machine/internal'
import { decodeBytes } from './bytes.js'
import { UsageError } from './text.js'

/** One line of `balsactl import`. */
export interface ImportRecord {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly ttlMs: number | null
  /** The Unix time at which the key ends, even if `ttlMs` has not passed since the import. */
  readonly expiresAtMs: number | null
  /** The lease ID from the export. Records with the same ID share one new lease. */
  readonly lease: string | null
}

type Fields = Readonly<Record<string, unknown>>

const USED = ['key', 'keyEncoding', 'value', 'valueEncoding', 'lease', 'ttlMs', 'expiresAt']
/** Fields that import ignores: exports contain them, but the store assigns them. */
const IGNORED = ['createRevision', 'modRevision', 'version', 'revision', 'ageMs']

/** Parses one line of input. Throws UsageError if it is invalid. */
export function parseRecord(line: string): ImportRecord {
  const fields = parseObject(line)
  const unknown = Object.keys(fields).find((name) => !USED.includes(name) && !IGNORED.includes(name))
  if (unknown !== undefined) throw new UsageError(`unknown field ${JSON.stringify(unknown.slice(0, 40))}; expected ${USED.join(', ')}`)
  const [key, value] = [bytesOf(fields, 'key'), bytesOf(fields, 'value')]
  if (key.length === 0 || key.length > MAX_KEY_BYTES)
    throw new UsageError(`the key has ${key.length} bytes; it must have 1 to ${MAX_KEY_BYTES}`)
  const bytes = key.length + value.length
  if (bytes > LARGE_REQUEST_BYTES) throw new UsageError(`key and value have ${bytes} bytes; the limit is ${LARGE_REQUEST_BYTES}`)
  const { ttlMs = null, lease = null } = fields
  if (lease !== null && typeof lease !== 'string') throw new UsageError('"lease" must be a string or null')
  const expiresAtMs = timeOf(fields)
  if (ttlMs === null && lease === null && expiresAtMs === null) return { key, value, ttlMs, expiresAtMs, lease }
  if (typeof ttlMs === 'number' && Number.isInteger(ttlMs) && ttlMs >= 1 && ttlMs <= MAX_LEASE_TTL_MS)
    return { key, value, ttlMs, expiresAtMs, lease }
  throw new UsageError(`a key that expires needs "ttlMs", an integer from 1 to ${MAX_LEASE_TTL_MS}, not ${JSON.stringify(ttlMs)}`)
}

function timeOf({ expiresAt = null }: Fields): number | null {
  if (expiresAt === null) return null
  // Without a time zone, the result would depend on the machine.
  const timeMs =
    typeof expiresAt === 'string' && /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/.test(expiresAt) ? Date.parse(expiresAt) : Number.NaN
  if (!Number.isNaN(timeMs)) return timeMs
  throw new UsageError(`"expiresAt" must be a time such as "2030-01-31T12:00:00Z", not ${JSON.stringify(expiresAt).slice(0, 60)}`)
}

function parseObject(line: string): Fields {
  const expected = 'expected one JSON object per line, such as {"key":"a","value":"1"}'
  if (line.startsWith('[')) throw new UsageError(`${expected}; convert a JSON array with: jq -c '.[]'`)
  if (!line.startsWith('{')) throw new UsageError(expected)
  try {
    return JSON.parse(line) as Fields
  } catch {
    // Omit the JSON parser's message: it would quote the line, which may hold a secret.
    throw new UsageError(`not valid JSON; ${expected}`)
  }
}

function bytesOf(fields: Fields, name: 'key' | 'value'): Uint8Array {
  const { [name]: text, [`${name}Encoding`]: encoding = 'utf8' } = fields
  if (typeof text !== 'string') throw new UsageError(`"${name}" ${text === undefined ? 'is missing' : 'must be a string'}`)
  if (encoding !== 'utf8' && encoding !== 'base64' && encoding !== 'hex')
    throw new UsageError(`"${name}Encoding" must be utf8, base64 or hex, not ${JSON.stringify(encoding)}`)
  if (!text.isWellFormed()) throw new UsageError(`"${name}" contains a lone surrogate, which UTF-8 cannot encode`)
  return decodeBytes(text, encoding === 'utf8' ? 'text' : encoding, `"${name}"`)
}

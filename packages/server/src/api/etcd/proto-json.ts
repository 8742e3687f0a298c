/**
 * Converts messages to and from JSON as etcd's gateway does: protobuf's JSON mapping, with the field names of the .proto files. The output
 * omits default values, and has 64-bit integers as decimal strings, bytes as base64 and enums by name.
 *
 * The input may also have lowerCamelCase names, 64-bit integers as numbers (read exactly), enums by number, null for an absent field, and
 * base64 that is unpadded, URL-safe or broken into lines. Unknown fields are ignored.
 */
import { type FieldType, MAX_DEPTH, type MessageType } from '@balsa/proto/internal'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { checkJsonBounds } from './json-bounds.js'

export type JsonValue = null | boolean | number | string | readonly JsonValue[] | { readonly [name: string]: JsonValue }

type Values = Readonly<Record<string, unknown>>
type OneofValue = { readonly case: string; readonly value: unknown } | null

const toBase64 = ({ buffer, byteOffset, length }: Uint8Array): string => Buffer.from(buffer, byteOffset, length).toString('base64')

export const toJsonText = <Message extends object>(type: MessageType<Message>, message: Message): string =>
  JSON.stringify(toJson(type, message))

/** Converts a message to a JSON object. Missing fields are treated as defaults. */
export function toJson<Message extends object>(type: MessageType<Message>, message: Message): { readonly [name: string]: JsonValue } {
  const json: Record<string, JsonValue> = {}
  for (const field of type.fields) {
    const items = itemsOf(field, message as Values)
    if (items.length === 0) continue
    json[field.name] = field.repeated === true ? items.map((item) => valueToJson(field, item)) : valueToJson(field, items[0])
  }
  return json
}

/** A chunk is emitted once it has this many characters. */
const CHUNK_CHARACTERS = 32 * 1024

/** A nested message that is given as a series of partial messages. See {@link toJsonPieces}. */
export class MessageParts {
  readonly parts: Iterable<object>

  constructor(parts: Iterable<object>) {
    this.parts = parts
  }
}

/**
 * Yields a large message's JSON in chunks. The message may be given in parts, as on the wire: each part has some of the fields, in field
 * order, and a list may continue in the next part.
 */
export function* toJsonPieces<Message extends object>(type: MessageType<Message>, parts: Iterable<Message>): Generator<string, void, void> {
  let chunk = ''
  for (const text of textsOf(type, parts)) {
    chunk += text
    if (chunk.length < CHUNK_CHARACTERS) continue
    yield chunk
    chunk = ''
  }
  yield chunk
}

function* textsOf(type: MessageType, parts: Iterable<object>): Generator<string, void, void> {
  let open: FieldType | null = null
  let before = '{'
  for (const part of parts) {
    for (const field of type.fields) {
      const items = itemsOf(field, part as Values)
      if (items.length === 0) continue
      if (open !== field) {
        const isList: boolean = field.repeated === true
        yield `${open === null ? '' : ']'}${before}"${field.name}":${isList ? '[' : ''}`
        open = isList ? field : null
        before = ''
      }
      for (const item of items) {
        if (before !== '') yield before
        yield* textsOfValue(field, item)
        before = ','
      }
    }
  }
  yield `${open === null ? '' : ']'}${before === '{' ? '{' : ''}}`
}

/** Returns the values to write for a field: none, one, or the items of its list. */
function itemsOf(field: FieldType, values: Values): readonly unknown[] {
  if (field.oneof !== undefined) {
    const oneof = values[field.oneof] as OneofValue | undefined
    return oneof?.case === field.property ? [oneof.value] : []
  }
  const value = values[field.property]
  if (value === undefined) return []
  if (field.repeated === true) return value as readonly unknown[]
  return isDefault(field, value) ? [] : [value]
}

/** Yields the JSON of one value. It recurses only into messages that contain messages or lists, because no others can be large. */
function* textsOfValue(field: FieldType, value: unknown): Generator<string, void, void> {
  const inner = field.kind === 'message' ? messageType(field) : null
  if (inner !== null && value instanceof MessageParts) yield* textsOf(inner, value.parts)
  else if (inner?.fields.some(({ kind, repeated }) => kind === 'message' || repeated === true)) yield* textsOf(inner, [value as object])
  else yield JSON.stringify(valueToJson(field, value))
}

function isDefault(field: FieldType, value: unknown): boolean {
  if (field.optional === true || field.kind === 'message') return value === null
  if (field.kind === 'bytes') return (value as Uint8Array).length === 0
  return value === 0 || value === 0n || value === false || value === ''
}

function valueToJson(field: FieldType, value: unknown): JsonValue {
  switch (field.kind) {
    case 'int64':
    case 'uint64':
      return String(value)
    case 'bytes':
      return toBase64(value as Uint8Array)
    case 'enum':
      return enumName(field, value as number)
    case 'message':
      return toJson(messageType(field), value as object)
    default:
      return value as JsonValue
  }
}

function enumName(field: FieldType, value: number): string | number {
  for (const [name, number] of Object.entries(field.values ?? {})) if (number === value) return name
  return value
}

function messageType(field: FieldType): MessageType {
  const type = field.message?.()
  if (type === undefined) throw new BalsaError('INVARIANT', `field ${field.name} has no message type`)
  return type
}

/** Parses JSON text into a message. An empty text is an empty message. Throws MALFORMED, naming the field, for invalid input. */
export function fromJsonText<Message extends object>(type: MessageType<Message>, text: string, maxValues?: number): Message {
  return fromJson(type, text.trim() === '' ? {} : parseJson(text, maxValues))
}

const MANY_DIGITS = /\d{16}/
/** Matches a string, or an integer that may be too long for a double. It takes linear time only on valid JSON. */
const STRING_OR_LONG_NUMBER = /"(?:[^"\\]+|\\.)*"|(?<![\d.eE+-])-?\d{16,40}(?![\d.eE])/g

/** Like JSON.parse, but returns integers of 16 or more digits as strings, so that they are not rounded. */
function parseJson(text: string, maxValues?: number): unknown {
  checkJsonBounds(text, maxValues)
  try {
    const value: unknown = JSON.parse(text)
    if (!MANY_DIGITS.test(text)) return value
    return JSON.parse(text.replace(STRING_OR_LONG_NUMBER, (found) => (found.startsWith('"') ? found : `"${found}"`)))
  } catch (error) {
    throw new BalsaError('MALFORMED', `not JSON: ${messageOf(error)}`)
  }
}

/** Like {@link fromJsonText}, for a value that is already parsed. */
export function fromJson<Message extends object>(type: MessageType<Message>, json: unknown): Message {
  return readMessage(type, json, type.name, 1)
}

const fieldsByName = new WeakMap<MessageType, ReadonlyMap<string, FieldType>>()

function fieldsOf(type: MessageType): ReadonlyMap<string, FieldType> {
  return fieldsByName.getOrInsertComputed(
    type,
    () => new Map(type.fields.flatMap((field) => [[field.property, field] as const, [field.name, field] as const])),
  )
}

function malformed(path: string, what: string): never {
  throw new BalsaError('MALFORMED', `${path}: ${what}`)
}

function readMessage<Message extends object>(type: MessageType<Message>, json: unknown, path: string, depth: number): Message {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) malformed(path, 'not an object')
  if (depth > MAX_DEPTH) malformed(path, `messages nested more than ${MAX_DEPTH} deep`)
  const message = type.create()
  const values = message as Record<string, unknown>
  const fields = fieldsOf(type)
  for (const [name, value] of Object.entries(json)) {
    const field = fields.get(name)
    if (field === undefined || value === null) continue
    const inner = `${path}.${field.name}`
    if (field.oneof !== undefined) {
      if (values[field.oneof] !== null) malformed(inner, `${field.oneof} is given twice`)
      values[field.oneof] = { case: field.property, value: readValue(field, value, inner, depth) }
    } else if (field.repeated === true) {
      if (!Array.isArray(value)) malformed(inner, 'not an array')
      values[field.property] = value.map((item, at) => readValue(field, item, `${inner}[${at}]`, depth))
    } else values[field.property] = readValue(field, value, inner, depth)
  }
  return message
}

function readValue(field: FieldType, json: unknown, path: string, depth: number): unknown {
  switch (field.kind) {
    case 'bool':
      return typeof json === 'boolean' ? json : malformed(path, 'not true or false')
    case 'string':
      // A lone surrogate cannot be encoded as UTF-8.
      return typeof json === 'string' && json.isWellFormed() ? json : malformed(path, 'not a valid string')
    case 'bytes':
      return readBase64(json, path)
    case 'enum':
      return readEnum(field, json, path)
    case 'message':
      return readMessage(messageType(field), json, path, depth + 1)
    case 'int32':
    case 'uint32':
    case 'int64':
    case 'uint64':
      return readInteger(field, json, path)
  }
}

function readEnum(field: FieldType, json: unknown, path: string): number {
  if (typeof json === 'number' && (json | 0) === json) return json
  const value = typeof json === 'string' && field.values !== undefined && Object.hasOwn(field.values, json) ? field.values[json] : undefined
  return value ?? malformed(path, `${JSON.stringify(json)} is not one of ${Object.keys(field.values ?? {}).join(', ')}`)
}

const LIMITS = {
  int32: [-(2n ** 31n), 2n ** 31n - 1n],
  uint32: [0n, 2n ** 32n - 1n],
  int64: [-(2n ** 63n), 2n ** 63n - 1n],
  uint64: [0n, 2n ** 64n - 1n],
} as const
/** Matches a decimal integer. A 64-bit integer has at most 20 digits; the limit of 40 allows for leading zeros. */
const INTEGER = /^-?\d{1,40}$/

function readInteger(field: FieldType, json: unknown, path: string): number | bigint {
  const kind = field.kind as keyof typeof LIMITS
  const isInteger = typeof json === 'number' ? Number.isInteger(json) : typeof json === 'string' && INTEGER.test(json)
  if (!isInteger) malformed(path, 'not a whole number')
  const value = BigInt(json as number | string)
  const [smallest, largest] = LIMITS[kind]
  if (value < smallest || value > largest) malformed(path, `does not fit into ${kind}`)
  if (field.range === 'bigint') return value
  const number = Number(value)
  if (Number.isSafeInteger(number)) return number
  if (field.range === 'clamp') return number < 0 ? -Number.MAX_SAFE_INTEGER : Number.MAX_SAFE_INTEGER
  return malformed(path, 'a number of more than 53 bits')
}

function readBase64(json: unknown, path: string): Uint8Array {
  if (typeof json !== 'string') malformed(path, 'not base64')
  // Strip line breaks, which many encoders insert, as in MIME.
  const text = json.replace(/[\r\n]+/g, '')
  if (!/^[A-Za-z0-9+/_-]*={0,2}$/.test(text)) malformed(path, 'not base64')
  const digits = text.replace(/=+$/, '').length
  const padded = text.length > digits
  // A final group of one digit is invalid, and padding must complete its group.
  if (digits % 4 === 1 || (padded && text.length % 4 !== 0)) malformed(path, 'not base64')
  // Copy the bytes out of Buffer's shared pool, which a stored value would otherwise keep alive.
  return new Uint8Array(Buffer.from(text, 'base64'))
}

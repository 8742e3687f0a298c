/**
 * JavaScript values as bytes, for the log and for snapshots. Decoding gives an indistinguishable value: key order, shared references and
 * cycles survive, and what would not survive is refused. (`node:v8` turns class instances into plain objects, and its output is not
 * readable by older Node.js versions.)
 *
 *   encoding  value | the contents of each container, in order of first appearance
 *   value     u8 position in TAGS | a varint, string or bytes, depending on the tag
 *   contents  varint count | count values (array, set) or pairs of values (all others)
 *
 * Contents follow one another instead of nesting, so no depth overflows the stack.
 */
import { BalsaError, ByteReader, ByteWriter, type ResultCodec } from '@balsa/raft'

/** The position is part of the format: only ever append. */
const TAGS = [
  'undefined',
  'null',
  'false',
  'true',
  'integer',
  'number',
  'bigint',
  'string',
  'reference',
  'shared',
  'date',
  'bytes',
  'object',
  'bareObject',
  'array',
  'sparseArray',
  'map',
  'set',
] as const
type Tag = (typeof TAGS)[number]
type Kind = Extract<Tag, 'date' | 'bytes' | 'object' | 'bareObject' | 'array' | 'map' | 'set'>

const CLASSES = new Map<unknown, Kind>([
  ['Object', 'object'],
  ['Array', 'array'],
  ['Map', 'map'],
  ['Set', 'set'],
  ['Date', 'date'],
  ['Uint8Array', 'bytes'],
  ['Buffer', 'bytes'],
])

/** Returns the object behind a proxy, and undefined for any other object. */
type Unwrap = (value: object) => object | undefined

export const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null

export const unserializable = (what: string): BalsaError =>
  new BalsaError('INVALID', `cannot serialize ${what}`, {
    hint: 'Use primitives, plain objects, arrays, Map, Set, Date and Uint8Array. Map keys and Set members must be primitives.',
  })

/** Goes by the name of the class, so that values from another realm, as in some test runners, are accepted. Throws INVALID. */
export function kindOf(value: object): Kind {
  const prototype = Object.getPrototypeOf(value) as object | null
  if (prototype === Object.prototype) return 'object'
  if (prototype === null) return 'bareObject'
  const name = Object.hasOwn(prototype, 'constructor') ? prototype.constructor.name : ''
  const kind = CLASSES.get(name)
  if (kind === undefined) throw unserializable(`an instance of ${name || 'an unnamed class'}`)
  return kind
}

export function requirePrimitiveKey(key: unknown): void {
  if (isObject(key) || typeof key === 'function' || typeof key === 'symbol') throw unserializable(`a key of type ${typeof key}`)
}

/** Like an assignment, but `__proto__` is an ordinary key. */
export function setOwn(target: object, key: string, value: unknown): void {
  if (key === '__proto__') Object.defineProperty(target, key, { value, writable: true, enumerable: true, configurable: true })
  else (target as Record<string, unknown>)[key] = value
}

/** Throws INVALID (refused) for a value that cannot be serialized. */
export const encodeValue = (value: unknown, unwrap?: Unwrap): Uint8Array => new Encoder(unwrap, null).encode(value)

export const decodeValue = (bytes: Uint8Array): unknown => new Decoder(bytes, []).decode()

export const valueCodec = <Value>(): ResultCodec<Value> => ({
  encode: (value) => encodeValue(value),
  decode: (bytes) => decodeValue(bytes) as Value,
})

/** A deep copy that refers to the objects behind proxies instead of copying them. Throws as `encodeValue`. */
export function copyAroundProxies<Value>(value: Value, unwrap: Unwrap): Value {
  const shared: object[] = []
  return new Decoder(new Encoder(unwrap, shared).encode(value), shared).decode() as Value
}

class Encoder {
  readonly #writer = new ByteWriter(64)
  readonly #ids = new Map<object, number>()
  readonly #containers: [Tag, object][] = []
  readonly #unwrap: Unwrap | undefined
  readonly #shared: object[] | null

  constructor(unwrap: Unwrap | undefined, shared: object[] | null) {
    this.#unwrap = unwrap
    this.#shared = shared
  }

  encode(root: unknown): Uint8Array {
    this.#value(root)
    // The list grows during the loop.
    for (const [tag, container] of this.#containers) this.#contents(tag, container)
    return this.#writer.detach()
  }

  #tag(tag: Tag): ByteWriter {
    this.#writer.u8(TAGS.indexOf(tag))
    return this.#writer
  }

  #value(value: unknown): void {
    if (isObject(value)) this.#object(value)
    // JSON escapes lone surrogates, which UTF-8 cannot hold.
    else if (typeof value === 'string') this.#tag('string').string(JSON.stringify(value))
    else if (typeof value === 'number') this.#number(value)
    else if (typeof value === 'bigint') this.#tag('bigint').string(String(value))
    else if (value === undefined || value === null || typeof value === 'boolean') this.#tag(`${value}`)
    else throw unserializable(`a ${typeof value}`)
  }

  #number(value: number): void {
    if (Object.is(value, -0)) this.#tag('number').string('-0')
    else if (Number.isSafeInteger(value) && value >= 0) this.#tag('integer').varint(value)
    else this.#tag('number').string(String(value))
  }

  #object(given: object): void {
    const value = this.#unwrap?.(given) ?? given
    if (value !== given && this.#shared !== null) return this.#tag('shared').varint(this.#shared.push(value) - 1)
    const id = this.#ids.get(value)
    if (id !== undefined) return this.#tag('reference').varint(id)
    this.#ids.set(value, this.#ids.size)
    const kind = kindOf(value)
    if (kind === 'date') return this.#tag(kind).string(String((value as Date).getTime()))
    if (kind === 'bytes') return this.#tag(kind).bytes(value as Uint8Array)
    const tag = kind === 'array' && !isDense(value as unknown[]) ? 'sparseArray' : kind
    this.#tag(tag)
    this.#containers.push([tag, value])
  }

  #contents(tag: Tag, container: object): void {
    if (tag === 'array' || tag === 'set') {
      const items = [...(container as Iterable<unknown>)]
      if (tag === 'set') items.forEach(requirePrimitiveKey)
      this.#writer.varint(items.length)
      for (const item of items) this.#value(item)
      return
    }
    Object.getOwnPropertySymbols(container).forEach(requirePrimitiveKey)
    const pairs: [unknown, unknown][] = tag === 'map' ? [...(container as Map<unknown, unknown>)] : Object.entries(container)
    if (tag === 'sparseArray') pairs.push(['length', (container as unknown[]).length])
    this.#writer.varint(pairs.length)
    for (const [key, value] of pairs) {
      requirePrimitiveKey(key)
      this.#value(key)
      this.#value(value)
    }
  }
}

/** No holes and no named properties. */
function isDense(array: readonly unknown[]): boolean {
  const keys = Object.keys(array)
  return keys.length === array.length && (keys.length === 0 || keys.at(-1) === String(keys.length - 1))
}

class Decoder {
  readonly #reader: ByteReader
  readonly #objects: [Tag, object][] = []
  readonly #shared: readonly object[]

  constructor(bytes: Uint8Array, shared: readonly object[]) {
    this.#reader = new ByteReader(bytes, 'value')
    this.#shared = shared
  }

  decode(): unknown {
    const root = this.#value()
    for (const [tag, object] of this.#objects) if (tag !== 'date' && tag !== 'bytes') this.#fill(tag, object)
    this.#reader.end()
    return root
  }

  #value(): unknown {
    const reader = this.#reader
    const tag = TAGS[reader.u8('tag')] ?? reader.fail('tag', 'unknown')
    switch (tag) {
      case 'undefined':
        return undefined
      case 'null':
        return null
      case 'false':
      case 'true':
        return tag === 'true'
      case 'integer':
        return reader.varint(tag)
      case 'number':
        return Number(reader.string(tag))
      case 'bigint':
        return BigInt(reader.string(tag))
      case 'string':
        return JSON.parse(reader.string(tag))
      case 'reference':
        return this.#objects[reader.varint(tag)]?.[1] ?? reader.fail(tag, 'no such object')
      case 'shared':
        return this.#shared[reader.varint(tag)] ?? reader.fail(tag, 'no such object')
      default: {
        const object = CREATE[tag](reader)
        this.#objects.push([tag, object])
        return object
      }
    }
  }

  #fill(tag: Tag, container: object): void {
    for (let left = this.#reader.count('count'); left > 0; left--) {
      const first = this.#value()
      if (tag === 'array') (container as unknown[]).push(first)
      else if (container instanceof Set) container.add(first)
      else if (container instanceof Map) container.set(first, this.#value())
      else setOwn(container, first as string, this.#value())
    }
  }
}

const CREATE: Record<Kind | 'sparseArray', (reader: ByteReader) => object> = {
  date: (reader) => new Date(Number(reader.string('date'))),
  bytes: (reader) => new Uint8Array(reader.bytes('bytes')),
  object: () => ({}),
  bareObject: () => Object.create(null) as object,
  array: () => [],
  sparseArray: () => [],
  map: () => new Map(),
  set: () => new Set(),
}

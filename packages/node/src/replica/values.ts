/**
 * JavaScript values as bytes, for the log and for snapshots. Decoding gives an indistinguishable value: key order, shared references and
 * cycles survive, and what would not survive is refused. (`node:v8` turns class instances into plain objects, and its output is not
 * readable by older Node.js versions.)
 *
 *   encoding  value | the contents of each container, in order of first appearance
 *   value     u8 position in TAGS | a varint, string or bytes, depending on the tag
 *   contents  varint count | count values (array, set) or pairs of values (all others)
 *
 * Contents follow one another instead of nesting, so no depth overflows the stack, and both directions can pause after any value.
 */
import type { ResultCodec } from '@balsa/raft'
import { ByteReader, ByteWriter } from '@balsa/util/internal'
import { type Kind, kindOf, unserializable } from './kinds.js'

/** The value tags. A tag's position is stored in the format, so only ever append to this list. */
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
  // From cluster version 4.
  'buffer',
] as const
type Tag = (typeof TAGS)[number]

/** Returns the object behind a proxy, and undefined for any other object. */
export type Unwrap = (value: object) => object | undefined

export const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null

/** Whether the value is a plain object. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  if (!isObject(value)) return false
  const prototype = Object.getPrototypeOf(value) as object | null
  return prototype === null || Object.getPrototypeOf(prototype) === null
}

export function requirePrimitiveKey(key: unknown): void {
  if (isObject(key) || typeof key === 'function' || typeof key === 'symbol') throw unserializable(`a key of type ${typeof key}`)
}

/** Like an assignment, but `__proto__` is an ordinary key. */
export function setOwn(target: object, key: string, value: unknown): void {
  if (key === '__proto__') Object.defineProperty(target, key, { value, writable: true, enumerable: true, configurable: true })
  else (target as Record<string, unknown>)[key] = value
}

interface EncoderHooks {
  readonly unwrap?: Unwrap | undefined
  /** Assigns a number to the object behind a proxy. The encoding then contains that number instead of the object. */
  readonly share?: (target: object) => number
  /** Returns the object whose contents to encode in place of those of `container`. */
  readonly contentsOf?: (container: object) => object
  /** Validates each object, and throws to refuse it. */
  readonly check?: (object: object, kind: Kind) => void
  readonly kindOf?: (object: object) => Kind
}

/** A reusable writer: creating one costs more than encoding a small value. Null while in use, as a getter may call `encodeWith` too. */
let spareWriter: ByteWriter | null = null

/** Encodes a value with the given hooks. Throws INVALID (refused) if it cannot be serialized. */
export function encodeWith(value: unknown, hooks: EncoderHooks): Uint8Array {
  const writer = spareWriter ?? new ByteWriter()
  spareWriter = null
  const bytes = new Encoder(value, hooks, writer).next(Infinity)
  spareWriter = writer
  return bytes
}

export const encodeValue = (value: unknown): Uint8Array => encodeWith(value, {})

/**
 * Returns a deep copy of a value. Unlike `structuredClone`, it can also copy parts of the state inside a command or read.
 * @throws INVALID for a value that cannot be serialized.
 */
export const cloneState = <Value>(value: Value): Value => decodeValue(encodeValue(value)) as Value

/** Decodes a value. `shared` holds the objects that the encoder's `share` hook has numbered. */
export function decodeValue(bytes: Uint8Array, shared: readonly object[] = []): unknown {
  const decoder = new Decoder(bytes, shared)
  decoder.next(Infinity)
  return decoder.root
}

export const valueCodec = <Value>(): ResultCodec<Value> => ({
  encode: (value) => encodeValue(value),
  decode: (bytes) => decodeValue(bytes) as Value,
})

/** A shallow copy of an object's contents. For a Date or Uint8Array, `values` holds one copy of the whole object. */
interface Listing {
  readonly tag: Tag
  readonly keys: readonly unknown[] | null
  readonly values: readonly unknown[]
}

function tagOf(object: object, hooks: EncoderHooks): Tag {
  const kind = (hooks.kindOf ?? kindOf)(object)
  hooks.check?.(object, kind)
  return kind === 'array' && !isDense(object as unknown[]) ? 'sparseArray' : kind
}

const isBytes = (tag: Tag | undefined): boolean => tag === 'bytes' || tag === 'buffer'

function listingOf(tag: Tag, object: object): Listing {
  if (tag === 'date') return { tag, keys: null, values: [new Date(object as Date)] }
  if (isBytes(tag)) return { tag, keys: null, values: [new Uint8Array(object as Uint8Array)] }
  if (tag === 'array' || tag === 'set') return { tag, keys: null, values: [...(object as Iterable<unknown>)] }
  if (tag === 'map') {
    const map = object as Map<unknown, unknown>
    return { tag, keys: [...map.keys()], values: [...map.values()] }
  }
  Object.getOwnPropertySymbols(object).forEach(requirePrimitiveKey)
  const keys = Object.keys(object)
  if (tag === 'sparseArray') keys.push('length')
  return { tag, keys, values: keys.map((key) => (object as Record<string, unknown>)[key]) }
}

const NO_CONTENTS: Listing = { tag: 'array', keys: null, values: [] }
/** The most object IDs per Map. A Map grows by copying all its entries at once, so a much larger one would block the event loop. */
const IDS_PER_MAP = 2 ** 17
/** Matches short ASCII text that needs no escaping in JSON. */
const SIMPLE_TEXT = /^[ !#-[\]-~]{0,48}$/
const QUOTE = 0x22
const MAX_INTERNED_JSON = 12

export class Encoder {
  isDone = false
  readonly #writer: ByteWriter
  readonly #hooks: EncoderHooks
  #newestIds = new Map<object, number>()
  readonly #ids = [this.#newestIds]
  #nextId = 0
  readonly #containers: object[] = []
  readonly #tags: Tag[] = []
  #nextContainer = 0
  #listing = NO_CONTENTS
  #position = 0
  #preserved: Map<object, Listing> | undefined

  constructor(root: unknown, hooks: EncoderHooks = {}, writer: ByteWriter = new ByteWriter()) {
    this.#hooks = hooks
    this.#writer = writer
    this.#value(root)
  }

  /** Call this before changing an object between two chunks, so that the encoding has the object's earlier contents. */
  preserve(object: object): void {
    this.#preserved ??= new Map()
    if (!this.#preserved.has(object)) this.#preserved.set(object, listingOf(tagOf(object, this.#hooks), object))
  }

  /** Returns the next chunk. It ends after the first value that brings its length to at least `bytes`. */
  next(bytes: number): Uint8Array {
    while (!this.isDone && this.#writer.length < bytes) {
      const { tag, keys, values } = this.#listing
      const at = this.#position++
      if (at === values.length) {
        this.#beginContainer()
        continue
      }
      requirePrimitiveKey(tag === 'set' ? values[at] : keys?.[at])
      if (keys !== null) this.#value(keys[at])
      this.#value(values[at])
    }
    return this.isDone ? this.#writer.detach() : this.#writer.take()
  }

  #beginContainer(): void {
    const container = this.#containers[this.#nextContainer]
    const tag = this.#tags[this.#nextContainer++]
    if (container === undefined || tag === undefined) {
      this.isDone = true
      return
    }
    this.#listing = this.#preserved?.get(container) ?? listingOf(tag, this.#hooks.contentsOf?.(container) ?? container)
    this.#position = 0
    this.#writer.varint(this.#listing.values.length)
  }

  #tag(tag: Tag): ByteWriter {
    this.#writer.u8(TAGS.indexOf(tag))
    return this.#writer
  }

  #value(value: unknown): void {
    if (isObject(value)) this.#object(value)
    else if (typeof value === 'string') this.#string(value)
    else if (typeof value === 'number') this.#number(value)
    else if (typeof value === 'bigint') this.#tag('bigint').string(String(value))
    else if (value === undefined || value === null || typeof value === 'boolean') this.#tag(`${value}`)
    else throw unserializable(`a ${typeof value}`)
  }

  #string(value: string): void {
    const writer = this.#tag('string')
    // Store strings as JSON, which escapes the lone surrogates that UTF-8 cannot encode.
    if (!SIMPLE_TEXT.test(value)) return writer.bytes(Buffer.from(JSON.stringify(value)))
    writer.varint(value.length + 2)
    writer.u8(QUOTE)
    for (let at = 0; at < value.length; at++) writer.u8(value.charCodeAt(at))
    writer.u8(QUOTE)
  }

  #number(value: number): void {
    if (Object.is(value, -0)) this.#tag('number').string('-0')
    else if (Number.isSafeInteger(value) && value >= 0) this.#tag('integer').varint(value)
    else this.#tag('number').string(String(value))
  }

  #object(given: object): void {
    const { unwrap, share } = this.#hooks
    const value = unwrap?.(given) ?? given
    if (value !== given && share !== undefined) return this.#tag('shared').varint(share(value))
    for (const ids of this.#ids) {
      const id = ids.get(value)
      if (id !== undefined) return this.#tag('reference').varint(id)
    }
    if (this.#newestIds.size === IDS_PER_MAP) this.#ids.push((this.#newestIds = new Map<object, number>()))
    this.#newestIds.set(value, this.#nextId++)
    const preserved = this.#preserved?.get(value)
    const tag = preserved?.tag ?? tagOf(value, this.#hooks)
    if (tag === 'date') return this.#tag(tag).string(String(((preserved?.values[0] ?? value) as Date).getTime()))
    if (isBytes(tag)) return this.#tag(tag).bytes((preserved?.values[0] ?? value) as Uint8Array)
    this.#tag(tag)
    this.#containers.push(value)
    this.#tags.push(tag)
  }
}

/** Whether the array has no holes and no named properties. Avoids `Object.keys`, which would create a string for each index. */
function isDense(array: readonly unknown[]): boolean {
  if (Object.values(array).length !== array.length) return false
  return !array.includes(undefined) || array.findIndex((_item, at) => !(at in array)) < 0
}

export class Decoder {
  /** The decoded value. It is complete once `next` has returned false. */
  readonly root: unknown
  readonly #reader: ByteReader
  readonly #objects: object[] = []
  readonly #tags: Tag[] = []
  readonly #shared: readonly object[]
  /** The index of the object that is being filled, and the number of its entries that remain. */
  #current = -1
  #left = 0

  constructor(bytes: Uint8Array, shared: readonly object[] = []) {
    this.#reader = new ByteReader(bytes, 'value')
    this.#shared = shared
    this.root = this.#value()
  }

  /** Decodes about `bytes` more bytes, and returns whether any remain. */
  next(bytes: number): boolean {
    const reader = this.#reader
    for (const end = reader.offset + bytes; reader.offset < end;) {
      if (this.#left > 0) {
        this.#left--
        this.#addEntry(this.#tags[this.#current], this.#objects[this.#current] as object)
        continue
      }
      const tag = this.#tags[++this.#current]
      if (tag === undefined) {
        reader.end()
        return false
      }
      if (tag !== 'date' && !isBytes(tag)) this.#left = reader.count('count')
    }
    return true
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
      case 'string': {
        const json = reader.string(tag)
        // Avoid JSON.parse for short strings: it interns them, and growing V8's string table blocks the event loop.
        return json.length <= MAX_INTERNED_JSON && !json.includes('\\') ? json.slice(1, -1) : JSON.parse(json)
      }
      case 'reference':
        return this.#objects[reader.varint(tag)] ?? reader.fail(tag, 'no such object')
      case 'shared':
        return this.#shared[reader.varint(tag)] ?? reader.fail(tag, 'no such object')
      default: {
        const object = CREATE[tag](reader)
        this.#objects.push(object)
        this.#tags.push(tag)
        return object
      }
    }
  }

  #addEntry(tag: Tag | undefined, container: object): void {
    const first = this.#value()
    if (tag === 'array') (container as unknown[]).push(first)
    else if (container instanceof Set) container.add(first)
    else if (container instanceof Map) container.set(first, this.#value())
    else setOwn(container, first as string, this.#value())
  }
}

const CREATE: Record<Kind | 'sparseArray', (reader: ByteReader) => object> = {
  date: (reader) => new Date(Number(reader.string('date'))),
  bytes: (reader) => new Uint8Array(reader.bytes('bytes')),
  // Allocate outside Node.js's shared Buffer pool, which a small Buffer in the state would keep alive.
  buffer: (reader) => Buffer.from(new Uint8Array(reader.bytes('bytes')).buffer),
  object: () => ({}),
  bareObject: () => Object.create(null) as object,
  array: () => [],
  sparseArray: () => [],
  map: () => new Map(),
  set: () => new Set(),
}

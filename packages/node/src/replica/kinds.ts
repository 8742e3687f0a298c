/** Which objects can be serialized, and as what. */
import { inspect, types } from 'node:util'
import { BalsaError } from '@balsa/raft'

export type Kind = 'date' | 'bytes' | 'buffer' | 'object' | 'bareObject' | 'array' | 'map' | 'set'

/** Maps class names to kinds. Matching by name also accepts values from another realm, as some test runners create. */
export const BUILT_INS = new Map<unknown, Kind>([
  ['Object', 'object'],
  ['Array', 'array'],
  ['Map', 'map'],
  ['Set', 'set'],
  ['Date', 'date'],
  ['Uint8Array', 'bytes'],
])
/** The classes that the fake timers of Jest, Sinon and Vitest put in the place of `Date`. */
const FAKE_DATES = ['ClockDate', 'MockDate']
const KNOWN = new WeakMap<object, Kind>([[Buffer.prototype as object, 'buffer']])

export const unserializable = (what: string): BalsaError =>
  new BalsaError('INVALID', `cannot serialize ${what}`, {
    hint: 'Use primitives, plain objects, arrays, Map, Set, Date, Uint8Array and Buffer. Map keys and Set members must be primitives.',
  })

export const prototypeOf = (value: object): object | null => Object.getPrototypeOf(value) as object | null
export const classNameOf = (prototype: object): string => (Object.hasOwn(prototype, 'constructor') && prototype.constructor?.name) || ''

export function refuseInstance(prototype: object): never {
  throw unserializable(`an instance of ${classNameOf(prototype) || 'an unnamed class'}`)
}

/** Classifies an object. Throws INVALID if it cannot be serialized. */
export function kindOf(value: object): Kind {
  const prototype = prototypeOf(value)
  if (prototype === Object.prototype) return 'object'
  if (prototype === null) return 'bareObject'
  const known = KNOWN.get(prototype)
  if (known !== undefined) return known
  // Look through a prototype that has no properties, such as that of Fastify's `query` and `params`.
  if (Reflect.ownKeys(prototype).length === 0) {
    const inherited = kindOf(prototype)
    if (inherited === 'object' || inherited === 'bareObject') return inherited
  }
  const name = classNameOf(prototype)
  const isBuiltIn = BUILT_INS.has(name) && Function.prototype.toString.call(prototype.constructor).includes('[native code]')
  const isFakeDate =
    (prototype === Date.prototype || FAKE_DATES.includes(name)) && Object.prototype.toString.call(value) === '[object Date]'
  const kind = (isBuiltIn ? BUILT_INS.get(name) : isFakeDate ? 'date' : undefined) ?? refuseInstance(prototype)
  KNOWN.set(prototype, kind)
  return kind
}

const SHOWN = { maxArrayLength: 0, customInspect: false, depth: 0 }
/** Above this length, `hasProperties` examines a Uint8Array with `util.inspect`. Listing its keys would list every index too. */
const MAX_LISTED_BYTES = 256

/** Whether a Map, Set, Date or Uint8Array has been given a property. */
export function hasProperties(object: object, countsHidden: boolean): boolean {
  // Ignore the non-enumerable `constructor` property that fake timers give to each Date.
  if (types.isDate(object) && Reflect.ownKeys(object).every((key) => key === 'constructor')) return Object.keys(object).length > 0
  const bytes = types.isUint8Array(object) ? object : null
  if (bytes === null || bytes.length <= MAX_LISTED_BYTES)
    return (countsHidden ? Reflect.ownKeys(object) : Object.keys(object)).length > (bytes?.length ?? 0)
  const plain = Object.setPrototypeOf(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length), prototypeOf(bytes)) as object
  const options = { ...SHOWN, showHidden: countsHidden }
  return inspect(bytes, options) !== inspect(plain, options)
}

/** Classifies an object by its internal slots, ignoring its prototype. */
function slotsOf(object: object): Kind {
  if (Array.isArray(object)) return 'array'
  if (ArrayBuffer.isView(object)) return 'bytes'
  return types.isMap(object) ? 'map' : types.isSet(object) ? 'set' : types.isDate(object) ? 'date' : 'object'
}

function requireGenuine(object: object, kind: Kind): void {
  if (kind === 'object' || slotsOf(object) === (kind === 'buffer' ? 'bytes' : kind === 'bareObject' ? 'object' : kind)) return
  // Allow proxies: the reactive collections of UI libraries are proxies, and they serialize correctly.
  if (!types.isProxy(object)) throw unserializable('an object with the prototype of another kind')
}

const hasContentsOnly = (kind: Kind): boolean => kind !== 'object' && kind !== 'bareObject' && kind !== 'array'

export const refuseProperty = (object: object): BalsaError => unserializable(`a property on a ${classNameOf(prototypeOf(object) ?? {})}`)

/** Checks an object in a command's arguments. Getters are allowed, because arguments are copied at the call. Throws INVALID. */
export function requirePassable(object: object, kind: Kind): void {
  requireGenuine(object, kind)
  if (hasContentsOnly(kind) && hasProperties(object, false)) throw refuseProperty(object)
}

/** Checks that an object can be stored in the state without losing anything that a later command could observe. Throws INVALID. */
export function requireStorable(object: object, kind: Kind): void {
  requireGenuine(object, kind)
  if (hasContentsOnly(kind)) {
    if (hasProperties(object, true)) throw refuseProperty(object)
    return
  }
  for (const key of Reflect.ownKeys(object)) {
    if (typeof key === 'symbol') throw unserializable('a key of type symbol')
    const descriptor = Object.getOwnPropertyDescriptor(object, key) ?? {}
    if (!('value' in descriptor)) throw unserializable(`the getter or setter ${JSON.stringify(key)}`)
    if (descriptor.enumerable !== true && !(kind === 'array' && key === 'length'))
      throw unserializable(`the non-enumerable property ${JSON.stringify(key)}`)
  }
}

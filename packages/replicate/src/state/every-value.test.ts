/** Tests every kind of object with every kind of property. Storing it must either preserve it exactly or be refused. */
import { EventEmitter } from 'node:events'
import { runInNewContext } from 'node:vm'
import { describe, expect, it } from 'vitest'
import { requirePassable } from '../../../node/src/replica/kinds.js'
import { decodeValue, encodeValue, encodeWith } from '../../../node/src/replica/values.js'
import { applyChanges } from './changes.js'
import { Draft } from './draft.js'
import { DIRECT } from './editor.js'
import { runCommand } from './transaction.js'

const STORABLE: Record<string, () => object> = {
  object: () => ({ a: 1, 2: -0 }),
  'bare object': () => Object.assign(Object.create(null) as object, { a: NaN }),
  array: () => [1, undefined, 2n],
  'sparse array': () => Object.assign([], { 3: 'x' }),
  Map: () => new Map([[1, { a: 1 }]]),
  Set: () => new Set(['\ud800']),
  Date: () => new Date(5),
  'invalid Date': () => new Date(NaN),
  Uint8Array: () => Uint8Array.of(0, 1, 2, 3).subarray(1, 3),
  'long Uint8Array': () => new Uint8Array(300),
  Buffer: () => Buffer.from('hi'),
  'Map of another realm': () => runInNewContext('new Map([[1, [new Date(1), {}]]])') as object,
}

const TYPED_ARRAYS = [Int8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array, Float32Array, Float64Array]
const BUILT_INS = [Object, Array, Map, Set, Date, Uint8Array] as (new () => object)[]
const each = <Item extends { name: string }>(items: Item[], label: string, create: (item: Item) => object) =>
  Object.fromEntries(items.map((item) => [`${label}${item.name}`, () => create(item)]))

const OTHERS: Record<string, () => object> = {
  ...each([...TYPED_ARRAYS, BigInt64Array, BigUint64Array, ArrayBuffer, SharedArrayBuffer], '', (Class) => new Class(8)),
  ...each([Error, TypeError, RegExp, WeakMap, WeakSet, URLSearchParams, EventEmitter] as (new () => object)[], '', (Class) => new Class()),
  ...each(BUILT_INS, 'subclass of ', (Class) => new (class extends Class {})()),
  ...each(BUILT_INS.slice(1), 'object with the prototype of ', (Class) => Object.create(Class.prototype as object) as object),
  ...each(BUILT_INS.slice(1), 'prototype-less ', (Class) => Object.setPrototypeOf(new Class(), null) as object),
  ...Object.fromEntries([1, 'a', true, 1n, Symbol('s')].map((value) => [`boxed ${typeof value}`, () => Object(value) as object])),
  DataView: () => new DataView(new ArrayBuffer(1)),
  Promise: () => Promise.resolve(),
  WeakRef: () => new WeakRef({}),
  URL: () => new URL('http://localhost/'),
  function: () => () => 1,
  generator: () => (function* () {})(),
  iterator: () => [1].values(),
  arguments: () => runInNewContext('(function () { return arguments })(1)') as object,
  'module-like namespace': () => Math,
  'object with a prototype': () => Object.create({ inherited: 1 }) as object,
}

const SYMBOL = Symbol('key')
const data = { value: 7, writable: true, enumerable: true, configurable: true }
const PROPERTIES: Record<string, [PropertyKey, PropertyDescriptor] | null> = {
  'no extra property': null,
  'a named property': ['extra', data],
  'an index': [0, data],
  'the key __proto__': ['__proto__', data],
  'the key constructor': ['constructor', data],
  'a symbol key': [SYMBOL, data],
  'a hidden symbol key': [SYMBOL, { ...data, enumerable: false }],
  'a hidden property': ['extra', { ...data, enumerable: false }],
  'a hidden index': [0, { ...data, enumerable: false }],
  'a getter': ['extra', { get: () => 7, enumerable: true, configurable: true }],
  'a hidden getter': ['extra', { get: () => 7, configurable: true }],
  'a getter at an index': [0, { get: () => 7, enumerable: true, configurable: true }],
  'a setter': ['extra', { set: () => undefined, enumerable: true, configurable: true }],
  'a method': ['extra', { ...data, value: () => 7 }],
  'a symbol value': ['extra', { ...data, value: SYMBOL }],
}

/** Describes everything that code can observe about a value, except its realm and whether it is read-only (the state has a copy). */
function observe(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  const chain = []
  for (let link = Object.getPrototypeOf(value) as object | null; link !== null; link = Object.getPrototypeOf(link) as object | null)
    chain.push(Object.hasOwn(link, 'constructor') ? link.constructor.name : Reflect.ownKeys(link))
  const properties = Reflect.ownKeys(value).map((key) => {
    const descriptor = Object.getOwnPropertyDescriptor(value, key) ?? {}
    return [key, descriptor.enumerable, 'value' in descriptor ? observe(descriptor.value) : 'accessor']
  })
  const slots = [Map.prototype.entries, Set.prototype.values, Date.prototype.getTime].map((method) => {
    try {
      const held: unknown = Reflect.apply(method, value, [])
      return typeof held === 'number' ? held : Array.from(held as Iterable<unknown>, observe)
    } catch {
      return null
    }
  })
  return { chain, properties, slots, isArray: Array.isArray(value), isView: ArrayBuffer.isView(value) }
}

function withProperty(object: object, name: string): object {
  const [key, descriptor] = PROPERTIES[name] ?? []
  // Skip BigInt arrays, which reject a number at an index, and the global Math, which must not be modified.
  if (key !== undefined && object !== Math && !(key === 0 && Object.prototype.toString.call(object).startsWith('[object Big')))
    Reflect.defineProperty(object, key, descriptor ?? {})
  return object
}

const REFUSED = 'refused'
function attempt(run: () => unknown): unknown {
  try {
    return observe(run())
  } catch (error) {
    if ((error as { code?: unknown }).code !== 'INVALID') throw error
    return REFUSED
  }
}

type State = { value: unknown }
function commit(state: State, command: (state: State) => unknown): unknown {
  const { changes } = runCommand(state, (view: State) => void command(view), { draft: new Draft() })
  applyChanges(state, changes, DIRECT)
  // Encode and decode the value, as a snapshot would.
  return decodeValue(encodeValue(state.value))
}

describe.each(Object.entries({ ...STORABLE, ...OTHERS }))('%s', (kind, create) => {
  it('the value is either stored in the state exactly or refused', () => {
    for (const property of Object.keys(PROPERTIES)) {
      const found = attempt(() => commit({ value: null }, (state) => (state.value = withProperty(create(), property))))
      const isOrdinary = kind in STORABLE && PROPERTIES[property] === null
      if (isOrdinary || found !== REFUSED) expect(found, property).toEqual(observe(withProperty(create(), property)))
    }
  })

  it('as a command argument, the value is either refused or copied like structuredClone copies it', () => {
    const found = attempt(() => decodeValue(encodeWith(create(), { check: requirePassable })))
    if (kind in STORABLE || found !== REFUSED) expect(found).toEqual(observe(kind in STORABLE ? create() : structuredClone(create())))
  })
})

it.each(Object.entries(STORABLE))('adding a property to a stored %s either works as in plain JavaScript or is refused', (_kind, create) => {
  const stored = () => ({ value: decodeValue(encodeValue(create())) })
  for (const [property, [key, descriptor] = []] of Object.entries(PROPERTIES).map(([name, entry]) => [name, entry ?? undefined] as const)) {
    const ways = [(value: object) => withProperty(value, property)]
    // Also try plain assignment, except for `__proto__`, which the state treats as an ordinary key by design.
    if (key !== undefined && key !== '__proto__' && 'value' in (descriptor ?? {}))
      ways.push((value) => (Reflect.set(value, key, descriptor?.value), value))
    for (const change of ways) {
      const found = attempt(() => commit(stored(), (state) => change(state.value as object)))
      if (found !== REFUSED) expect(found, property).toEqual(observe(change(stored().value as object)))
    }
  }
})

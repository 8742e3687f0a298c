/** The views that application code gets instead of the state's containers. Every access to a view goes through its `Handle`. */
import { BalsaError } from '@balsa/raft'
import type { Draft } from './draft.js'
import type { Collection } from './editor.js'

export function unsupported(): never {
  throw new BalsaError('INVALID', 'replicated state cannot be frozen, given accessors or prototypes, or changed through a prototype', {
    hint: 'With immer, call setAutoFreeze(false). To work on a copy, use cloneState().',
  })
}

/** Is told which properties the code looks up, lists and assigns. */
export interface Observer {
  onRead(object: object, key: unknown): void
  onList?(object: object): void
  onWrite?(key: unknown): void
}

type Method = (this: unknown, ...args: unknown[]) => unknown

const clamp = (value: number, max: number): number => Math.min(Math.max(value, 0), max)
const toInteger = (value: unknown): number => Math.trunc(value as number) || 0

const HANDLE = Symbol('handle')

/** Returns the handle of a view. It also returns that handle for an object that inherits from the view. */
export const handleOf = (object: object): unknown => (object as { [HANDLE]?: unknown })[HANDLE]

/** Returns the first index and element for which the callback gives `wanted`, or index -1. Only `find` and `findIndex` visit holes. */
function search(array: Handle, view: unknown, [callback, self]: unknown[], visitsHoles: boolean, wanted = true): [number, unknown] {
  const target = array.target as unknown[]
  if (typeof callback !== 'function') throw new TypeError(`${String(callback)} is not a function`)
  for (let at = 0, { length } = target; at < length; at++) {
    if (!visitsHoles && !(at in target)) continue
    const item = array.element(at)
    if (Boolean((callback as Method).call(self, item, at, view)) === wanted) return [at, item]
  }
  return [-1, undefined]
}

/** Faster versions of some array methods. The built-in versions would pass every element through the proxy. */
const ARRAY_METHODS = new Map<unknown, (array: Handle, length: number, args: unknown[], view: unknown) => unknown>([
  ['find', (array, _length, args, view) => search(array, view, args, true)[1]],
  ['findIndex', (array, _length, args, view) => search(array, view, args, true)[0]],
  ['some', (array, _length, args, view) => search(array, view, args, false)[0] >= 0],
  ['every', (array, _length, args, view) => search(array, view, args, false, false)[0] < 0],
  ['shift', (array, length) => array.splice(0, Math.min(1, length), [])[0]],
  [
    'unshift',
    (array, length, items) => {
      array.splice(0, 0, items)
      return length + items.length
    },
  ],
  [
    'splice',
    (array, length, args) => {
      const from = toInteger(args[0])
      const start = clamp(from < 0 ? length + from : from, length)
      return array.splice(start, clamp(args.length === 1 ? length : toInteger(args[1]), length - start), args.slice(2))
    },
  ],
])

/**
 * Reads and writes one container of the state during one transaction. It takes and returns values as the application sees them. It is also
 * the handler of the container's proxy, which saves one allocation per accessed object.
 */
export abstract class Handle implements ProxyHandler<object> {
  abstract readonly target: object
  abstract readonly draft: Draft
  abstract readonly view: object
  abstract readonly observer: Observer | undefined
  abstract read(key: unknown): unknown
  /** Reads an array element. It is equivalent to `read`, but faster. */
  abstract element(index: number): unknown
  abstract write(key: unknown, value: unknown): void
  abstract delete(key: unknown): boolean
  abstract splice(start: number, count: number, items: unknown[]): unknown[]

  get(target: object, key: string | symbol, view: unknown): unknown {
    if (key === HANDLE) return this
    const value = this.read(key)
    // Never return the inherited `__proto__`, so that `state.users[name].admin = true` cannot modify Object.prototype.
    if (value !== undefined || key === '__proto__' || this.draft.has(target, key)) return value
    const inherited = (Object.getPrototypeOf(target) as Record<PropertyKey, unknown> | null)?.[key]
    const method = ARRAY_METHODS.get(key)
    if (method === undefined || !Array.isArray(target)) return inherited
    const call = (args: unknown[]): unknown => method(this, target.length, args, view)
    return function (this: unknown, ...args: unknown[]): unknown {
      return this === view ? call(args) : (inherited as Method).apply(this, args)
    }
  }

  has(target: object, key: string | symbol): boolean {
    this.observer?.onRead(target, key)
    const prototype = Reflect.getPrototypeOf(target)
    return this.draft.has(target, key) || (prototype !== null && key in prototype)
  }

  ownKeys(target: object): (string | symbol)[] {
    this.observer?.onList?.(target)
    return Reflect.ownKeys(this.draft.contentsOf(target))
  }

  getOwnPropertyDescriptor(target: object, key: string | symbol): PropertyDescriptor | undefined {
    this.observer?.onRead(target, key)
    if (!this.draft.has(target, key)) return undefined
    const isOrdinary = !isLength(target, key)
    return { value: this.read(key), writable: true, enumerable: isOrdinary, configurable: isOrdinary }
  }

  set(_target: object, key: string | symbol, value: unknown, receiver: object): boolean {
    // An object that inherits from the view gets its own property, as in plain JavaScript.
    if (receiver !== this.view && Object.prototype.isPrototypeOf.call(this.view, receiver)) return Reflect.set({}, key, value, receiver)
    this.write(key, value)
    return true
  }

  deleteProperty(target: object, key: string | symbol): boolean {
    if (isLength(target, key)) return false
    this.delete(key)
    return true
  }

  defineProperty(): never {
    unsupported()
  }

  setPrototypeOf(): never {
    unsupported()
  }

  preventExtensions(): never {
    unsupported()
  }
}

export const isLength = (target: object, key: unknown): boolean => key === 'length' && Array.isArray(target)

export const objectView = (handle: Handle): object => new Proxy(handle.target, handle)

type View = Collection & { readonly [HANDLE]: Handle }

const ITERATOR_PROTOTYPE = Object.getPrototypeOf(Object.getPrototypeOf([].values())) as object

/** Returns an iterator without `return`, so that it can continue after a `break`, like the built-in ones. */
function iterate({ draft, target }: Handle, map: (key: unknown) => unknown): object {
  const keys = draft.keys(target)
  const next = (): IteratorResult<unknown> => {
    const step = keys.next()
    return step.done === true ? step : { value: map(step.value), done: false }
  }
  return Object.assign(Object.create(ITERATOR_PROTOTYPE) as object, { next })
}

const valueAt = (handle: Handle, key: unknown): unknown => (handle.target instanceof Set ? key : handle.read(key))
const copyOf = (view: Collection): Collection => (view instanceof Map ? new Map(view.entries()) : new Set(view.keys()))

function put(handle: Handle, view: View, key: unknown, value: unknown): View {
  handle.write(key, value)
  return view
}

function getOrInsert(handle: Handle, key: unknown, compute: Method): unknown {
  if (!handle.draft.has(handle.target, key)) handle.write(key, compute(key))
  return handle.read(key)
}

const COLLECTION_METHODS: Record<string, (handle: Handle, view: View, a: unknown, b: unknown) => unknown> = {
  has: ({ draft, target }, _view, key) => draft.has(target, key),
  get: (handle, _view, key) => handle.read(key),
  set: put,
  add: (handle, view, key) => put(handle, view, key, undefined),
  getOrInsert: (handle, _view, key, value) => getOrInsert(handle, key, () => value),
  getOrInsertComputed: (handle, _view, key, compute) => getOrInsert(handle, key, compute as Method),
  delete: (handle, _view, key) => handle.delete(key),
  clear(handle) {
    for (const key of handle.draft.keys(handle.target)) handle.delete(key)
  },
  keys: (handle) => iterate(handle, (key) => key),
  values: (handle) => iterate(handle, (key) => valueAt(handle, key)),
  entries: (handle) => iterate(handle, (key) => [key, valueAt(handle, key)]),
  forEach(handle, view, visit, self) {
    for (const key of handle.draft.keys(handle.target)) (visit as Method).call(self, valueAt(handle, key), key, view)
  },
}

/**
 * Builds overrides for every Map or Set method of this runtime. Methods missing from COLLECTION_METHODS, such as `union`, are read-only and
 * run on a copy. Methods are bound, because programs for release 0.2.0 rely on that: `ids.filter(state.tags.has)`.
 */
function overridesOf(prototype: object, iterator: string): [PropertyKey, PropertyDescriptor][] {
  const override = (name: string): PropertyDescriptor => {
    const method = COLLECTION_METHODS[name] ?? ((_handle, view, a, b) => (Reflect.get(prototype, name) as Method).call(copyOf(view), a, b))
    return {
      get(this: View): Method {
        return (a, b) => method(this[HANDLE], this, a, b)
      },
      set: unsupported,
    }
  }
  function size(this: View): number {
    return this[HANDLE].draft.size(this[HANDLE].target as Collection)
  }
  function inspect(this: View): Collection {
    return copyOf(this)
  }
  const names = Object.getOwnPropertyNames(prototype).filter((name) => name !== 'constructor' && name !== 'size')
  return [
    ...names.map((name): [string, PropertyDescriptor] => [name, override(name)]),
    ['size', { get: size }],
    [Symbol.iterator, override(iterator)],
    [Symbol.for('nodejs.util.inspect.custom'), { value: inspect }],
  ]
}

const MAP_OVERRIDES = overridesOf(Map.prototype, 'entries')
const SET_OVERRIDES = overridesOf(Set.prototype, 'values')
const PLACEHOLDER = Symbol('replicated state: copy it with new Map() or new Set() first')

/**
 * Creates the view of a Map or Set: a real Map or Set with overridden methods. Deep-equality checks would not recognize a proxy as one.
 * `structuredClone` ignores the overrides and would return a wrong copy, so the view's only real entry is a symbol, which makes it throw.
 */
export function collectionView(handle: Handle): object {
  const view = handle.target instanceof Map ? new Map().set(PLACEHOLDER, PLACEHOLDER) : new Set().add(PLACEHOLDER)
  for (const [name, descriptor] of view instanceof Map ? MAP_OVERRIDES : SET_OVERRIDES) Object.defineProperty(view, name, descriptor)
  return Object.defineProperty(view, HANDLE, { value: handle })
}

/** Whether a call such as `Map.prototype.set.call(view)` has bypassed the overrides. */
export const wasBypassed = (view: Collection): boolean => Reflect.get(Object.getPrototypeOf(view) as object, 'size', view) !== 1

/** Whether the view has a property besides its overrides and its handle. */
export const wasExtended = (view: Collection): boolean =>
  Reflect.ownKeys(view).length > (view instanceof Map ? MAP_OVERRIDES : SET_OVERRIDES).length + 1

/**
 * Runs a command as release 0.2.0 does. Old logs and mixed clusters depend on every detail, so this behaviour must not change.
 *
 * A command runs atomically. It gets proxies that change the state in place and keep an undo log, so the cost depends on what it touches,
 * not on the size of the state. Objects that it stores are checked and copied when it returns. The state is therefore always serializable,
 * and shares no objects with the application.
 */
import { encodeWith, isObject, requirePrimitiveKey, unserializable } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { slotsOf, UndoLog } from './undo-log.js'
import { copyAroundProxies, legacyKindOf } from './values.js'

const READS_PER_REPORT = 4096

/**
 * Returns the encoded result of `run`. If `run` throws, or stores or returns something unserializable, the state is unchanged. `onBusy` is
 * called periodically while `run` reads the state, and `onReach` before `run` can change an object. A write after `run` has returned calls
 * `onLateWrite` if it is given, and otherwise throws.
 */
export function transact<State extends object>(
  state: State,
  run: (state: State) => unknown,
  onBusy?: () => void,
  onReach?: (object: object) => void,
  onLateWrite?: () => void,
): Uint8Array {
  return new Transaction(onBusy, onReach, onLateWrite).run(state, run)
}

function unsupported(): never {
  throw new BalsaError('INVALID', 'replicated state cannot be frozen or given accessors, prototypes or properties on a Map or Set')
}

const REFUSED_TRAPS = { defineProperty: unsupported, setPrototypeOf: unsupported, preventExtensions: unsupported }

class Transaction {
  readonly #undo = new UndoLog()
  /** Maps each object of the state to the view that the application gets for it. */
  readonly #views = new Map<object, object>()
  readonly #targets = new Map<object, object>()
  /** The application's objects that the command has put into the state, and where it put them. They are copied when it returns. */
  readonly #foreign = new Set<unknown>()
  readonly #foreignSlots: [container: object, key: unknown][] = []
  readonly #onBusy: (() => void) | undefined
  readonly #onReach: ((object: object) => void) | undefined
  #onLateWrite: (() => void) | undefined
  #reads = 0
  #writable = true

  constructor(onBusy?: () => void, onReach?: (object: object) => void, onLateWrite?: () => void) {
    this.#onLateWrite = onLateWrite
    this.#onReach = onReach
    this.#onBusy = onBusy
  }

  run<State>(state: State, run: (state: State) => unknown): Uint8Array {
    let committed = false
    try {
      const result = run(this.#view(state) as State)
      if (result instanceof Promise) {
        // Ignore the promise's rejection at the async function's next write. The caller gets the error below instead.
        result.catch(() => undefined)
        this.#onLateWrite = undefined
        throw new BalsaError('INVALID', 'commands and reads must be synchronous, but this one returned a promise')
      }
      const encoded = encodeWith(result, { unwrap: this.#unwrap, kindOf: legacyKindOf })
      if (this.#foreignSlots.length > 0) this.#copyForeign()
      committed = true
      return encoded
    } finally {
      this.#writable = false
      if (!committed) this.#undo.rollBack()
    }
  }

  readonly #unwrap = (value: object): object | undefined => this.#targets.get(value)

  #copyForeign(): void {
    const slots = this.#foreignSlots.filter(([container, key]) => this.#foreign.has(slotsOf(container).get(key)))
    const values = slots.map(([container, key]) => slotsOf(container).get(key))
    const copies = copyAroundProxies(values, this.#unwrap)
    for (const [at, [container, key]] of slots.entries()) slotsOf(container).set(key, copies[at])
  }

  #view(value: unknown): unknown {
    if (++this.#reads % READS_PER_REPORT === 0) this.#onBusy?.()
    if (!isObject(value) || this.#foreign.has(value)) return value
    const known = this.#views.get(value)
    if (known !== undefined) return known
    this.#onReach?.(value)
    const kind = legacyKindOf(value)
    let view = value
    if (kind === 'date' || kind === 'bytes') {
      this.#undo.preserve(value as Date | Uint8Array)
    } else {
      view = value instanceof Map || value instanceof Set ? this.#collection(value) : new Proxy(value, this.#objectTraps)
      this.#targets.set(view, value)
    }
    this.#views.set(value, view)
    return view
  }

  readonly #objectTraps: ProxyHandler<object> = {
    ...REFUSED_TRAPS,
    get: (target, key): unknown => {
      if (Object.hasOwn(target, key)) return this.#view(Reflect.get(target, key))
      // Hide `__proto__`, so that `state.users[name].admin = true` cannot modify Object.prototype.
      return key === '__proto__' ? undefined : Reflect.get(target, key)
    },
    set: (target, key, value) => {
      this.#set(target, key, value)
      return true
    },
    deleteProperty: (target, key) => {
      this.#delete(target, key)
      return true
    },
  }

  #collection(target: Map<unknown, unknown> | Set<unknown>): object {
    const put = (key: unknown, value: unknown): object => {
      this.#set(target, key, value)
      return view
    }
    const entries = () => mapped(target.entries(), ([key, value]) => [key, this.#view(value)])
    const methods: Record<PropertyKey, unknown> = {
      has: (key: unknown) => target.has(key),
      keys: () => target.keys(),
      values: () => mapped(target.values(), (value) => this.#view(value)),
      entries,
      delete: (key: unknown) => this.#delete(target, key),
      clear: () => target.forEach((_value, key) => this.#delete(target, key)),
      forEach: (visit: (...args: unknown[]) => void, self: unknown) =>
        target.forEach((value, key) => visit.call(self, this.#view(value), key, view)),
      ...(target instanceof Map
        ? { get: (key: unknown) => this.#view(target.get(key)), set: put, [Symbol.iterator]: entries }
        : { add: (key: unknown) => put(key, key), [Symbol.iterator]: () => target.values() }),
    }
    const view: object = new Proxy(target, {
      ...REFUSED_TRAPS,
      get: (_target, key): unknown => (Object.hasOwn(methods, key) ? methods[key] : Reflect.get(target, key)),
    })
    return view
  }

  #set(container: object, key: unknown, value: unknown): void {
    if (!this.#mayWrite()) return
    requirePrimitiveKey(key)
    if (typeof value === 'function' || typeof value === 'symbol') throw unserializable(`a ${typeof value}`)
    if (isObject(value) && !this.#targets.has(value)) {
      this.#foreign.add(value)
      this.#foreignSlots.push([container, key])
    }
    this.#undo.set(container, key, isObject(value) ? (this.#unwrap(value) ?? value) : value)
  }

  #delete(container: object, key: unknown): boolean {
    return this.#mayWrite() && this.#undo.delete(container, key)
  }

  #mayWrite(): boolean {
    if (this.#writable) return true
    if (this.#onLateWrite !== undefined) {
      this.#onLateWrite()
      return false
    }
    throw new BalsaError('INVALID', 'replicated state can only be changed inside a command', {
      hint: 'In a read, copy before sorting or changing, for example with toSorted().',
    })
  }
}

function* mapped<From, To>(items: Iterable<From>, map: (item: From) => To): Generator<To> {
  for (const item of items) yield map(item)
}

/**
 * Runs application code against the state, records its changes, and rolls them back. The code gets views (proxies), so the cost depends on
 * what it touches, not on the state's size. Objects that it stores are encoded when it returns, so the state shares none with it.
 */
import { types } from 'node:util'
import {
  decodeValue,
  encodeWith,
  hasProperties,
  isObject,
  kindOf,
  refuseProperty,
  requirePrimitiveKey,
  unserializable,
} from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { type Changes, encodeChanges, OPERATION, type Reached } from './changes.js'
import { Draft } from './draft.js'
import { isCollection } from './editor.js'
import { detachThrown } from './thrown.js'
import { collectionView, Handle, handleOf, isLength, type Observer, objectView, unsupported, wasBypassed, wasExtended } from './views.js'

const READS_PER_REPORT = 4096

export type Code = (state: never) => unknown
/** Code that also gets `isInState`, which reports whether an object is currently part of the state. */
export type InspectingCode = (state: never, isInState: (object: object) => boolean) => unknown

export interface Context {
  readonly observer?: Observer | undefined
  /** Holds the changes of earlier commands in the batch. */
  readonly draft: Draft
  /** Called periodically while the code reads the state. */
  readonly onBusy?: () => void
  /** Called for a write after the code has returned. The write has no effect. */
  readonly onLateWrite?: () => void
}

/** Returns a command's encoded result and changes. Throws the command's error, or INVALID for an unserializable result or change. */
export function runCommand(state: object, command: InspectingCode, context: Context): { result: Uint8Array; changes: Changes } {
  const transaction = new Transaction(context, true)
  const result = transaction.run(state, command)
  return { result, changes: encodeChanges(transaction.operations, (object) => transaction.nodeOf(object)) }
}

/** Runs `reader` on a read-only view of the state, and returns its encoded result. */
export const runReader = (state: object, reader: Code): Uint8Array =>
  new Transaction({ draft: new Draft() }, false).run(state, (view) => reader(view))

class Transaction {
  readonly context: Context
  /** The recorded operations in the format of changes.ts, except that state objects are still represented by their views. */
  readonly operations: unknown[] = []
  /** Maps each accessed state object to its node. A view that is not a proxy is also a key. */
  readonly #nodes = new Map<object, Node>()
  /** The objects whose views are not proxies. Writes to such views can go unnoticed, so they are checked when the code returns. */
  readonly unobserved: Node[] = []
  /** The application's own objects that the code has stored in the state. */
  #foreign: Set<object> | undefined
  #isWritable: boolean
  #isAsynchronous = false
  #reads = 0

  constructor(context: Context, isWritable: boolean) {
    this.context = context
    this.#isWritable = isWritable
  }

  run(state: object, code: InspectingCode): Uint8Array {
    const { draft } = this.context
    const { savepoint } = draft
    try {
      const result = code(this.viewOf(state, null, null) as never, (object) => this.#holds(object))
      if (result instanceof Promise) {
        // Ignore the promise's rejection at the async function's next write. The caller gets the error below instead.
        result.catch(() => undefined)
        this.#isAsynchronous = true
        throw new BalsaError('INVALID', 'commands and reads must be synchronous, but this one returned a promise')
      }
      for (const node of this.unobserved) node.compareView()
      return this.#encode(result)
    } catch (error) {
      throw this.#detach(error)
    } finally {
      this.#isWritable = false
      draft.rollBack(savepoint)
    }
  }

  #encode(value: unknown): Uint8Array {
    const { draft } = this.context
    return encodeWith(value, { unwrap: (view) => this.nodeOf(view)?.target, contentsOf: draft.contentsOf })
  }

  #detach(error: unknown): unknown {
    try {
      return detachThrown(error, (object) => this.nodeOf(object) && decodeValue(this.#encode(object)))
    } catch {
      // Copying failed because the command stored an unserializable value. Throw the command's own error, which is more useful.
      return error
    }
  }

  /** Returns the `Node` that tracks a state object, given the object or its view. Returns undefined for any other object. */
  nodeOf(object: object): Node | undefined {
    const known = this.#nodes.get(object)
    if (known !== undefined) return known
    const handle = handleOf(object)
    return handle instanceof Node && handle.view === object && this.#nodes.get(handle.target) === handle ? handle : undefined
  }

  viewOf(value: unknown, parent: Node | null, key: unknown): unknown {
    if (++this.#reads % READS_PER_REPORT === 0) this.context.onBusy?.()
    if (!isObject(value) || this.#foreign?.has(value) === true) return value
    const known = this.#nodes.get(value)
    if (known !== undefined) return known.view
    const node = new Node(this, value, parent, key)
    this.#nodes.set(value, node)
    if (this.unobserved.at(-1) === node) this.#nodes.set(node.view, node)
    return node.view
  }

  /** Converts a value from the application to what the draft stores: a view becomes its target. Throws for a function or symbol. */
  toStored(value: unknown): unknown {
    if (typeof value === 'function' || typeof value === 'symbol') throw unserializable(`a ${typeof value}`)
    if (!isObject(value)) return value
    const node = this.nodeOf(value)
    if (node === undefined) (this.#foreign ??= new Set()).add(value)
    return node?.target ?? value
  }

  /** Whether the object is a view of the state, or an application object that the command has stored in the state. */
  #holds(object: object): boolean {
    return this.nodeOf(object) !== undefined || this.#foreign?.has(object) === true
  }

  /** Whether a write may proceed. Returns false after the command has returned, and throws in a reader. */
  mayWrite(): boolean {
    const { draft, onLateWrite } = this.context
    if (this.#isWritable && !draft.isClosed) return true
    if (onLateWrite !== undefined && !this.#isAsynchronous) {
      onLateWrite()
      return false
    }
    throw new BalsaError('INVALID', 'replicated state can only be changed inside a command', {
      hint: 'In a read, copy before sorting or changing, for example with toSorted().',
    })
  }
}

/** Tracks one state object during one transaction: its view, how it was reached, and the writes to it. */
class Node extends Handle implements Reached {
  readonly target: object
  readonly parent: Node | null
  readonly key: unknown
  readonly draft: Draft
  readonly view: object
  readonly #transaction: Transaction
  /** For each assigned key, the position of its value in `operations`. Assigning the key again overwrites the value there. */
  #assignments: Map<unknown, number> | undefined

  constructor(transaction: Transaction, target: object, parent: Node | null, key: unknown) {
    super()
    this.#transaction = transaction
    this.target = target
    this.parent = parent
    this.key = key
    this.draft = transaction.context.draft
    const kind = kindOf(target)
    if (kind === 'object' || kind === 'array' || kind === 'bareObject') {
      this.view = objectView(this)
      return
    }
    transaction.unobserved.push(this)
    if (kind === 'map' || kind === 'set') this.view = collectionView(this)
    else if (kind === 'date') this.view = new Date(target as Date)
    else this.view = kind === 'bytes' ? new Uint8Array(target as Uint8Array) : Buffer.from(target as Uint8Array)
  }

  get observer(): Observer | undefined {
    return this.#transaction.context.observer
  }

  read(key: unknown): unknown {
    this.observer?.onRead(this.target, key)
    return this.#transaction.viewOf(this.draft.get(this.target, key), this, key)
  }

  element(index: number): unknown {
    return this.#transaction.viewOf((this.target as unknown[])[index], this, index)
  }

  write(key: unknown, value: unknown): void {
    const { target, draft } = this
    if (!this.#transaction.mayWrite()) return
    requirePrimitiveKey(key)
    this.observer?.onWrite?.(key)
    if (isLength(target, key)) return this.#setLength(Number(value))
    draft.set(target, key, this.#transaction.toStored(value))
    this.#assignments ??= new Map()
    const position = this.#assignments.get(key)
    if (position === undefined) this.#assignments.set(key, this.#record(OPERATION.set, key, value))
    else this.#transaction.operations[position] = value
  }

  delete(key: unknown): boolean {
    if (!this.#transaction.mayWrite() || !this.draft.has(this.target, key)) return false
    this.draft.delete(this.target, key)
    const position = this.#assignments?.get(key)
    if (position !== undefined) this.#transaction.operations[position] = undefined
    this.#assignments?.delete(key)
    this.#record(OPERATION.delete, key)
    return true
  }

  splice(start: number, count: number, items: unknown[]): unknown[] {
    const transaction = this.#transaction
    const array = this.target as unknown[]
    if (!transaction.mayWrite()) return []
    const removed = array.slice(start, start + count).map((item, at) => transaction.viewOf(item, this, start + at))
    const stored = items.map((item) => transaction.toStored(item))
    this.draft.splice(array, start, count, stored)
    this.#assignments = undefined
    this.#record(OPERATION.splice, start, [count, items])
    return removed
  }

  /** Records the changes to a Date or Uint8Array, whose view is a copy. Throws if the view was changed in an unsupported way. */
  compareView(): void {
    const { target, view, draft } = this
    if (isCollection(view) && wasBypassed(view)) unsupported()
    if (isCollection(view) ? wasExtended(view) : hasProperties(view, true)) throw refuseProperty(view)
    if (types.isDate(target) && types.isDate(view) && !Object.is(target.getTime(), view.getTime())) {
      draft.setTime(target, view.getTime())
      this.#record(OPERATION.setTime, view.getTime())
    }
    if (types.isUint8Array(target) && types.isUint8Array(view) && Buffer.compare(target, view) !== 0) {
      let [start, end] = [0, view.length]
      while (view[start] === target[start]) start++
      while (end > start && view[end - 1] === target[end - 1]) end--
      draft.write(target, start, view.subarray(start, end))
      this.#record(OPERATION.write, start, view.subarray(start, end))
    }
  }

  #setLength(length: number): void {
    if (length === (this.target as unknown[]).length) return
    this.draft.set(this.target, 'length', length)
    this.#assignments = undefined
    this.#record(OPERATION.set, 'length', length)
  }

  /** Appends an operation, and returns the position of `b` in `operations`. */
  #record(code: number, a: unknown, b?: unknown): number {
    return this.#transaction.operations.push(code, this.view, a, b) - 1
  }
}

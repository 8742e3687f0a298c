/**
 * Runs application code against the state, records its changes, and undoes them. The code gets views, so the cost follows what it touches
 * rather than the size of the state. Objects that it stores are encoded when it returns: the state shares nothing with the application.
 */
import { types } from 'node:util'
import { BalsaError } from '@balsa/raft'
import { hasProperties, kindOf, refuseProperty, unserializable } from '../kinds.js'
import { decodeValue, encodeWith, isObject, requirePrimitiveKey } from '../values.js'
import { type Changes, encodeChanges, OPERATION, type Reached } from './changes.js'
import { Draft } from './draft.js'
import { isCollection } from './editor.js'
import { detachThrown } from './thrown.js'
import { collectionView, Handle, handleOf, isLength, objectView, unsupported, wasBypassed, wasExtended } from './views.js'

const READS_PER_REPORT = 4096

export type Code = (state: never) => unknown
/** `isInState` tells whether an object is part of the state, as the code has left it so far. */
export type InspectingCode = (state: never, isInState: (object: object) => boolean) => unknown

interface Context {
  /** Holds the changes of earlier commands in the batch. */
  readonly draft: Draft
  /** Called now and then while the code keeps reading the state. */
  readonly onBusy?: () => void
  /** Called for a write after the code has returned. The write has no effect. */
  readonly onLateWrite?: () => void
  /** Whether a Buffer stays one in the result and the changes. */
  readonly keepsBuffers?: boolean
}

/** Throws what `command` throws, and INVALID if it stores or returns something unserializable. */
export function runCommand(state: object, command: InspectingCode, context: Context): { result: Uint8Array; changes: Changes } {
  const transaction = new Transaction(context, true)
  const result = transaction.run(state, command)
  return { result, changes: encodeChanges(transaction.operations, (object) => transaction.nodeOf(object), context.keepsBuffers) }
}

/** Returns the encoded result. */
export const runReader = (state: object, reader: Code): Uint8Array =>
  new Transaction({ draft: new Draft(), keepsBuffers: true }, false).run(state, (view) => reader(view))

class Transaction {
  readonly context: Context
  /** In the format of changes.ts, with views for the objects of the state. */
  readonly operations: unknown[] = []
  /** The nodes by object of the state, and also by view if the view is not a proxy. */
  readonly #nodes = new Map<object, Node>()
  /** Nodes whose views are not proxies, and can change unobserved. */
  readonly unobserved: Node[] = []
  /** The application's own objects that it has stored. */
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
        // The rest of the function fails at its next write. The caller gets the error below instead.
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
    const { draft, keepsBuffers } = this.context
    return encodeWith(value, { unwrap: (view) => this.nodeOf(view)?.target, contentsOf: draft.contentsOf, keepsBuffers })
  }

  #detach(error: unknown): unknown {
    try {
      return detachThrown(error, (object) => this.nodeOf(object) && decodeValue(this.#encode(object)))
    } catch {
      // The command has stored something that cannot be copied. Its own error says more.
      return error
    }
  }

  /** Takes an object of the state, or its view. */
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

  /** What the draft holds for a value of the application. */
  toStored(value: unknown): unknown {
    if (typeof value === 'function' || typeof value === 'symbol') throw unserializable(`a ${typeof value}`)
    if (!isObject(value)) return value
    const node = this.nodeOf(value)
    if (node === undefined) (this.#foreign ??= new Set()).add(value)
    return node?.target ?? value
  }

  /** Whether the object is a view, or the code has stored it. */
  #holds(object: object): boolean {
    return this.nodeOf(object) !== undefined || this.#foreign?.has(object) === true
  }

  /** False for a late write. Throws in a reader. */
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

/** One object of the state within one transaction. */
class Node extends Handle implements Reached {
  readonly target: object
  readonly parent: Node | null
  readonly key: unknown
  readonly draft: Draft
  readonly view: object
  readonly #transaction: Transaction
  /** Where `operations` holds the value of each key that was set, so that only the last one is logged. */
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

  read(key: unknown): unknown {
    return this.#transaction.viewOf(this.draft.get(this.target, key), this, key)
  }

  element(index: number): unknown {
    return this.#transaction.viewOf((this.target as unknown[])[index], this, index)
  }

  write(key: unknown, value: unknown): void {
    const { target, draft } = this
    if (!this.#transaction.mayWrite()) return
    requirePrimitiveKey(key)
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

  /** The view of a Date or Uint8Array is a copy. This records how it differs. */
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

  /** Returns the position of `b`. */
  #record(code: number, a: unknown, b?: unknown): number {
    return this.#transaction.operations.push(code, this.view, a, b) - 1
  }
}

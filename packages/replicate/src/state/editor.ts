/** The primitive operations from which every state change is built. `DIRECT` applies them without an undo log. */
import { setOwn } from '@balsa/node/internal'

/** Reads and changes containers: objects, arrays, Maps and Sets. A Set is treated as mapping each member to itself. */
export interface Editor {
  has(container: object, key: unknown): boolean
  /** Returns the value of an own key. Inherited properties give undefined. */
  get(container: object, key: unknown): unknown
  set(container: object, key: unknown, value: unknown): void
  delete(container: object, key: unknown): void
  splice(array: unknown[], start: number, count: number, items: readonly unknown[]): void
  setTime(date: Date, time: number): void
  write(bytes: Uint8Array, offset: number, data: Uint8Array): void
}

export type Collection = Map<unknown, unknown> | Set<unknown>

export const isCollection = (value: object): value is Collection => value instanceof Map || value instanceof Set

/** The most items to spread into one call. More could overflow the stack. */
const MAX_ARGUMENTS = 10_000

export const DIRECT: Editor = {
  has: (container, key) => (isCollection(container) ? container.has(key) : Object.hasOwn(container, key as string)),
  get(container, key): unknown {
    if (container instanceof Map) return container.get(key)
    if (!DIRECT.has(container, key)) return undefined
    return container instanceof Set ? key : (container as Record<string, unknown>)[key as string]
  },
  set(container, key, value) {
    if (container instanceof Map) container.set(key, value)
    else if (container instanceof Set) container.add(key)
    else setOwn(container, key as string, value)
  },
  delete(container, key) {
    if (isCollection(container)) container.delete(key)
    else Reflect.deleteProperty(container, key as string)
  },
  splice(array, start, count, items) {
    array.splice(start, count, ...items.slice(0, MAX_ARGUMENTS))
    for (let at = MAX_ARGUMENTS; at < items.length; at += MAX_ARGUMENTS) array.splice(start + at, 0, ...items.slice(at, at + MAX_ARGUMENTS))
    // Restore the holes of a sparse `items`, which spreading has filled with undefined.
    for (let at = 0; at < items.length; at++) if (!(at in items)) Reflect.deleteProperty(array, start + at)
  },
  setTime: (date, time) => void date.setTime(time),
  write: (bytes, offset, data) => bytes.set(data, offset),
}

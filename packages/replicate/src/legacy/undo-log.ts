import { setOwn } from '@balsa/node/internal'

/** A common interface to the entries of objects, arrays, Maps and Sets. */
export interface Slots {
  has(key: unknown): boolean
  get(key: unknown): unknown
  set(key: unknown, value: unknown): unknown
  delete(key: unknown): unknown
  keys(): Iterable<unknown>
}

export function slotsOf(container: object): Slots {
  if (container instanceof Map) return container
  if (container instanceof Set) {
    return {
      has: (key) => container.has(key),
      get: (key) => key,
      set: (key) => container.add(key),
      delete: (key) => container.delete(key),
      keys: () => container,
    }
  }
  return {
    has: (key: string) => Object.hasOwn(container, key),
    get: (key: string): unknown => Reflect.get(container, key),
    set: (key: string, value) => setOwn(container, key, value),
    delete: (key: string) => Reflect.deleteProperty(container, key),
    keys: () => Object.keys(container),
  }
}

/**
 * The insertion order of the keys in each container that has had a deletion. A rollback uses it to restore a deleted key's position.
 * Listing the keys at every deletion instead would make deleting O(n).
 */
const ranks = new WeakMap<object, Map<unknown, number>>()
let nextRank = 0

/** Changes containers in place, and can restore them exactly, key order included. */
export class UndoLog {
  readonly #steps: (() => unknown)[] = []
  readonly #deletedFrom = new Set<object>()

  set(container: object, key: unknown, value: unknown): void {
    if (Array.isArray(container)) {
      const { length } = container
      const kept = key === 'length' ? Number(value) : length
      const tail = container.slice(kept)
      this.#steps.push(() => {
        container.length = length
        tail.forEach((item: unknown, at) => (container[kept + at] = item))
      })
    }
    const slots = slotsOf(container)
    if (slots.has(key)) {
      const before = slots.get(key)
      this.#steps.push(() => slots.set(key, before))
    } else {
      ranks.get(container)?.set(key, nextRank++)
      this.#steps.push(() => {
        slots.delete(key)
        ranks.get(container)?.delete(key)
      })
    }
    slots.set(key, value)
  }

  /** Returns whether the key existed. */
  delete(container: object, key: unknown): boolean {
    const slots = slotsOf(container)
    if (!slots.has(key)) return false
    const before = slots.get(key)
    this.#steps.push(() => slots.set(key, before))
    if (!Array.isArray(container)) this.#removeRank(container, key)
    slots.delete(key)
    return true
  }

  /** Saves a copy of a Date or Uint8Array for rollback, because changes to those cannot be intercepted. */
  preserve(value: Date | Uint8Array): void {
    if (value instanceof Uint8Array) this.#steps.push(value.set.bind(value, value.slice()))
    else this.#steps.push(value.setTime.bind(value, value.getTime()))
  }

  rollBack(): void {
    for (const step of this.#steps.toReversed()) step()
    for (const container of this.#deletedFrom) {
      const slots = slotsOf(container)
      for (const [key] of [...(ranks.get(container) ?? [])].sort((a, b) => a[1] - b[1])) {
        const value = slots.get(key)
        slots.delete(key)
        slots.set(key, value)
      }
    }
  }

  #removeRank(container: object, key: unknown): void {
    const known = ranks.get(container) ?? new Map(Array.from(slotsOf(container).keys(), (each) => [each, nextRank++]))
    const rank = known.get(key) ?? 0
    ranks.set(container, known)
    known.delete(key)
    this.#steps.push(() => known.set(key, rank))
    this.#deletedFrom.add(container)
  }
}

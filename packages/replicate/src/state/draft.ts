/**
 * Uncommitted changes to the state. They are made in place, and must be rolled back before any other code runs.
 *
 * Deletions are not made in place, because restoring a key's position would mean rebuilding the container. Instead, an overlay hides the
 * key and holds the keys that are added afterwards. A rollback therefore costs only as much as the changes did.
 *
 * A command may be interrupted between any two statements (`Supervisor.runLimited`), and the whole draft is then rolled back. So each undo
 * step is registered before its change, and is correct even if the change, or the step itself, ran only partly or not at all.
 */
import { type Collection, DIRECT, type Editor, isCollection } from './editor.js'

interface Added {
  readonly key: unknown
  value: unknown
}

interface Overlay {
  readonly hidden: Set<unknown>
  readonly added: Map<unknown, Added>
  /** The added entries in insertion order. An entry is valid only while it is also in `added`. */
  readonly order: Added[]
  /** Whether keys are deleted in place, not hidden, because the rollback rebuilds the container. Reset before the next savepoint. */
  isPurged: boolean
  /** How many times iterators have had to skip a key in `hidden`, that is, a deleted key. */
  skipped: number
}

const SKIPS_PER_KEY = 8

const isIndex = (key: unknown): boolean => String(Number(key) >>> 0) === key

export class Draft implements Editor {
  /** Set after the final rollback. It blocks writes from an interrupted command's callbacks, because nothing would undo them. */
  isClosed = false
  readonly #undo: (() => unknown)[] = []
  readonly #overlays = new Map<object, Overlay>()

  /** The current position in the undo log, to pass to `rollBack`. */
  get savepoint(): number {
    return this.#undo.length
  }

  rollBack(savepoint = 0): void {
    for (; this.#undo.length > savepoint; this.#undo.pop()) this.#undo.at(-1)?.()
  }

  has(container: object, key: unknown): boolean {
    const overlay = this.#overlays.get(container)
    return overlay?.added.has(key) === true || (overlay?.hidden.has(key) !== true && DIRECT.has(container, key))
  }

  get(container: object, key: unknown): unknown {
    const overlay = this.#overlays.get(container)
    const added = overlay?.added.get(key)
    return added !== undefined || overlay?.hidden.has(key) === true ? added?.value : DIRECT.get(container, key)
  }

  size(collection: Collection): number {
    const overlay = this.#overlays.get(collection)
    return collection.size + (overlay === undefined ? 0 : overlay.added.size - overlay.hidden.size)
  }

  /** Yields the container's keys. Like Map and Set iterators, it reflects changes made during the iteration. */
  *keys(container: object): Generator<unknown, undefined> {
    for (const key of isCollection(container) ? container.keys() : Object.keys(container)) {
      const overlay = this.#overlays.get(container)
      if (overlay?.hidden.has(key) !== true) yield key
      else if (isCollection(container) && ++overlay.skipped > SKIPS_PER_KEY * container.size) this.#purge(container, overlay)
    }
    const overlay = this.#overlays.get(container)
    for (const entry of overlay?.order ?? []) if (overlay?.added.get(entry.key) === entry) yield entry.key
  }

  /** Returns the container itself, or a shallow copy with its overlay applied if it has one. */
  readonly contentsOf = (container: object): object => {
    if (!this.#overlays.has(container)) return container
    if (container instanceof Set) return new Set(this.keys(container))
    const copy = container instanceof Map ? new Map() : {}
    for (const key of this.keys(container)) DIRECT.set(copy, key, this.get(container, key))
    return copy
  }

  set(container: object, key: unknown, value: unknown): void {
    if (Array.isArray(container)) this.#saveLength(container, key === 'length' ? Number(value) : container.length)
    const overlay = this.#overlays.get(container)
    const added = overlay?.added.get(key)
    const before = this.get(container, key)
    if (added !== undefined) {
      added.value = value
      this.#undo.push(() => (added.value = before))
    } else if (this.has(container, key)) {
      this.#undo.push(() => DIRECT.set(container, key, before))
      DIRECT.set(container, key, value)
    } else if (overlay === undefined) {
      this.#undo.push(() => DIRECT.delete(container, key))
      DIRECT.set(container, key, value)
    } else {
      // Normalize the key -0 to 0, as Map and Set do.
      const entry = { key: key === 0 ? 0 : key, value }
      overlay.added.set(key, entry)
      overlay.order.push(entry)
      this.#undo.push(() => overlay.added.delete(overlay.order.pop()?.key))
    }
  }

  delete(container: object, key: unknown): void {
    if (!this.has(container, key)) return
    if (Array.isArray(container)) {
      this.#saveEntries(container, isIndex(key) ? [key] : Object.keys(container).filter((name) => !isIndex(name)))
      return DIRECT.delete(container, key)
    }
    const { hidden, added, isPurged } = this.#overlays.get(container) ?? this.#addOverlay(container)
    const entry = added.get(key)
    if (entry === undefined && isPurged) return DIRECT.delete(container, key)
    if (entry === undefined) hidden.add(key)
    else added.delete(key)
    this.#undo.push(() => (entry === undefined ? hidden.delete(key) : added.set(key, entry)))
  }

  splice(array: unknown[], start: number, count: number, items: readonly unknown[]): void {
    const removed = array.slice(start, start + count)
    const kept = array.length - removed.length
    this.#undo.push(() => DIRECT.splice(array, start, array.length - kept, removed))
    DIRECT.splice(array, start, count, items)
  }

  setTime(date: Date, time: number): void {
    this.#undo.push(date.setTime.bind(date, date.getTime()))
    date.setTime(time)
  }

  write(bytes: Uint8Array, offset: number, data: Uint8Array): void {
    this.#undo.push(bytes.set.bind(bytes, new Uint8Array(bytes.subarray(offset, offset + data.length)), offset))
    bytes.set(data, offset)
  }

  #addOverlay(container: object): Overlay {
    const overlay: Overlay = { hidden: new Set(), added: new Map(), order: [], isPurged: false, skipped: 0 }
    this.#overlays.set(container, overlay)
    this.#undo.push(() => this.#overlays.delete(container))
    return overlay
  }

  #saveLength(array: unknown[], kept: number): void {
    const { length } = array
    // An invalid length needs no undo step, because the assignment is about to throw.
    if (kept >>> 0 !== kept) return
    const tail = array.slice(kept)
    this.#undo.push(() => {
      array.length = length
      tail.forEach((item, at) => (array[kept + at] = item))
    })
  }

  /** Registers an undo step that re-inserts these entries at the end of the container, in this order. */
  #saveEntries(container: object, keys: readonly unknown[]): void {
    const values = keys.map((key) => DIRECT.get(container, key))
    this.#undo.push(() => {
      for (const key of keys) DIRECT.delete(container, key)
      for (const [at, key] of keys.entries()) DIRECT.set(container, key, values[at])
    })
  }

  /**
   * Deletes the hidden keys from the collection itself, once skipping them has cost as much as a copy. Otherwise a loop that keeps deleting
   * the first key would take quadratic time.
   */
  #purge(collection: Collection, overlay: Overlay): void {
    const hidden = [...overlay.hidden]
    this.#saveEntries(collection, [...collection.keys()])
    for (const key of hidden) collection.delete(key)
    overlay.hidden.clear()
    overlay.isPurged = true
    this.#undo.push(() => {
      for (const key of hidden) overlay.hidden.add(key)
      overlay.isPurged = false
      overlay.skipped = 0
    })
  }
}

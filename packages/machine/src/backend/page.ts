import type { TableEntry } from './backend.js'

/** The page size for stepwise reads. An entry limit alone is not enough: 64 values of 1 MiB would block other work too long. */
export const PAGE_BYTES: number = 256 * 1024

export class Page {
  readonly entries: TableEntry[] = []
  readonly #limit: number
  #bytesLeft: number

  /** Both limits must be at least 1. */
  constructor(limit: number, maxBytes: number = Number.POSITIVE_INFINITY) {
    this.#limit = limit
    this.#bytesLeft = maxBytes
  }

  get entriesLeft(): number {
    return this.#limit - this.entries.length
  }

  get bytesLeft(): number {
    return this.#bytesLeft
  }

  /** Whether the entry or byte limit is reached. If a finished page is not full, its range has no more entries. */
  get isFull(): boolean {
    return this.entriesLeft <= 0 || this.#bytesLeft <= 0
  }

  /** Adds an entry to a page that is not full. Returns whether there is room for another. */
  add(entry: TableEntry, valueBytes: number = entry.fullBytes ?? entry.value.length): boolean {
    this.entries.push(entry)
    this.#bytesLeft -= entry.key.length + valueBytes
    return !this.isFull
  }

  addAll(entries: readonly TableEntry[]): this {
    for (const entry of entries) if (!this.add(entry)) break
    return this
  }
}

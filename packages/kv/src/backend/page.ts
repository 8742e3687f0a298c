import type { CountedKeys, TableEntry } from './backend.js'

/** Of a page for whoever reads in steps: to read 64 values of a MiB each takes longer than others should wait. */
export const PAGE_BYTES: number = 256 * 1024

/** Of keys that are listed in order to count them: on disk a key of some KiB takes as long as a hundred usual ones. */
const COUNTED_BYTES = 128 * 1024

/** What `TableReader.page` answers, while it is gathered. */
export class Page {
  readonly entries: TableEntry[] = []
  readonly #limit: number
  #bytesLeft: number

  /** Both are at least 1. */
  constructor(limit: number, mostBytes: number = Number.POSITIVE_INFINITY) {
    this.#limit = limit
    this.#bytesLeft = mostBytes
  }

  /** For `TableReader.countSome`, where keys have to be listed for that. */
  static toCount(most: number): Page {
    return new Page(most, COUNTED_BYTES)
  }

  /** When it is finished. */
  get counted(): CountedKeys {
    return { keys: this.entries.length, rest: this.isFull ? `${this.entries.at(-1)?.key}\0` : null }
  }

  get entriesLeft(): number {
    return this.#limit - this.entries.length
  }

  get bytesLeft(): number {
    return this.#bytesLeft
  }

  /** One that is not when it is finished has all of its range. */
  get isFull(): boolean {
    return this.entriesLeft <= 0 || this.#bytesLeft <= 0
  }

  /** To one that is not full. Answers whether there is room for another. */
  add(entry: TableEntry): boolean {
    this.entries.push(entry)
    this.#bytesLeft -= entry.key.length + entry.value.length
    return !this.isFull
  }

  /** As many of them as there is room for. */
  addAll(entries: readonly TableEntry[]): this {
    for (const entry of entries) if (!this.add(entry)) break
    return this
  }
}

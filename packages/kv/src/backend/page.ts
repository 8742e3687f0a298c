import type { TableEntry } from './backend.js'
import type { ByteString } from './byte-string.js'

/** Values of a page for whoever reads in steps: to read 64 of a MiB each takes longer than others should wait. */
export const PAGE_BYTES: number = 256 * 1024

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

  get keys(): readonly ByteString[] {
    return this.entries.map(({ key }) => key)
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
    this.#bytesLeft -= entry.value.length
    return !this.isFull
  }

  /** As many of them as there is room for. */
  addAll(entries: readonly TableEntry[]): this {
    for (const entry of entries) if (!this.add(entry)) break
    return this
  }
}

import type { CountedKeys, TableEntry, TableRange, TableReader, Table } from '../backend/backend.js'
import type { ByteString } from '../backend/byte-string.js'
import { Page } from '../backend/page.js'
import { type Bounds, boundsOf, ENTRY_BYTES, isIn, type KeyRange, type RangeRequest } from './range.js'
import { VersionReader } from './reader.js'

/**
 * What a transaction will have written before one of its ranges is read. How much that may answer has to be known before anything is
 * written: keys that the transaction has put, and of the others the first ones that it leaves alone.
 */
export class PlannedWrites {
  /** Keys that were deleted, or have another value. */
  readonly #touched: Bounds[] = []
  readonly #put: { readonly key: ByteString; readonly valueBytes: number }[] = []

  put(key: ByteString, valueBytes: number): void {
    this.#touched.push({ from: key, to: `${key}\0` })
    this.#put.push({ key, valueBytes })
  }

  delete(range: KeyRange): void {
    const bounds = boundsOf(range)
    if (bounds.to === null || bounds.from < bounds.to) this.#touched.push(bounds)
  }

  /** Reads living keys as if those that are written were not there. */
  untouched(reader: VersionReader): VersionReader {
    return this.#touched.length === 0 ? reader : new VersionReader(new Untouched(reader.tables, this.#touched))
  }

  /** What the answer takes at most. `others`: bytes of the first untouched keys, as many as are asked for. */
  answerBytes(request: RangeRequest, others: number, extraEntryBytes = 0): number {
    const bounds = boundsOf(request)
    const put = this.#put
      .filter(({ key }) => isIn(bounds, key))
      .map(({ key, valueBytes }) => key.length + (request.keysOnly ? 0 : valueBytes) + ENTRY_BYTES + extraEntryBytes)
    return request.limit === 1 ? Math.max(others, ...put) : put.reduce((sum, bytes) => sum + bytes, others)
  }
}

class Untouched implements TableReader {
  readonly #tables: TableReader
  /** In order. */
  readonly #gaps: readonly Bounds[]

  constructor(tables: TableReader, gaps: readonly Bounds[]) {
    this.#tables = tables
    this.#gaps = [...gaps].sort((a, b) => (a.from < b.from ? -1 : a.from > b.from ? 1 : 0))
  }

  get(table: Table, key: ByteString): Uint8Array | undefined {
    return this.#gaps.some((gap) => isIn(gap, key)) ? undefined : this.#tables.get(table, key)
  }

  page(table: Table, range: TableRange, limit: number, mostBytes?: number): readonly TableEntry[] {
    const page = new Page(limit, mostBytes)
    for (const part of this.#partsOf(range)) if (page.addAll(this.#tables.page(table, part, page.entriesLeft, page.bytesLeft)).isFull) break
    return page.entries
  }

  keys(table: Table, range: TableRange, limit: number): readonly ByteString[] {
    const keys: ByteString[] = []
    for (const part of this.#partsOf(range)) if (keys.push(...this.#tables.keys(table, part, limit - keys.length)) === limit) break
    return keys
  }

  countSome(table: Table, { from, to }: TableRange, most: number): CountedKeys {
    const keys = this.keys(table, { from, to }, most)
    return { keys: keys.length, rest: keys.length < most ? null : `${keys.at(-1)}\0` }
  }

  /** In the order in which the range is read. */
  #partsOf(range: TableRange): readonly TableRange[] {
    const parts = this.#ascendingParts(range)
    return range.reverse === true ? parts.reverse() : parts
  }

  #ascendingParts(range: TableRange): TableRange[] {
    const parts: TableRange[] = []
    let { from } = range
    for (const gap of this.#gaps) {
      if (range.to !== null && gap.from >= range.to) break
      if (gap.from > from) parts.push({ ...range, from, to: gap.from })
      if (gap.to === null) return parts
      if (gap.to > from) from = gap.to
    }
    if (range.to === null || from < range.to) parts.push({ ...range, from })
    return parts
  }
}

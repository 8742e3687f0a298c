import { merged } from '../model/intervals.js'
import type { CountedKeys, TableEntry, TableRange, TableReader, Table } from '../backend/backend.js'
import type { ByteString } from '../backend/byte-string.js'
import { Page } from '../backend/page.js'
import { DEFAULT_TXN_OPERATIONS, LARGE_TXN_OPERATIONS } from '../model/limits.js'
import { type Bounds, boundsOf, ENTRY_BYTES, isIn, type KeyRange, type RangeRequest } from '../model/key-range.js'
import { VersionReader } from './reader.js'

/** Caps how many of a transaction's own writes its ranges may cover in total. Only the larger transactions of version 3 can reach it. */
export const MAX_READ_WRITE_OVERLAPS: number = DEFAULT_TXN_OPERATIONS * LARGE_TXN_OPERATIONS

interface Write extends Bounds {
  /** Null for a deletion. */
  readonly valueBytes: number | null
}

/** Returns the start and end indexes of the entries in `sorted` (disjoint ranges) that overlap the given range. */
function overlapping(sorted: readonly Bounds[], { from, to }: Bounds): [start: number, end: number] {
  const firstThat = (holds: (range: Bounds) => boolean): number => {
    let [low, high] = [0, sorted.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (holds(sorted[middle] as Bounds)) high = middle
      else low = middle + 1
    }
    return low
  }
  return [firstThat((range) => range.to === null || range.to > from), firstThat((range) => to !== null && range.from >= to)]
}

/**
 * Tracks what a transaction will have written before each of its ranges runs, so that the size of the range's response can be bounded
 * before anything is written. That response consists of keys that the transaction has put, and the first keys that it leaves untouched.
 */
export class PlannedWrites {
  /** The number of planned writes that fell inside the ranges read so far. Planning time is proportional to it. */
  overlaps = 0
  /** The ranges that are put or deleted, sorted and disjoint. */
  readonly #touched: Bounds[] = []
  /** The planned puts, sorted by key. */
  readonly #put: Write[] = []
  /** New writes. They are merged into the sorted lists only when a range is read, which most transactions never do. */
  readonly #unsorted: Write[] = []

  put(key: ByteString, valueBytes: number): void {
    this.#unsorted.push({ from: key, to: `${key}\0`, valueBytes })
  }

  delete(range: KeyRange): void {
    const { from, to } = boundsOf(range)
    if (to === null || from < to) this.#unsorted.push({ from, to, valueBytes: null })
  }

  /** Returns a reader for `range` that skips the planned writes. */
  untouched(reader: VersionReader, range: KeyRange): VersionReader {
    this.#sort()
    const gaps = this.#touched.slice(...overlapping(this.#touched, boundsOf(range)))
    this.overlaps += gaps.length
    return gaps.length === 0 ? reader : new VersionReader(new Untouched(reader.tables, gaps), reader.timer)
  }

  #sort(): void {
    for (const write of this.#unsorted.splice(0)) {
      const [start, end] = overlapping(this.#touched, write)
      this.#touched.splice(start, end - start, ...merged([write, ...this.#touched.slice(start, end)]))
      if (write.valueBytes !== null) this.#put.splice(overlapping(this.#put, write)[0], 0, write)
    }
  }

  /** Returns an upper bound on the response's size. `others` is the size of the untouched entries, up to the request's limit. */
  answerBytes(request: RangeRequest, others: number, extraEntryBytes = 0): number {
    this.#sort()
    const put = this.#put
      .slice(...overlapping(this.#put, boundsOf(request)))
      .map(({ from, valueBytes }) => from.length + (request.keysOnly ? 0 : (valueBytes ?? 0)) + ENTRY_BYTES + extraEntryBytes)
    return request.limit === 1 ? Math.max(others, ...put) : put.reduce((sum, bytes) => sum + bytes, others)
  }
}

class Untouched implements TableReader {
  readonly #tables: TableReader
  /** The ranges to skip, sorted. */
  readonly #gaps: readonly Bounds[]

  constructor(tables: TableReader, gaps: readonly Bounds[]) {
    this.#tables = tables
    this.#gaps = gaps
  }

  get(table: Table, key: ByteString): Uint8Array | undefined {
    return this.#gaps.some((gap) => isIn(gap, key)) ? undefined : this.#tables.get(table, key)
  }

  page(table: Table, range: TableRange, limit: number, maxBytes?: number): readonly TableEntry[] {
    const page = new Page(limit, maxBytes)
    for (const part of this.#partsOf(range)) {
      page.addAll(this.#tables.page(table, part, page.entriesLeft, page.bytesLeft))
      if (page.isFull || (page.entries.length > 0 && range.isTimeUp?.() === true)) break
    }
    return page.entries
  }

  keys(table: Table, range: TableRange, limit: number): readonly ByteString[] {
    const keys: ByteString[] = []
    for (const part of this.#partsOf(range)) if (keys.push(...this.#tables.keys(table, part, limit - keys.length)) === limit) break
    return keys
  }

  countSome(table: Table, { from, to }: TableRange, limit: number): CountedKeys {
    const keys = this.keys(table, { from, to }, limit)
    return { keys: keys.length, rest: keys.length < limit ? null : `${keys.at(-1)}\0` }
  }

  /** Splits the range into the parts that lie outside `#gaps`, in reading order. */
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

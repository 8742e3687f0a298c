import type { CountedKeys, Table, TableEntry, TableRange, TableReader } from './backend.js'
import type { ByteString } from './byte-string.js'

/** Of a range about whose values nothing is known yet. */
const FIRST_PAGE_ENTRIES = 8
/** Values of a page, about: to read 64 of a MiB each takes longer than others should wait. */
export const PAGE_BYTES: number = 256 * 1024

/** One page of a table after the other: the larger the values of the last one were, the fewer entries has the next. */
export class Pages {
  readonly #tables: TableReader
  readonly #table: Table
  readonly #most: number
  readonly #onRead: (bytes: number) => void
  #entries: number

  /** A page has `most` entries at most. `onRead` is told the bytes of its values. */
  constructor(tables: TableReader, table: Table, most: number, onRead: (bytes: number) => void = () => undefined) {
    this.#tables = tables
    this.#table = table
    this.#most = most
    this.#onRead = onRead
    this.#entries = Math.min(most, FIRST_PAGE_ENTRIES)
  }

  /** The first entries of the range; none = it has none. */
  first(range: TableRange): readonly TableEntry[] {
    const page = this.#tables.page(this.#table, range, this.#entries)
    const bytes = page.reduce((sum, { value }) => sum + value.length, 0)
    this.#onRead(bytes)
    this.#entries = Math.max(1, Math.min(this.#most, Math.floor((PAGE_BYTES * page.length) / (bytes + 1))))
    return page
  }
}

/** The whole table, in order, in pages of up to so many entries. What changes meanwhile behind the present page may be in it or not. */
export function* allOf(tables: TableReader, table: Table, pageEntries: number): Generator<TableEntry, void, undefined> {
  const pages = new Pages(tables, table, pageEntries)
  for (let from = ''; ; ) {
    const page = pages.first({ from, to: null })
    yield* page
    const last = page.at(-1)
    if (last === undefined) return
    from = `${last.key}\0`
  }
}

/** How many keys the range holds, but no more than `limit`: the work is bounded by it. */
export function countOf(tables: TableReader, table: Table, { from, to }: TableRange, limit: number): number {
  let counted = 0
  for (let next: ByteString | null = from; next !== null && counted < limit; ) {
    const { keys, rest } = tables.countSome(table, { from: next, to }, limit - counted)
    counted += keys
    next = rest
  }
  return Math.min(counted, limit)
}

/** What `TableReader.countSome` answers where the first `most` keys had to be read for it. */
export const countedKeys = (keys: readonly ByteString[], most: number): CountedKeys => ({
  keys: keys.length,
  rest: keys.length < most ? null : `${keys.at(-1)}\0`,
})

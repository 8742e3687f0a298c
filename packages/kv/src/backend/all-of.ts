import type { Table, TableEntry, TableRange, TableReader } from './backend.js'
import type { ByteString } from './byte-string.js'
import { PAGE_BYTES } from './page.js'

/** The whole table, in order, in pages of up to so many entries. What changes meanwhile behind the present page may be in it or not. */
export function* allOf(tables: TableReader, table: Table, pageEntries: number): Generator<TableEntry, void, undefined> {
  for (let from = ''; ; ) {
    const page = tables.page(table, { from, to: null }, pageEntries, PAGE_BYTES)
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

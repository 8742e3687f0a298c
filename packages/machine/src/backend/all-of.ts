import type { Table, TableEntry, TableRange, TableReader } from './backend.js'
import type { ByteString } from './byte-string.js'
import { PAGE_BYTES } from './page.js'

/** Yields the whole table in key order, `pageEntries` at a time. Concurrent writes after the current page may or may not be seen. */
export function* allOf(tables: TableReader, table: Table, pageEntries: number): Generator<TableEntry, void, undefined> {
  for (let from = ''; ;) {
    const page = tables.page(table, { from, to: null }, pageEntries, PAGE_BYTES)
    yield* page
    const last = page.at(-1)
    if (last === undefined) return
    from = `${last.key}\0`
  }
}

/** Counts the keys in the range, up to `limit`, which also bounds the work. */
export function countOf(tables: TableReader, table: Table, { from, to }: TableRange, limit: number): number {
  let counted = 0
  for (let next: ByteString | null = from; next !== null && counted < limit;) {
    const { keys, rest } = tables.countSome(table, { from: next, to }, limit - counted)
    counted += keys
    next = rest
  }
  return Math.min(counted, limit)
}

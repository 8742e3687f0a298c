import { type ByteString, type CountedKeys, Page, type Table, type TableRange } from '@balsa/kv'
import { invariant } from '@balsa/raft'
import { copyOf } from '../copy-of.js'
import type { LmdbView } from '../lmdb/lmdb-view.js'
import { BUFFERED_TABLE } from './format.js'
import { BufferReader, merged } from './reader.js'

/** To count a change of the buffer takes as long as to count so many keys of the table, or longer. */
const KEYS_PER_CHANGE = 8
/** LMDB copies the value of each key that it is asked for. When a count has come to so many, the keys are listed instead. */
export const MOST_COUNTING_BYTES: number = 1024 * 1024
/** Read at least, when keys of the table have turned out to be gone. */
const FURTHER_KEYS = 16

/**
 * What a data file holds: its tables, as they look through the change buffer. Methods are those of {@link LmdbView}; what `get` answers may
 * be kept.
 */
export class BufferedView {
  #tables: LmdbView
  #buffer: BufferReader

  /** The buffer must not change in what `tables` sees. `other`: of the same file; what that has read is not read again. */
  constructor(tables: LmdbView, other?: BufferedView) {
    this.#tables = tables
    this.#buffer = bufferOf(tables, other === undefined ? undefined : other.#buffer)
  }

  /** Looks at a later moment from here on. */
  moveTo(tables: LmdbView): void {
    this.#buffer = bufferOf(tables, this.#buffer)
    this.#tables.close()
    this.#tables = tables
  }

  /** Changes that are not in the pages of their keys yet. */
  get bufferedChanges(): number {
    return this.#buffer.changes
  }

  get(table: Table, key: ByteString): Uint8Array | undefined {
    const value = this.peek(table, key)
    return value && copyOf(value)
  }

  peek(table: Table, key: ByteString): Uint8Array | undefined {
    const value = this.#buffered(table, key)
    return value === undefined ? this.#tables.peek(table, key) : (value ?? undefined)
  }

  lengthOf(table: Table, key: ByteString): number | undefined {
    const value = this.#buffered(table, key)
    return value === undefined ? this.#tables.lengthOf(table, key) : value?.length
  }

  fill(page: Page, table: Table, range: TableRange, withValues: boolean): Page {
    if (this.#isPlain(table)) return this.#tables.fill(page, table, range, withValues)
    const { reverse = false } = range
    let { from: low, to: high } = range
    // Who needs a second page of the table passes keys that are gone or replaced. Their values may be large: it has none.
    for (let [most, isRead] = [page.entriesLeft, withValues]; ; [most, isRead] = [Math.max(FURTHER_KEYS, page.entriesLeft), false]) {
      // The table first: where its page ends, nothing more of the buffer has to be read.
      const { entries, isFull } = this.#tables.fill(new Page(most, page.bytesLeft), table, { from: low, to: high, reverse }, isRead)
      const last = isFull ? entries.at(-1)?.key : undefined
      const covered = last === undefined ? { from: low, to: high } : reverse ? { from: last, to: high } : { from: low, to: `${last}\0` }
      try {
        for (const { key, value } of merged([this.#buffer.within({ ...covered, reverse }, isRead), entries.values()], reverse)) {
          if (value === null) continue
          const whole = isRead === withValues ? value : this.get(table, key)
          invariant(whole !== undefined, 'a key of a page has a value')
          if (!page.add({ key, value: whole })) return page
        }
      } catch (error) {
        throw this.#tables.failure(error)
      }
      if (last === undefined) return page
      if (reverse) high = last
      else low = `${last}\0`
    }
  }

  countSome(table: Table, from: ByteString, to: ByteString | null, most: number): CountedKeys {
    const counted = this.#tables.countSome(table, from, to, most)
    if (this.#isPlain(table)) return counted
    let [more, readBytes] = [0, 0]
    let changesLeft = Math.ceil(most / KEYS_PER_CHANGE)
    try {
      for (const { key, value } of this.#buffer.within({ from, to: counted.rest ?? to }, false)) {
        if (changesLeft-- === 0) return { keys: this.#tables.countSome(table, from, key, most).keys + more, rest: key }
        const bytes = this.#tables.lengthOf(table, key)
        readBytes += bytes ?? 0
        if (readBytes > MOST_COUNTING_BYTES) return this.fill(Page.toCount(most), table, { from, to }, false).counted
        more += Number(value !== null) - Number(bytes !== undefined)
      }
    } catch (error) {
      throw this.#tables.failure(error)
    }
    return { keys: counted.keys + more, rest: counted.rest }
  }

  close(): void {
    this.#tables.close()
  }

  #isPlain(table: Table): boolean {
    return table !== BUFFERED_TABLE || this.#buffer.isEmpty
  }

  #buffered(table: Table, key: ByteString): Uint8Array | null | undefined {
    try {
      return this.#isPlain(table) ? undefined : this.#buffer.get(key)
    } catch (error) {
      throw this.#tables.failure(error)
    }
  }
}

function bufferOf(tables: LmdbView, other: BufferReader | undefined): BufferReader {
  try {
    return new BufferReader((name) => tables.bufferRecord(name), other)
  } catch (error) {
    tables.close()
    throw tables.failure(error)
  }
}

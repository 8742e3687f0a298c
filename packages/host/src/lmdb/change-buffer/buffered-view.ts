import { type ByteString, type CountedKeys, Page, type Table, type TableRange } from '@balsa/kv'
import { copyOf } from '../copy-of.js'
import type { LmdbView } from '../lmdb-view.js'
import { BUFFERED_TABLE } from './format.js'
import { BufferReader, merged } from './reader.js'

/** To count a change of the buffer takes as long as to count so many keys of the table, or longer. */
const KEYS_PER_CHANGE = 8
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

  has(table: Table, key: ByteString): boolean {
    const value = this.#buffered(table, key)
    return value === undefined ? this.#tables.has(table, key) : value !== null
  }

  fill(page: Page, table: Table, range: TableRange, withValues: boolean): Page {
    if (this.#isPlain(table)) return this.#tables.fill(page, table, range, withValues)
    const { reverse = false } = range
    const mostBytes = page.bytesLeft
    for (let [low, high, most] = [range.from, range.to, page.entriesLeft]; ; most = Math.max(FURTHER_KEYS, page.entriesLeft)) {
      // The table first: where its page ends, nothing more of the buffer has to be read.
      const { entries, isFull } = this.#tables.fill(new Page(most, mostBytes), table, { from: low, to: high, reverse }, withValues)
      const last = isFull ? entries.at(-1)?.key : undefined
      const covered = last === undefined ? { from: low, to: high } : reverse ? { from: last, to: high } : { from: low, to: `${last}\0` }
      try {
        for (const { key, value } of merged([this.#buffer.within({ ...covered, reverse }, withValues), entries.values()], reverse)) {
          if (value !== null && !page.add({ key, value })) return page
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
    let more = 0
    let changesLeft = Math.ceil(most / KEYS_PER_CHANGE)
    try {
      for (const { key, value } of this.#buffer.within({ from, to: counted.rest ?? to }, false)) {
        if (changesLeft-- === 0) return { keys: this.#tables.countSome(table, from, key, most).keys + more, rest: key }
        more += Number(value !== null) - Number(this.#tables.has(table, key))
      }
    } catch (error) {
      throw this.#tables.failure(error)
    }
    return { keys: counted.keys + more, rest: counted.rest }
  }

  /** Of the table alone: every block of the buffer is checked when it is merged, within minutes. */
  check(table: Table, from: ByteString, isEnough: () => boolean): ByteString | null {
    return this.#tables.check(table, from, isEnough)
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

import { invariant } from '@balsa/util/internal'
import {
  type BackendSnapshot,
  type CountedKeys,
  MAX_TABLE_KEY_BYTES,
  MAX_TABLE_VALUE_BYTES,
  type Table,
  type TableEntry,
  type TableRange,
  type TableReader,
} from './backend.js'
import type { ByteString } from './byte-string.js'

/** Delegates each read to the reader that `reader()` returns at that moment. */
export abstract class ReadThrough implements TableReader {
  /** Throws if reading is not allowed. */
  protected abstract reader(): TableReader

  get(table: Table, key: ByteString): Uint8Array | undefined {
    return this.reader().get(table, key)
  }

  page(table: Table, range: TableRange, limit: number, maxBytes?: number): readonly TableEntry[] {
    return this.reader().page(table, range, limit, maxBytes)
  }

  keys(table: Table, range: TableRange, limit: number): readonly ByteString[] {
    return this.reader().keys(table, range, limit)
  }

  countSome(table: Table, range: TableRange, limit: number): CountedKeys {
    return this.reader().countSome(table, range, limit)
  }
}

/** A reader that can switch to another source with the same content, such as a snapshot, between reads. */
export class SwitchableReader extends ReadThrough {
  #tables: TableReader

  constructor(tables: TableReader) {
    super()
    this.#tables = tables
  }

  switchTo(tables: TableReader): void {
    this.#tables = tables
  }

  protected reader(): TableReader {
    return this.#tables
  }
}

export class ReaderSnapshot extends ReadThrough implements BackendSnapshot {
  readonly appliedIndex: number
  #reader: TableReader | null
  readonly #onClose: () => void

  /** `onClose` is called once. */
  constructor(appliedIndex: number, reader: TableReader, onClose: () => void = () => undefined) {
    super()
    this.appliedIndex = appliedIndex
    this.#reader = reader
    this.#onClose = onClose
  }

  close(): void {
    if (this.#reader === null) return
    this.#reader = null
    this.#onClose()
  }

  protected reader(): TableReader {
    invariant(this.#reader !== null, 'a closed snapshot is not read')
    return this.#reader
  }
}

/** Throws INVARIANT (fatal) if the key is empty, or the key or value is too long. */
export function demandEntry(key: ByteString, value: Uint8Array): void {
  // The early return avoids allocating the details object for every entry.
  if (key.length > 0 && key.length <= MAX_TABLE_KEY_BYTES && value.length <= MAX_TABLE_VALUE_BYTES) return
  invariant(false, 'a table entry is within the length limits', { key: key.length, value: value.length })
}

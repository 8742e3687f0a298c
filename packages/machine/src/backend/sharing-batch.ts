import type { Table, TableReader, WriteBatch } from './backend.js'
import type { ByteString } from './byte-string.js'

/** The number of leading bytes of a value that `readHead` returns. It is part of the storage engine's file format. */
export const SHARED_HEAD_BYTES = 20

/** A batch that can move a value from `current` to `history` without reading or copying it. Readers see no difference. */
export interface SharingBatch extends WriteBatch, OutlineReader {
  /**
   * Copies the first SHARED_HEAD_BYTES of the key's value in `current` to `head`, and returns the value's length, or undefined if the key
   * is missing. Call it only for a key that is about to change.
   */
  readHead(key: ByteString, head: Uint8Array): number | undefined
  /** Appends `length` bytes of `bytes` to a history block, followed by the current value of `currentKey`. Creates a missing block. */
  extendHistory(block: ByteString, bytes: Uint8Array, length: number, currentKey: ByteString | null): void
}

/** A reader whose values are stored separately from the keys, so that it can report a value's size without reading the value. */
export interface OutlineReader extends TableReader {
  /** Returns the length of the value, or 0 if the key is missing. */
  lengthOf(table: Table, key: ByteString): number
  /** Returns a history block, with zeros in place of the values that `extendHistory` took from `current`. */
  historyOutline(block: ByteString): Uint8Array | undefined
}

export const valueLengthIn = (tables: TableReader & Partial<OutlineReader>, table: Table, key: ByteString): number =>
  tables.lengthOf?.(table, key) ?? tables.get(table, key)?.length ?? 0

export const isSharing = (batch: WriteBatch): batch is SharingBatch => 'extendHistory' in batch

import type { Table, TableReader, WriteBatch } from './backend.js'
import type { ByteString } from './byte-string.js'

/** Part of the storage engine's file format. */
export const SHARED_HEAD_BYTES = 20

/** A batch that can move a value from `current` to `history` without reading or copying it. Readers see no difference. */
export interface SharingBatch extends WriteBatch, OutlineReader {
  /**
   * For a current key that is about to change: copies the first SHARED_HEAD_BYTES of its value to `head`, and returns the value's length.
   * Undefined if there is no such key.
   */
  readHead(key: ByteString, head: Uint8Array): number | undefined
  /** Appends to a history block, or creates it: the first `length` of `bytes`, then the value that `currentKey` has now. */
  extendHistory(block: ByteString, bytes: Uint8Array, length: number, currentKey: ByteString | null): void
}

/** Tables that keep values apart from keys, and can say something about a value without reading it. */
export interface OutlineReader extends TableReader {
  /** 0 if there is no such key. */
  lengthOf(table: Table, key: ByteString): number
  /** A history block with zeros in place of the values that `extendHistory` has shared. */
  historyOutline(block: ByteString): Uint8Array | undefined
}

export const valueLengthIn = (tables: TableReader & Partial<OutlineReader>, table: Table, key: ByteString): number =>
  tables.lengthOf?.(table, key) ?? tables.get(table, key)?.length ?? 0

export const isSharing = (batch: WriteBatch): batch is SharingBatch => 'extendHistory' in batch

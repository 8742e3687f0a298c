import type { WriteBatch } from './backend.js'
import type { ByteString } from './byte-string.js'

/** Part of the storage engine's file format. */
export const SHARED_HEAD_BYTES = 20

/** A batch that can move a value from `current` to `history` without reading or copying it. Readers see no difference. */
export interface SharingBatch extends WriteBatch {
  /**
   * For a current key that is about to change: copies the first SHARED_HEAD_BYTES of its value to `head`, and returns the value's length.
   * Undefined if there is no such key.
   */
  readHead(key: ByteString, head: Uint8Array): number | undefined
  /** Appends to a history block, or creates it: the first `length` of `bytes`, then the value that `currentKey` has now. */
  extendHistory(block: ByteString, bytes: Uint8Array, length: number, currentKey: ByteString | null): void
}

export const isSharing = (batch: WriteBatch): batch is SharingBatch => 'extendHistory' in batch

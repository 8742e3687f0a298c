/**
 * Stores keys that exceed LMDB's limit, while preserving key order.
 *
 * A short key is stored as it is. A long key is split after a prefix P, and the table gets a marker: P plus a zero byte, which sorts after
 * P and before any later key that does not start with P. The rest of each key with that prefix goes into the long-keys table, under a tag
 * derived from P. A rest that is still too long is split again in the same way. A scan descends into each marker that it meets.
 *
 * Tags are hashes (128 bits of SHA-256), so a write needs no read first.
 */
import { createHash } from 'node:crypto'
import type { ByteString, Table } from '@balsa/machine/internal'

/** LMDB's maximum key length with pages of 4 KiB. */
const ENGINE_KEY_BYTES = 1978
/** Every key in the long-keys table starts with a tag of this size. */
export const TAG_BYTES = 16
/** The longest key that is stored unsplit. It leaves one byte for MARKER_END, which follows the prefix of a split key. */
export const WHOLE_KEY_BYTES: number = ENGINE_KEY_BYTES - 1
export const MARKER_END = '\0'

/** Where the key parts of one nesting level are stored. */
export interface KeySpace {
  readonly table: Table
  /** '' if the key parts are in `table` itself. Otherwise they are in the long-keys table, under this tag. */
  readonly tag: ByteString
  /** The longest part that fits at this level without another split. */
  readonly room: number
}

/** Returns where the remainders of all long keys that start with `prefix` are stored. `prefix` is the whole key up to the split. */
export function keySpaceAfter(table: Table, prefix: ByteString): KeySpace {
  const hash = createHash('sha256').update(table).update('\0').update(prefix, 'latin1').digest()
  return { table, tag: hash.toString('latin1', 0, TAG_BYTES), room: WHOLE_KEY_BYTES - TAG_BYTES }
}

/**
 * Keys that are longer than LMDB takes, in their place of the order.
 *
 * A key that fits stands for itself. One that does not is cut into pieces: where its first piece P would stand, the table has a marker, P
 * and a zero byte, which sorts behind P and before everything else that does not begin with P. All longer keys that begin with P are behind
 * that marker: in the table of long keys, under a tag that is drawn from P, with what follows P as their key there; and if that does not
 * fit either, once more in the same way. Whoever walks over the table walks through a marker when coming to it.
 *
 * Tags are hashes (128 bits of SHA-256), so nothing has to be read before something is written.
 */
import { createHash } from 'node:crypto'
import type { ByteString, Table } from '@balsa/kv'

/** LMDB's limit with pages of 4 KiB. */
const ENGINE_KEY_BYTES = 1978
/** A tag stands before every key of the table of long keys. */
export const TAG_BYTES = 16
/** A marker is longer by one byte, and must fit too. */
export const WHOLE_KEY_BYTES: number = ENGINE_KEY_BYTES - 1
export const MARKER_END = '\0'

/** Where the pieces of one depth are. */
export interface KeySpace {
  readonly table: Table
  /** '' = the table itself; else all of it is in the table of long keys, under this. */
  readonly tag: ByteString
  /** The longest piece that stands here for itself. */
  readonly room: number
}

/** Behind the marker of `prefix`, which is the whole key up to there. */
export function spaceBehind(table: Table, prefix: ByteString): KeySpace {
  const hash = createHash('sha256').update(table).update('\0').update(prefix, 'latin1').digest()
  return { table, tag: hash.toString('latin1', 0, TAG_BYTES), room: WHOLE_KEY_BYTES - TAG_BYTES }
}

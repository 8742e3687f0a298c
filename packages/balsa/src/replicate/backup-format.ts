/**
 * The format of the state in a backup of `replicate`. The enclosing file format is the same as the store's (restore/saved-snapshot.ts).
 *
 *   0xff "BALSARB1" | u64be log index | a snapshot of the state machine, without sessions and members
 */
import { sessionTag } from '@balsa/raft'

const TAG = sessionTag('BALSARB1')
export const BACKUP_HEADER_BYTES = TAG.length + 8

export async function* backupState(index: number, snapshot: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const header = Buffer.concat([TAG], BACKUP_HEADER_BYTES)
  header.writeBigUInt64BE(BigInt(index), TAG.length)
  yield header
  yield* snapshot
}

/** Reads the log index from a file's first bytes. Returns null if the file is not a backup of `replicate`. */
export const backupIndex = (first: Buffer): number | null =>
  first.subarray(0, TAG.length).equals(TAG) ? Number(first.readBigUInt64BE(TAG.length)) : null

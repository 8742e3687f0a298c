/**
 * The formats of the state in a backup of `replicate` and of `Replica.open`. The enclosing file format is the same as the store's
 * (restore/saved-snapshot.ts).
 *
 *   replicate     0xff "BALSARB1" | u64be log index | a snapshot of the state machine, without sessions and members
 *   Replica.open  0xff "BALSAMB1" | u64be log index | f64be cluster time in ms | a version mark, if the state requires a
 *                 machineVersion above 1 | the chunks of the application's state machine
 */
import { sessionTag } from '@balsa/raft/internal'

const TAG = sessionTag('BALSARB1')
const MACHINE_TAG = sessionTag('BALSAMB1')
const BACKUP_HEADER_BYTES = TAG.length + 8
const MACHINE_HEADER_BYTES = BACKUP_HEADER_BYTES + 8

interface BackupPoint {
  readonly index: number
  readonly timeMs: number
}

export async function* backupState(index: number, snapshot: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const header = Buffer.concat([TAG], BACKUP_HEADER_BYTES)
  header.writeBigUInt64BE(BigInt(index), TAG.length)
  yield header
  yield* snapshot
}

export function machineBackupHeader({ index, timeMs }: BackupPoint): Uint8Array {
  const header = Buffer.concat([MACHINE_TAG], MACHINE_HEADER_BYTES)
  header.writeBigUInt64BE(BigInt(index), TAG.length)
  header.writeDoubleBE(timeMs, BACKUP_HEADER_BYTES)
  return header
}

export const isMachineBackup = (first: Buffer): boolean => !first.subarray(0, TAG.length).equals(TAG)

/** Reads the header from a file's first bytes. Returns null if the file has neither format. */
export function readBackupHeader(first: Buffer): (BackupPoint & { readonly bytes: number }) | null {
  const tag = first.subarray(0, TAG.length)
  const index = Number(first.readBigUInt64BE(TAG.length))
  if (tag.equals(MACHINE_TAG)) return { index, timeMs: first.readDoubleBE(BACKUP_HEADER_BYTES), bytes: MACHINE_HEADER_BYTES }
  return tag.equals(TAG) ? { index, timeMs: 0, bytes: BACKUP_HEADER_BYTES } : null
}

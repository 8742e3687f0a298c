/**
 * The formats of the state in a backup of `replicate` and of `Replica.open`. The enclosing file format is the same as the store's
 * (restore/saved-snapshot.ts).
 *
 *   replicate     0xff "BALSARB1" | u64be log index | a snapshot of the state machine, without sessions and members
 *   Replica.open  0xff "BALSAMB1" | u64be log index | f64be cluster time in ms | a version mark, if the state requires a
 *                 machineVersion above 1 | the chunks of the application's state machine
 *   a group       the same with 0xff "BALSAGB1", and with u16be length | the group's name in UTF-8 after the time
 */
import { sessionTag } from '@balsa/raft/internal'

const TAG = sessionTag('BALSARB1')
const MACHINE_TAG = sessionTag('BALSAMB1')
const GROUP_TAG = sessionTag('BALSAGB1')
const BACKUP_HEADER_BYTES = TAG.length + 8
const MACHINE_HEADER_BYTES = BACKUP_HEADER_BYTES + 8
const NAME_OFFSET = MACHINE_HEADER_BYTES + 2

interface BackupPoint {
  readonly index: number
  readonly timeMs: number
  /** The name of the host's group that the state is of. */
  readonly group?: string | undefined
}

export async function* backupState(index: number, snapshot: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const header = Buffer.concat([TAG], BACKUP_HEADER_BYTES)
  header.writeBigUInt64BE(BigInt(index), TAG.length)
  yield header
  yield* snapshot
}

export function machineBackupHeader({ index, timeMs, group }: BackupPoint): Uint8Array {
  const header = Buffer.concat([group === undefined ? MACHINE_TAG : GROUP_TAG], NAME_OFFSET)
  header.writeBigUInt64BE(BigInt(index), TAG.length)
  header.writeDoubleBE(timeMs, BACKUP_HEADER_BYTES)
  if (group === undefined) return header.subarray(0, MACHINE_HEADER_BYTES)
  header.writeUInt16BE(Buffer.byteLength(group), MACHINE_HEADER_BYTES)
  return Buffer.concat([header, Buffer.from(group)])
}

export const isMachineBackup = (first: Buffer): boolean => !first.subarray(0, TAG.length).equals(TAG)

/** Reads the header from a file's first bytes. Returns null if the file has none of these formats. */
export function readBackupHeader(first: Buffer): (BackupPoint & { readonly bytes: number }) | null {
  const tag = first.subarray(0, TAG.length)
  const index = Number(first.readBigUInt64BE(TAG.length))
  if (tag.equals(GROUP_TAG)) {
    const bytes = NAME_OFFSET + first.readUInt16BE(MACHINE_HEADER_BYTES)
    return { index, timeMs: first.readDoubleBE(BACKUP_HEADER_BYTES), group: first.toString('utf8', NAME_OFFSET, bytes), bytes }
  }
  if (tag.equals(MACHINE_TAG)) return { index, timeMs: first.readDoubleBE(BACKUP_HEADER_BYTES), bytes: MACHINE_HEADER_BYTES }
  return tag.equals(TAG) ? { index, timeMs: 0, bytes: BACKUP_HEADER_BYTES } : null
}

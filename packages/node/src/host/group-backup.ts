/** Reads the file from which a group is restored. */
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { lateCode } from '../late-code.js'

export interface GroupBackup {
  readonly index: number
  readonly timeMs: number
  /** The name of the group that it was taken from, if it says. */
  readonly group: string | undefined
  readonly chunks: AsyncIterable<Uint8Array>
}

/** Verifies the whole file. Throws INVALID. */
export async function readGroupBackup(path: string): Promise<GroupBackup> {
  const { readSaved } = await lateCode('restore', import('../restore/saved-snapshot.js'))
  const saved = await readSaved(path).catch((cause: unknown) => {
    throw cause instanceof BalsaError ? cause : new BalsaError('INVALID', `restore: cannot read the backup: ${messageOf(cause)}`, { cause })
  })
  if (saved.isMachineState !== true) throw new BalsaError('INVALID', `restore: ${path} is not a backup of a group or of Replica.open`)
  // Open the file only when it is read, because the restore may be refused first.
  const chunks = { [Symbol.asyncIterator]: () => saved.chunks('')[Symbol.asyncIterator]() }
  return { index: Math.max(1, saved.head.appliedIndex), timeMs: saved.head.timeMs, group: saved.group, chunks }
}

/** Throws DATA_DIRECTORY unless `directory` has a member's identity file. */
import { NodeFileSystem } from '@balsa/host'
import { type VerifyOptions, verifyTables } from '@balsa/host/internal'
import { BalsaError, type FileSystem } from '@balsa/raft'
import { IDENTITY_NAME } from '@balsa/raft/internal'

export async function requireMember(directory: string, fileSystem: FileSystem = new NodeFileSystem()): Promise<void> {
  if (await fileSystem.exists(`${directory}/${IDENTITY_NAME}`)) return
  throw new BalsaError('DATA_DIRECTORY', `${directory} is not a data directory: it has no identity file`, {
    hint: 'Give the path that the member had as --data-dir.',
  })
}

export async function verifyState(directory: string, referredIndex: number, options?: VerifyOptions): Promise<number | null> {
  const fileSystem = options?.fileSystem ?? new NodeFileSystem()
  // A replica with its own state machine has no data file.
  if (!(await fileSystem.exists(`${directory}/tables`))) return null
  const applied = (await verifyTables(directory, options))?.appliedIndex ?? 0
  // Accept an outdated data file if a newer state from the leader is staged: the member installs that state on its next startup.
  if (applied >= referredIndex || (await fileSystem.list(`${directory}/tables`)).some((name) => /^(STAGED|\d+\.staged)$/.test(name)))
    return applied
  throw new BalsaError('CORRUPT', `${directory}: the data file ends at index ${applied}, but the snapshot needs index ${referredIndex}`)
}

import { rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { BalsaError, type FileSystem } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'

/** Durably deletes a directory with all that it holds, without following links. No error if it is missing. Throws IO_ERROR. */
export async function removeDirectory(fileSystem: FileSystem, path: string): Promise<void> {
  // The parent must exist for its sync.
  await fileSystem.makeDirectory(dirname(path))
  await rm(path, { recursive: true, force: true, maxRetries: 3 }).catch((cause: unknown) => {
    throw new BalsaError('IO_ERROR', `remove ${path}: ${messageOf(cause)}`, { cause })
  })
  await fileSystem.syncDirectory(dirname(path))
}

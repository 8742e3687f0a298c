import { randomUUID } from 'node:crypto'
import { lstat, open, rm } from 'node:fs/promises'
import { NodeFileSystem } from '@balsa/host'
import { BalsaError, messageOf } from '@balsa/raft'
import { writeBackup } from '@balsa/server'
import { syncName } from '../restore/sync-name.js'
import { readSaved } from '../restore/saved-snapshot.js'
import type { BackupInfo } from './management-types.js'

/** Saves a backup. The file gets its name only when it is complete, verified and durable. */
export const saveBackup = (path: string, state: () => AsyncIterable<Uint8Array>): Promise<BackupInfo> =>
  publishBackup(path, (partial) => createBackupFile(partial, state))

/** Like `saveBackup`, for the file that `create` writes and fsyncs. */
export async function publishBackup(path: string, create: (partial: string) => Promise<void>): Promise<BackupInfo> {
  const existing = await lstat(path).catch(() => null)
  if (existing?.isFile() === false) throw new BalsaError('INVALID', `backup: ${path} exists and is not a regular file`)
  const partial = `${path}.${randomUUID()}.part`
  try {
    await create(partial)
    const { head, fileBytes, sha256 } = await readSaved(partial)
    // Use NodeFileSystem's rename, which waits if a virus scanner has opened the new file.
    await new NodeFileSystem().rename(partial, path).catch((error: unknown) => Promise.reject(new Error(messageOf(error))))
    await syncName(path)
    return { path, revision: head.revision, bytes: fileBytes, sha256 }
  } catch (cause) {
    await rm(partial, { force: true }).catch(() => undefined)
    if (cause instanceof BalsaError) throw cause
    const hint = 'Choose a writable directory with enough space. The member is not affected.'
    throw new BalsaError('UNAVAILABLE', `backup: cannot write ${path}: ${messageOf(cause)}`, { cause, hint })
  }
}

/** Writes and fsyncs a new file that only its owner can read. */
export async function createBackupFile(path: string, state: () => AsyncIterable<Uint8Array>): Promise<void> {
  const file = await open(path, 'wx', 0o600)
  try {
    const hash = await writeBackup(state(), (chunk) => file.writeFile(chunk))
    await file.writeFile(hash)
    await file.sync()
  } finally {
    await file.close()
  }
}

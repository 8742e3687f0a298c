import { randomUUID } from 'node:crypto'
import { type FileHandle, lstat, open, readdir, rm, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { NodeFileSystem } from '@balsa/host'
import { writeBackup } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { syncName } from '../restore/sync-name.js'
import { readSaved, type SavedSnapshot } from '../restore/saved-snapshot.js'
import type { BackupInfo } from './management-types.js'

type State = () => AsyncIterable<Uint8Array>
type Write = (file: FileHandle) => Promise<void>
/** Gets the verified backup just before it replaces any earlier file, and rejects to keep that file. */
type Check = (saved: SavedSnapshot) => Promise<void>

/** What follows a backup's name in the name of its partial file. */
const PARTIAL_SUFFIX = /^\.[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\.part$/
const COPY_BYTES = 1024 * 1024

/** Saves a backup. The file gets its name only when it is complete, verified and durable. */
export const saveBackup = (path: string, state: State): Promise<BackupInfo> => publishBackup(path, (file) => writeState(file, state))

/** Like `saveBackup`, for the bytes that `write` puts into the file. */
export async function publishBackup(path: string, write: Write, check?: Check): Promise<BackupInfo> {
  const existing = await lstat(path).catch(() => null)
  if (existing?.isFile() === false) throw new BalsaError('INVALID', `backup: ${path} exists and is not a regular file`)
  await removePartialFiles(path)
  try {
    return await writeAndRename(path, write, check)
  } catch (cause) {
    if (cause instanceof BalsaError) throw cause
    const hint = 'Choose a writable directory with enough space. The member is not affected.'
    throw new BalsaError('UNAVAILABLE', `backup: cannot write ${path}: ${messageOf(cause)}`, { cause, hint })
  }
}

/** Removes what killed backups to this path have left. Failures are ignored: the new backup does not depend on it. */
async function removePartialFiles(path: string): Promise<void> {
  const [directory, own] = [dirname(path), basename(path)]
  const names = await readdir(directory).catch(() => [])
  const partial = names.filter((name) => name.startsWith(own) && PARTIAL_SUFFIX.test(name.slice(own.length)))
  await Promise.allSettled(partial.map((name) => rm(join(directory, name))))
}

async function writeAndRename(path: string, write: Write, check: Check | undefined): Promise<BackupInfo> {
  const partial = `${path}.${randomUUID()}.part`
  const fileSystem = new NodeFileSystem()
  const file = await open(partial, 'wx+', 0o600)
  try {
    await write(file)
    await file.sync()
    const saved = readSaved(partial).then(async (verified) => {
      await check?.(verified)
      return verified
    })
    await Promise.allSettled([saved])
    // A later backup to this path cannot tell a running one from a killed one, and may have removed the file. Its bytes are still readable.
    if (!(await fileSystem.exists(partial))) return await writeAndRename(path, (copy) => writeFile(copy, bytesOf(file)), check)
    const { head, fileBytes, sha256 } = await saved
    await file.close()
    // Use NodeFileSystem's rename, which waits if a virus scanner has opened the new file.
    await fileSystem.rename(partial, path).catch((error: unknown) => Promise.reject(new Error(messageOf(error))))
    await syncName(path)
    return { path, revision: head.revision, bytes: fileBytes, sha256 }
  } catch (error) {
    await rm(partial, { force: true }).catch(() => undefined)
    throw error
  } finally {
    await file.close()
  }
}

async function* bytesOf(file: FileHandle): AsyncGenerator<Uint8Array> {
  for (let position = 0; ;) {
    const { buffer, bytesRead } = await file.read({ buffer: new Uint8Array(COPY_BYTES), position })
    if (bytesRead === 0) return
    position += bytesRead
    yield buffer.subarray(0, bytesRead)
  }
}

async function writeState(file: FileHandle, state: State): Promise<void> {
  const hash = await writeBackup(state(), (chunk) => file.writeFile(chunk))
  await file.writeFile(hash)
}

/** Writes and fsyncs a new file that only its owner can read. */
export async function createBackupFile(path: string, state: State): Promise<void> {
  const file = await open(path, 'wx', 0o600)
  try {
    await writeState(file, state)
    await file.sync()
  } finally {
    await file.close()
  }
}

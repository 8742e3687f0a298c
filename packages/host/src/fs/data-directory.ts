import { resolve } from 'node:path'
import { resolveDirectory, restrictAccess } from './directory-access.js'
import { type DirectoryLock, lockDirectory } from './directory-lock.js'
import { fileThreads } from './file-threads.js'
import { ignoreInGit } from './git-ignore.js'

/** A data directory that this process has locked. */
export interface DataDirectory {
  /** The absolute path. */
  readonly path: string
  /** Releases the lock. */
  close(): Promise<void>
}

/** Options of {@link openDataDirectory}. */
export interface DataDirectoryOptions {
  /** For tests: waits between two attempts to take the lock. Default: setTimeout. */
  readonly pause?: (ms: number) => Promise<void>
  /** Receives warnings about permissions that could not be restricted. Default: `process.emitWarning`. */
  readonly onWarning?: ((message: string) => void) | undefined
  /** Only takes the lock: the directory must exist, and its permissions stay as they are. */
  readonly inspectOnly?: boolean
}

/**
 * Creates the directory if it is missing (mode 0700), makes Balsa's files in it private, and locks it until `close` or process exit.
 * @throws DATA_DIRECTORY, LOCKED, DISK_FULL or IO_ERROR (all fatal).
 */
export function openDataDirectory(path: string, options: DataDirectoryOptions = {}): Promise<DataDirectory> {
  return lockAt(path, options, null)
}

export type LockedDirectory = DataDirectory & DirectoryLock

/** Like `openDataDirectory`, for a member, which must stop if it loses the lock. */
export const lockDataDirectory = (path: string, options: DataDirectoryOptions): Promise<LockedDirectory> =>
  lockAt(path, options, ignoreInGit)

async function lockAt(path: string, options: DataDirectoryOptions, prepare: typeof ignoreInGit | null): Promise<LockedDirectory> {
  const { inspectOnly = false, onWarning = (message: string) => process.emitWarning(message, 'BalsaWarning') } = options
  const directory = await resolveDirectory(resolve(path), { create: !inspectOnly })
  // Prepare first, so that a tool that watches the project never sees the lock socket.
  const undo = await prepare?.(directory)
  const lock = await lockDirectory(directory, options.pause ?? ((ms) => new Promise((wake) => setTimeout(wake, ms))))
  try {
    if (!inspectOnly) for (const warning of await restrictAccess(directory)) onWarning(warning)
    const stopThreads = fileThreads()?.hold()
    const close = async (): Promise<void> => {
      try {
        await undo?.()
        await lock.close()
      } finally {
        await stopThreads?.()
      }
    }
    return { ...lock, path: directory, close }
  } catch (error) {
    await lock.close()
    throw error
  }
}

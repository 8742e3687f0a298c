import type { FileSystem } from '@balsa/raft'
import type { DataDirectory } from '../fs/data-directory.js'
import { NodeFileSystem } from '../fs/node-file-system.js'
import { LmdbBackend } from './lmdb-backend.js'
import type { LmdbBackendOptions } from './lmdb-options.js'
import { CurrentFile } from './current-file.js'
import { type Verification, type VerifyOptions, verifyFile } from './integrity/verify.js'

const TABLES = 'tables'

export interface TablesOptions extends Pick<LmdbBackendOptions, 'onOvergrown' | 'onCommit' | 'onVerified' | 'retryWhenFull'> {
  readonly fileSystem?: FileSystem | undefined
}

export interface DirectoryWithTables {
  /** Closes the tables, then frees the lock. */
  readonly directory: DataDirectory
  readonly backend: LmdbBackend
}

/**
 * Opens the tables of the store in a data directory, which are closed with it. Frees the directory when it fails: IO_ERROR, DISK_FULL,
 * CORRUPT (fatal).
 */
export async function openTables(
  directory: DataDirectory,
  { fileSystem = new NodeFileSystem(), ...options }: TablesOptions = {},
): Promise<DirectoryWithTables> {
  const { path } = directory
  try {
    const backend = await LmdbBackend.open({ fileSystem, directory: `${path}/${TABLES}`, ...options })
    const close = async (): Promise<void> => {
      try {
        await backend.close()
      } finally {
        await directory.close()
      }
    }
    return { directory: { path, close }, backend }
  } catch (error) {
    await directory.close()
    throw error
  }
}

/**
 * Verifies the data file of a stopped member without changing anything. Returns null if the directory has no data file.
 * @throws CORRUPT, NEWER_VERSION or IO_ERROR.
 */
export async function verifyTables(dataDir: string, options: VerifyOptions = {}): Promise<Verification | null> {
  const files = new CurrentFile(new NodeFileSystem(), `${dataDir}/${TABLES}`)
  const { current } = await files.inspect()
  return current === null ? null : verifyFile(files.path(current), options)
}

import type { CurrentFile } from '../current-file.js'
import { type FileSettings, LmdbFile, type LmdbFileOptions } from '../lmdb/lmdb-file.js'
import { type Verification, verifyFile } from './verify.js'

export interface VerifiedFile {
  readonly file: LmdbFile
  readonly verification: Verification
}

const withSpace = ({ retryWhenFull }: FileSettings, open: () => Promise<LmdbFile>): Promise<LmdbFile> => retryWhenFull?.(open) ?? open()

/** Creates an empty data file. An attempt that finds no space may leave half a file, so each starts from scratch. */
export function createFile(current: CurrentFile, name: string, options: Omit<LmdbFileOptions, 'path'>): Promise<LmdbFile> {
  return withSpace(options, async () => {
    await current.remove(name)
    return LmdbFile.open({ path: current.path(name), ...options })
  })
}

/** Opens a data file that this process did not write. LMDB sees it only after verification. Throws CORRUPT or NEWER_VERSION. */
export async function openVerified(path: string, settings: FileSettings): Promise<VerifiedFile> {
  const verification = await verifyFile(path)
  // LMDB's lock file may be missing.
  const file = await withSpace(settings, async () => LmdbFile.open({ path, ...settings }))
  try {
    await file.recover(verification.rebuiltDigests)
    return { file, verification }
  } catch (error) {
    await file.close()
    throw error
  }
}

export interface CurrentDataFile {
  readonly file: LmdbFile
  readonly name: string
  /** Null for a new store. */
  readonly verification: Verification | null
}

/** Opens the file that CURRENT names, or creates an empty one. */
export async function openCurrent(current: CurrentFile, settings: FileSettings): Promise<CurrentDataFile> {
  const found = await current.find()
  if (found !== null) return { name: found, ...(await openVerified(current.path(found), settings)) }
  const name = current.next()
  const file = await createFile(current, name, settings)
  try {
    await current.sync(name)
    await current.point(name)
    return { file, name, verification: null }
  } catch (error) {
    await file.close()
    throw error
  }
}

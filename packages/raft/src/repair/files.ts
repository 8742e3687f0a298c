/** Locates the files that a repair works on, and quarantines corrupt ones. */
import { BalsaError } from '@balsa/util/internal'
import { homeOf, readIdentity, type StoredIdentity } from '../log/identity-file.js'
import type { StoreOptions } from '../log/survey.js'
import { findLogDirectory } from '../log/wal-directory.js'
import type { FileSystem } from '../ports/file-system.js'
import type { StatePatcher } from './state-patcher.js'

export const QUARANTINE_SUFFIX = '.damaged'

export interface MemberFiles extends StoreOptions {
  readonly identity: StoredIdentity
  /** The directory that holds the snapshots. */
  readonly home: string
  readonly logDirectory: string
  readonly statePatcher?: StatePatcher | undefined
}

export async function locateFiles({
  fileSystem,
  directory,
  crc32,
  statePatcher,
}: StoreOptions & Pick<MemberFiles, 'statePatcher'>): Promise<MemberFiles> {
  const identity = await readIdentity(fileSystem, directory, crc32)
  const home = homeOf(directory, identity.home)
  return { fileSystem, directory, crc32, statePatcher, identity, home, logDirectory: await findLogDirectory(fileSystem, home, identity) }
}

/** Whether the error reports corruption, which a repair may fix. Data in a newer format does not count. */
export const isDamage = (error: unknown): error is BalsaError =>
  error instanceof BalsaError && (error.code === 'CORRUPT' || error.code === 'MISSING_SEGMENT')

/** A `catch` handler that returns null for corruption and rethrows any other error. */
export function nullIfDamaged(error: unknown): null {
  if (isDamage(error)) return null
  throw error
}

/** Durably renames the matching files to `NAME.damaged`. When it is repeated after a crash, the first copy is kept. */
export async function quarantine(fileSystem: FileSystem, directory: string, matches: (name: string) => boolean): Promise<void> {
  const names = await fileSystem.list(directory)
  for (const name of names.filter(matches)) {
    const path = `${directory}/${name}`
    await (names.includes(name + QUARANTINE_SUFFIX) ? fileSystem.remove(path) : fileSystem.rename(path, path + QUARANTINE_SUFFIX))
  }
  await fileSystem.syncDirectory(directory)
}

/** Removes the files that an earlier repair quarantined, so that repairs do not fill the disk. */
export async function removeQuarantined(fileSystem: FileSystem, directory: string): Promise<void> {
  for (const name of await fileSystem.list(directory)) {
    if (name.endsWith(QUARANTINE_SUFFIX)) await fileSystem.remove(`${directory}/${name}`)
  }
}

/**
 * Keeps a new data directory out of commits, and away from the tools that follow Git's rules. Tailwind scans every other file of a project,
 * and the lock socket then stops Turbopack. A directory that has other contents, such as the project itself, gets no such file.
 */
import { join } from 'node:path'
import { codeOf } from '@balsa/util/internal'
import { isVolumeEntry } from './directory-access.js'
import { isClaim } from './lock-claim.js'
import { isSystemLockFile } from './system-lock.js'
import { readdir, unlink, writeFile } from './without-pool.js'

const isUnused = async (directory: string): Promise<boolean> =>
  (await readdir(directory).catch(() => null))?.every((name) => isVolumeEntry(name) || isClaim(name) || isSystemLockFile(name)) === true

/**
 * Writes `.gitignore` into an empty directory. Returns the function that removes it again if the directory has stayed empty. Both ignore
 * errors, because the member works without the file.
 */
export async function ignoreInGit(directory: string): Promise<() => Promise<void>> {
  const path = join(directory, '.gitignore')
  const remove = (): Promise<void> => unlink(path).catch(() => undefined)
  const keep = async (): Promise<void> => undefined
  if (!(await isUnused(directory))) return keep
  try {
    await writeFile(path, '# Data of Balsa\n*\n', { flag: 'wx', mode: 0o600 })
  } catch (error) {
    if (codeOf(error) !== 'EEXIST') await remove()
    return keep
  }
  return async () => ((await isUnused(directory)) ? remove() : undefined)
}

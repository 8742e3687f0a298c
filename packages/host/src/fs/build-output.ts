import { existsSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { BalsaError } from '@balsa/raft'

/**
 * Throws DATA_DIRECTORY for a directory inside the standalone output of a Next.js build, which the next build deletes. A relative path ends
 * up there, because the standalone server changes into its own folder. A copy of that folder, as in an image, has no BUILD_ID beside it.
 */
export function refuseBuildOutput(directory: string): void {
  const path = resolve(directory)
  for (let folder = path; dirname(folder) !== folder; folder = dirname(folder)) {
    if (basename(folder) !== 'standalone' || !existsSync(join(dirname(folder), 'BUILD_ID'))) continue
    throw new BalsaError('DATA_DIRECTORY', `${path} is inside the output of a Next.js build, and the next build would delete it`, {
      hint: `Set dataDir to an absolute path outside ${dirname(folder)}. Move any existing data there first.`,
    })
  }
}

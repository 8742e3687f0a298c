/**
 * The file `revision-floor`: a decimal revision, which `recover --accept-rollback` takes from the clock. A leader whose state is below it
 * raises the revision, because the writes that the rollback has lost may have been shown as fencing tokens. The file can stay for good.
 */
import { revisionAfterJump } from '@balsa/machine/internal'
import { BalsaError, type FileSystem } from '@balsa/raft'
import { readFile, replaceFile } from '@balsa/raft/internal'

const NAME = 'revision-floor'

export const writeRevisionFloor = (fileSystem: FileSystem, directory: string, wallMs: number): Promise<void> =>
  replaceFile(fileSystem, directory, NAME, new TextEncoder().encode(`${revisionAfterJump(0, wallMs)}\n`))

/** Returns 0 if there is no such file. Throws DATA_DIRECTORY if it holds no revision. */
export async function readRevisionFloor(fileSystem: FileSystem, directory: string): Promise<number> {
  const path = `${directory}/${NAME}`
  if (!(await fileSystem.exists(path))) return 0
  const text = new TextDecoder().decode(await readFile(fileSystem, path))
  if (/^\d{1,15}\n$/.test(text)) return Number(text)
  throw new BalsaError('DATA_DIRECTORY', `${path} holds no revision`, {
    hint: 'Delete it if the cluster has run since balsactl recover --accept-rollback. Otherwise run that command again.',
  })
}

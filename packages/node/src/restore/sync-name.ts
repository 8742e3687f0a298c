import { dirname } from 'node:path'
import { NodeFileSystem } from '@balsa/host'
import { BalsaError } from '@balsa/raft'
import { codeOf } from '@balsa/util/internal'

/** The codes with which a file system, such as a network share, says that it cannot sync directories at all. */
const UNSUPPORTED: readonly unknown[] = ['EINVAL', 'ENOTSUP', 'ENOSYS']

/** Makes the name of a backup durable, as far as its file system can. */
export async function syncName(path: string): Promise<void> {
  try {
    await new NodeFileSystem().syncDirectory(dirname(path))
  } catch (error) {
    if (!(error instanceof BalsaError && UNSUPPORTED.includes(codeOf(error.cause)))) throw error
  }
}

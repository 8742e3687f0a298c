/** Notices a `dataDir` that has moved into or out of a subdirectory, as from `./data` to `./data/w0`, and so left its data behind. */
import { readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { findIdentity } from '@balsa/raft/internal'
import { nodePorts } from './node-ports.js'

/** Warns if `directory` is new, and a directory above it or directly in it belongs to a member. */
export async function warnOfNestedData(directory: string, warn: (message: string) => void): Promise<void> {
  const { fileSystem, crc32 } = nodePorts(directory)
  const hasIdentity = async (path: string): Promise<boolean> => (await findIdentity(fileSystem, path, crc32)) !== null
  // The lifecycle reports an unreadable identity of this member. Other directories may belong to other users.
  if (await hasIdentity(directory).catch(() => true)) return
  for (const other of [...ancestorsOf(directory), ...subdirectoriesOf(directory)]) {
    if (!(await hasIdentity(other).catch(() => false))) continue
    return warn(
      `this directory is new, and does not have the data in ${other}. To keep that data, stop and open that directory instead. ` +
        'With openStore, several processes can open it with shared: true. A single node can also grow into a cluster.',
    )
  }
}

function ancestorsOf(path: string): string[] {
  const parent = dirname(path)
  return parent === path ? [] : [parent, ...ancestorsOf(parent)]
}

function subdirectoriesOf(path: string): string[] {
  try {
    return readdirSync(path, { withFileTypes: true }).flatMap((entry) => (entry.isDirectory() ? join(path, entry.name) : []))
  } catch {
    return []
  }
}

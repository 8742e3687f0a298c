import type { FileHandle, FileSystem } from '@balsa/raft'
import { invariant } from '@balsa/raft/internal'
import { NodeFileSystem } from '../fs/node-file-system.js'
import { thenClose } from '../storage/then-close.js'

/** Adds `readSync` to a FileSystem written for an earlier release. It reads the real files directly, since LMDB required real paths. */
export function withSyncReads(inner: FileSystem): FileSystem {
  return {
    async open(path, mode) {
      const handle = await inner.open(path, mode)
      if (handle.readSync !== undefined) return handle
      try {
        return joinHandles(handle, await new NodeFileSystem().open(path, 'read'))
      } catch (error) {
        await handle.close()
        // Remove the new file, so that the caller can retry the creation.
        if (mode === 'create') await inner.remove(path)
        throw error
      }
    },
    list: (directory) => inner.list(directory),
    exists: (path) => inner.exists(path),
    makeDirectory: (directory) => inner.makeDirectory(directory),
    rename: (from, to) => inner.rename(from, to),
    remove: (path) => inner.remove(path),
    syncDirectory: (directory) => inner.syncDirectory(directory),
  }
}

function joinHandles(handle: FileHandle, direct: FileHandle): FileHandle {
  invariant(direct.readSync !== undefined, 'a file of Node.js reads synchronously')
  return {
    path: handle.path,
    readSync: direct.readSync.bind(direct),
    size: () => handle.size(),
    read: (position, length, memory) => handle.read(position, length, memory),
    write: (position, data) => handle.write(position, data),
    datasync: () => handle.datasync(),
    truncate: (size) => handle.truncate(size),
    close: () => thenClose(handle.close(), direct),
  }
}

import type { FileSystem } from '../ports/file-system.js'
import { withFile } from '../ports/with-file.js'
import { syncDisposable } from './spare-pool.js'

/** Replaces a small file atomically: a crash leaves either the old or the new contents. */
export async function replaceFile(fileSystem: FileSystem, directory: string, name: string, bytes: Uint8Array): Promise<void> {
  const path = `${directory}/${name}`
  const temporary = `${path}.tmp`
  if (await fileSystem.exists(temporary)) await fileSystem.remove(temporary)
  await withFile(fileSystem.open(temporary, 'create'), async (handle) => {
    handle.write(0, bytes)
    await syncDisposable(handle)
  })
  await fileSystem.rename(temporary, path)
  await fileSystem.syncDirectory(directory)
}

export async function readFile(fileSystem: FileSystem, path: string): Promise<Uint8Array> {
  return withFile(fileSystem.open(path, 'read'), async (handle) => handle.read(0, await handle.size()))
}

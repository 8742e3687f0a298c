import type { FileSystem } from '../../ports/file-system.js'

const currentName = (name: string): string =>
  name.replace(/^(wal-\d{16})\.log$/, '$1.wal').replace(/^(snapshot-\d{16}-\d{16})\.snap$/, '$1.snapshot')

/** Lists a directory, after giving its files the current extensions. Clean-up jobs delete `.log` files, and Jest `.snap` files. */
export async function listRenamed(fileSystem: FileSystem, directory: string): Promise<readonly string[]> {
  const names = await fileSystem.list(directory)
  const old = names.filter((name) => name !== currentName(name) && !names.includes(currentName(name)))
  if (old.length === 0) return names
  for (const name of old) await fileSystem.rename(`${directory}/${name}`, `${directory}/${currentName(name)}`)
  await fileSystem.syncDirectory(directory)
  return fileSystem.list(directory)
}

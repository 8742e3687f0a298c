import { BalsaError, type MemoryFileSystem } from '@balsa/raft'
import { pathsOf } from './engine.test-support.js'

/** The text that every value of these tests contains, and that no key or node does. */
export const MARKER = 'value of '

/** A value whose marker lies beyond the bytes of which a leaf keeps a copy. */
export const markedValue = (name: string, bytes = 1000): Uint8Array =>
  new Uint8Array(Buffer.from(`${'.'.repeat(20)}${MARKER}${name};`.padEnd(bytes, '.')))

/** Finds a value that `markedValue` made in the files. */
export async function locate(fileSystem: MemoryFileSystem, name: string) {
  for (const path of await pathsOf(fileSystem)) {
    const offset = Buffer.from(fileSystem.contents(path)).indexOf(`${MARKER}${name};`)
    if (offset >= 0) return { path, offset }
  }
  throw new Error(`no file holds the value of ${name}`)
}

/** Counts the synchronous reads of files with values that are opened from now on. A read that covers `unreadable` fails. */
export function countValueReads(fileSystem: MemoryFileSystem) {
  const disk = { reads: 0, bytes: 0, unreadable: null as { path: string; offset: number } | null }
  const openFile = fileSystem.open.bind(fileSystem)
  fileSystem.open = async (path, mode) => {
    const handle = await openFile(path, mode)
    if (!Buffer.from(fileSystem.contents(path)).includes(MARKER)) return handle
    const readSync = handle.readSync?.bind(handle)
    handle.readSync = (position, into) => {
      const { unreadable } = disk
      if (unreadable?.path === path && position <= unreadable.offset && unreadable.offset < position + into.length)
        throw new BalsaError('IO_ERROR', 'EIO')
      disk.reads += 1
      disk.bytes += into.length
      return readSync?.(position, into) ?? 0
    }
    return handle
  }
  return disk
}

/**
 * The descriptors with which a member watches its files. The calls are synchronous: like writes, they touch only what the kernel has
 * cached, and they must not wait behind the application in the thread pool.
 */
import { closeSync, constants, fstatSync, lstatSync, openSync, readSync } from 'node:fs'
import type { HeldFile } from '@balsa/raft/internal'
import { codeOf } from '../runtime/code-of.js'

function orNull<Result>(call: () => Result): Result | null {
  try {
    return call()
  } catch {
    return null
  }
}

function isSameFile(path: string, { dev, ino }: { readonly dev: bigint; readonly ino: bigint }): boolean {
  try {
    const found = lstatSync(path, { bigint: true })
    // On Windows, the two calls can report different devices for one file.
    return found.ino === ino && (found.dev === dev || process.platform === 'win32')
  } catch (error) {
    if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTDIR') return false
    throw error
  }
}

/** Null if the file cannot be opened. */
export function holdFile(path: string): HeldFile | null {
  const descriptor = orNull(() => openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK))
  if (descriptor === null) return null
  return {
    status: (at) =>
      orNull(() => {
        const stats = fstatSync(descriptor, { bigint: true })
        return { isAtPath: isSameFile(at, stats), size: Number(stats.size) }
      }),
    read: (position, length) =>
      orNull(() => {
        const bytes = new Uint8Array(length)
        let filled = 0
        for (let count = -1; count !== 0 && filled < length; filled += count)
          count = readSync(descriptor, bytes, filled, length - filled, position + filled)
        return bytes.subarray(0, filled)
      }),
    release: () => void orNull(() => closeSync(descriptor)),
  }
}

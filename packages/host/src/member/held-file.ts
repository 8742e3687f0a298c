/**
 * Keeps a member's files open, so that it can detect when they are deleted or replaced. The calls are synchronous: like writes, they touch
 * only what the kernel has cached, and they must not wait behind the application in the thread pool.
 */
import { type BigIntStats, closeSync, constants, fstatSync, lstatSync, openSync, readSync } from 'node:fs'
import type { HeldFile } from '@balsa/raft/internal'
import { codeOf } from '@balsa/util/internal'

function orNull<Result>(call: () => Result): Result | null {
  try {
    return call()
  } catch {
    return null
  }
}

type Lstat = (path: string) => BigIntStats

/** Compares inode and device. Windows skips the device, because `lstat` and `fstat` can report different ones for one file. */
const isSameFile = (a: BigIntStats, b: Pick<BigIntStats, 'ino' | 'dev'>): boolean =>
  a.ino === b.ino && (a.dev === b.dev || process.platform === 'win32')

function fileAt(path: string, lstat: Lstat): BigIntStats | null {
  try {
    return lstat(path)
  } catch (error) {
    if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTDIR') return null
    throw error
  }
}

/** The files of a log that can exceed what the file watch keeps in memory: segments, their spares, and snapshots. */
const LARGE_NAME = /\/(?:wal|spare|snapshot)-[^/]*$/

/**
 * Like `holdFile`, but a small file or a directory takes no descriptor, because a host has hundreds of each. It is recognized by its inode,
 * and rebuilt from the watch's memory.
 */
export function holdLargeFile(path: string): HeldFile | null {
  if (LARGE_NAME.test(path)) return holdFile(path)
  const first = orNull(() => lstatSync(path, { bigint: true }))
  if (first === null) return null
  const file = { ino: first.ino, dev: first.dev }
  let last = { path, size: Number(first.size) }
  return {
    status: (at) =>
      orNull(() => {
        const found = fileAt(at, (name) => lstatSync(name, { bigint: true }))
        const isAtPath = found !== null && isSameFile(found, file)
        if (isAtPath) last = { path: at, size: Number(found.size) }
        return { isAtPath, size: last.size }
      }),
    read: (position, length) => {
      const descriptor = openToRead(last.path)
      if (descriptor === null) return null
      const bytes = orNull(() => (isSameFile(fstatSync(descriptor, { bigint: true }), file) ? readAt(descriptor, position, length) : null))
      orNull(() => closeSync(descriptor))
      return bytes
    },
    release: () => undefined,
  }
}

const openToRead = (path: string): number | null =>
  orNull(() => openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK))

function readAt(descriptor: number, position: number, length: number): Uint8Array {
  const bytes = new Uint8Array(length)
  let filled = 0
  for (let count = -1; count !== 0 && filled < length; filled += count)
    count = readSync(descriptor, bytes, filled, length - filled, position + filled)
  return bytes.subarray(0, filled)
}

/** Keeps a file open so that the member can check it later. Returns null if it cannot be opened. */
export function holdFile(path: string, lstat: Lstat = (at) => lstatSync(at, { bigint: true })): HeldFile | null {
  const descriptor = openToRead(path)
  if (descriptor === null) return null
  // Ignore inode numbers if lstat and fstat disagree from the start. Otherwise every file would look replaced, and the member would stop.
  const hasUnstableNumbers = orNull(() => !isSameFile(lstat(path), fstatSync(descriptor, { bigint: true }))) === true
  return {
    status: (at) =>
      orNull(() => {
        const stats = fstatSync(descriptor, { bigint: true })
        const found = fileAt(at, lstat)
        return { isAtPath: found !== null && (hasUnstableNumbers || isSameFile(found, stats)), size: Number(stats.size) }
      }),
    read: (position, length) => orNull(() => readAt(descriptor, position, length)),
    release: () => void orNull(() => closeSync(descriptor)),
  }
}

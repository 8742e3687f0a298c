import { statfsSync } from 'node:fs'

/** Bytes that this process may still write to the file system of a directory; null when the system does not say. */
export function freeDiskBytes(directory: string): number | null {
  try {
    const { bavail, bsize } = statfsSync(directory)
    return bavail * bsize
  } catch {
    return null
  }
}

import { statfsSync } from 'node:fs'

type Statfs = (path: string) => { readonly bavail: number; readonly blocks: number; readonly bsize: number }

/** Returns the bytes available to this process on a directory's file system, or null if they are unknown. */
export function freeDiskBytes(directory: string, statfs: Statfs = statfsSync): number | null {
  try {
    const { bavail, blocks, bsize } = statfs(directory)
    // Zeros mean an unknown size, not a full disk: ramfs and many FUSE file systems have no fixed size.
    return blocks === 0 || bsize === 0 ? null : bavail * bsize
  } catch {
    return null
  }
}

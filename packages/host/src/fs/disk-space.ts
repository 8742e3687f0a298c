import { statfsSync } from 'node:fs'

type Statfs = (path: string) => { readonly bavail: number; readonly blocks: number; readonly frsize: number }

/** Returns the bytes available to this process on a directory's file system, or null if they are unknown. */
export function freeDiskBytes(directory: string, statfs: Statfs = statfsSync): number | null {
  try {
    // Blocks are counted in `frsize`. `bsize` may be a larger transfer size, as on Docker Desktop.
    const { bavail, blocks, frsize } = statfs(directory)
    // Zeros mean an unknown size, not a full disk: ramfs and many FUSE file systems have no fixed size.
    return blocks === 0 || frsize === 0 ? null : bavail * frsize
  } catch {
    return null
  }
}

/** Whether the directory's file system has a fixed number of inodes, and all are in use. */
export function hasNoInodes(directory: string): boolean {
  try {
    const { files, ffree } = statfsSync(directory)
    return files > 0 && ffree === 0
  } catch {
    return false
  }
}

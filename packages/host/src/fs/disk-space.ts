import { statfsSync } from 'node:fs'

type Statfs = (path: string) => { readonly bavail: number; readonly blocks: number; readonly bsize: number }

/** Returns the bytes available to this process on a directory's file system, or null if they are unknown. */
export function freeDiskBytes(directory: string, statfs: Statfs = statfsSync): number | null {
  try {
    const { bavail, blocks, bsize } = statfs(directory)
    // A file system without a fixed size, such as ramfs or many on FUSE, reports zeros. That does not mean that it is full.
    return blocks === 0 || bsize === 0 ? null : bavail * bsize
  } catch {
    return null
  }
}

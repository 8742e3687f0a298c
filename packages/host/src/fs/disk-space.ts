import { statfsSync } from 'node:fs'

type Statfs = (path: string) => { readonly bavail: number; readonly blocks: number; readonly bsize: number; readonly frsize?: number }

/** The largest `bsize` that is taken for the block size. ZFS has it. Larger ones are transfer sizes, as on Docker Desktop's shares. */
const MAX_BLOCK_BYTES = 128 * 1024

/** Returns the bytes available to this process on a directory's file system, or null if they are unknown. */
export function freeDiskBytes(directory: string, statfs: Statfs = statfsSync): number | null {
  try {
    const { bavail, blocks, bsize, frsize } = statfs(directory)
    // Blocks are counted in `frsize`, which Node.js 20 and 22 do not report.
    const blockBytes = frsize || (bsize <= MAX_BLOCK_BYTES ? bsize : 0)
    // Zeros mean an unknown size, not a full disk: ramfs and many FUSE file systems have no fixed size.
    return blocks === 0 || blockBytes === 0 ? null : bavail * blockBytes
  } catch {
    return null
  }
}

import { execFileSync } from 'node:child_process'
import { statfsSync } from 'node:fs'

type Statfs = (path: string) => { readonly bavail: number; readonly blocks: number; readonly bsize: number; readonly frsize?: number }

/** The largest `bsize` that is taken for the block size. ZFS has it. A larger one may be a transfer size, as on Docker Desktop. */
const MAX_BLOCK_BYTES = 128 * 1024
const askedBlockBytes = new Map<string, number>()

/** Gets `frsize` from stat(1), once for each directory. If that fails it throws, and returns 0 from then on. */
function askBlockBytes(directory: string): number {
  if (process.platform === 'linux' && !askedBlockBytes.has(directory)) {
    askedBlockBytes.set(directory, 0)
    const options = { env: { PATH: '/usr/bin:/bin' }, stdio: 'pipe', encoding: 'utf8', timeout: 2000 } as const
    askedBlockBytes.set(directory, Number(execFileSync('stat', ['-f', '-c', '%S', '--', directory], options)))
  }
  return askedBlockBytes.get(directory) || 0
}

/** Returns the bytes available to this process on a directory's file system, or null if they are unknown. */
export function freeDiskBytes(directory: string, statfs: Statfs = statfsSync): number | null {
  try {
    const { bavail, blocks, bsize, frsize } = statfs(directory)
    // Blocks are counted in `frsize`, which Node.js 20 and 22 do not report.
    const blockBytes = frsize || (bsize <= MAX_BLOCK_BYTES ? bsize : askBlockBytes(directory))
    // Zeros mean an unknown size, not a full disk: ramfs and many FUSE file systems have no fixed size.
    return blocks === 0 || blockBytes === 0 ? null : bavail * blockBytes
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

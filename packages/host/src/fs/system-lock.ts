/**
 * The operating system's locks, which it releases when a process ends for any reason, and never before. Node.js has no `flock`, so each
 * system needs its own method:
 *
 * - Linux: flock(1) locks a descriptor that it inherits. The lock belongs to the open file description, so it stays with this process.
 * - macOS and the BSDs: `open` takes the same lock when it is given O_EXLOCK.
 * - Windows: a file that is opened without sharing.
 *
 * On Unix the lock is on the directory itself, so no clean-up job can delete it.
 */
import { spawn } from 'node:child_process'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { codeOf } from '@balsa/util/internal'

export type Release = () => Promise<void>

export interface SystemLock {
  /** `unavailable`: this file system or runtime offers no such lock, or the user's own `flock` holds it for this process. */
  readonly state: 'held' | 'busy' | 'unavailable'
  readonly release: Release
}

// Use plain descriptors, because garbage collection would close a FileHandle and release its lock.
const open = async (path: string, flags: fs.OpenMode, mode?: number): Promise<number> => fs.openSync(path, flags, mode)
const close = async (descriptor: number): Promise<void> => fs.closeSync(descriptor)

/** From sys/fcntl.h and uv/win.h. Node.js passes these flags on, but does not export them. */
const O_EXLOCK = 0x20
const UV_FS_O_EXLOCK = 0x1000_0000
const UV_FS_O_TEMPORARY = 0x40
const HAS_O_EXLOCK = new Set(['darwin', 'freebsd', 'openbsd', 'netbsd'])

const UNAVAILABLE: SystemLock = { state: 'unavailable', release: async () => undefined }
const BUSY: SystemLock = { ...UNAVAILABLE, state: 'busy' }

const WINDOWS_LOCK_FILE = 'lock'

/** Whether this entry of a data directory is the file that holds the lock. Only Windows has one. */
export const isSystemLockFile = (name: string): boolean => process.platform === 'win32' && name === WINDOWS_LOCK_FILE

/** Tries once to lock the directory, without waiting. Windows deletes its lock file when that is closed. */
export async function trySystemLock(directory: string): Promise<SystemLock> {
  const { O_CREAT, O_NONBLOCK, O_RDONLY, O_RDWR } = fs.constants
  if (process.platform === 'linux') return lockByFlock(directory)
  if (process.platform === 'win32')
    return lockByOpening(join(directory, WINDOWS_LOCK_FILE), O_RDWR | O_CREAT | UV_FS_O_EXLOCK | UV_FS_O_TEMPORARY, 'EBUSY')
  return HAS_O_EXLOCK.has(process.platform) ? lockByOpening(directory, O_RDONLY | O_NONBLOCK | O_EXLOCK, 'EAGAIN') : UNAVAILABLE
}

async function lockByOpening(path: string, flags: number, busyCode: string): Promise<SystemLock> {
  const tryOpen = (): Promise<number | SystemLock> =>
    open(path, flags, 0o600).catch((error: unknown) => {
      const code = codeOf(error)
      if (code === busyCode) return BUSY
      if (['ENOTSUP', 'EOPNOTSUPP', 'EINVAL', 'ENOLCK', 'EPERM'].includes(String(code))) return UNAVAILABLE
      throw error
    })
  const descriptor = await tryOpen()
  if (typeof descriptor !== 'number') return descriptor
  // Check that a second open is refused, because some runtimes and file systems ignore the lock flag.
  const second = await tryOpen().catch(() => UNAVAILABLE)
  if (typeof second === 'number') await close(second)
  return { state: second === BUSY ? 'held' : 'unavailable', release: () => close(descriptor) }
}

async function lockByFlock(directory: string): Promise<SystemLock> {
  const descriptor = await open(directory, 'r')
  const lock = await new Promise<SystemLock>((resolve, reject) => {
    const env = { PATH: ['/usr/bin', '/bin', process.env['PATH']].filter(Boolean).join(':') }
    const child = spawn('flock', ['-n', '3'], { cwd: '/', env, stdio: ['ignore', 'ignore', 'pipe', descriptor] }).on('error', reject)
    // Only status 1 without a message means busy: BusyBox's flock also exits with 1 after other errors, but prints a message.
    let isSilent = true
    child.stderr?.on('data', () => (isSilent = false))
    child.once('close', (status) => {
      if (status === 0) resolve({ state: 'held', release: () => close(descriptor) })
      else resolve(status === 1 && isSilent && !isHeldByAncestor(descriptor) ? BUSY : UNAVAILABLE)
    })
  }).catch(() => UNAVAILABLE)
  if (lock.state !== 'held') await close(descriptor)
  return lock
}

/** Recognizes `flock DIR node app.js`. The kernel lists the process that took each lock, and the one that took Balsa's has exited. */
function isHeldByAncestor(descriptor: number): boolean {
  try {
    const { ino } = fs.fstatSync(descriptor, { bigint: true })
    const locks = fs.readFileSync('/proc/locks', 'latin1')
    const parentOf = (pid: number) => Number(/^PPid:\s+(\d+)/m.exec(fs.readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1])
    for (let pid = process.pid; pid > 0; pid = parentOf(pid)) if (new RegExp(`: FLOCK .* ${pid} \\w+:\\w+:${ino} `).test(locks)) return true
    return false
  } catch {
    return false
  }
}

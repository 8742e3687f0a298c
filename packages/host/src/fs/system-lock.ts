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
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { codeOf } from '@balsa/raft/internal'

export type Release = () => Promise<void>

/** Returns a function that runs `first`, then `second` even if `first` fails. */
export const inSequence =
  (first: Release, second: Release): Release =>
  async () => {
    try {
      await first()
    } finally {
      await second()
    }
  }

export interface SystemLock {
  /** `unavailable`: this file system or runtime offers no such lock. */
  readonly state: 'held' | 'busy' | 'unavailable'
  /** Whether a helper process deletes our lock file (claim) if this process is killed. */
  readonly removesClaim: boolean
  readonly release: Release
}

// Use plain descriptors, because garbage collection would close a FileHandle and release its lock.
const open = promisify(fs.open)
const close = promisify(fs.close)

/** From sys/fcntl.h and uv/win.h. Node.js passes these flags on, but does not export them. */
const O_EXLOCK = 0x20
const UV_FS_O_EXLOCK = 0x1000_0000
const UV_FS_O_TEMPORARY = 0x40
const HAS_O_EXLOCK = new Set(['darwin', 'freebsd', 'openbsd', 'netbsd'])

/**
 * The helper process's script. It locks descriptor 3 if $2 is set, and prints flock's status and message. When the parent exits, stdin
 * closes and the script deletes the file $1. It ignores signals, so that a signal to the whole process tree cannot end it first.
 */
const HELPER_SCRIPT = `trap '' HUP INT QUIT TERM
if [ -n "$2" ]; then message=$(flock -n 3 2>&1); echo "$?$message"; exec 3<&-; else echo; fi
read -r line; exec rm -f -- "$1"`

const nothing: Release = async () => undefined
const UNAVAILABLE: SystemLock = { state: 'unavailable', removesClaim: false, release: nothing }
const BUSY: SystemLock = { ...UNAVAILABLE, state: 'busy' }

/** Tries once to lock the directory, without waiting. The file `claimPath` need not exist yet. */
export async function lockOnUnix(directory: string, claimPath: string): Promise<SystemLock> {
  if (process.platform === 'linux') return lockByHelper(directory, claimPath)
  const { O_RDONLY, O_NONBLOCK } = fs.constants
  const lock = HAS_O_EXLOCK.has(process.platform) ? await lockByOpening(directory, O_RDONLY | O_NONBLOCK | O_EXLOCK, 'EAGAIN') : UNAVAILABLE
  const helper = lock.state === 'busy' ? null : await startHelper(claimPath, null)
  return helper === null ? lock : { ...lock, removesClaim: true, release: inSequence(helper.stop, lock.release) }
}

/** Tries once to lock the directory, without waiting. Windows deletes the lock file when it is closed. */
export const lockOnWindows = (directory: string): Promise<SystemLock> =>
  lockByOpening(join(directory, 'lock'), fs.constants.O_RDWR | fs.constants.O_CREAT | UV_FS_O_EXLOCK | UV_FS_O_TEMPORARY, 'EBUSY')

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
  return { state: second === BUSY ? 'held' : 'unavailable', removesClaim: false, release: () => close(descriptor) }
}

async function lockByHelper(directory: string, claimPath: string): Promise<SystemLock> {
  const descriptor = await open(directory, 'r')
  const helper = await startHelper(claimPath, descriptor)
  const release = inSequence(helper?.stop ?? nothing, () => close(descriptor))
  // Only status 1 without a message means busy: BusyBox's flock also exits with 1 after other errors, but prints a message.
  const state = helper?.output === '0' ? 'held' : helper?.output === '1' ? 'busy' : 'unavailable'
  return { state, removesClaim: helper !== null, release }
}

interface Helper {
  readonly output: string
  readonly stop: Release
}

/** Starts HELPER_SCRIPT and waits for its output. Returns null if there is no shell, or this process may not start one. */
async function startHelper(claimPath: string, descriptor: number | null): Promise<Helper | null> {
  try {
    const child = spawn('/bin/sh', ['-c', HELPER_SCRIPT, 'balsa-lock', claimPath, descriptor === null ? '' : 'lock'], {
      cwd: '/',
      detached: true,
      env: { PATH: ['/usr/bin', '/bin', process.env['PATH']].filter(Boolean).join(':') },
      stdio: ['pipe', 'pipe', 'ignore', descriptor ?? 'ignore'],
    })
    const ended = new Promise<null>((resolve) => child.on('error', () => resolve(null)).once('exit', () => resolve(null)))
    const printed = new Promise<string>((resolve) => child.stdout?.once('data', (data: Buffer) => resolve(data.toString().trim())))
    const output = await Promise.race([printed, ended])
    child.stdout?.destroy()
    if (output === null) return null
    // A lock must not keep the process alive.
    for (const handle of [child, child.stdin as Partial<Socket> | null]) handle?.unref?.()
    const stop = async (): Promise<void> => {
      child.ref()
      child.kill('SIGKILL')
      await ended
    }
    return { output, stop }
  } catch {
    return null
  }
}

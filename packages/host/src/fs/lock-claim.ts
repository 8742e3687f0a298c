/**
 * A claim is a lock file `lock-<pid>-<container><random>.sock` in the data directory, by which others test whether its owner is alive.
 * Balsa 0.3 and earlier have no other lock: they connect to every claim, and delete those that give ECONNREFUSED. A claim also keeps out
 * processes that cannot take the operating system's lock.
 *
 * A claim is normally a Unix socket on which its owner listens. That works across containers, and while the owner is paused. It is a
 * regular file in two cases:
 *
 * - On macOS, a paused listener with a full queue refuses connections, so earlier versions would delete its socket. Connecting to a regular
 *   file gives ENOTSOCK there, which they treat as a live owner.
 * - The file system has no sockets, so no earlier version can run on it. On Linux the owner then listens on an abstract socket, and the
 *   file holds a `ClaimRecord` in JSON.
 */
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { closeSync, lstatSync, openSync, readdirSync, symlinkSync, unlinkSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { codeOf } from '@balsa/util/internal'
import { atExit } from '../runtime/at-exit.js'
import { ownNamespaceTag } from './pid-namespace.js'
import type { Release, SystemLock } from './system-lock.js'
import * as fs from './without-pool.js'

const CLAIM_NAME = /^lock-(\d+)-([0-9a-f]{6})[0-9a-f]{10}\.sock$/
/** The longest path that fits sockaddr_un on every system that Node supports (macOS has 104 bytes and Linux 108, including the NUL). */
const MAX_SOCKET_PATH_BYTES = 103
/** With a process ID of ten digits. Connecting to a truncated socket path would fail, so its owner would look dead. */
const MAX_NAME_BYTES = 37
const NO_SOCKETS = new Set(['ENOTSUP', 'EOPNOTSUPP', 'EAFNOSUPPORT', 'ENOSYS', 'EPERM', 'EACCES', 'EINVAL', 'EIO'])
export const nullWithoutSockets = (error: Error): Promise<never> | null =>
  NO_SOCKETS.has(String(codeOf(error))) ? null : Promise.reject(error)

/** Whether a claim's owner still runs. `unknown`: it ran in another container, with no kind of lock that this process can test. */
type Liveness = 'alive' | 'dead' | 'unknown'

interface ClaimRecord {
  readonly hasSystemLock: boolean
  readonly bootId: string | null
  /** The network namespace of the owner's abstract socket, or null if it has no such socket. */
  readonly network: string | null
}

export const isClaim = (name: string): boolean => CLAIM_NAME.test(name)
export const pidOf = (claim: string): number => Number(CLAIM_NAME.exec(claim)?.[1])
export const namespaceTagOf = (claim: string): string | undefined => CLAIM_NAME.exec(claim)?.[2]

/** How the names of this process's claims begin. The process ID is not enough, because every container has its own process 1. */
export const ownPrefix = (): string => `lock-${process.pid}-${ownNamespaceTag()}`

/** Listens on a Unix socket or a named pipe, and drops every connection. */
export function listen(path: string, writableAll = false): Promise<Release> {
  // A lock must not keep the process alive.
  const server = createServer((socket) => socket.destroy()).unref()
  return new Promise((listening, failed) => {
    server.on('error', failed)
    // Without `exclusive`, a `node:cluster` worker's socket would belong to the primary, and close when the worker disconnects.
    server.listen({ path, exclusive: true, writableAll }, () => listening(() => new Promise((closed) => server.close(() => closed()))))
  })
}

export const listClaims = (directory: string): string[] => readdirSync(directory).filter(isClaim)

/** Returns a path to the directory that is short enough for a socket address. Adds the step that frees it to `releases`. */
export async function shortAlias(directory: string, releases: AsyncDisposableStack): Promise<string> {
  if (Buffer.byteLength(directory) + 1 + MAX_NAME_BYTES <= MAX_SOCKET_PATH_BYTES) return directory
  if (process.platform === 'linux') {
    const descriptor = openSync(directory, 'r')
    releases.defer(() => closeSync(descriptor))
    return `/proc/self/fd/${descriptor}`
  }
  // Use /tmp, because on macOS os.tmpdir() alone takes half of a socket address.
  const alias = `/tmp/balsa-${randomBytes(12).toString('hex')}`
  symlinkSync(directory, alias)
  releases.defer(() => fs.unlink(alias).catch(() => undefined))
  return alias
}

/** Creates and tests the lock files (claims) of one directory. */
export class Claims {
  readonly #directory: string
  readonly #alias: string

  constructor(directory: string, alias: string) {
    this.#directory = directory
    this.#alias = alias
  }

  pathOf(name: string): string {
    return join(this.#directory, name)
  }

  /** Creates this process's claim, which lasts until it is released or the process exits. */
  async make(name: string, lock: SystemLock): Promise<Release> {
    const path = this.pathOf(name)
    let stopListening: Release | null = null
    const cancelExitTask = atExit(() => removeClaim(path))
    const release = async (): Promise<void> => {
      await stopListening?.()
      removeClaim(path)
      cancelExitTask()
    }
    try {
      if (process.platform !== 'linux' && lock.state === 'held') {
        await this.#write(name, '')
        if ((await tryConnect(join(this.#alias, name))) === 'ENOTSOCK') return release
        removeClaim(path)
      }
      // On a shared volume, make the socket writable for all: after a crash, another user must connect to see that its owner is dead.
      const isShared = (await fs.stat(this.#directory)).uid !== process.geteuid?.()
      stopListening = await listen(join(this.#alias, name), isShared).catch(nullWithoutSockets)
      if (stopListening !== null) return release
      // Remove the entry that some file systems create although the listen fails.
      removeClaim(path)
      if (process.platform === 'linux') stopListening = await listen(abstractAddress(name)).catch(() => null)
      const here = await whereAmI()
      const record: ClaimRecord = { ...here, hasSystemLock: lock.state === 'held', network: stopListening === null ? null : here.network }
      await this.#write(name, process.platform === 'linux' ? JSON.stringify(record) : '')
      return release
    } catch (error) {
      await release()
      throw error
    }
  }

  async accepts(name: string): Promise<boolean> {
    return (await tryConnect(join(this.#alias, name))) === 'connected'
  }

  async livenessOf(name: string, lock: SystemLock): Promise<Liveness> {
    const stat = () => lstatSync(this.pathOf(name), { throwIfNoEntry: false })
    const stats = stat()
    if (stats === undefined) return 'dead'
    if (stats.isFile()) {
      if (process.platform === 'linux') return this.#livenessByRecord(name, lock)
      return lock.state !== 'held' && (await hasRunSince(pidOf(name), stats.mtimeMs)) ? 'alive' : 'dead'
    }
    const outcome = await tryConnect(join(this.#alias, name))
    // Count the owner as dead only if the file is really gone. ENOENT from `connect` may only mean that `#alias` is broken.
    if (outcome !== 'ECONNREFUSED') return stat() === undefined ? 'dead' : 'alive'
    // A paused owner with a full accept queue also refuses connections, except on Linux, where that gives EAGAIN.
    return process.platform !== 'linux' && (await hasRunSince(pidOf(name), stats.mtimeMs)) ? 'alive' : 'dead'
  }

  /** Writes a claim file that all users can read, so that the next user of a shared volume can test whether its owner is alive. */
  #write(name: string, content: string): Promise<void> {
    return fs.writeFile(this.pathOf(name), content, { flag: 'wx', mode: 0o644 })
  }

  async #livenessByRecord(name: string, lock: SystemLock): Promise<Liveness> {
    let record: Partial<ClaimRecord>
    try {
      record = { ...(JSON.parse(String(await fs.readFile(this.pathOf(name)))) as object) }
    } catch (error) {
      // Count an incomplete lock file as dead. Its owner cannot hold the lock yet, as it finishes this file before it checks for rivals.
      return error instanceof SyntaxError || codeOf(error) === 'ENOENT' ? 'dead' : 'unknown'
    }
    if (record.hasSystemLock === true && lock.state === 'held') return 'dead'
    const { bootId, network } = await whereAmI()
    if (bootId !== null && typeof record.bootId === 'string' && record.bootId !== bootId) return 'dead'
    const outcome = await tryConnect(abstractAddress(name))
    if (outcome === 'connected' || outcome === 'EAGAIN') return 'alive'
    return outcome === 'ECONNREFUSED' && network !== null && record.network === network ? 'dead' : 'unknown'
  }
}

/** Returns a claim's abstract socket name, padded to full length because only some Node.js versions pad short names with zeros. */
const abstractAddress = (claim: string): string => `\0balsa-${claim}`.padEnd(108, '-')

const whereAmI = async (): Promise<Omit<ClaimRecord, 'hasSystemLock'>> => ({
  bootId: await fs.readFile('/proc/sys/kernel/random/boot_id').then(String, () => null),
  network: await fs.readlink('/proc/self/ns/net').catch(() => null),
})

/** Resolves to `connected` or the error's code. */
export function tryConnect(path: string): Promise<string> {
  return new Promise((resolve) => {
    const socket = connect(path)
    socket.once('error', (error) => resolve(String(codeOf(error))))
    socket.once('connect', () => {
      socket.destroy()
      resolve('connected')
    })
  })
}

/** Whether the process that had this ID at `timeMs` is still running. Returns true if in doubt. */
export async function hasRunSince(pid: number, timeMs: number): Promise<boolean> {
  try {
    process.kill(pid, 0)
  } catch (error) {
    if (codeOf(error) !== 'EPERM') return false
  }
  try {
    const env = { LC_ALL: 'C', TZ: 'UTC' }
    const { stdout } = await promisify(execFile)('/bin/ps', ['-o', 'state=', '-o', 'lstart=', '-p', String(pid)], { env })
    const [state = '', ...start] = stdout.trim().split(/\s+/)
    // Allow two seconds, because some file systems round timestamps down by that much.
    return !state.startsWith('Z') && !(Date.parse(`${start.join(' ')} UTC`) > timeMs + 2000)
  } catch {
    return true
  }
}

export function removeClaim(path: string): void {
  try {
    unlinkSync(path)
  } catch {
    // Ignore the error: a sticky directory may protect another user's dead claim, which is harmless.
  }
}

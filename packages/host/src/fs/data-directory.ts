/**
 * A data directory is used by one process at a time.
 *
 * The lock. Node has no flock, and a file with a process id can be fooled: ids are used again, and "read it, see that the owner is dead,
 * replace it" lets two starters replace each other. So:
 *  - A claim is a Unix socket in the directory, with a name that nobody else ever uses (`lock-<pid>-<random>.sock`), on which its
 *    process listens. Whether the owner of a claim lives is asked by connecting: the kernel refuses when nobody listens, and stops
 *    listening for a process however it ends (also kill -9). A stopped process (SIGSTOP) still counts as listening. Neither process
 *    ids nor clocks matter, and it works across containers that share the directory on one machine.
 *  - To lock: first listen on one's own claim, then list the directory and knock at every other claim. A living one: give up one's own
 *    claim, LOCKED. A dead one: remove it (its name is never used again, so nobody else's claim can be hit).
 *  Why no two can hold it: each makes its claim before it lists. Of two starters, the one that lists later sees the other's claim
 *  (Dekker's argument), and gives up. The only file that a starter removes is one whose socket refused it; its owner was dead, or was
 *  between bind and listen. The latter lists after it listens, hence after the remover made its claim: it sees the remover,
 *  or, when that one has already gone, that its own claim is missing; in both cases it gives up.
 *  Two that start at once may both see each other: each gives up and tries again a few times after a random pause.
 * On Windows, where Node listens only on named pipes, the lock is one pipe named after the directory: a second listener is refused.
 * Not covered: two machines that share a directory over a network. A log does not belong on a network file system.
 */
import { createHash, randomBytes } from 'node:crypto'
import * as fs from 'node:fs/promises'
import { connect, createServer, type Server } from 'node:net'
import { join, resolve } from 'node:path'
import { BalsaError } from '@balsa/raft'
import { codeOf } from '../runtime/code-of.js'
import { fileError } from './node-file-system.js'
import { resolveDirectory, restrictAccess } from './directory-access.js'

const CLAIM_NAME = /^lock-(\d+)-[0-9a-f]{16}\.sock$/
const ATTEMPTS = 4
const LONGEST_PAUSE_MS = 40
/** What fits into sockaddr_un on every system that Node runs on (macOS 104, Linux 108, with the final zero). */
const MAX_SOCKET_PATH_BYTES = 103
const MAX_PID_DIGITS = 10

export interface DataDirectory {
  /** Absolute. */
  readonly path: string
  /** Frees the lock. */
  close(): Promise<void>
}

export interface DataDirectoryOptions {
  /** Waits between two attempts when two processes start at the same moment. Default: setTimeout. For tests. */
  readonly pause?: (ms: number) => Promise<void>
  /** Receives warnings about permissions that could not be restricted. Default: `process.emitWarning`. */
  readonly onWarning?: ((message: string) => void) | undefined
  /** Only takes the lock: the directory must exist, and its permissions stay as they are. */
  readonly inspectOnly?: boolean
}

/**
 * Creates the directory if it is missing (mode 0700), makes Balsa's files in it private, and locks it until `close` or process exit.
 * @throws DATA_DIRECTORY, LOCKED, DISK_FULL or IO_ERROR (all fatal).
 */
export async function openDataDirectory(path: string, options: DataDirectoryOptions = {}): Promise<DataDirectory> {
  const { inspectOnly = false, onWarning = (message: string) => process.emitWarning(message, 'BalsaWarning') } = options
  const directory = await resolveDirectory(resolve(path), { create: !inspectOnly })
  const close = await (process.platform === 'win32' ? lockByPipe(directory) : lockBySocket(directory, options))
  try {
    if (!inspectOnly) for (const warning of await restrictAccess(directory)) onWarning(warning)
    return { path: directory, close }
  } catch (error) {
    await close()
    throw error
  }
}

type Release = () => Promise<void>

async function lockBySocket(directory: string, options: DataDirectoryOptions): Promise<Release> {
  const pause = options.pause ?? ((ms) => new Promise<void>((wake) => setTimeout(wake, ms)))
  for (let attempt = 1; ; attempt++) {
    const claim = await Claim.make(directory)
    const owner = await claim.findOther()
    if (owner === null) return () => claim.release()
    await claim.release()
    if (attempt === ATTEMPTS) throw locked(directory, owner)
    await pause(Math.random() * LONGEST_PAUSE_MS)
  }
}

async function lockByPipe(directory: string): Promise<Release> {
  try {
    const canonical = (await fs.realpath(directory)).toLowerCase()
    const server = await listen(`\\\\.\\pipe\\balsa-${createHash('sha256').update(canonical).digest('hex')}`, false)
    return () => new Promise((closed) => server.close(() => closed()))
  } catch (cause) {
    throw codeOf(cause) === 'EADDRINUSE' ? locked(directory, null) : lockFailure(directory, cause)
  }
}

function locked(directory: string, owner: string | null): BalsaError {
  return new BalsaError('LOCKED', `${directory} is in use${owner === null ? '' : ` by process ${owner}`}`, {
    hint:
      owner === String(process.pid)
        ? 'It is already open in this process: reuse that instance, or close it first. For hot reloading, see docs/recipes/nextjs.md.'
        : 'One process per data directory: stop the other process, or use a different directory. ' +
          'If it is shutting down, set waitForDataDirMs (balsad: --wait-for-data-dir). See docs/recipes/pm2.md and docs/recipes/nextjs.md.',
  })
}

function lockFailure(directory: string, cause: unknown): BalsaError {
  const error = fileError('lock', directory, cause)
  if (error.code === 'DISK_FULL') return error
  return new BalsaError('DATA_DIRECTORY', `${directory} cannot be locked: ${String(cause)}`, {
    cause,
    hint: 'The directory must be writable and on a local file system that supports Unix sockets.',
  })
}

function listen(path: string, writableAll: boolean): Promise<Server> {
  // A lock must not keep the process alive.
  const server = createServer((socket) => socket.destroy()).unref()
  return new Promise((listening, failed) => {
    server.once('error', failed)
    // In a worker of `node:cluster` the socket would be the primary's otherwise, and closed when the worker is told to disconnect.
    server.listen({ path, exclusive: true, writableAll }, () => listening(server))
  })
}

class Claim {
  readonly #directory: string
  readonly #name: string
  readonly #server: Server
  readonly #alias: Alias

  private constructor(directory: string, name: string, server: Server, alias: Alias) {
    this.#directory = directory
    this.#name = name
    this.#server = server
    this.#alias = alias
  }

  static async make(directory: string): Promise<Claim> {
    const name = `lock-${process.pid}-${randomBytes(8).toString('hex')}.sock`
    let alias: Alias | undefined
    try {
      alias = await shortAlias(directory, name)
      // After a crash, the next user of a shared volume needs write permission on the socket to find out that it is dead.
      const isShared = (await fs.stat(directory)).uid !== process.geteuid?.()
      return new Claim(directory, name, await listen(join(alias.path, name), isShared), alias)
    } catch (cause) {
      await alias?.close()
      throw lockFailure(directory, cause)
    }
  }

  /** The process id of another living claim, or null. Removes the claims of the dead. */
  async findOther(): Promise<string | null> {
    const names = await fs.readdir(this.#directory)
    // Taken for dead by a starter that knocked a moment too early, and that may be gone by now.
    if (!names.includes(this.#name)) return 'unknown (one that is just starting)'
    for (const name of names) {
      const owner = CLAIM_NAME.exec(name)?.[1]
      if (owner === undefined || name === this.#name) continue
      if (await answers(join(this.#alias.path, name))) return owner
      // A sticky directory protects another user's dead claim, which does no harm.
      await fs.unlink(join(this.#directory, name)).catch(() => undefined)
    }
    return null
  }

  async release(): Promise<void> {
    await new Promise<void>((closed) => this.#server.close(() => closed()))
    await fs.rm(join(this.#directory, this.#name), { force: true })
    await this.#alias.close()
  }
}

/** A path to the directory that is short enough for a socket address. */
interface Alias {
  readonly path: string
  readonly close: Release
}

async function shortAlias(directory: string, claimName: string): Promise<Alias> {
  // The claims of others must be reached too, and their process ids may be longer: a truncated path looks like a dead owner.
  if (Buffer.byteLength(join(directory, claimName)) + MAX_PID_DIGITS <= MAX_SOCKET_PATH_BYTES)
    return { path: directory, close: async () => undefined }
  if (process.platform === 'linux') {
    const handle = await fs.open(directory, 'r')
    return { path: `/proc/self/fd/${handle.fd}`, close: () => handle.close() }
  }
  // Not os.tmpdir(): on macOS that alone takes half of a socket address.
  const path = `/tmp/balsa-${randomBytes(12).toString('hex')}`
  await fs.symlink(directory, path)
  return { path, close: () => fs.unlink(path).catch(() => undefined) }
}

/** Whether somebody listens. Only a clear "nobody" counts as dead: with any other answer the owner is taken to live. */
function answers(path: string): Promise<boolean> {
  return new Promise((resolveAnswer) => {
    const socket = connect(path)
    socket.once('connect', () => {
      socket.destroy()
      resolveAnswer(true)
    })
    socket.once('error', (error) => {
      const code = 'code' in error ? error.code : ''
      resolveAnswer(code !== 'ECONNREFUSED' && code !== 'ENOENT')
    })
  })
}

/**
 * The folder `balsa-sockets` in a data directory, through which the processes of a shared store find each other. Only its owner can enter
 * it. Each entry is a Unix socket named `NAME-PID`. It gets that name only once it listens, so an entry that refuses a connection is dead
 * for good, and any process may delete it. That holds across containers, and while the listener is blocked or suspended.
 *
 * For example, process 412 binds `5f….new`, listens, and renames that to `o-app-x7-7-412`. Had it bound the final name, process 413 could
 * have connected before it listened, and deleted the entry as dead.
 *
 * On Windows an entry is an empty file, and a hash of its path names a pipe.
 */
import { hash } from 'node:crypto'
import { chmodSync, existsSync, lstatSync, mkdirSync, readdirSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { join, resolve } from 'node:path'
import { BalsaError } from '@balsa/raft'
import { IDENTITY_NAME } from '@balsa/raft/internal'
import { invariant } from '@balsa/util/internal'
import { atExit } from '../runtime/at-exit.js'
import { resolveDirectory, SOCKETS_FOLDER } from './directory-access.js'
import { ignoreInGit } from './git-ignore.js'
import { hasRunSince, listClaims, nullWithoutSockets, pidOf, removeClaim, shortAlias, tryConnect } from './lock-claim.js'
import { fileError } from './node-file-system.js'
import { localPid, ownNamespaceTag } from './pid-namespace.js'
import { replaceFormerFolder, requireOwner } from './sockets-owner.js'
import { isSystemLockFile, type Release } from './system-lock.js'
import { realpath, writeFile } from './without-pool.js'

const IS_WINDOWS = process.platform === 'win32'
const RESTORE_INTERVAL_MS = 1000
/** A socket refuses connections between its binding and its listening too. One that is older than this is past that. */
const BINDING_MS = 5000
const NAMESPACE_TAG = /-([\da-f]{6})$/
/** Without the namespace's tag. Only Linux has that, and it has room for it: its addresses are longer, and its process IDs shorter. */
const MAX_NAME_LENGTH = 26

export interface SocketEntry {
  readonly name: string
  readonly pid: number
}

const fileOf = ({ name, pid }: SocketEntry): string => `${name}-${pid}`

/** The name under which an entry's socket is bound. Node.js deletes the file of that name when it closes the socket. */
const boundNameOf = (file: string): string => `${hash('sha256', file).slice(0, 16)}.new`

/** Adds the tag of this process's PID namespace to an entry's name, for `localPidOf`. */
export const withNamespace = (name: string): string => (process.platform === 'linux' ? `${name}-${ownNamespaceTag()}` : name)

export class SocketsDirectory {
  /** The absolute path of the data directory. */
  readonly dataDir: string
  readonly #path: string
  /** The path from which addresses are formed. */
  readonly #alias: string
  readonly #releases: AsyncDisposableStack
  readonly #inode: bigint | undefined

  private constructor(dataDir: string, alias: string, releases: AsyncDisposableStack) {
    this.dataDir = dataDir
    this.#path = join(dataDir, SOCKETS_FOLDER)
    this.#alias = alias
    this.#releases = releases
    this.#inode = inodeOf(this.#path)
  }

  /** Opens the folder, and creates it and the data directory if they are missing. @throws DATA_DIRECTORY, DISK_FULL or IO_ERROR. */
  static async create(path: string): Promise<SocketsDirectory> {
    const dataDir = await resolveDirectory(resolve(path), { create: true })
    const folder = join(dataDir, SOCKETS_FOLDER)
    try {
      // Root could enter anywhere, but the data's owner could not use what root creates.
      if (process.geteuid?.() === 0) requireOwner(dataDir, IDENTITY_NAME)
      await ignoreInGit(dataDir)
      mkdirSync(folder, { mode: 0o700, recursive: true })
      await replaceFormerFolder(dataDir)
      requireOwner(dataDir, SOCKETS_FOLDER)
      if (!IS_WINDOWS && (statSync(folder).mode & 0o077) !== 0) chmodSync(folder, 0o700)
      return await SocketsDirectory.open(dataDir)
    } catch (error) {
      throw error instanceof BalsaError ? error : fileError('create', folder, error)
    }
  }

  static existsIn(dataDir: string): boolean {
    return existsSync(join(dataDir, SOCKETS_FOLDER))
  }

  /** Opens the folder that `create` has checked. */
  static async open(dataDir: string): Promise<SocketsDirectory> {
    const [folder, releases] = [join(dataDir, SOCKETS_FOLDER), new AsyncDisposableStack()]
    const alias = IS_WINDOWS ? (await realpath(folder)).toLowerCase() : await shortAlias(folder, releases)
    return new SocketsDirectory(dataDir, alias, releases)
  }

  /** False if the folder has been deleted, moved or replaced. */
  get isIntact(): boolean {
    return this.#inode !== undefined && inodeOf(this.#path) === this.#inode
  }

  /** Lists the entries whose names start with `prefix`, dead ones included. */
  list(prefix: string): SocketEntry[] {
    return readdirSync(this.#path).flatMap((file) => {
      const [, name, pid] = /^(.+)-(\d+)$/.exec(file) ?? []
      return name?.startsWith(prefix) === true ? [{ name, pid: Number(pid) }] : []
    })
  }

  createdMs(entry: SocketEntry): number {
    return lstatSync(join(this.#path, fileOf(entry)), { throwIfNoEntry: false })?.mtimeMs ?? 0
  }

  /** Whether the entry's process appears to have the data directory's lock. */
  hasLock({ pid }: SocketEntry): boolean {
    return IS_WINDOWS ? readdirSync(this.dataDir).some(isSystemLockFile) : listClaims(this.dataDir).some((claim) => pidOf(claim) === pid)
  }

  /** Returns the entry's process ID, or null if that belongs to another namespace. */
  localPidOf({ name, pid }: SocketEntry): number | null {
    return localPid(pid, NAMESPACE_TAG.exec(name)?.[1])
  }

  connect(entry: SocketEntry): Socket {
    return connect(this.#addressOf(fileOf(entry)))
  }

  /** Whether the entry still has a listener; true in doubt. Deletes it otherwise. */
  async isAlive(entry: SocketEntry): Promise<boolean> {
    const path = join(this.#path, fileOf(entry))
    const outcome = await tryConnect(this.#addressOf(fileOf(entry)))
    if (outcome !== (IS_WINDOWS ? 'ENOENT' : 'ECONNREFUSED')) return outcome === 'connected' || existsSync(path)
    // On macOS and the BSDs, a suspended listener with a full queue also refuses connections.
    if (!IS_WINDOWS && process.platform !== 'linux' && (await hasRunSince(entry.pid, this.createdMs(entry)))) return true
    removeClaim(path)
    return false
  }

  /**
   * Listens until the release or this thread's exit, and restores the entry if another program deletes it. The listener does not keep the
   * process alive. Returns null if the file system has no sockets.
   */
  async listen(name: string, onConnection: (socket: Socket) => void): Promise<Release | null> {
    // Connecting to a truncated address fails, so the others could not tell whether this process is alive.
    invariant(name.replace(NAMESPACE_TAG, '').length <= MAX_NAME_LENGTH, "an entry's name fits into a socket address")
    const file = fileOf({ name, pid: process.pid })
    const [path, boundPath] = [join(this.#path, file), join(this.#path, boundNameOf(file))]
    let listening = this.#publish(file, onConnection).catch(nullWithoutSockets)
    if ((await listening.catch((error: unknown) => Promise.reject(fileError('listen at', path, error)))) === null) return null
    const restore = async (server: Server | null): Promise<Server | null> => {
      if (existsSync(path) || existsSync(boundPath) || !this.isIntact) return server
      if (IS_WINDOWS)
        return writeFile(path, '').then(
          () => server,
          () => server,
        )
      server?.close()
      return this.#publish(file, onConnection).catch(() => null)
    }
    const timer = setInterval(() => void (listening = listening.then(restore)), RESTORE_INTERVAL_MS).unref()
    const cancelExitTask = atExit(() => [path, boundPath].forEach(removeClaim))
    return async () => {
      clearInterval(timer)
      const server = await listening
      removeClaim(path)
      cancelExitTask()
      server?.close()
    }
  }

  /**
   * Sees to it that this process's entries with the prefix go when this thread exits, although a worker listens at them. `process.exit()`
   * runs no code in a worker, but it closes the worker's sockets. So each gets its bound name back, under which Node.js then deletes it.
   * Returns the function that cancels this.
   */
  unlistAtExit(prefix: string): () => void {
    return atExit(() => {
      try {
        for (const file of this.list(prefix).flatMap((entry) => (entry.pid === process.pid ? fileOf(entry) : []))) {
          if (IS_WINDOWS) removeClaim(join(this.#path, file))
          else renameSync(join(this.#path, file), join(this.#path, boundNameOf(file)))
        }
      } catch {
        // The next process deletes what is left.
      }
    })
  }

  /**
   * Whether a socket listens under its bound name. Its process may be exiting, and still have the directory's lock. Deletes those that have
   * died there, as Bun and Deno leave them after `unlistAtExit`.
   */
  async hasUnlistedListener(): Promise<boolean> {
    const bound = readdirSync(this.#path).filter((file) => file.endsWith('.new'))
    const outcomes = await Promise.all(bound.map((file) => tryConnect(this.#addressOf(file))))
    const refusing = bound.filter((_, at) => outcomes[at] === 'ECONNREFUSED').map((file) => join(this.#path, file))
    for (const path of refusing) if (ageMsOf(path) > BINDING_MS) removeClaim(path)
    return outcomes.includes('connected')
  }

  async close(): Promise<void> {
    await this.#releases.disposeAsync()
  }

  async #publish(file: string, onConnection: (socket: Socket) => void): Promise<Server> {
    const bound = IS_WINDOWS ? file : boundNameOf(file)
    const server = createServer((socket) => onConnection(socket.on('error', () => undefined))).unref()
    try {
      // Without `exclusive`, a `node:cluster` worker's socket would belong to the primary.
      await new Promise<void>((done, failed) => server.on('error', failed).listen({ path: this.#addressOf(bound), exclusive: true }, done))
      if (IS_WINDOWS) writeFileSync(join(this.#path, file), '')
      else renameSync(join(this.#path, bound), join(this.#path, file))
      return server
    } catch (error) {
      server.close()
      removeClaim(join(this.#path, bound))
      throw error
    }
  }

  #addressOf(file: string): string {
    const path = join(this.#alias, file)
    return IS_WINDOWS ? `\\\\.\\pipe\\balsa-${hash('sha256', path)}` : path
  }
}

const ageMsOf = (path: string): number => Date.now() - (lstatSync(path, { throwIfNoEntry: false })?.mtimeMs ?? Infinity)

function inodeOf(path: string): bigint | undefined {
  try {
    return lstatSync(path, { bigint: true }).ino
  } catch {
    return undefined
  }
}

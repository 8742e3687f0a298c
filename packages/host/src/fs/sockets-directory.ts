/**
 * The folder `balsa-sockets` in a data directory, through which the processes of a shared store find each other. Only its owner can enter
 * it. Each entry is a Unix socket named `NAME-PID`. It gets that name only once it listens, so an entry that refuses a connection is dead
 * for good, and any process may delete it. That holds across containers, and while the listener is blocked or suspended.
 *
 * On Windows an entry is an empty file, and a hash of its path names a pipe.
 */
import { createHash, randomBytes } from 'node:crypto'
import { existsSync, lstatSync, readdirSync } from 'node:fs'
import * as fs from 'node:fs/promises'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { join, resolve } from 'node:path'
import { BalsaError, shellWord } from '@balsa/raft'
import { codeOf } from '@balsa/raft/internal'
import { resolveDirectory, SOCKETS_FOLDER } from './directory-access.js'
import { ignoreInGit } from './git-ignore.js'
import { hasRunSince, listClaims, nullWithoutSockets, pidOf, removeClaim, shortAlias, tryConnect } from './lock-claim.js'
import { fileError } from './node-file-system.js'
import { isSystemLockFile, type Release } from './system-lock.js'

const IS_WINDOWS = process.platform === 'win32'
const RESTORE_INTERVAL_MS = 1000

export interface SocketEntry {
  readonly name: string
  readonly pid: number
}

const fileOf = ({ name, pid }: SocketEntry): string => `${name}-${pid}`

export class SocketsDirectory {
  /** The absolute path of the data directory. */
  readonly dataDir: string
  readonly #path: string
  /** The path from which addresses are formed. */
  readonly #alias: string
  readonly #releases: Release[]
  readonly #inode: bigint | undefined

  private constructor(dataDir: string, alias: string, releases: Release[]) {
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
      if (process.geteuid?.() === 0) await requireOwner(dataDir, 'identity')
      await ignoreInGit(dataDir)
      await fs.mkdir(folder, { mode: 0o700, recursive: true })
      await requireOwner(dataDir, SOCKETS_FOLDER)
      if (!IS_WINDOWS && ((await fs.stat(folder)).mode & 0o077) !== 0) await fs.chmod(folder, 0o700)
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
    const [folder, releases] = [join(dataDir, SOCKETS_FOLDER), []]
    const alias = IS_WINDOWS ? (await fs.realpath(folder)).toLowerCase() : await shortAlias(folder, releases)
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
   * Listens under a name of up to 26 characters, and restores the entry if another program deletes it. The listener does not keep the
   * process alive. Returns null if the file system has no sockets.
   */
  async listen(name: string, onConnection: (socket: Socket) => void): Promise<Release | null> {
    const file = fileOf({ name, pid: process.pid })
    const path = join(this.#path, file)
    let listening = this.#publish(file, onConnection).catch(nullWithoutSockets)
    if ((await listening.catch((error: unknown) => Promise.reject(fileError('listen at', path, error)))) === null) return null
    const restore = async (server: Server | null): Promise<Server | null> => {
      if (existsSync(path) || !this.isIntact) return server
      if (IS_WINDOWS)
        return fs.writeFile(path, '').then(
          () => server,
          () => server,
        )
      server?.close()
      return this.#publish(file, onConnection).catch(() => null)
    }
    const timer = setInterval(() => void (listening = listening.then(restore)), RESTORE_INTERVAL_MS).unref()
    return async () => {
      clearInterval(timer)
      const server = await listening
      removeClaim(path)
      server?.close()
    }
  }

  async close(): Promise<void> {
    for (const release of this.#releases.splice(0)) await release()
  }

  async #publish(file: string, onConnection: (socket: Socket) => void): Promise<Server> {
    const bound = IS_WINDOWS ? file : `${randomBytes(8).toString('hex')}.new`
    const server = createServer((socket) => onConnection(socket.on('error', () => undefined))).unref()
    try {
      // Without `exclusive`, a `node:cluster` worker's socket would belong to the primary.
      await new Promise<void>((done, failed) => server.on('error', failed).listen({ path: this.#addressOf(bound), exclusive: true }, done))
      await (IS_WINDOWS ? fs.writeFile(join(this.#path, file), '') : fs.rename(join(this.#path, bound), join(this.#path, file)))
      return server
    } catch (error) {
      server.close()
      removeClaim(join(this.#path, bound))
      throw error
    }
  }

  #addressOf(file: string): string {
    const path = join(this.#alias, file)
    return IS_WINDOWS ? `\\\\.\\pipe\\balsa-${createHash('sha256').update(path).digest('hex')}` : path
  }
}

function inodeOf(path: string): bigint | undefined {
  try {
    return lstatSync(path, { bigint: true }).ino
  } catch {
    return undefined
  }
}

/** Throws DATA_DIRECTORY if the data directory has this entry, and it belongs to another user. */
async function requireOwner(dataDir: string, name: string): Promise<void> {
  const stats = await fs.lstat(join(dataDir, name)).catch((error: Error) => (codeOf(error) === 'ENOENT' ? null : Promise.reject(error)))
  if (IS_WINDOWS || stats === null || stats.uid === process.geteuid?.()) return
  // Some mounts report one owner for all files, so compare with a new file.
  const probe = join(dataDir, `lock-${randomBytes(8).toString('hex')}.probe`)
  await fs.writeFile(probe, '', { flag: 'wx', mode: 0o600 })
  const { uid } = await fs.lstat(probe).finally(() => removeClaim(probe))
  if (uid === stats.uid) return
  throw new BalsaError('DATA_DIRECTORY', `cannot share data directory ${dataDir}: its ${name} belongs to user ${stats.uid}`, {
    hint: `Run as that user: sudo -u '#${stats.uid}' COMMAND. To change the user, stop every process and run chown -R ${uid} ${shellWord(dataDir)}`,
  })
}

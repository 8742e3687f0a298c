import * as fs from 'node:fs'
import { basename, dirname } from 'node:path'
import { promisify } from 'node:util'
import { BalsaError, type FileHandle, type FileSystem } from '@balsa/raft'
import { codeOf } from '../runtime/code-of.js'
import { SyncPlace } from './sync-place.js'

const FILE_MODE = 0o600
const DIRECTORY_MODE = 0o700
const NO_SPACE = new Set(['ENOSPC', 'EDQUOT'])
const { O_CREAT, O_DIRECTORY, O_EXCL, O_NOFOLLOW, O_RDONLY, O_RDWR } = fs.constants

// The callback functions are about 1.5 times as fast as those of fs.promises, measured on fdatasync.
const open = promisify(fs.open)
const close = promisify(fs.close)
const fsync = promisify(fs.fsync)
const fdatasync = promisify(fs.fdatasync)
const fstat = promisify(fs.fstat)
const ftruncate = promisify(fs.ftruncate)
const readdir = promisify(fs.readdir)
const rename = promisify(fs.rename)
const unlink = promisify(fs.unlink)
const mkdir = promisify(fs.mkdir)
const lstat = promisify(fs.lstat)
const stat = promisify(fs.stat)

const OPEN_FLAGS = {
  read: O_RDONLY | O_NOFOLLOW,
  readwrite: O_RDWR | O_NOFOLLOW,
  create: O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW,
} as const

function systemCode(error: unknown): string {
  const code = codeOf(error)
  return typeof code === 'string' ? code : 'unknown'
}

/** The port's error for one of Node's: DISK_FULL or IO_ERROR (both fatal) with operation, path and system code in the text. */
export function fileError(operation: string, path: string, cause: unknown): BalsaError {
  const code = systemCode(cause)
  // Callers retry after DISK_FULL, and a failed fsync must never be retried.
  if (NO_SPACE.has(code) && !operation.includes('sync')) {
    return new BalsaError('DISK_FULL', `${operation} ${path}: no space left (${code})`, {
      cause,
      hint: 'Free space on this disk, then start the member again.',
    })
  }
  const hints: Readonly<Record<string, string>> = {
    EROFS: 'The file system is read-only. Check its mount options, and the system log for disk errors.',
    EACCES: 'Check owner and permissions.',
    EMFILE: 'Raise the limit of open files (ulimit -n).',
    ELOOP: 'Symbolic links are not followed here: give the real path.',
  }
  const hint = hints[code]
  return new BalsaError('IO_ERROR', `${operation} ${path}: ${code}`, hint === undefined ? { cause } : { cause, hint })
}

async function attempt<Result>(operation: string, path: string, work: () => Promise<Result>): Promise<Result> {
  try {
    return await work()
  } catch (cause) {
    throw fileError(operation, path, cause)
  }
}

class NodeFileHandle implements FileHandle {
  readonly path: string
  readonly #descriptor: number
  readonly #syncPlace: SyncPlace
  #unsyncedBytes = 0
  #closed = false

  constructor(path: string, descriptor: number, syncPlace: SyncPlace) {
    this.path = path
    this.#descriptor = descriptor
    this.#syncPlace = syncPlace
  }

  /** A closed descriptor's number may already be another file: never touch it again. */
  #open(): number {
    if (this.#closed) throw new BalsaError('IO_ERROR', `${this.path} is closed`)
    return this.#descriptor
  }

  async size(): Promise<number> {
    const descriptor = this.#open()
    return (await attempt('stat', this.path, () => fstat(descriptor))).size
  }

  async read(position: number, length: number, memory?: Uint8Array): Promise<Uint8Array> {
    const descriptor = this.#open()
    const buffer = memory ?? new Uint8Array(length)
    let filled = 0
    while (filled < length) {
      const count = await attempt('read', this.path, () => readOnce(descriptor, buffer, filled, position + filled))
      if (count === 0) break
      filled += count
    }
    return filled === length ? buffer : buffer.subarray(0, filled)
  }

  readSync(position: number, into: Uint8Array): number {
    const descriptor = this.#open()
    let filled = 0
    try {
      while (filled < into.length) {
        const count = fs.readSync(descriptor, into, filled, into.length - filled, position + filled)
        if (count === 0) break
        filled += count
      }
    } catch (cause) {
      throw fileError('read', this.path, cause)
    }
    return filled
  }

  write(position: number, data: Uint8Array): void {
    const descriptor = this.#open()
    this.#unsyncedBytes += data.length
    try {
      for (let done = 0; done < data.length; ) done += fs.writeSync(descriptor, data, done, data.length - done, position + done)
    } catch (cause) {
      throw fileError('write', this.path, cause)
    }
  }

  datasync(): Promise<void> | null {
    const descriptor = this.#open()
    const bytes = this.#unsyncedBytes
    this.#unsyncedBytes = 0
    const startMs = performance.now()
    if (!this.#syncPlace.isHere(bytes)) {
      return attempt('datasync', this.path, () => fdatasync(descriptor)).then(() =>
        this.#syncPlace.took(bytes, performance.now() - startMs),
      )
    }
    try {
      fs.fdatasyncSync(descriptor)
    } catch (cause) {
      throw fileError('datasync', this.path, cause)
    }
    this.#syncPlace.took(bytes, performance.now() - startMs)
    return null
  }

  async truncate(size: number): Promise<void> {
    const descriptor = this.#open()
    await attempt('truncate', this.path, () => ftruncate(descriptor, size))
  }

  async close(): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    await attempt('close', this.path, () => close(this.#descriptor))
  }
}

function readOnce(descriptor: number, buffer: Uint8Array, offset: number, position: number): Promise<number> {
  return new Promise((resolve, reject) => {
    fs.read(descriptor, buffer, offset, buffer.length - offset, position, (error, count) =>
      error === null ? resolve(count) : reject(error),
    )
  })
}

/**
 * Makes a directory and those above it that are missing; answers the uppermost that was made. Node's own `recursive` tries for ever where
 * there is a parent in which nothing can be made, as in /proc.
 */
async function makeMissing(directory: string, hasParent = false): Promise<string | undefined> {
  try {
    await mkdir(directory, DIRECTORY_MODE)
    return directory
  } catch (error) {
    if (systemCode(error) === 'ENOENT' && !hasParent && dirname(directory) !== directory) {
      const first = await makeMissing(dirname(directory))
      const own = await makeMissing(directory, true)
      return first ?? own
    }
    if (await isDirectory(directory)) return undefined
    throw error
  }
}

async function isDirectory(path: string): Promise<boolean> {
  return (await stat(path).catch(() => null))?.isDirectory() ?? false
}

/** Files of the operating system. Files are for the owner only (0600), directories too (0700); symbolic links to files are refused. */
export class NodeFileSystem implements FileSystem {
  readonly #syncPlace: SyncPlace

  /**
   * `mayWait`: whether the event loop has nothing better to do at present than to wait for a small sync of a quick disk; asked before each.
   * Default: it never may.
   */
  constructor({ mayWait = () => false }: { readonly mayWait?: () => boolean } = {}) {
    this.#syncPlace = new SyncPlace(mayWait)
  }

  async open(path: string, mode: 'read' | 'readwrite' | 'create'): Promise<FileHandle> {
    const descriptor = await attempt('open', path, () => open(path, OPEN_FLAGS[mode], FILE_MODE))
    // A directory can be opened for reading, too.
    const stats = await attempt('stat', path, () => fstat(descriptor))
    if (stats.isFile()) return new NodeFileHandle(path, descriptor, this.#syncPlace)
    await attempt('close', path, () => close(descriptor))
    throw new BalsaError('IO_ERROR', `open ${path}: not a regular file`)
  }

  async list(directory: string): Promise<readonly string[]> {
    return (await attempt('list', directory, () => readdir(directory))).sort()
  }

  async exists(path: string): Promise<boolean> {
    try {
      await lstat(path)
      return true
    } catch (cause) {
      // Below a file there is nothing either.
      if (['ENOENT', 'ENOTDIR'].includes(systemCode(cause))) return false
      throw fileError('stat', path, cause)
    }
  }

  /** The new names are durable when it resolves. */
  async makeDirectory(directory: string): Promise<void> {
    const first = await attempt('make directory', directory, () => makeMissing(directory))
    if (first === undefined) return
    for (let path = directory; ; path = dirname(path)) {
      await this.syncDirectory(dirname(path))
      if (path === first || basename(path) === '') return
    }
  }

  async rename(from: string, to: string): Promise<void> {
    await attempt('rename', `${from} to ${to}`, () => rename(from, to))
  }

  async remove(path: string): Promise<void> {
    await attempt('remove', path, () => unlink(path))
  }

  async syncDirectory(directory: string): Promise<void> {
    // Windows refuses to flush a directory handle; NTFS journals directory changes.
    if (process.platform === 'win32') return
    await attempt('sync directory', directory, async () => {
      const descriptor = await open(directory, O_RDONLY | O_DIRECTORY)
      try {
        await fsync(descriptor)
      } finally {
        await close(descriptor)
      }
    })
  }
}

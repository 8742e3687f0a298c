import * as fs from 'node:fs'
import { constants } from 'node:os'
import { basename, dirname } from 'node:path'
import { BalsaError, type FileHandle, type FileSystem } from '@balsa/raft'
import { FAILED_READ, REFUSED_CHANGE, REFUSED_OPEN, Retries, type RetryClock } from '@balsa/raft/internal'
import { codeOf, invariant } from '@balsa/util/internal'
import { denialError, isDenial } from '../runtime/permissions.js'
import { hasNoInodes } from './disk-space.js'
import { type FileCalls, isDirectory, isFile, POOL_CALLS } from './file-calls.js'
import { FsyncPolicy } from './fsync-policy.js'

const FILE_MODE = 0o600
const DIRECTORY_MODE = 0o700
const NO_SPACE: Readonly<Record<string, { readonly problem: string; readonly hint: string }>> = {
  ENOSPC: { problem: 'no space left', hint: 'Free space on this disk, then start the member again.' },
  EDQUOT: { problem: 'no space left within the disk quota', hint: 'Free space or raise the quota, then start the member again.' },
}
const NO_INODES = { problem: 'no inodes left', hint: 'Delete files on this disk (see df -i), then start the member again.' }
/** The operations that need a new inode. */
const CREATING: ReadonlySet<string> = new Set(['open', 'make directory'])
const { O_CREAT, O_DIRECTORY, O_EXCL, O_NOFOLLOW, O_RDONLY, O_RDWR, W_OK } = fs.constants

const OPEN_FLAGS = {
  read: O_RDONLY | O_NOFOLLOW,
  readwrite: O_RDWR | O_NOFOLLOW,
  create: O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW,
} as const

const SYSTEM_CLOCK: RetryClock = {
  now: () => performance.now(),
  sleep: (ms) => new Promise((wake) => setTimeout(wake, ms)),
  block: (ms) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms),
}

function systemCode(error: unknown): string {
  const code = codeOf(error)
  // Node.js has no name for this error. Its code is "UNKNOWN" or "Unknown system error -122", depending on the call.
  if (code !== undefined && (error as NodeJS.ErrnoException).errno === -constants.errno.EDQUOT) return 'EDQUOT'
  return typeof code === 'string' ? code : 'unknown'
}

/** Converts a Node.js error to DISK_FULL, CONFIG or IO_ERROR (all fatal), with the operation, path and system code in the message. */
export function fileError(operation: string, path: string, cause: unknown): BalsaError {
  if (isDenial(cause)) return denialError(`${operation} ${path}`, cause)
  const code = systemCode(cause)
  const shortage = code === 'ENOSPC' && CREATING.has(operation) && hasNoInodes(dirname(path)) ? NO_INODES : NO_SPACE[code]
  if (shortage !== undefined) {
    const full = new BalsaError('DISK_FULL', `${operation} ${path}: ${shortage.problem} (${code})`, { cause, hint: shortage.hint })
    // For an fsync, DISK_FULL is only the cause: callers retry that error, and a failed fsync must never be retried.
    return operation.includes('sync')
      ? new BalsaError('IO_ERROR', `${operation} ${path}: ${code}`, { cause: full, hint: shortage.hint })
      : full
  }
  const hints: Readonly<Record<string, string>> = {
    EROFS: 'The file system is read-only. Check its mount options, and the system log for disk errors.',
    EACCES: 'Check owner and permissions.',
    EBUSY: 'Another program keeps the file open. Exclude the data directory from virus scanners, indexers and backup tools.',
    EPERM: 'Check the permissions, and exclude the data directory from virus scanners, indexers and backup tools.',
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
    throw cause instanceof BalsaError ? cause : fileError(operation, path, cause)
  }
}

/** The state that all open files of one NodeFileSystem share. */
interface Shared {
  readonly calls: FileCalls
  readonly retries: Retries
  /** Null if no fsync may block, so that none needs to be timed. */
  readonly fsyncPolicy: FsyncPolicy | null
  readonly beforeChange: System['beforeChange']
}

/** Node.js accepts some other values: it writes at the file's current position for -1, and truncates to nothing for a negative size. */
const isOffset = (value: number): boolean => Number.isSafeInteger(value) && value >= 0

class NodeFileHandle implements FileHandle {
  readonly path: string
  readonly #descriptor: number
  readonly #calls: FileCalls
  readonly #retries: Retries
  readonly #fsyncPolicy: FsyncPolicy | null
  readonly #beforeChange: System['beforeChange']
  #unsyncedBytes = 0
  #closed = false

  constructor(path: string, descriptor: number, { calls, retries, fsyncPolicy, beforeChange }: Shared) {
    this.#beforeChange = beforeChange
    this.path = path
    this.#descriptor = descriptor
    this.#calls = calls
    this.#retries = retries
    this.#fsyncPolicy = fsyncPolicy
  }

  /** Returns the descriptor, or throws if it is closed, because its number may have been reused. */
  #open(): number {
    if (this.#closed) throw new BalsaError('IO_ERROR', `${this.path} is closed`)
    return this.#descriptor
  }

  async size(): Promise<number> {
    const descriptor = this.#open()
    return (await attempt('stat', this.path, () => this.#calls.fstat(descriptor))).size
  }

  async read(position: number, length: number, memory?: Uint8Array): Promise<Uint8Array> {
    this.#open()
    const buffer = memory ?? new Uint8Array(length)
    let filled = 0
    // Get the descriptor for each attempt, because the file may be closed in between.
    const once = (): Promise<number> => this.#calls.read(this.#open(), buffer.subarray(filled), position + filled)
    while (filled < length) {
      const count = await attempt('read', this.path, () => once().catch((error: unknown) => this.#retries.repeat(FAILED_READ, error, once)))
      if (count === 0) break
      filled += count
    }
    return filled === length ? buffer : buffer.subarray(0, filled)
  }

  readSync(position: number, into: Uint8Array): number {
    const descriptor = this.#open()
    try {
      return readFully(descriptor, position, into)
    } catch (error) {
      try {
        return this.#retries.repeatBlocking(FAILED_READ, error, () => readFully(descriptor, position, into))
      } catch (cause) {
        throw fileError('read', this.path, cause)
      }
    }
  }

  write(position: number, data: Uint8Array): void {
    const descriptor = this.#open()
    invariant(isOffset(position), 'a write has a position')
    this.#beforeChange?.()
    this.#unsyncedBytes += data.length
    try {
      for (let done = 0; done < data.length;) done += fs.writeSync(descriptor, data, done, data.length - done, position + done)
    } catch (cause) {
      throw fileError('write', this.path, cause)
    }
  }

  datasync(): Promise<void> | null {
    const descriptor = this.#open()
    const bytes = this.#unsyncedBytes
    this.#unsyncedBytes = 0
    const policy = this.#fsyncPolicy
    if (policy === null) return this.#calls.fdatasync(descriptor).catch(this.#syncFailed)
    const startMs = performance.now()
    const took = (): void => policy.took(bytes, performance.now() - startMs)
    if (!policy.shouldBlock(bytes)) return this.#calls.fdatasync(descriptor).then(took, this.#syncFailed)
    try {
      fs.fdatasyncSync(descriptor)
    } catch (cause) {
      this.#syncFailed(cause)
    }
    took()
    return null
  }

  readonly #syncFailed = (cause: unknown): never => {
    throw fileError('datasync', this.path, cause)
  }

  async truncate(size: number): Promise<void> {
    const descriptor = this.#open()
    invariant(isOffset(size), 'a truncation has a size')
    this.#beforeChange?.()
    await attempt('truncate', this.path, () => this.#calls.ftruncate(descriptor, size))
  }

  async close(): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    await attempt('close', this.path, () => this.#calls.close(this.#descriptor))
  }
}

function readFully(descriptor: number, position: number, into: Uint8Array): number {
  let filled = 0
  while (filled < into.length) {
    const count = fs.readSync(descriptor, into, filled, into.length - filled, position + filled)
    if (count === 0) break
    filled += count
  }
  return filled
}

/**
 * Creates a directory and its missing parents, and returns the topmost one created. Node's `recursive` option loops forever under a parent
 * in which nothing can be created, such as /proc.
 */
async function makeMissing(calls: FileCalls, directory: string, hasParent = false): Promise<string | undefined> {
  try {
    await calls.mkdir(directory, DIRECTORY_MODE)
    return directory
  } catch (error) {
    if (systemCode(error) === 'ENOENT' && !hasParent && dirname(directory) !== directory) {
      const first = await makeMissing(calls, dirname(directory))
      const own = await makeMissing(calls, directory, true)
      return first ?? own
    }
    if (await calls.stat(directory).then(isDirectory, () => false)) return undefined
    throw error
  }
}

interface System {
  readonly calls?: FileCalls | undefined
  readonly clock?: RetryClock
  /** Throws to refuse a change to any file. */
  readonly beforeChange?: (() => void) | undefined
}

/** Maps an options object to its `System`. This lets NodeFileSystem's constructor receive one without a new public parameter. */
const systems = new WeakMap<object, System>()

/** Creates a NodeFileSystem with other system calls or another retry clock. */
export function fileSystemOn(system: System, options: { readonly mayWait?: () => boolean } = {}): NodeFileSystem {
  const own = { ...options }
  systems.set(own, system)
  return new NodeFileSystem(own)
}

/** The real file system. It creates private files (0600) and directories (0700), and refuses symbolic links to files. */
export class NodeFileSystem implements FileSystem {
  readonly #shared: Shared
  readonly #calls: FileCalls

  /**
   * `mayWait` is called before each small fsync on a fast disk. If it returns true, the fsync blocks the event loop instead of using a
   * thread. Default: never block.
   */
  constructor(options: { readonly mayWait?: () => boolean } = {}) {
    const { calls = POOL_CALLS, clock = SYSTEM_CLOCK, beforeChange } = systems.get(options) ?? {}
    const fsyncPolicy = options.mayWait ? new FsyncPolicy(options.mayWait) : null
    this.#calls = calls
    this.#shared = { calls, retries: new Retries(clock), fsyncPolicy, beforeChange }
  }

  async open(path: string, mode: 'read' | 'readwrite' | 'create'): Promise<FileHandle> {
    const { calls, retries } = this.#shared
    if (mode === 'create') this.#shared.beforeChange?.()
    const once = (): Promise<number> => calls.open(path, OPEN_FLAGS[mode], FILE_MODE)
    const descriptor = await attempt('open', path, () => once().catch((error: unknown) => retries.repeat(REFUSED_OPEN, error, once)))
    try {
      // Check the type, because opening a directory for reading also succeeds.
      if (isFile(await attempt('stat', path, () => calls.fstat(descriptor)))) return new NodeFileHandle(path, descriptor, this.#shared)
      throw new BalsaError('IO_ERROR', `open ${path}: not a regular file`)
    } catch (error) {
      await attempt('close', path, () => calls.close(descriptor))
      throw error
    }
  }

  async list(directory: string): Promise<readonly string[]> {
    return (await attempt('list', directory, () => this.#calls.readdir(directory))).sort()
  }

  /** Whether a file or directory has this path. */
  async exists(path: string): Promise<boolean> {
    try {
      await this.#calls.lstat(path)
      return true
    } catch (cause) {
      // ENOTDIR means that a parent is a file, so the path does not exist either.
      if (['ENOENT', 'ENOTDIR'].includes(systemCode(cause))) return false
      throw fileError('stat', path, cause)
    }
  }

  /** Creates a directory and its missing parents. They are durable when the promise resolves. */
  async makeDirectory(directory: string): Promise<void> {
    const first = await attempt('make directory', directory, () => makeMissing(this.#calls, directory))
    if (first === undefined) return
    for (let path = directory; ; path = dirname(path)) {
      await this.syncDirectory(dirname(path))
      if (path === first || basename(path) === '') return
    }
  }

  async rename(from: string, to: string): Promise<void> {
    await attempt('rename', `${from} to ${to}`, () => this.#change(from, () => this.#calls.rename(from, to)))
  }

  /** Deletes a file. */
  async remove(path: string): Promise<void> {
    await attempt('remove', path, () => this.#change(path, () => this.#calls.unlink(path)))
  }

  /** Renames or removes `path`, retrying if the failure may be temporary. */
  async #change(path: string, once: () => Promise<void>): Promise<void> {
    this.#shared.beforeChange?.()
    try {
      await once()
    } catch (error) {
      const { calls, retries } = this.#shared
      const mayPass = (): Promise<boolean> => calls.access(dirname(path), W_OK).then(async () => isFile(await calls.lstat(path)))
      if (!REFUSED_CHANGE.codes.includes(systemCode(error))) throw error
      // On Windows, retry even if these checks fail, because lstat can fail for a file that is in use.
      if (!(await mayPass().catch(() => process.platform === 'win32'))) throw error
      await retries.repeat(REFUSED_CHANGE, error, once)
    }
  }

  /** Makes the directory's created, renamed and removed names durable. */
  async syncDirectory(directory: string): Promise<void> {
    // Windows refuses to flush a directory handle; NTFS journals directory changes.
    if (process.platform === 'win32') return
    await attempt('sync directory', directory, async () => {
      const descriptor = await this.#calls.open(directory, O_RDONLY | O_DIRECTORY, 0)
      try {
        await this.#calls.fsync(descriptor)
      } finally {
        await this.#calls.close(descriptor)
      }
    })
  }
}

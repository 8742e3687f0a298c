/**
 * An in-memory file system with the durability of a real disk. Writes are visible at once but durable only after `datasync`, and names
 * only after `syncDirectory`. A crash may lose, keep, reorder or tear anything that is not durable. Directories themselves are durable at
 * once. It is deterministic: only the caller and the given Random decide what happens.
 */
import { BalsaError } from '@balsa/util/internal'
import type { Random } from '../../ports/clock.js'
import type { FileHandle, FileSystem } from '../../ports/file-system.js'
import { type CrashMode, MemoryFile } from './memory-file.js'
import { ioError, MemoryVolume } from './memory-volume.js'

/** A file system call that a test can observe or make fail. */
export type FileOperation =
  | 'open'
  | 'create'
  | 'list'
  | 'exists'
  | 'makeDirectory'
  | 'rename'
  | 'remove'
  | 'syncDirectory'
  | 'size'
  | 'read'
  | 'write'
  | 'datasync'
  | 'truncate'

export interface FileSystemEvent {
  readonly operation: FileOperation
  readonly path: string
  /** The operation's number, counted from 1 since the file system was created. */
  readonly number: number
}

/** A failure to inject with {@link MemoryFileSystem.failNext}. */
export interface FileFault {
  /** The call that fails. */
  readonly operation: FileOperation
  /** An I/O error, or a full disk. */
  readonly code: 'EIO' | 'ENOSPC'
  /** Only for paths that contain this. Default: every path. */
  readonly pathContains?: string
  /** How many matching operations fail. Default 1; Infinity until `clearFaults`. */
  readonly times?: number
}

/** Options of {@link MemoryFileSystem}. */
export interface MemoryFileSystemOptions {
  /** The limit on the total length of all files. A write beyond it stores what fits, and fails with DISK_FULL. Default: no limit. */
  readonly capacityBytes?: number
  /** Makes `datasync` complete synchronously. By default it returns a promise. */
  readonly syncsAtOnce?: boolean
}

interface ActiveFault {
  readonly fault: FileFault
  left: number
}

/** An in-memory `FileSystem` for tests. It tracks what is synced, and can simulate crashes, I/O errors and a full disk. */
export class MemoryFileSystem implements FileSystem {
  /** Called before every operation. If it throws, the operation fails with that error. */
  beforeOperation: ((event: FileSystemEvent) => void) | null = null
  /** If set, every `datasync` and `syncDirectory` waits for the promise that it returns, which simulates a slow disk. */
  beforeSync: ((path: string) => Promise<void>) | null = null
  readonly #volume = new MemoryVolume(() => new MemoryFile())
  readonly #capacityBytes: number
  /** Whether `datasync` completes synchronously. */
  readonly syncsAtOnce: boolean
  #faults: ActiveFault[] = []
  #operations = 0
  /** Incremented at every crash, which invalidates all open handles. */
  #life = 1

  constructor(options: MemoryFileSystemOptions = {}) {
    this.#capacityBytes = options.capacityBytes ?? Number.POSITIVE_INFINITY
    this.syncsAtOnce = options.syncsAtOnce ?? false
  }

  /** The number of operations so far. */
  get operations(): number {
    return this.#operations
  }

  /** A counter that increases with every crash. */
  get life(): number {
    return this.#life
  }

  /** Makes future operations fail. Faults are matched in the order in which they were added. */
  failNext(fault: FileFault): void {
    this.#faults.push({ fault, left: fault.times ?? 1 })
  }

  /** Removes the faults that `failNext` added. */
  clearFaults(): void {
    this.#faults = []
  }

  /**
   * Discards unsynced changes as `mode` says; `random` decides the details. Open handles stop working, and pending syncs never complete.
   */
  crash(mode: CrashMode = 'lost', random: Random = { next: () => 0 }): void {
    this.#life += 1
    this.#volume.losePower(() => mode, random)
  }

  /** Flips one bit of a file, in both its synced and its unsynced contents. */
  flipBit(path: string, offset: number, bit: number): void {
    this.#volume.open(path).flip(offset, bit)
  }

  /** Truncates a file, as another program might. */
  cut(path: string, size: number): void {
    const { live, durable } = this.#volume.open(path)
    live.resize(size)
    durable.resize(size)
  }

  /** The visible bytes of a file. */
  contents(path: string): Uint8Array {
    return this.#volume.open(path).read(0, Infinity)
  }

  /** Returns an independent copy, with unsynced changes but without hooks and faults, so that one run can be crashed at many points. */
  fork(): MemoryFileSystem {
    const copy = new MemoryFileSystem({ capacityBytes: this.#capacityBytes })
    copy.#volume.copyFrom(this.#volume)
    return copy
  }

  async open(path: string, mode: 'read' | 'readwrite' | 'create'): Promise<FileHandle> {
    this.enter(mode === 'create' ? 'create' : 'open', path)
    const file = mode === 'create' ? this.#volume.create(path) : this.#volume.open(path)
    return new MemoryFileHandle(this, path, file, mode === 'read')
  }

  async list(directory: string): Promise<readonly string[]> {
    this.enter('list', directory)
    return this.#volume.list(directory)
  }

  /** Whether a file or directory has this path. */
  async exists(path: string): Promise<boolean> {
    this.enter('exists', path)
    return this.#volume.exists(path)
  }

  async makeDirectory(directory: string): Promise<void> {
    this.enter('makeDirectory', directory)
    this.#volume.makeDirectory(directory)
  }

  async rename(from: string, to: string): Promise<void> {
    this.enter('rename', from)
    this.#volume.rename(from, to)
  }

  /** Deletes a file. */
  async remove(path: string): Promise<void> {
    this.enter('remove', path)
    this.#volume.remove(path)
  }

  /** Makes the directory's created, renamed and removed names survive a crash. */
  async syncDirectory(path: string): Promise<void> {
    this.enter('syncDirectory', path)
    const upTo = this.#volume.changeCount(path)
    await this.waitForSync(path)
    this.#volume.syncNames(path, upTo)
  }

  /** Counts an operation, and throws if a fault applies to it. File handles call this. */
  enter(operation: FileOperation, path: string): void {
    this.#operations += 1
    this.beforeOperation?.({ operation, path, number: this.#operations })
    const active = this.#faults.find(({ fault }) => fault.operation === operation && path.includes(fault.pathContains ?? ''))
    if (active === undefined) return
    active.left -= 1
    if (active.left <= 0) this.#faults.splice(this.#faults.indexOf(active), 1)
    throw ioError(operation, path, active.fault.code)
  }

  /** Waits for `beforeSync`. File handles call this. */
  async waitForSync(path: string): Promise<void> {
    const life = this.#life
    await this.beforeSync?.(path)
    if (life !== this.#life) throw ioError('datasync', path, 'crashed')
  }

  /** Bytes by which files may still grow. */
  get freeBytes(): number {
    if (this.#capacityBytes === Number.POSITIVE_INFINITY) return this.#capacityBytes
    return Math.max(0, this.#capacityBytes - this.#volume.usedBytes)
  }
}

class MemoryFileHandle implements FileHandle {
  readonly path: string
  readonly #fileSystem: MemoryFileSystem
  readonly #file: MemoryFile
  readonly #readOnly: boolean
  readonly #life: number
  #closed = false

  constructor(fileSystem: MemoryFileSystem, path: string, file: MemoryFile, readOnly = false) {
    this.path = path
    this.#fileSystem = fileSystem
    this.#file = file
    this.#readOnly = readOnly
    this.#life = fileSystem.life
  }

  #enter(operation: FileOperation): void {
    if (this.#closed) throw ioError(operation, this.path, 'EBADF')
    if (this.#life !== this.#fileSystem.life) throw ioError(operation, this.path, 'crashed')
    const changes = operation === 'write' || operation === 'truncate'
    if (changes && this.#readOnly) throw ioError(operation, this.path, 'EBADF')
    this.#fileSystem.enter(operation, this.path)
  }

  async size(): Promise<number> {
    this.#enter('size')
    return this.#file.live.size
  }

  async read(position: number, length: number): Promise<Uint8Array> {
    this.#enter('read')
    return this.#file.read(position, length)
  }

  readSync(position: number, into: Uint8Array): number {
    this.#enter('read')
    const bytes = this.#file.read(position, into.length)
    into.set(bytes)
    return bytes.length
  }

  write(position: number, data: Uint8Array): void {
    try {
      this.#enter('write')
    } catch (error) {
      // Store half of the data, because a failed write may be partly applied.
      if (error instanceof BalsaError && !this.#closed && !this.#readOnly) this.#put(position, data.subarray(0, data.length >>> 1))
      throw error
    }
    const growth = position + data.length - this.#file.live.size
    const missing = growth - this.#fileSystem.freeBytes
    if (missing <= 0) this.#put(position, data)
    else {
      this.#put(position, data.subarray(0, Math.max(0, data.length - missing)))
      throw ioError('write', this.path, 'ENOSPC')
    }
  }

  #put(position: number, data: Uint8Array): void {
    if (data.length > 0) this.#file.write(position, data.slice())
  }

  datasync(): Promise<void> | null {
    if (!this.#fileSystem.syncsAtOnce) return this.#syncLater()
    const upTo = this.#file.writeCount
    try {
      this.#enter('datasync')
    } catch (error) {
      this.#syncFailed(upTo)
      throw error
    }
    this.#file.sync(upTo)
    return null
  }

  async #syncLater(): Promise<void> {
    const upTo = this.#file.writeCount
    try {
      this.#enter('datasync')
      await this.#fileSystem.waitForSync(this.path)
    } catch (error) {
      this.#syncFailed(upTo)
      throw error
    }
    this.#file.sync(upTo)
  }

  #syncFailed(upTo: number): void {
    if (this.#life === this.#fileSystem.life) this.#file.forget(upTo)
  }

  async truncate(size: number): Promise<void> {
    this.#enter('truncate')
    this.#file.resize(size)
  }

  async close(): Promise<void> {
    this.#closed = true
  }
}

import type { FileHandle, FileSystem } from '../ports/file-system.js'
import { type DiskSpace, isDiskFull, type Shortage } from './disk-space.js'

/** A file system whose operations wait for free space instead of failing. Syncs are never repeated; see disk-space.ts. */
export function waitingFileSystem(inner: FileSystem, space: DiskSpace): FileSystem {
  return {
    open: (path, mode) =>
      mode === 'read' ? inner.open(path, mode) : space.retry(async () => new WaitingHandle(await inner.open(path, mode), space)),
    list: (directory) => inner.list(directory),
    exists: (path) => inner.exists(path),
    makeDirectory: (directory) => space.retry(() => inner.makeDirectory(directory)),
    rename: (from, to) => space.retry(() => inner.rename(from, to)),
    remove: (path) => space.retry(() => inner.remove(path)),
    syncDirectory: (directory) => inner.syncDirectory(directory),
  }
}

/** A file system whose operations wait for a free file descriptor. Only opening can lack one, so no fsync is ever repeated. */
export function waitingForDescriptors(inner: FileSystem, descriptors: Shortage): FileSystem {
  return {
    open: (path, mode) => descriptors.retry(() => inner.open(path, mode)),
    list: (directory) => descriptors.retry(() => inner.list(directory)),
    exists: (path) => inner.exists(path),
    makeDirectory: (directory) => {
      let attempts = 0
      return descriptors.retry(async () => {
        attempts++
        await inner.makeDirectory(directory)
        // Sync the parent on a retry: an earlier attempt may have created the directory and then failed before that fsync.
        if (attempts > 1) await inner.syncDirectory(directory.slice(0, directory.lastIndexOf('/')) || '/')
      })
    },
    rename: (from, to) => inner.rename(from, to),
    remove: (path) => inner.remove(path),
    syncDirectory: (directory) => descriptors.retry(() => inner.syncDirectory(directory)),
  }
}

/**
 * Queues writes while the disk is full, because `write` cannot wait. Other calls wait for the queue. The queue stays small, because
 * writers sync at least every few MiB.
 */
class WaitingHandle implements FileHandle {
  readonly path: string
  /** Reads directly from the file, and so does not see queued writes. */
  readonly readSync?: (position: number, into: Uint8Array) => number
  readonly #inner: FileHandle
  readonly #space: DiskSpace
  /** Settles with the last queued write. It stays rejected after a failure. */
  #queue: Promise<void> | null = null

  constructor(inner: FileHandle, space: DiskSpace) {
    this.path = inner.path
    if (inner.readSync !== undefined) this.readSync = inner.readSync.bind(inner)
    this.#inner = inner
    this.#space = space
  }

  write(position: number, data: Uint8Array): void {
    try {
      if (this.#queue === null) return this.#inner.write(position, data)
    } catch (error) {
      if (!isDiskFull(error) || !this.#space.waits) throw error
    }
    // Copy the data, because callers reuse their buffers.
    const copy = new Uint8Array(data)
    const queue = this.#afterWrites(async () => {
      await this.#space.retry(() => this.#inner.write(position, copy))
      if (this.#queue === queue) this.#queue = null
    })
    this.#queue = queue
    // The next call on this handle reports the failure.
    queue.catch(() => undefined)
  }

  #afterWrites<Result>(call: () => Promise<Result>): Promise<Result> {
    return this.#queue === null ? call() : this.#queue.then(call)
  }

  datasync(): Promise<void> | null {
    if (this.#queue === null) return this.#inner.datasync()
    return this.#queue.then(() => this.#inner.datasync() ?? undefined)
  }

  size(): Promise<number> {
    return this.#afterWrites(() => this.#inner.size())
  }

  read(position: number, length: number, memory?: Uint8Array): Promise<Uint8Array> {
    return this.#afterWrites(() => this.#inner.read(position, length, memory))
  }

  truncate(size: number): Promise<void> {
    return this.#afterWrites(() => this.#space.retry(() => this.#inner.truncate(size)))
  }

  async close(): Promise<void> {
    try {
      await this.#queue
    } catch (error) {
      // Ignore a full disk: the member is stopping, and these bytes were never synced.
      if (!isDiskFull(error)) throw error
    } finally {
      await this.#inner.close()
    }
  }
}

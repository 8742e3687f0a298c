/** Tracks the expected contents of one file in use, and rebuilds the file. file-watch.ts decides when. */
import { bytesEqual } from '@balsa/util/internal'
import { syncOrFail } from '../log/spare-pool.js'
import type { FileHandle, FileSystem } from '../ports/file-system.js'
import { withFile } from '../ports/with-file.js'
import { QUARANTINE_SUFFIX } from '../repair/files.js'
import { RESTORED_SUFFIX } from './restored-files.js'

/** A second descriptor of a file, which keeps its bytes readable after another program has removed or replaced it. No call throws. */
export interface HeldFile {
  /** Whether `path` still leads to this file, and the file's size. Null if the check fails. */
  status(path: string): { readonly isAtPath: boolean; readonly size: number } | null
  /** Reads `length` bytes, or fewer at the end of the file. Returns null if the read fails. */
  read(position: number, length: number): Uint8Array | null
  release(): void
}

interface Extent {
  position: number
  /** How many of `bytes` count. */
  length: number
  readonly bytes: Uint8Array
}

/** The maximum size of a file whose contents are kept in memory while it is not open for writing. */
const MAX_KEPT_BYTES = 64 * 1024
/** The maximum size of a file whose contents are kept in memory while it is being written. Each write must replace the whole file. */
const MAX_RECORD_BYTES = 64
const SAMPLE_BYTES = 32
const COPY_BYTES = 1024 * 1024

const extentOf = (position: number, bytes: Uint8Array): Extent => ({ position, length: bytes.length, bytes })
const emptyExtent = (): Extent => ({ position: 0, length: 0, bytes: new Uint8Array(SAMPLE_BYTES) })

/** Empties the extent if a write overlaps it. */
function overwrite(extent: Extent, position: number, data: Uint8Array): void {
  if (extent.position < position + data.length && position < extent.position + extent.length) extent.length = 0
}

export const parentOf = (path: string): string => path.slice(0, path.lastIndexOf('/'))

export class WatchedFile {
  path: string
  /** Set when the file can no longer be checked or rebuilt. */
  isIgnored = false
  readonly #holdFile: (path: string) => HeldFile | null
  /** Null while the member replaces the file, or if no descriptor was free. */
  #held: HeldFile | null = null
  /** Whether some of the file's bytes are lost, even if later writes hide the loss. */
  #isLost = false
  #isTruncating = false
  /** The handle that the member writes through. A rebuild swaps it. */
  #writer: FileHandle | null = null
  /** The unfinished copy during a rebuild. It gets every write too. */
  #copy: FileHandle | null = null
  #size = 0
  #contents: Uint8Array | null = null
  /**
   * The first bytes of the last two writes. One write is not enough: the log's last write is a sync marker, which the next batch replaces.
   * The newer one comes last. Both are reused, because every command causes several writes.
   */
  #recent: [Extent, Extent] = [emptyExtent(), emptyExtent()]
  /**
   * Pieces of the contents from before the last inspection. They reveal a swap for an older copy, even if that copy was written to since.
   */
  #samples: Extent[] = []

  constructor(path: string, holdFile: (path: string) => HeldFile | null) {
    this.path = path
    this.#holdFile = holdFile
  }

  get isAtPath(): boolean | undefined {
    return this.#held?.status(this.path)?.isAtPath
  }

  hold(): void {
    if (this.#held !== null) return
    this.#held = this.#holdFile(this.path)
    this.#learn()
  }

  release(): void {
    this.#held?.release()
    this.#held = null
  }

  renamed(path: string): this {
    this.path = path
    // A temporary file's lost bytes were ignored. They matter under its final name, so let the next inspection report the loss.
    if (this.#isLost) this.isIgnored = false
    return this
  }

  /** Records the file's current size and contents as the expected ones. */
  #learn(): void {
    const held = this.#held
    const size = held?.status(this.path)?.size
    if (held === null || size === undefined) return
    this.#size = size
    const contents = this.#writer === null && size <= MAX_KEPT_BYTES ? held.read(0, size) : null
    this.#contents = contents
    this.#recent = [emptyExtent(), emptyExtent()]
    this.#samples = (contents === null ? [0, Math.max(0, size - SAMPLE_BYTES)] : []).flatMap((position) => {
      const bytes = held.read(position, SAMPLE_BYTES)
      return bytes === null ? [] : [extentOf(position, bytes)]
    })
  }

  /** Returns a handle that follows the file through rebuilds. Its asynchronous calls wait while `pause` returns a promise. */
  writeThrough(first: FileHandle, pause: () => Promise<void> | null): FileHandle {
    // Stop checking a file that has two writers, because its contents cannot be tracked.
    this.isIgnored ||= this.#writer !== null
    if (this.#writer !== null) return first
    this.#writer = first
    this.#contents = null
    let isOpen = true
    const current = (): FileHandle => (isOpen ? this.#writer : null) ?? first
    const later = <Result>(call: (handle: FileHandle) => Promise<Result>): Promise<Result> =>
      pause()?.then(() => later(call)) ?? call(current())
    const close = (handle: FileHandle): Promise<void> => {
      if (isOpen) this.#writer = null
      isOpen = false
      if (this.#size <= MAX_KEPT_BYTES && this.inspect() !== 'cut or overwritten') this.#learn()
      return handle.close()
    }
    return {
      path: first.path,
      ...(first.readSync && { readSync: (position: number, into: Uint8Array) => current().readSync?.(position, into) ?? 0 }),
      write: (position, data) => this.#write(current(), position, data),
      datasync: () =>
        pause() === null
          ? current().datasync()
          : later(async (handle) => {
              await handle.datasync()
            }),
      size: () => later((handle) => handle.size()),
      read: (position, length, memory) => later((handle) => handle.read(position, length, memory)),
      truncate: (size) => later((handle) => this.#truncate(handle, size)),
      close: () => later(close),
    }
  }

  #truncate(writer: FileHandle, size: number): Promise<void> {
    this.#isTruncating = true
    return writer.truncate(size).finally(() => {
      this.#isTruncating = false
      this.#learn()
    })
  }

  #write(writer: FileHandle, position: number, data: Uint8Array): void {
    const recent = this.#recent
    const record = this.#contents
    // Drop overlapping samples before the write, because a failed write may have changed any part of its range.
    for (const sample of this.#samples) overwrite(sample, position, data)
    for (const sample of recent) overwrite(sample, position, data)
    this.#contents = null
    writer.write(position, data)
    this.#copy?.write(position, data)
    if (data.length === 0) return
    if (position === 0 && data.length >= this.#size && data.length <= MAX_RECORD_BYTES) {
      this.#contents = record?.length === data.length ? record : new Uint8Array(data.length)
      this.#contents.set(data)
    }
    this.#size = Math.max(this.#size, position + data.length)
    // Reuse the older sample, unless this write has emptied the newer one.
    const newest = recent[1].length > 0 ? recent[0] : recent[1]
    if (newest === recent[0]) recent[0] = recent[1]
    recent[1] = newest
    newest.position = position
    const length = Math.min(data.length, SAMPLE_BYTES)
    for (let at = 0; at < length; at++) newest.bytes[at] = data[at] ?? 0
    newest.length = length
  }

  /** Returns what another program has done to the file, if anything. */
  inspect(): 'removed or replaced' | 'cut or overwritten' | null {
    const held = this.#held
    const status = this.#isTruncating || this.isIgnored ? null : held?.status(this.path)
    if (held === null || status === null || status === undefined) return null
    const contents = this.#contents
    const recent = this.#recent.flatMap(({ position, length, bytes }) => (length > 0 ? extentOf(position, bytes.slice(0, length)) : []))
    const extents = contents === null ? [...this.#samples.filter(({ length }) => length > 0), ...recent] : [extentOf(0, contents)]
    const differs = ({ position, bytes }: Extent): boolean => {
      const found = held.read(position, bytes.length)
      return found !== null && !bytesEqual(bytes, found)
    }
    const isChanged = status.size < this.#size || (contents !== null && status.size > this.#size) || extents.some(differs)
    if (isChanged || this.#isLost) return 'cut or overwritten'
    if (recent.length > 1) this.#samples = recent
    return status.isAtPath ? null : 'removed or replaced'
  }

  /** Writes the file again, from memory or from its descriptor. Returns false if its bytes are lost. Can be repeated. */
  async rebuild(fileSystem: FileSystem): Promise<boolean> {
    this.#isLost ||= this.#contents === null && this.inspect() === 'cut or overwritten'
    if (!this.#isLost) await (this.isAtPath === true ? this.#rewrite(fileSystem) : this.#relink(fileSystem))
    await fileSystem.syncDirectory(parentOf(this.path))
    // Some file systems have unstable inode numbers. Stop watching a file that still seems replaced.
    this.isIgnored = this.#isLost || (this.isAtPath === false && (await fileSystem.exists(this.path)))
    return !this.#isLost
  }

  /** Writes in place, because a reader may have the file open. */
  async #rewrite(fileSystem: FileSystem): Promise<void> {
    await withFile(fileSystem.open(this.path, 'readwrite'), async (handle) => {
      if (this.#contents === null) return
      handle.write(0, this.#contents)
      await handle.truncate(this.#size)
      await syncOrFail(handle)
    })
  }

  /** Puts a copy at the file's path, and keeps whatever is there as `NAME.damaged`. */
  async #relink(fileSystem: FileSystem): Promise<void> {
    const { path } = this
    const temporary = path + RESTORED_SUFFIX
    if (await fileSystem.exists(temporary)) await fileSystem.remove(temporary)
    const copy = await fileSystem.open(temporary, 'create')
    let [unused, isComplete] = [copy, false]
    this.#copy = copy
    try {
      for (let position = 0; position < this.#size; position += COPY_BYTES) {
        const length = Math.min(COPY_BYTES, this.#size - position)
        const bytes = this.#contents ?? this.#held?.read(position, length)
        if (bytes?.length !== length) return void (this.#isLost = true)
        copy.write(position, bytes)
        // Yield to the event loop.
        await copy.size()
      }
      await syncOrFail(copy)
      isComplete = true
      if (await fileSystem.exists(path)) await fileSystem.rename(path, path + QUARANTINE_SUFFIX)
      await fileSystem.rename(temporary, path)
      if (this.#writer !== null) [unused, this.#writer] = [this.#writer, copy]
      this.release()
      this.#held = this.#holdFile(path)
    } finally {
      this.#copy = null
      await unused.close()
      // Remove a partial copy, which would otherwise hold the last free space.
      if (!isComplete) await fileSystem.remove(temporary)
    }
  }
}

/** Tracks the expected contents of one file in use, and restores the file. file-watch.ts decides when. */
import { syncOrFail } from '../log/spare-pool.js'
import type { FileHandle, FileSystem } from '../ports/file-system.js'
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

/** `unlinked`: removed or replaced, with its bytes intact. `changed`: truncated or overwritten in place. */
export type Touch = 'unlinked' | 'changed'

interface Extent {
  readonly position: number
  readonly bytes: Uint8Array
}

/** The maximum size of a file whose contents are kept in memory while it is not open for writing. */
const MAX_KEPT_BYTES = 64 * 1024
/** The maximum size of a file whose contents are kept in memory while it is being written. Each write must replace the whole file. */
const MAX_RECORD_BYTES = 64
const SAMPLE_BYTES = 32
const COPY_BYTES = 1024 * 1024

export const parentOf = (path: string): string => path.slice(0, path.lastIndexOf('/'))

export class WatchedFile {
  path: string
  /** The second descriptor of the file. Null while the member removes or replaces the file, or if no descriptor was free. */
  held: HeldFile | null = null
  /** The number of the member's own renames, removals and truncations that are in flight. */
  busy = 0
  /** The restore in progress, from the moment that the change is detected. */
  restoring: Promise<void> | null = null
  /** Set when the file can no longer be checked or restored. */
  isIgnored = false
  /** Whether some of the file's bytes are lost, even if later writes hide the loss. */
  isLost = false
  /** The handle that the member writes through. `relink` swaps it. */
  writer: FileHandle | null = null
  #size = 0
  #contents: Uint8Array | null = null
  /**
   * The first bytes of the last two writes. One write is not enough: the log's last write is a sync marker, which the next batch replaces.
   */
  #recent: Extent[] = []
  /**
   * Pieces of the contents from before the last inspection. They reveal a swap for an older copy, even if that copy was written to since.
   */
  #samples: Extent[] = []
  /** The writes made while `relink` copies the file. Null at other times. */
  #journal: Extent[] | null = null

  constructor(path: string) {
    this.path = path
  }

  get canRewrite(): boolean {
    return this.#contents !== null && !this.isLost
  }

  /** Records the file's current size and contents as the expected ones. */
  learn(): void {
    const { held } = this
    const size = held?.status(this.path)?.size
    if (held === null || size === undefined) return
    this.#size = size
    const contents = this.writer === null && size <= MAX_KEPT_BYTES ? held.read(0, size) : null
    this.#contents = contents
    this.#recent = []
    this.#samples = (contents === null ? [0, Math.max(0, size - SAMPLE_BYTES)] : []).flatMap((position) => {
      const bytes = held.read(position, SAMPLE_BYTES)
      return bytes === null ? [] : [{ position, bytes }]
    })
  }

  opened(writer: FileHandle): void {
    this.writer = writer
    this.#contents = null
  }

  closed(): void {
    this.writer = null
    if (this.#size <= MAX_KEPT_BYTES && this.inspect() !== 'changed') this.learn()
  }

  write(writer: FileHandle, position: number, data: Uint8Array): void {
    const isApart = (extent: Extent): boolean =>
      extent.position >= position + data.length || extent.position + extent.bytes.length <= position
    // Drop overlapping samples before the write, because a failed write may have changed any part of its range.
    if (!this.#samples.every(isApart)) this.#samples = this.#samples.filter(isApart)
    this.#recent = this.#recent.filter(isApart)
    this.#contents = null
    writer.write(position, data)
    if (data.length === 0) return
    if (position === 0 && data.length >= this.#size && data.length <= MAX_RECORD_BYTES) this.#contents = new Uint8Array(data)
    this.#size = Math.max(this.#size, position + data.length)
    if (this.#recent.push({ position, bytes: new Uint8Array(data.subarray(0, SAMPLE_BYTES)) }) > 2) this.#recent.shift()
    this.#journal?.push({ position, bytes: new Uint8Array(data) })
  }

  inspect(): Touch | null {
    const { held } = this
    const status = this.busy > 0 || this.isIgnored ? null : held?.status(this.path)
    if (held === null || status === null || status === undefined) return null
    const contents = this.#contents
    const extents = contents === null ? [...this.#samples, ...this.#recent] : [{ position: 0, bytes: contents }]
    const differs = ({ position, bytes }: Extent): boolean => {
      const found = held.read(position, bytes.length)
      return found !== null && !bytes.every((byte, at) => byte === found[at])
    }
    const isChanged = status.size < this.#size || (contents !== null && status.size > this.#size) || extents.some(differs)
    if (isChanged || this.isLost) return 'changed'
    if (this.#recent.length > 1) this.#samples = [...this.#recent]
    return status.isAtPath ? null : 'unlinked'
  }

  /** Restores the file from the contents in memory. It writes in place, because a reader may have the file open. */
  async rewrite(fileSystem: FileSystem): Promise<void> {
    const handle = await fileSystem.open(this.path, 'readwrite')
    try {
      const contents = this.#contents
      if (contents === null) return
      handle.write(0, contents)
      await handle.truncate(contents.length)
      await syncOrFail(handle)
    } finally {
      await handle.close()
    }
  }

  /**
   * Copies the file back to its path, and keeps whatever is there as `NAME.damaged`. The member keeps writing to the old file meanwhile.
   * Those writes are replayed in the copy, which then takes its place. Returns false if the old file cannot be read. Can be repeated.
   */
  async relink(fileSystem: FileSystem, hold: (path: string) => HeldFile | null): Promise<boolean> {
    const { path } = this
    const temporary = path + RESTORED_SUFFIX
    await fileSystem.makeDirectory(parentOf(path))
    if (await fileSystem.exists(temporary)) await fileSystem.remove(temporary)
    let spare = await fileSystem.open(temporary, 'create')
    const copy = spare
    const journal: Extent[] = []
    this.#journal = journal
    let isComplete = false
    try {
      if (!(await this.#copyTo(copy))) return false
      await syncOrFail(copy)
      isComplete = true
      if (await fileSystem.exists(path)) await fileSystem.rename(path, path + QUARANTINE_SUFFIX)
      // It is safe to rename before replaying the journal: the copy lacks only writes whose sync has not returned yet.
      await fileSystem.rename(temporary, path)
      for (const { position, bytes } of journal) copy.write(position, bytes)
      if (this.writer !== null) [spare, this.writer] = [this.writer, copy]
      this.held?.release()
      this.held = hold(path)
    } finally {
      this.#journal = null
      await spare.close()
      // Remove a partial copy, which would otherwise hold the last free space.
      if (!isComplete) await fileSystem.remove(temporary)
    }
    await fileSystem.syncDirectory(parentOf(path))
    return true
  }

  async #copyTo(copy: FileHandle): Promise<boolean> {
    for (let position = 0; position < this.#size; position += COPY_BYTES) {
      const length = Math.min(COPY_BYTES, this.#size - position)
      const bytes = this.#contents ?? this.held?.read(position, length)
      if (bytes?.length !== length) return false
      copy.write(position, bytes)
      // Yield to the event loop.
      await copy.size()
    }
    return true
  }
}

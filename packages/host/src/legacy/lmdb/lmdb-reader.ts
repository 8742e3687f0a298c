/** Reads a data file of release 0.1.0 or 0.2.0, without the LMDB library. */
import { type Backend, type ByteString, type ScannedEntry, type Table, TABLES } from '@balsa/machine/internal'
import type { FileHandle, FileSystem } from '@balsa/raft'
import { Slice } from '../../storage/slice.js'
import { checkedValue } from './checksum.js'
import { FileCheck, type FileContents } from './file-check.js'
import { damageIn } from './lmdb-errors.js'
import { type KeySpace, keySpaceAfter, WHOLE_KEY_BYTES } from './long-keys.js'
import { bufferedChanges, stagedChanges } from './pending-changes.js'
import { RawFile } from './raw-file.js'
import { BUFFERED_TABLE, CHANGE_BUFFER, LONG_KEYS, STAGED } from './schema.js'
import { entriesWithPrefix } from './tree-walk.js'

export type OnLmdbProgress = (bytes: number, totalBytes: number) => void

const READ_AHEAD_BYTES = 4 * 1024 * 1024

const asDamage = (path: string, error: unknown): unknown =>
  error instanceof RangeError && /bounds|out of range/i.test(error.message) ? damageIn(path, 'a record extends beyond its page') : error

/** Every method may throw CORRUPT, NEWER_VERSION or IO_ERROR. Call `verify` once, before `scan` or `copyTo`. */
export class LmdbReader {
  readonly file: RawFile
  readonly check: FileCheck
  readonly #handle: FileHandle

  private constructor(handle: FileHandle, size: number) {
    this.#handle = handle
    this.file = new RawFile(handle, size)
    this.file.checkOlderMeta()
    this.check = new FileCheck(this.file)
  }

  /** Opens the file without verifying its tables. */
  static async open(fileSystem: FileSystem, path: string): Promise<LmdbReader> {
    const handle = await fileSystem.open(path, 'read')
    try {
      return new LmdbReader(handle, await handle.size())
    } catch (error) {
      await handle.close()
      throw asDamage(path, error)
    }
  }

  get appliedIndex(): number {
    return this.check.state.appliedIndex
  }

  /** Checks structure, checksums and digests in time slices. With `toleratesBadValues`, damaged values pass, and `scan` reports them. */
  async verify(
    onProgress?: OnLmdbProgress,
    { toleratesBadValues = false }: { readonly toleratesBadValues?: boolean } = {},
  ): Promise<FileContents> {
    // Ignore read-ahead errors, because an unreadable sector matters only if a table uses it.
    await this.#readAhead().catch(() => undefined)
    const [steps, slice, { totalBytes }] = [this.check.run(toleratesBadValues), new Slice(), this.check]
    try {
      for (let step = steps.next(); ; step = steps.next()) {
        if (step.done === true) return step.value
        if (!slice.isOver) continue
        await slice.next()
        onProgress?.(Math.min(this.file.bytesRead, totalBytes), totalBytes)
      }
    } catch (error) {
      throw asDamage(this.file.path, error)
    }
  }

  /** Loads the file into the page cache with large reads, which is much faster than walking the trees on a cold cache. */
  async #readAhead(): Promise<void> {
    const size = await this.#handle.size()
    if (size < READ_AHEAD_BYTES || size > process.availableMemory()) return
    const memory = new Uint8Array(READ_AHEAD_BYTES)
    for (let offset = 0; offset < size; offset += memory.length) await this.#handle.read(offset, memory.length, memory)
  }

  /** Yields a table's entries in key order, including the change buffer but not the staged changes. */
  *scan(table: Table): Generator<ScannedEntry, void> {
    const entries = this.#scanSpace({ table, tag: '', room: WHOLE_KEY_BYTES }, '')
    if (table !== BUFFERED_TABLE) return yield* entries
    let entry = entries.next().value
    for (const { key, value } of bufferedChanges(this.file, this.check.tree(CHANGE_BUFFER))) {
      for (; entry !== undefined && keyOf(entry) <= key; entry = entries.next().value) if (keyOf(entry) < key) yield entry
      if (value !== null) yield { key, value }
    }
    if (entry !== undefined) yield entry
    yield* entries
  }

  *#scanSpace({ table, tag, room }: KeySpace, prefix: ByteString): Generator<ScannedEntry, undefined> {
    const { root, depth } = this.check.tree(tag === '' ? table : LONG_KEYS)
    for (const leaf of entriesWithPrefix(this.file, root, depth, tag)) {
      const rest = leaf.key.slice(tag.length)
      const key = prefix + rest.slice(0, room)
      if (rest.length > room) yield* this.#scanSpace(keySpaceAfter(table, key), key)
      else {
        const value = checkedValue(key, this.file.value(leaf))
        yield value === null ? { lost: { from: key, to: `${key}\0`, keys: 1 } } : { key, value: value.slice() }
      }
    }
  }

  /** Replaces the contents of `backend`, which reaches this file's applied index only once the copy is complete. */
  async copyTo(backend: Backend, onProgress?: OnLmdbProgress): Promise<void> {
    const { totalBytes, state } = this.check
    const [replacement, slice, bytesBefore] = [backend.replace(), new Slice(), this.file.bytesRead]
    try {
      for (const table of TABLES) {
        for (const entry of this.scan(table)) {
          if ('lost' in entry) this.file.fail(`an entry of table "${table}" does not match its checksum`)
          replacement.put(table, entry.key, entry.value)
          if (!slice.isOver) continue
          await replacement.ready()
          await slice.next()
          onProgress?.(Math.min(this.file.bytesRead - bytesBefore, totalBytes), totalBytes)
        }
      }
      await replacement.commit(state.isStaged ? 0 : state.appliedIndex)
    } finally {
      await replacement.abort()
    }
    if (state.isStaged) await this.#applyStaged(backend)
  }

  /** Applies the staged changes after the copy. They are unsorted and can exceed memory, so they cannot be merged into it. */
  async #applyStaged(backend: Backend): Promise<void> {
    const slice = new Slice()
    for (const changes of stagedChanges(this.file, this.check.tree(STAGED))) {
      backend.write(0, (batch) => {
        for (const { table, key, value } of changes) {
          if (value === null) batch.delete(table, key)
          else batch.put(table, key, value)
        }
      })
      await backend.ready()
      if (slice.isOver) await slice.next()
    }
    backend.write(this.appliedIndex, () => undefined)
    await backend.flush()
  }

  close(): Promise<void> {
    return this.#handle.close()
  }
}

const keyOf = (entry: ScannedEntry): ByteString => ('lost' in entry ? entry.lost.from : entry.key)

import type { FileHandle, IncomingState } from '@balsa/raft'
import { isDamage } from '@balsa/raft/internal'
import type { LmdbDirectory } from './lmdb-directory.js'
import { LmdbReader } from './lmdb-reader.js'
import { thenClose } from '../../storage/then-close.js'

/** The file is synced after this many bytes, because a larger fsync would delay the log's fsyncs. */
const SYNC_EVERY_BYTES = 8 * 1024 * 1024

/** Receives the LMDB file that a leader of release 0.1.0 or 0.2.0 sends, and stages it where those releases look after a rollback. */
export class IncomingFile implements IncomingState {
  readonly #directory: LmdbDirectory
  readonly #name: string
  readonly #index: number
  readonly #handle: FileHandle
  #size = 0
  #syncedSize = 0
  #closing: Promise<void> | null = null
  #hasEnded = false

  private constructor(directory: LmdbDirectory, name: string, index: number, handle: FileHandle) {
    this.#directory = directory
    this.#name = name
    this.#index = index
    this.#handle = handle
  }

  static async create(directory: LmdbDirectory, index: number): Promise<IncomingFile> {
    const name = await directory.nextName()
    return new IncomingFile(directory, name, index, await directory.fileSystem.open(directory.path(name), 'create'))
  }

  async write(data: Uint8Array): Promise<void> {
    this.#handle.write(this.#size, data)
    this.#size += data.length
    if (this.#size - this.#syncedSize < SYNC_EVERY_BYTES) return
    this.#syncedSize = this.#size
    await this.#handle.datasync()
  }

  async finish(): Promise<boolean> {
    try {
      await this.#handle.datasync()
      await (this.#closing ??= this.#handle.close())
      if (!(await this.#isIntact()) || this.#hasEnded) return false
      this.#hasEnded = true
      await this.#directory.stage(this.#name, this.#index)
      return true
    } finally {
      await this.abort()
    }
  }

  async abort(): Promise<void> {
    if (this.#hasEnded) return
    this.#hasEnded = true
    await (this.#closing ??= this.#handle.close())
    await this.#directory.remove(this.#name)
  }

  async #isIntact(): Promise<boolean> {
    try {
      const reader = await LmdbReader.open(this.#directory.fileSystem, this.#directory.path(this.#name))
      return (await thenClose(reader.verify(), reader)).appliedIndex === this.#index
    } catch (error) {
      if (isDamage(error)) return false
      throw error
    }
  }
}

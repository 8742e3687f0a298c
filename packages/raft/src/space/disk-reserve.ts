/**
 * A file that reserves disk space. Deleting keys and compacting are writes too, so a member that is out of space could otherwise never free
 * any. The file is named like a spare log segment, which every release removes on startup.
 */
import type { Random } from '../ports/clock.js'
import type { FileHandle, FileSystem } from '../ports/file-system.js'

const NAME = 'spare-0.tmp'
const CHUNK_BYTES = 256 * 1024
/** The reserve file is synced after this many bytes, because many dirty pages would delay the log's next fsync. */
const SYNCED_BYTES = 4 * CHUNK_BYTES

/** Manages the reserve file. Its methods never reject, because a failure to write the reserve must not stop the member. */
export class DiskReserve {
  bytes = 0
  readonly #fileSystem: FileSystem
  readonly #path: string
  readonly #random: Random

  /** `fileSystem` must fail on a full disk, not wait. */
  constructor(fileSystem: FileSystem, directory: string, random: Random) {
    this.#fileSystem = fileSystem
    this.#path = `${directory}/${NAME}`
    this.#random = random
  }

  /** Grows the file to `bytes`, or until `isCancelled`. Returns null on success. On failure, keeps the old size and returns the error. */
  async growTo(bytes: number, isCancelled: () => boolean): Promise<unknown> {
    try {
      if (this.bytes === 0 || !(await this.#fileSystem.exists(this.#path))) await this.release()
      const handle = await this.#fileSystem.open(this.#path, this.bytes === 0 ? 'create' : 'readwrite')
      try {
        this.bytes = await this.#fill(handle, bytes, isCancelled)
      } catch (error) {
        await handle.truncate(this.bytes)
        throw error
      } finally {
        await handle.close()
      }
      return null
    } catch (error) {
      return error
    }
  }

  async #fill(handle: FileHandle, bytes: number, isCancelled: () => boolean): Promise<number> {
    // Write random data, because a compressing file system would allocate nothing for zeros.
    const noise = new Uint32Array(Math.ceil(Math.min(CHUNK_BYTES, bytes - this.bytes) / 4))
    let word = Math.floor(this.#random.next() * 2 ** 32)
    for (let at = 0; at < noise.length; at++) noise[at] = word = Math.imul(word, 1_664_525) + 1_013_904_223
    let position = this.bytes
    while (position < bytes && !isCancelled()) {
      handle.write(position, new Uint8Array(noise.buffer))
      position += noise.byteLength
      if (position % SYNCED_BYTES < CHUNK_BYTES || position >= bytes) await handle.datasync()
    }
    return position
  }

  async release(): Promise<void> {
    this.bytes = 0
    try {
      if (await this.#fileSystem.exists(this.#path)) await this.#fileSystem.remove(this.#path)
    } catch {
      // Ignore the error: the next call, or the next startup, removes the file.
    }
  }
}

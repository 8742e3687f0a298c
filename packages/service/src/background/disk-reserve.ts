/**
 * A file that holds back disk space. Deleting keys and compacting are writes too, so a member that is out of space could otherwise never
 * free any. Its name is that of a spare log segment, which every release removes at start.
 */
import type { FileHandle, FileSystem, Random } from '@balsa/raft'

const NAME = 'spare-0.tmp'
const CHUNK_BYTES = 256 * 1024
/** Many dirty pages would delay the log's next fsync. */
const SYNCED_BYTES = 4 * CHUNK_BYTES

/** No call rejects: a reserve that cannot be written is no reason to stop a member. */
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

  /** Returns the error if the file keeps its former size. It stops early once `isCancelled`. */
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
    // A compressing file system would allocate nothing for zeros.
    const noise = new Uint32Array(CHUNK_BYTES / 4)
    let word = Math.floor(this.#random.next() * 2 ** 32)
    for (let at = 0; at < noise.length; at++) noise[at] = word = Math.imul(word, 1_664_525) + 1_013_904_223
    let position = this.bytes
    while (position < bytes && !isCancelled()) {
      handle.write(position, new Uint8Array(noise.buffer))
      position += CHUNK_BYTES
      if (position % SYNCED_BYTES === 0 || position >= bytes) await handle.datasync()
    }
    return position
  }

  async release(): Promise<void> {
    this.bytes = 0
    try {
      if (await this.#fileSystem.exists(this.#path)) await this.#fileSystem.remove(this.#path)
    } catch {
      // The next call, or the next start, removes it.
    }
  }
}

import { open, stat, truncate } from 'node:fs/promises'

/** Room for a file that hardly grows; a smaller one doubles. */
const ROOM_BYTES = 64 * 1024 * 1024
/** For one that grows fast, as it does while somebody looks at an earlier moment: no page comes free then. */
const MOST_ROOM_BYTES = 256 * 1024 * 1024
/** In a smaller file it does not matter. */
const SMALL_FILE_BYTES = 4 * 1024 * 1024
/** Read at a time. */
const PIECE_BYTES = 1024 * 1024

/** Brings a part of a file into the page cache, from its end to its beginning: what is not there yet comes in pieces of one page each. */
async function readBackwards(path: string, from: number, to: number, goOn: () => boolean): Promise<void> {
  const file = await open(path, 'r')
  try {
    const buffer = new Uint8Array(PIECE_BYTES)
    for (let end = to; end > from && goOn(); end -= PIECE_BYTES) {
      const at = Math.max(from, end - PIECE_BYTES)
      await file.read(buffer, 0, end - at, at)
    }
  } finally {
    await file.close()
  }
}

/**
 * Brings a file into the page cache, if there is memory for it: until then whoever reads a key waits for the disk, and each put reads one.
 * Two halves at a time, as a disk does more then; threads are left for those who wait for a sync.
 */
export async function bringIn(path: string, goOn: () => boolean): Promise<void> {
  const { size } = await stat(path)
  if (size < SMALL_FILE_BYTES || size > process.availableMemory()) return
  const middle = Math.floor(size / 2 / PIECE_BYTES) * PIECE_BYTES
  await Promise.all([readBackwards(path, middle, size, goOn), readBackwards(path, 0, middle, goOn)])
}

/**
 * Room behind the end of a data file that is kept in the page cache page by page.
 *
 * Linux keeps what one write makes as one piece of its page cache, and LMDB writes new pages 64 at a time. Whoever writes a single page of
 * such a piece later has all blocks of the piece gone through. And where the system watches which pages are in use, as on virtual machines
 * whose host wants memory back, it forgets that of whole pieces: reading a page through the map takes 4 us then instead of 0.3.
 *
 * Reading what was never written, from the end to the beginning, makes pieces of one page each, and what is written there later stays in
 * them.
 */
export class SinglePages {
  readonly #path: string
  /** When room was asked for last. */
  #usedBytes = Number.POSITIVE_INFINITY
  #end = 0
  #filling: Promise<void> | null = null
  #isWanted = true

  constructor(path: string) {
    this.#path = path
  }

  /**
   * Makes the file longer, by a hole, when little room is left behind the bytes that are in use. Nobody may write to it before that has
   * resolved: what was written behind the end meanwhile would be cut off. Never rejects: without room writes are as right as with it.
   */
  async extend(usedBytes: number): Promise<void> {
    const step = Math.min(usedBytes, MOST_ROOM_BYTES, Math.max(ROOM_BYTES, usedBytes - this.#usedBytes))
    this.#usedBytes = usedBytes
    if (process.platform !== 'linux' || usedBytes < SMALL_FILE_BYTES || usedBytes + step <= this.#end) return
    if (this.#filling !== null || !this.#isWanted) return
    try {
      const { size } = await stat(this.#path)
      // What an earlier life has left behind the last page is a hole, too.
      const from = this.#end === 0 ? Math.min(usedBytes, size) : size
      this.#end = Math.max(size, usedBytes + 2 * step)
      if (this.#end > size) await truncate(this.#path, this.#end)
      this.#filling = readBackwards(this.#path, from, this.#end, () => this.#isWanted)
        .catch(() => undefined)
        .finally(() => (this.#filling = null))
    } catch {
      // Whoever writes meets the same failure, and tells of it.
    }
  }

  /** Resolves when the file is left alone, for good. */
  async close(): Promise<void> {
    this.#isWanted = false
    await this.#filling
  }
}

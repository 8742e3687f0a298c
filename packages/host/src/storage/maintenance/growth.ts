/** A data file that is defragmented although nobody has asked for it. */
export interface Overgrown {
  /** Free pages included. */
  readonly sizeBytes: number
  readonly usedBytes: number
  /** Rejects as `defragment` does: UNAVAILABLE (refused) = the file is as it was, and it is tried again when that has grown on. */
  readonly defragmented: Promise<void>
}

interface GrowingFile {
  readonly sizeBytes: number
  readonly usedBytes: number
}

/** A copy without gaps then gives back more than it has to write. */
export const isMostlyFree = (sizeBytes: number, usedBytes: number): boolean => sizeBytes > 2 * usedBytes

export interface GrowthOptions {
  /** See `Thresholds`. */
  readonly needlessBytes: number
  readonly defragment: () => Promise<void>
  readonly onOvergrown: ((overgrown: Overgrown) => void) | undefined
}

/**
 * Keeps a data file from growing without end. LMDB looks for pages in a row among the free ones that it has at hand (lmdb-file.ts), and
 * else takes them from the end of the file. Puts to scattered keys use up such rows and leave single pages, while large values and LMDB's
 * own list of what a transaction has freed need them again and again. So a file can grow although most of it is free.
 */
export class Growth {
  readonly #file: GrowingFile
  readonly #options: GrowthOptions
  #sizeBytes: number
  #needlessBytes = 0

  constructor(file: GrowingFile, options: GrowthOptions) {
    this.#file = file
    this.#options = options
    this.#sizeBytes = file.sizeBytes
  }

  /** After something was written. `isShared`: the file is being sent, so it has to grow, and a copy would slow that down. */
  look(isShared: boolean): void {
    const { sizeBytes } = this.#file
    const grownBytes = sizeBytes - this.#sizeBytes
    this.#sizeBytes = sizeBytes
    if (grownBytes === 0 || isShared) return
    const { usedBytes } = this.#file
    this.#needlessBytes = isMostlyFree(sizeBytes, usedBytes) ? this.#needlessBytes + grownBytes : 0
    if (this.#needlessBytes < this.#options.needlessBytes) return
    this.#needlessBytes = 0
    const defragmented = this.#options.defragment()
    // Nobody has to listen: what is fatal ends the backend.
    defragmented.catch(() => undefined)
    this.#options.onOvergrown?.({ sizeBytes, usedBytes, defragmented })
  }
}

/** Hands out consecutive pieces of shared buffers. A piece that is kept keeps its whole buffer. */
class Chunks {
  readonly #chunkBytes: number
  #chunk: ArrayBuffer
  #used = 0

  constructor(chunkBytes: number) {
    this.#chunkBytes = chunkBytes
    this.#chunk = new ArrayBuffer(chunkBytes)
  }

  take(length: number): Uint8Array {
    if (this.#used + length > this.#chunkBytes) {
      this.#chunk = new ArrayBuffer(this.#chunkBytes)
      this.#used = 0
    }
    this.#used += length
    return new Uint8Array(this.#chunk, this.#used - length, length)
  }
}

const SMALL_BYTES = 1024
const MEDIUM_BYTES = 8192
const small = new Chunks(8 * SMALL_BYTES)
const medium = new Chunks(4 * MEDIUM_BYTES)

/** Memory to keep. Small pieces share chunks: memory of its own for each costs more than to read a value. */
export function roomFor(length: number): Uint8Array {
  if (length > MEDIUM_BYTES) return new Uint8Array(length)
  return (length > SMALL_BYTES ? medium : small).take(length)
}

/** The same bytes, to keep. */
export function copyOf(bytes: Uint8Array): Uint8Array {
  const copy = roomFor(bytes.length)
  copy.set(bytes)
  return copy
}

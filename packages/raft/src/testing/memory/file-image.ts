/** A change to a file: data or a new length. `misdirectedTo` is the position where a faulty disk puts the data instead. */
export type FileWrite =
  { readonly position: number; readonly data: Uint8Array; readonly misdirectedTo: number | null } | { readonly size: number }

const SMALLEST_CAPACITY = 256

/** Shared memory for writes of zeros. New log segments are filled with zeros, and most of them are never overwritten. */
const ZEROS = new Uint8Array(1024 * 1024)

/** If `data` is all zeros, returns a view of the shared zeros with the same length. Otherwise returns null. */
export function sharedZeros(data: Uint8Array): Uint8Array | null {
  if (data.length > ZEROS.length || data.byteOffset % 4 !== 0) return null
  const words = new Uint32Array(data.buffer, data.byteOffset, data.length >>> 2)
  const { length } = words
  let at = 0
  // Check eight words at a time for speed, because starting a cluster writes megabytes.
  for (; at + 8 <= length; at += 8) {
    const low = (words[at] ?? 0) | (words[at + 1] ?? 0) | (words[at + 2] ?? 0) | (words[at + 3] ?? 0)
    const high = (words[at + 4] ?? 0) | (words[at + 5] ?? 0) | (words[at + 6] ?? 0) | (words[at + 7] ?? 0)
    if ((low | high) !== 0) return null
  }
  for (; at < length; at++) if (words[at] !== 0) return null
  for (let rest = length * 4; rest < data.length; rest++) if (data[rest] !== 0) return null
  return ZEROS.subarray(0, data.length)
}

/** The bytes of a file. Trailing zeros take no memory. */
export class FileImage {
  #bytes = new Uint8Array(0)
  /** All bytes from this offset on are zero. */
  #used = 0
  size = 0

  apply(write: FileWrite): void {
    if ('size' in write) this.resize(write.size)
    else this.write(write.position, write.data)
  }

  write(position: number, data: Uint8Array): void {
    const end = position + data.length
    if (end > this.size) this.size = end
    if (position >= this.#used && data.buffer === ZEROS.buffer) return
    this.#reserve(end)
    this.#bytes.set(data, position)
  }

  resize(size: number): void {
    if (size < this.#used) {
      this.#bytes.fill(0, size, this.#used)
      this.#used = size
    }
    this.size = size
  }

  copyFrom(other: FileImage): void {
    this.#bytes = other.#bytes.slice(0, other.#used)
    this.#used = other.#used
    this.size = other.size
  }

  /** Returns a copy. */
  read(position: number, length: number): Uint8Array {
    const end = Math.max(position, Math.min(this.size, position + length))
    if (end <= this.#used) return this.#bytes.slice(position, end)
    const copy = new Uint8Array(end - position)
    if (position < this.#used) copy.set(this.#bytes.subarray(position, this.#used))
    return copy
  }

  /** The bytes up to the trailing zeros, without a copy. */
  view(): Uint8Array {
    return this.#bytes.subarray(0, this.#used)
  }

  flip(position: number, bit: number): void {
    if (position >= this.size) return
    this.#reserve(position + 1)
    this.#bytes[position] = (this.#bytes[position] ?? 0) ^ (1 << bit)
  }

  #reserve(end: number): void {
    if (end > this.#bytes.length) {
      const larger = new Uint8Array(Math.max(SMALLEST_CAPACITY, end, this.#bytes.length * 2))
      larger.set(this.view())
      this.#bytes = larger
    }
    if (end > this.#used) this.#used = end
  }
}

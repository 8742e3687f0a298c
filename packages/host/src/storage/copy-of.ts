const CHUNK_BYTES = 8192
const LARGE_BYTES = 1024
let chunk = new ArrayBuffer(CHUNK_BYTES)
let used = 0

/** Memory to keep. Small pieces share chunks: memory of its own for each costs more than to read a value. */
export function roomFor(length: number): Uint8Array {
  if (length > LARGE_BYTES) return new Uint8Array(length)
  if (used + length > CHUNK_BYTES) {
    chunk = new ArrayBuffer(CHUNK_BYTES)
    used = 0
  }
  used += length
  return new Uint8Array(chunk, used - length, length)
}

/** The same bytes, to keep. */
export function copyOf(bytes: Uint8Array): Uint8Array {
  const copy = roomFor(bytes.length)
  copy.set(bytes)
  return copy
}

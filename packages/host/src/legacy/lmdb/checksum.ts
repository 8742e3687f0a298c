/**
 * LMDB has no checksums, so it would serve a corrupt value. Every value in a data file is therefore followed by a checksum that also covers
 * its key:
 *
 *     value | u32le MurmurHash3 (x86, 32 bits, seed 0) of the value, xor FNV-1a of the key
 *
 * Both hashes change with any single byte. zlib's CRC-32 takes three times as long for a typical value, and keys are strings here.
 */
import type { ByteString } from '@balsa/machine/internal'

export const CHECKSUM_BYTES = 4

/** Hashes a key for its checksum. */
export function fnv1a(key: ByteString): number {
  let hash = 0x811c_9dc5 | 0
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x0100_0193)
  return hash
}

/** Like `fnv1a`, for a key inside a page buffer. */
export function fnv1aOfBytes(bytes: Uint8Array, from: number, to: number): number {
  let hash = 0x811c_9dc5 | 0
  for (let at = from; at < to; at++) hash = Math.imul(hash ^ (bytes[at] as number), 0x0100_0193)
  return hash
}

function mixWord(hash: number, word: number): number {
  const scaled = Math.imul(word, 0xcc9e_2d51 | 0)
  const mixed = hash ^ Math.imul((scaled << 15) | (scaled >>> 17), 0x1b87_3593)
  const rotated = (mixed << 13) | (mixed >>> 19)
  // Multiplies by five with a shift and an add, which has lower latency than a multiplication.
  return ((rotated << 2) + rotated + (0xe654_6b64 | 0)) | 0
}

/** Hashes a value for its checksum. */
export function murmur3(bytes: DataView, from: number, to: number): number {
  let hash = 0
  let at = from
  // Unrolled, because V8's checks in each iteration cost as much as mixing one word.
  for (; at + 16 <= to; at += 16) {
    hash = mixWord(mixWord(hash, bytes.getInt32(at, true)), bytes.getInt32(at + 4, true))
    hash = mixWord(mixWord(hash, bytes.getInt32(at + 8, true)), bytes.getInt32(at + 12, true))
  }
  for (; at + 4 <= to; at += 4) hash = mixWord(hash, bytes.getInt32(at, true))
  let rest = 0
  for (let last = to - 1; last >= at; last--) rest = (rest << 8) | bytes.getUint8(last)
  rest = Math.imul(rest, 0xcc9e_2d51)
  hash ^= Math.imul((rest << 15) | (rest >>> 17), 0x1b87_3593) ^ (to - from)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85eb_ca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2_ae35)
  return hash ^ (hash >>> 16)
}

/** Caches the last buffer and its DataView, because callers reuse buffers and a new DataView costs as much as a checksum. */
let lastBytes: Uint8Array = new Uint8Array(0)
let memory: ArrayBufferLike = lastBytes.buffer
let words = new DataView(memory)

/** Points `memory` and `words` at the bytes' buffer, and returns their offset in it. */
function selectBuffer(bytes: Uint8Array): number {
  if (bytes !== lastBytes && bytes.buffer !== memory) {
    memory = bytes.buffer
    words = new DataView(memory)
  }
  lastBytes = bytes
  return bytes.byteOffset
}

/** Returns the stored form of a value: the value followed by its checksum. */
export function withChecksum(key: ByteString, value: Uint8Array): Uint8Array {
  const stored = new Uint8Array(value.length + CHECKSUM_BYTES)
  stored.set(value)
  const from = selectBuffer(stored)
  const to = from + value.length
  words.setInt32(to, fnv1a(key) ^ murmur3(words, from, to), true)
  return stored
}

/** Returns a view of the value in its stored form, or null if the checksum does not match. */
export function checkedValue(key: ByteString, stored: Uint8Array): Uint8Array | null {
  const from = selectBuffer(stored)
  const to = from + stored.length - CHECKSUM_BYTES
  if (to < from || words.getInt32(to, true) !== (fnv1a(key) ^ murmur3(words, from, to))) return null
  return new Uint8Array(memory, from, to - from)
}

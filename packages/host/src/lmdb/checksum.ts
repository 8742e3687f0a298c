/**
 * LMDB has no checksums: a bit that has flipped on the disk would be served, backed up, and compared by transactions. So every value in a
 * data file has one of ours behind it, which covers its key, too:
 *
 *     value | u32le CRC-32 of the value, xor FNV-1a of the key
 *
 * Keys are texts here, and to make bytes of each for the CRC would cost more than all the rest. Both change with any single byte.
 */
import type { ByteString } from '@balsa/kv'
import { crc32 } from '../crc32.js'
import { roomFor } from './copy-of.js'

export const CHECKSUM_BYTES = 4

const FNV_BASIS = 0x811c_9dc5 | 0
const FNV_PRIME = 0x0100_0193

function checksumOf(key: ByteString, value: Uint8Array): number {
  let hash = FNV_BASIS
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), FNV_PRIME)
  return hash ^ crc32(value)
}

/** Writes a value as it is stored. */
export function writeChecked(key: ByteString, value: Uint8Array, target: Uint8Array, start: number): void {
  const checksum = checksumOf(key, value)
  const at = start + value.length
  target.set(value, start)
  target[at] = checksum
  target[at + 1] = checksum >>> 8
  target[at + 2] = checksum >>> 16
  target[at + 3] = checksum >>> 24
}

/** A value as it is stored. */
export function withChecksum(key: ByteString, value: Uint8Array): Uint8Array {
  const stored = roomFor(value.length + CHECKSUM_BYTES)
  writeChecked(key, value, stored, 0)
  return stored
}

/** A view of the value in what was stored; null = key or value are not what was written. */
export function checkedValue(key: ByteString, stored: Uint8Array): Uint8Array | null {
  const at = stored.length - CHECKSUM_BYTES
  if (at < 0) return null
  const value = new Uint8Array(stored.buffer, stored.byteOffset, at)
  const low = (stored[at] as number) | ((stored[at + 1] as number) << 8)
  const checksum = low | ((stored[at + 2] as number) << 16) | ((stored[at + 3] as number) << 24)
  return checksum === checksumOf(key, value) ? value : null
}

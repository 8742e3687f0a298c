/**
 * One order-independent digest per database: the sum of its entries' checksums, modulo 2^32. Checksums alone cannot reveal a lost write,
 * which leaves an older but self-consistent page. Every transaction that changes a database also writes the record `digests` of `state`:
 *
 *     u32le file format | u64le unit number | u32le entries in the change buffer | i32le digest per database | checksum
 *
 * Balsa 0.1.0 ignores this record, so its writes leave the digests stale. But each of its transactions changes the file's unit number
 * (schema.ts) or its change buffer. So if the two middle fields do not match the file, the digests are stale and not corrupt.
 */
import { CHECKSUM_BYTES } from './checksum.js'
import { DATABASES } from './schema.js'

export const DIGESTS_KEY = 'digests'
/** The format version of all databases in the file. A later format must keep this field and the record's checksum. */
export const FILE_FORMAT = 1
const HEAD_BYTES = 16

export interface Digests {
  readonly unit: number
  readonly bufferEntries: number
  /** One digest per database, in the order of DATABASES. */
  readonly sums: Int32Array
}

/** Returns the checksum at the end of a stored value. Returns 0 for a missing entry, or a long key's empty placeholder (long-keys.ts). */
export function checksumOf(stored: Uint8Array | null | undefined, end: number = stored?.length ?? 0): number {
  if (stored === null || stored === undefined || end < CHECKSUM_BYTES) return 0
  let checksum = 0
  for (let at = end - 1; at >= end - CHECKSUM_BYTES; at--) checksum = (checksum << 8) | (stored[at] as number)
  return checksum
}

export function addTo(sums: Int32Array, database: number, difference: number): void {
  sums[database] = (sums[database] as number) + difference
}

export const formatOf = (value: Uint8Array): number => Buffer.from(value).readUInt32LE(0)

/** Decodes the digests record, given without its checksum. Returns the digests of an empty file if there is no record. */
export function decodeDigests(value: Uint8Array | undefined): Digests {
  const bytes = value === undefined ? Buffer.alloc(HEAD_BYTES + 4 * DATABASES.length) : Buffer.from(value)
  return {
    unit: Number(bytes.readBigUInt64LE(4)),
    bufferEntries: bytes.readUInt32LE(12),
    sums: Int32Array.from(DATABASES, (_, at) => bytes.readInt32LE(HEAD_BYTES + 4 * at)),
  }
}

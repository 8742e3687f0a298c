/**
 * The layout of the tables:
 *
 *     current         key                                  the record (record.ts) of each current key
 *     history         u64be revision | u32be place         events, with the versions that they superseded (history.ts)
 *     past            escaped key | u64be revision         u32be place: indexes every deletion and some puts, to shorten searches
 *     chains          escaped key | u64be first revision   u64be revision | u32be place of the event that holds the chain's value
 *     leases          u64be id                             lease (leases.ts)
 *     leaseKeys       u64be id | key                       empty
 *     leaseDeadlines  u64be ms | u64be id                  empty
 *
 * In an escaped key every zero byte is followed by 0xff, and two zero bytes end it, so keys keep their order whatever follows them.
 */
import type { ByteString } from '../backend/byte-string.js'

const TWO_32 = 0x1_0000_0000
const REVISION_BYTES = 8
const PLACE_BYTES = 4
const TERMINATOR = '\0\0'

/** Encodes a safe integer >= 0 as 8 big-endian bytes. */
export function u64Key(value: number): ByteString {
  const high = Math.floor(value / TWO_32)
  return String.fromCharCode(
    high >>> 24,
    (high >>> 16) & 0xff,
    (high >>> 8) & 0xff,
    high & 0xff,
    (value >>> 24) & 0xff,
    (value >>> 16) & 0xff,
    (value >>> 8) & 0xff,
    value & 0xff,
  )
}

export function u32At(key: ByteString, at: number): number {
  return ((key.charCodeAt(at) << 24) | (key.charCodeAt(at + 1) << 16) | (key.charCodeAt(at + 2) << 8) | key.charCodeAt(at + 3)) >>> 0
}

export function u64At(key: ByteString, at: number): number {
  const high = u32At(key, at)
  // Skip the multiplication if possible: V8 treats its result as a double, which needs a heap allocation in every object that holds it.
  return high === 0 ? u32At(key, at + 4) : high * TWO_32 + u32At(key, at + 4)
}

const PADDING = '\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0'
const ESCAPED_ZERO = '\0\u00ff'

function escaped(key: ByteString): ByteString {
  if (!key.includes('\0')) return key
  // Each replacement allocates, so replace whole runs in a key that is padded with zeros.
  return key.includes(PADDING) ? key.replace(/\0+/g, (run) => ESCAPED_ZERO.repeat(run.length)) : key.replaceAll('\0', ESCAPED_ZERO)
}

export const pastKey = (key: ByteString, revision: number): ByteString => escaped(key) + TERMINATOR + u64Key(revision)

/** Returns a `past` table key that sorts before all versions of `key`. */
export const pastFrom = (key: ByteString): ByteString => escaped(key) + TERMINATOR

export interface KeyVersion {
  readonly key: ByteString
  readonly revision: number
}

export function versionOf(pastTableKey: ByteString): KeyVersion {
  const key = pastTableKey.slice(0, -(REVISION_BYTES + TERMINATOR.length))
  return {
    key: key.includes('\0') ? key.replaceAll(ESCAPED_ZERO, '\0') : key,
    revision: u64At(pastTableKey, pastTableKey.length - REVISION_BYTES),
  }
}

/** Returns a `past` table key that sorts after all versions of `key`. */
export const pastEnd = (key: ByteString): ByteString => `${escaped(key)}\0\u0001`

export const u32Key = (value: number): ByteString =>
  String.fromCharCode(value >>> 24, (value >>> 16) & 0xff, (value >>> 8) & 0xff, value & 0xff)

export const historyKey = (revision: number, place: number): ByteString => u64Key(revision) + u32Key(place)
export const revisionOf = (historyTableKey: ByteString): number => u64At(historyTableKey, 0)
export const placeOf = (historyTableKey: ByteString): number => u32At(historyTableKey, REVISION_BYTES)
export const HISTORY_KEY_BYTES: number = REVISION_BYTES + PLACE_BYTES

const leaseBits = new DataView(new ArrayBuffer(8))
const byteAt = (at: number): number => leaseBits.getUint8(at)

/** A renewal reads a lease and then writes it. The engine recognizes the same string faster than an equal one. */
const latest = { id: 0n, key: u64Key(0) }

/** A 64-bit number, of either sign, as 8 bytes. */
export function leaseKey(id: bigint): ByteString {
  if (id === latest.id) return latest.key
  leaseBits.setBigInt64(0, id)
  latest.id = id
  latest.key = String.fromCharCode(byteAt(0), byteAt(1), byteAt(2), byteAt(3), byteAt(4), byteAt(5), byteAt(6), byteAt(7))
  return latest.key
}

export const leaseAt = (key: ByteString, at: number): bigint =>
  BigInt.asIntN(64, (BigInt(u32At(key, at)) << 32n) | BigInt(u32At(key, at + 4)))

export const LEASE_BYTES = 8

/** Returns the first key after all keys with this prefix, or null if there is none. */
export function behindPrefix(prefix: ByteString): ByteString | null {
  for (let at = prefix.length - 1; at >= 0; at--) {
    const byte = prefix.charCodeAt(at)
    if (byte < 0xff) return prefix.slice(0, at) + String.fromCharCode(byte + 1)
  }
  return null
}

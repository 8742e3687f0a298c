/**
 * One version of a key, as stored in the tables:
 *
 *     u8 flags | varint createRevision | varint modRevision | varint version | [8 bytes lease] | [varint chain] | [varint place] |
 *     the value, or for a prefix its varint length
 *     flags    1 lease, 2 chain, 4 prefix, 8 place
 *
 * Successive appends would store the start of the value again in every version. So a version that an append superseded stores only its
 * length (a prefix): its bytes are the start of the last version in that chain of appends. `chain` identifies the chain by its first
 * revision. From cluster version 8, a put that keeps the value counts as an append of nothing.
 */
import { BalsaError } from '@balsa/raft'
import { ByteReader, Slab, varintLength } from '@balsa/util/internal'
import type { TableEntry, WriteBatch } from '../backend/backend.js'
import type { HeadBuffer } from '../backend/sharing-batch.js'
import type { KeyRecord } from '../model/key-record.js'

export interface RecordHead extends Omit<KeyRecord, 'value'> {
  /** The first revision of its append chain, or 0. */
  readonly chain: number
  /** The index of this write among the changes of its revision. */
  readonly place: number
}

export interface StoredHead extends RecordHead {
  /** The length of the value, even for a prefix. */
  readonly valueBytes: number
  /** Whether the value is omitted because it is a prefix of a later, appended version. */
  readonly isPrefix: boolean
}

/** A decoded record. `value` is empty if `isPrefix` is true, or if the reader did not need it. */
export interface StoredRecord extends StoredHead, KeyRecord {}

const Flag = { lease: 1, chain: 2, prefix: 4, place: 8 } as const
const KNOWN_FLAGS = 15
const LEASE_BYTES = 8
const EMPTY = new Uint8Array(0)

/** Writes a varint at `at`, and returns the offset after it. */
export function putVarint(bytes: Uint8Array, at: number, value: number): number {
  let rest = value
  let next = at
  while (rest > 0x7f) {
    bytes[next++] = (rest & 0x7f) | 0x80
    rest = rest > 0x7fff_ffff ? Math.floor(rest / 128) : rest >>> 7
  }
  bytes[next++] = rest
  return next
}

/** Converts lease ids. Creating a view on each record would cost more than the rest of its metadata. */
const leaseBits = new DataView(new ArrayBuffer(LEASE_BYTES))

function putLease(bytes: Uint8Array, at: number, lease: bigint): number {
  leaseBits.setBigInt64(0, lease)
  for (let byte = 0; byte < LEASE_BYTES; byte++) bytes[at + byte] = leaseBits.getUint8(byte)
  return at + LEASE_BYTES
}

function headBytes({ createRevision, modRevision, version, lease, chain, place }: RecordHead): number {
  let bytes = 1 + varintLength(createRevision) + varintLength(modRevision) + varintLength(version)
  if (lease !== 0n) bytes += LEASE_BYTES
  if (chain !== 0) bytes += varintLength(chain)
  if (place !== 0) bytes += varintLength(place)
  return bytes
}

/** Writes a record's metadata, and returns the offset at which the value starts. */
function putHead(bytes: Uint8Array, head: RecordHead, flags: number): number {
  const { createRevision, modRevision, version, lease, chain, place } = head
  bytes[0] = flags | (lease === 0n ? 0 : Flag.lease) | (chain === 0 ? 0 : Flag.chain) | (place === 0 ? 0 : Flag.place)
  let at = putVarint(bytes, 1, createRevision)
  at = putVarint(bytes, at, modRevision)
  at = putVarint(bytes, at, version)
  if (lease !== 0n) at = putLease(bytes, at, lease)
  if (chain !== 0) at = putVarint(bytes, at, chain)
  if (place !== 0) at = putVarint(bytes, at, place)
  return at
}

/** Its buffers are small, because one lives as long as any record in it. */
const records = new Slab(4096, 1024)

/**
 * Encodes a record whose value is `value` followed by `more`. To use a batch's scratch buffer, pass the batch as `onlyFor`; the record must
 * then be put into it at once, and not kept.
 */
export function encodeRecord(head: RecordHead, value: Uint8Array, more: Uint8Array = EMPTY, onlyFor: WriteBatch | null = null): Uint8Array {
  const length = headBytes(head) + value.length + more.length
  const bytes = onlyFor?.scratch?.(length) ?? records.allocate(length)
  const at = putHead(bytes, head, 0)
  bytes.set(value, at)
  if (more.length > 0) bytes.set(more, at + value.length)
  return bytes
}

/** Encodes a version without its value, whose bytes a later version holds. */
export function encodePrefix(head: RecordHead, valueBytes: number): Uint8Array {
  const bytes = records.allocate(headBytes(head) + varintLength(valueBytes))
  putVarint(bytes, putHead(bytes, head, Flag.prefix), valueBytes)
  return bytes
}

/** The offset for `readVarint`. A module variable is safe, because decoding is synchronous. */
let cursor = 0

function readByte(bytes: Uint8Array): number {
  const byte = bytes[cursor++]
  if (byte === undefined) throw new BalsaError('CORRUPT', 'a record of the key/value state cannot be read')
  return byte
}

function readLease(bytes: Uint8Array): bigint {
  for (let byte = 0; byte < LEASE_BYTES; byte++) leaseBits.setUint8(byte, readByte(bytes))
  return leaseBits.getBigInt64(0)
}

function readVarint(bytes: Uint8Array): number {
  let value = 0
  for (let factor = 1; ; factor *= 128) {
    const byte = readByte(bytes)
    if (byte < 0x80) return value + byte * factor
    value += (byte & 0x7f) * factor
  }
}

/**
 * Decodes a record's metadata. `length` is that of the whole record. The bytes come from the store, so a truncated varint throws CORRUPT
 * (fatal).
 */
export function decodeHead(bytes: Uint8Array, length: number = bytes.length): StoredHead {
  const flags = bytes[0] as number
  cursor = 1
  const createRevision = readVarint(bytes)
  const modRevision = readVarint(bytes)
  const version = readVarint(bytes)
  const lease = (flags & Flag.lease) === 0 ? 0n : readLease(bytes)
  const chain = (flags & Flag.chain) === 0 ? 0 : readVarint(bytes)
  const place = (flags & Flag.place) === 0 ? 0 : readVarint(bytes)
  const isPrefix = (flags & Flag.prefix) !== 0
  const valueBytes = isPrefix ? readVarint(bytes) : length - cursor
  return { createRevision, modRevision, version, lease, chain, place, valueBytes, isPrefix }
}

/** The value is a view into `bytes`. Throws like `decodeHead`. */
export function decodeRecord(bytes: Uint8Array): StoredRecord {
  const { createRevision, modRevision, version, lease, chain, place, valueBytes, isPrefix } = decodeHead(bytes)
  const value = isPrefix ? EMPTY : bytes.subarray(cursor)
  return { createRevision, modRevision, version, lease, chain, place, value, valueBytes, isPrefix }
}

const sharedBytes = new Uint8Array(32)
/** The buffer for reading a record's metadata alone. It fits that of a key with a lease and a chain, at revisions up to 2^35. */
export const sharedHead: HeadBuffer = { bytes: sharedBytes, view: new DataView(sharedBytes.buffer), length: 0 }

/** Whether the first `length` bytes of a current record hold all of its metadata. */
export function holdsHead(bytes: Uint8Array, length: number = bytes.length): boolean {
  const flags = bytes[0] as number
  let at = afterVarint(bytes, afterVarint(bytes, afterVarint(bytes, 1)))
  if ((flags & Flag.lease) !== 0) at += LEASE_BYTES
  if ((flags & Flag.chain) !== 0) at = afterVarint(bytes, at)
  if ((flags & Flag.place) !== 0) at = afterVarint(bytes, at)
  return at <= length
}

/** The offset after the varint at `start`. It exceeds the length of `bytes` if they end first. */
function afterVarint(bytes: Uint8Array, start: number): number {
  let at = start
  while (at < bytes.length && (bytes[at] as number) >= 0x80) at++
  return at + 1
}

/** Decodes an entry of the `current` table. Its `value` is empty if the backend has skipped it. */
export function decodeEntry({ value, fullBytes }: TableEntry): StoredRecord {
  if (fullBytes === undefined) return decodeRecord(value)
  const { createRevision, modRevision, version, lease, chain, place, valueBytes, isPrefix } = decodeHead(value, fullBytes)
  return { createRevision, modRevision, version, lease, chain, place, value: EMPTY, valueBytes, isPrefix }
}

/** Throws MALFORMED unless bytes from a snapshot are a valid record with a revision up to `newest`. */
export function checkRecord(bytes: Uint8Array, isSuperseded: boolean, newest: number): void {
  const reader = new ByteReader(bytes, 'record')
  const flags = reader.u8('flags')
  if (flags > KNOWN_FLAGS) reader.fail('flags', `${flags} is unknown`)
  const createRevision = reader.varint('createRevision')
  const modRevision = reader.varint('modRevision')
  const version = reader.varint('version')
  if (createRevision === 0 || modRevision < createRevision || version === 0 || modRevision > newest) {
    reader.fail('record', 'invalid revisions or version')
  }
  if ((flags & Flag.lease) !== 0) reader.raw('lease', LEASE_BYTES)
  if ((flags & Flag.chain) !== 0) reader.varint('chain')
  if ((flags & Flag.place) !== 0) reader.varint('place')
  if ((flags & Flag.prefix) === 0) return
  if (!isSuperseded || (flags & Flag.chain) === 0) reader.fail('flags', 'a prefix record without a base value')
  reader.varint('length')
  reader.end()
}

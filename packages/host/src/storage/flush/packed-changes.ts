/**
 * Changes as bytes that another thread takes over without a copy:
 *
 *     change   u8 table | u8 kind: 0 value, 1 removed | u16le length of the key | u32le length of the value | key | value
 *
 * Values are as they are stored, with their checksums. To read every byte for those is left to the thread: {@link completeChecksums}.
 */
import { type ByteString, type Table, type TableRange, TABLES } from '@balsa/kv'
import { CHECKSUM_BYTES, fnv1a, murmur3 } from '../lmdb/checksum.js'
import { copyOf } from '../copy-of.js'
import { readKey, writeKey } from '../lmdb/key-encoder.js'
import { WHOLE_KEY_BYTES } from '../lmdb/long-keys.js'
import { radixOrder } from '../memtable/radix-order.js'
import { NO_MARKER, REMOVED } from '../memtable/slab.js'
import type { Changes } from './staged-changes.js'

export const HEAD_BYTES = 8

const TABLE_NUMBERS: ReadonlyMap<Table, number> = new Map(TABLES.map((table, number) => [table, number]))

/** Not changes of long keys: those count on their order. */
export const canPack = ({ keys, places }: Changes): boolean =>
  keys.every((key, at) => key.length <= WHOLE_KEY_BYTES && places[at] !== NO_MARKER)

/** Those from one on, below another, of changes that can be packed. Checksums have their key's part alone. */
export function packChanges({ slab, tables, keys, places }: Changes, from = 0, below = keys.length): Uint8Array {
  let size = 0
  for (let at = from; at < below; at++) {
    const { length } = keys[at] as ByteString
    const place = places[at] as number
    size += HEAD_BYTES + length + (place === REMOVED ? 0 : slab.lengthAt(place) + CHECKSUM_BYTES)
  }
  const bytes = Buffer.allocUnsafeSlow(size)
  const numbers = new DataView(bytes.buffer, bytes.byteOffset, size)
  for (let at = from, to = 0; at < below; at++) {
    const key = keys[at] as ByteString
    const value = slab.view(places[at] as number)
    bytes[to] = TABLE_NUMBERS.get(tables[at] as Table) as number
    bytes[to + 1] = value === undefined ? 1 : 0
    numbers.setUint16(to + 2, key.length, true)
    numbers.setUint32(to + 4, value === undefined ? 0 : value.length + CHECKSUM_BYTES, true)
    to = writeKey(key, bytes, to + HEAD_BYTES)
    if (value === undefined) continue
    bytes.set(value, to)
    numbers.setInt32(to + value.length, fnv1a(key), true)
    to += value.length + CHECKSUM_BYTES
  }
  return bytes
}

/** Once for what `packChanges` has made. */
export function completeChecksums(piece: Uint8Array): void {
  const view = new DataView(piece.buffer, piece.byteOffset, piece.length)
  for (let at = 0; at < piece.length; ) {
    const value = at + HEAD_BYTES + view.getUint16(at + 2, true)
    at = value + view.getUint32(at + 4, true)
    const checksum = at - CHECKSUM_BYTES
    if (at > value) view.setInt32(checksum, view.getInt32(checksum, true) ^ murmur3(view, value, checksum), true)
  }
}

export interface PackedChange {
  readonly key: ByteString
  /** Without its checksum; null = the key is gone. */
  readonly value: Uint8Array | null
}

const NOTHING = new Uint8Array(0)
const keyEnd = (piece: Buffer, at: number): number => at + HEAD_BYTES + piece.readUInt16LE(at + 2)
const changeEnd = (piece: Buffer, at: number): number => keyEnd(piece, at) + piece.readUInt32LE(at + 4)
const valueAt = (piece: Buffer, at: number): Uint8Array | null =>
  piece[at + 1] === 1 ? null : piece.subarray(keyEnd(piece, at), changeEnd(piece, at) - CHECKSUM_BYTES)

/** Below zero when the key of the change that begins there is the lower one. */
function compareKey(piece: Buffer, at: number, key: ByteString): number {
  const length = piece.readUInt16LE(at + 2)
  for (let next = 0; next < length && next < key.length; next++) {
    const difference = (piece[at + HEAD_BYTES + next] as number) - key.charCodeAt(next)
    if (difference !== 0) return difference
  }
  return length - key.length
}

function seek(sorted: Buffer, key: ByteString): number {
  let at = 0
  while (at < sorted.length && compareKey(sorted, at, key) < 0) at = changeEnd(sorted, at)
  return at
}

/** Among changes of one table in the order of their keys: a view of the value. Null = the key is gone; undefined = it is not changed. */
export function findPacked(sorted: Buffer, key: ByteString): Uint8Array | null | undefined {
  const at = seek(sorted, key)
  return at < sorted.length && compareKey(sorted, at, key) === 0 ? valueAt(sorted, at) : undefined
}

/** Those of a range among such changes, the lowest first, to keep. Without `withValues` all values are empty. */
export function readPacked(sorted: Buffer, { from, to }: TableRange, withValues: boolean): PackedChange[] {
  const changes: PackedChange[] = []
  for (let at = seek(sorted, from); at < sorted.length && (to === null || compareKey(sorted, at, to) < 0); at = changeEnd(sorted, at)) {
    const value = valueAt(sorted, at)
    changes.push({ key: readKey(sorted, at + HEAD_BYTES, keyEnd(sorted, at)), value: value && (withValues ? copyOf(value) : NOTHING) })
  }
  return changes
}

/**
 * Changes of one table as the writer thread sees them: where they are. An object for each, and a text for its key, cost a sixth of what it
 * took to write them.
 */
export interface PackedTable {
  /** The piece that each is in, and where it begins there. */
  readonly pieces: Uint8Array[]
  readonly starts: number[]
  /** Bytes of its key. */
  readonly keyBytes: number[]
  /** Bytes of its value with the checksum; 0 = the key is gone. */
  readonly valueBytes: number[]
}

/** By table, as they were made. */
export function unpackChanges(pieces: readonly Uint8Array[], tables: number): PackedTable[] {
  const unpacked: PackedTable[] = Array.from({ length: tables }, () => ({ pieces: [], starts: [], keyBytes: [], valueBytes: [] }))
  for (const piece of pieces) {
    const view = new DataView(piece.buffer, piece.byteOffset, piece.length)
    for (let at = 0; at < piece.length; ) {
      const table = unpacked[piece[at] as number]
      table?.pieces.push(piece)
      table?.starts.push(at)
      const keyBytes = view.getUint16(at + 2, true)
      const valueBytes = view.getUint32(at + 4, true)
      table?.keyBytes.push(keyBytes)
      table?.valueBytes.push(valueBytes)
      at += HEAD_BYTES + keyBytes + valueBytes
    }
  }
  return unpacked
}

/** Bytes in a buffer. */
export interface Place {
  piece: Uint8Array
  start: number
  end: number
}

/**
 * Finds the key of a change, and its value: the library reads from `start` to `end` of a buffer that has these, without making a view of
 * it. Answers that buffer; null = the key is gone.
 */
export function pointTo(key: Place, { pieces, starts, keyBytes, valueBytes }: PackedTable, change: number): Uint8Array | null {
  const piece = pieces[change] as Uint8Array & Partial<Place>
  key.piece = piece
  key.start = (starts[change] as number) + HEAD_BYTES
  key.end = key.start + (keyBytes[change] as number)
  piece.start = key.end
  piece.end = key.end + (valueBytes[change] as number)
  return piece.end > piece.start ? piece : null
}

/**
 * Which ones to write, in the order of the keys: of several changes of one key the last.
 */
export function inOrder({ pieces, starts, keyBytes }: PackedTable): Uint32Array {
  const rankedBytes = 6
  const count = starts.length
  const firstPiece = pieces[0] ?? new Uint8Array(0)
  const firstKey = (starts[0] ?? 0) + HEAD_BYTES
  /** Where keys begin to differ. */
  let common = Number.POSITIVE_INFINITY
  for (let next = 0; next < count; next++) {
    const piece = pieces[next] as Uint8Array
    const start = starts[next] as number
    common = Math.min(common, keyBytes[next] as number)
    let at = 0
    while (at < common && piece[start + HEAD_BYTES + at] === firstPiece[firstKey + at]) at++
    common = at
  }
  // Comparing numbers is quicker than comparing bytes.
  const ranks = new Float64Array(count)
  for (let next = 0; next < count; next++) {
    const piece = pieces[next] as Uint8Array
    const key = (starts[next] as number) + HEAD_BYTES
    const length = keyBytes[next] as number
    let rank = 0
    for (let at = common; at < common + rankedBytes; at++) rank = rank * 257 + (at < length ? (piece[key + at] as number) + 1 : 0)
    ranks[next] = rank
  }
  const order = radixOrder(ranks)
  const compare = (a: number, b: number): number => {
    const [piece, other] = [pieces[a] as Uint8Array, pieces[b] as Uint8Array]
    const [key, otherKey] = [(starts[a] as number) + HEAD_BYTES, (starts[b] as number) + HEAD_BYTES]
    const [length, otherLength] = [keyBytes[a] as number, keyBytes[b] as number]
    for (let at = common + rankedBytes; at < length && at < otherLength; at++) {
      const difference = (piece[key + at] as number) - (other[otherKey + at] as number)
      if (difference !== 0) return difference
    }
    return length - otherLength
  }
  let kept = 0
  for (let from = 0, to = 1; from < count; from = to++) {
    while (to < count && ranks[order[to] as number] === ranks[order[from] as number]) to++
    // Both sorts are stable: changes of one key stay as they were made.
    if (to - from > 1) order.subarray(from, to).sort(compare)
    for (let at = from; at < to; at++)
      if (at + 1 === to || compare(order[at] as number, order[at + 1] as number) !== 0) order[kept++] = order[at] as number
  }
  return order.subarray(0, kept)
}

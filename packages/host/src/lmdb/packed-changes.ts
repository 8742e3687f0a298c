/**
 * Changes as bytes that another thread takes over without a copy:
 *
 *     change   u8 table | u8 kind: 0 value, 1 removed | u16le length of the key | u32le length of the value | key | value
 *
 * Values are as they are stored, with their checksums.
 */
import { type ByteString, type Table, type TableRange, TABLES } from '@balsa/kv'
import { CHECKSUM_BYTES, writeChecked } from './checksum.js'
import { copyOf } from './copy-of.js'
import { readKey, writeKey } from './key-encoder.js'
import { WHOLE_KEY_BYTES } from './long-keys.js'
import { NO_MARKER, REMOVED } from './slab.js'
import type { Changes } from './staged-changes.js'

const HEAD_BYTES = 8

const TABLE_NUMBERS: ReadonlyMap<Table, number> = new Map(TABLES.map((table, number) => [table, number]))

/** Null when there are changes of long keys among them: those count on their order. */
export function packChanges({ slab, tables, keys, places }: Changes): Uint8Array<ArrayBuffer> | null {
  let size = 0
  for (const [at, key] of keys.entries()) {
    const place = places[at] as number
    if (key.length > WHOLE_KEY_BYTES || place === NO_MARKER) return null
    size += HEAD_BYTES + key.length + (place === REMOVED ? 0 : slab.lengthAt(place) + CHECKSUM_BYTES)
  }
  const bytes = Buffer.from(new ArrayBuffer(size))
  let to = 0
  for (const [at, key] of keys.entries()) {
    const value = slab.view(places[at] as number)
    bytes[to] = TABLE_NUMBERS.get(tables[at] as Table) as number
    bytes[to + 1] = places[at] === REMOVED ? 1 : 0
    const keyBytes = key.length
    bytes[to + 2] = keyBytes & 0xff
    bytes[to + 3] = keyBytes >>> 8
    const valueBytes = value === undefined ? 0 : value.length + CHECKSUM_BYTES
    bytes[to + 4] = valueBytes & 0xff
    bytes[to + 5] = (valueBytes >>> 8) & 0xff
    bytes[to + 6] = (valueBytes >>> 16) & 0xff
    bytes[to + 7] = valueBytes >>> 24
    to = writeKey(key, bytes, to + HEAD_BYTES)
    if (value !== undefined) writeChecked(key, value, bytes, to)
    to += valueBytes
  }
  return bytes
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
}

/** By table, as they were made. The writer thread runs this from its text: it knows nothing but its arguments. */
export function unpackChanges(pieces: readonly Uint8Array[], tables: number): PackedTable[] {
  const headBytes = 8
  const unpacked: PackedTable[] = Array.from({ length: tables }, () => ({ pieces: [], starts: [], keyBytes: [] }))
  for (const piece of pieces) {
    const view = new DataView(piece.buffer, piece.byteOffset, piece.length)
    for (let at = 0; at < piece.length; ) {
      const table = unpacked[piece[at] as number]
      table?.pieces.push(piece)
      table?.starts.push(at)
      const keyBytes = view.getUint16(at + 2, true)
      table?.keyBytes.push(keyBytes)
      at += headBytes + keyBytes + view.getUint32(at + 4, true)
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
 * Finds the key of the change that begins there, and its value: the library reads from `start` to `end` of a buffer that has these, without
 * making a view of it. False = there is none, the key is gone. The writer thread runs this from its text, too.
 */
export function pointTo(key: Place, piece: Uint8Array & Partial<Place>, at: number, keyBytes: number): boolean {
  const headBytes = 8
  key.piece = piece
  key.start = at + headBytes
  key.end = key.start + keyBytes
  const low = (piece[at + 4] as number) | ((piece[at + 5] as number) << 8)
  piece.start = key.end
  piece.end = key.end + (low | ((piece[at + 6] as number) << 16) | ((piece[at + 7] as number) << 24))
  return piece[at + 1] !== 1
}

/**
 * Which ones to write, in the order of the keys: of several changes of one key the last. The writer thread runs this from its text, too.
 */
export function inOrder({ pieces, starts, keyBytes }: PackedTable): Uint32Array {
  const headBytes = 8
  const rankedBytes = 6
  const count = starts.length
  const firstPiece = pieces[0] ?? new Uint8Array(0)
  const firstKey = (starts[0] ?? 0) + headBytes
  /** Where keys begin to differ. */
  let common = Number.POSITIVE_INFINITY
  for (let next = 0; next < count; next++) {
    const piece = pieces[next] as Uint8Array
    const start = starts[next] as number
    common = Math.min(common, keyBytes[next] as number)
    let at = 0
    while (at < common && piece[start + headBytes + at] === firstPiece[firstKey + at]) at++
    common = at
  }
  // Comparing numbers is quicker than comparing bytes.
  const ranks = new Float64Array(count)
  for (let next = 0; next < count; next++) {
    const piece = pieces[next] as Uint8Array
    const key = (starts[next] as number) + headBytes
    const length = keyBytes[next] as number
    let rank = 0
    for (let at = common; at < common + rankedBytes; at++) rank = rank * 257 + (at < length ? (piece[key + at] as number) + 1 : 0)
    ranks[next] = rank
  }
  const compare = {
    rests(a: number, b: number): number {
      const [piece, other] = [pieces[a] as Uint8Array, pieces[b] as Uint8Array]
      const [key, otherKey] = [(starts[a] as number) + headBytes, (starts[b] as number) + headBytes]
      const [length, otherLength] = [keyBytes[a] as number, keyBytes[b] as number]
      for (let at = common + rankedBytes; at < length && at < otherLength; at++) {
        const difference = (piece[key + at] as number) - (other[otherKey + at] as number)
        if (difference !== 0) return difference
      }
      return length - otherLength
    },
    keys(this: void, a: number, b: number): number {
      return (ranks[a] as number) - (ranks[b] as number) || compare.rests(a, b)
    },
  }
  const order = new Uint32Array(count)
  for (let next = 0; next < count; next++) order[next] = next
  order.sort(compare.keys)
  return order.filter((change, at) => at + 1 === count || compare.keys(change, order[at + 1] as number) !== 0)
}

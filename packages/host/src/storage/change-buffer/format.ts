/**
 * The change buffer: changes of the table `current` that are durable in the data file, and not yet in the pages of their keys.
 *
 * A put to one of millions of keys changes a page of its own, so 4 KiB go to the disk for some hundred bytes. Under heavy load such changes
 * are therefore written side by side first. The keys are divided into *partitions*; each transaction adds a sorted *run* to each of them;
 * and the oldest ones are *merged* into the table, when they have several changes for a page. (A buffer tree of one level: Arge, The Buffer
 * Tree, 2003.) All of it is in one database of the same file, so transactions, moments, copies and transfers cover it as they do the rest.
 *
 * What a key is says the newest run that has it, else the table. So **no key within a partition is written to the table**, but by the merge
 * that removes the partition.
 *
 *     directory         a {@link Directory}, as JSON
 *     <id>/block/<n>    changes in the order of their keys, as packed-changes.ts has them; numbered through all runs of the partition
 *     <id>/hashes/<n>   for each block of the run: u16le number of changes | an i32le hash of each key
 *     <id>/order/<n>    for each block of the run: u16le length of the first key | u16le bytes that all keys begin with | u16le number of
 *                       changes | first key | a u32le rank of each key: its next four bytes, filled up with zeros
 *
 * Hashes tell which blocks may have a key, ranks which may have something of a range.
 *
 * Behind each record stands the u32le CRC-32 of its name and bytes.
 */
import type { ByteString, Table } from '@balsa/kv'
import { hashKey } from '../memtable/hash-index.js'

export const BUFFERED_TABLE: Table = 'current'

export interface Partition {
  /** Never used again in this file. Higher = younger. */
  readonly id: number
  /** Of the hashes. */
  readonly seed: number
  /** Its lowest and its highest key. */
  readonly first: ByteString
  readonly last: ByteString
  runs: number
  blocks: number
  changes: number
  deletions: number
  /** Of its changes. */
  bytes: number
}

export interface Directory {
  nextId: number
  /** In the order of their keys. None overlaps another, and there may be keys between them. */
  partitions: Partition[]
}

/** A record as it is stored, only good until the next read of the file; undefined = there is none. */
export type ReadRecord = (name: string) => Uint8Array | undefined

export interface BufferFormat {
  readonly directoryName: string
  blockName(partition: Partition, block: number): string
  hashesName(partition: Partition, run: number): string
  orderName(partition: Partition, run: number): string
  /** Of keys that have their first `common` bytes in common, a higher one has no lower rank. */
  rank(key: ByteString, common: number): number
  /** What the two records of a run say of a block with these keys. */
  hashesOf(partition: Partition, keys: readonly ByteString[]): Uint8Array
  orderOf(keys: readonly ByteString[]): Uint8Array
  /** What is stored for the bytes of these parts. Only good until the next call. */
  sealed(name: string, parts: readonly Uint8Array[]): Uint8Array
  /** Only good until the next read of the file. Throws as LMDB does for damage when it is missing, or not what was written. */
  read(source: ReadRecord, name: string): Buffer
  directory(source: ReadRecord): Directory
}

export function bufferFormat(crc32: (data: string | Uint8Array, previous?: number) => number): BufferFormat {
  const checksumBytes = 4
  /** MDB_CORRUPTED. */
  const corrupted = -30796
  let room = Buffer.alloc(0)
  return {
    directoryName: 'directory',
    blockName({ id }, block) {
      return `${id}/block/${block}`
    },
    hashesName({ id }, run) {
      return `${id}/hashes/${run}`
    },
    orderName({ id }, run) {
      return `${id}/order/${run}`
    },
    rank(key, common) {
      let rank = 0
      for (let at = common; at < common + 4; at++) rank = rank * 256 + (at < key.length ? key.charCodeAt(at) : 0)
      return rank
    },
    hashesOf({ seed }, keys) {
      const hashes = Buffer.allocUnsafe(2 + 4 * keys.length)
      let at = hashes.writeUInt16LE(keys.length)
      for (const key of keys) at = hashes.writeInt32LE(hashKey(seed, key), at)
      return hashes
    },
    orderOf(keys) {
      const [first, last] = [keys[0] as ByteString, keys.at(-1) as ByteString]
      let common = 0
      while (common < first.length && first[common] === last[common]) common++
      const order = Buffer.allocUnsafe(6 + first.length + 4 * keys.length)
      let at = order.writeUInt16LE(keys.length, order.writeUInt16LE(common, order.writeUInt16LE(first.length)))
      at += order.write(first, at, 'latin1')
      for (const key of keys) at = order.writeUInt32LE(this.rank(key, common), at)
      return order
    },
    sealed(name, parts) {
      const length = parts.reduce((sum, part) => sum + part.length, 0)
      if (room.length < length + checksumBytes) room = Buffer.alloc(2 * (length + checksumBytes))
      let at = 0
      for (const part of parts) {
        room.set(part, at)
        at += part.length
      }
      return room.subarray(0, room.writeUInt32LE(crc32(room.subarray(0, length), crc32(name)), length))
    },
    read(source, name) {
      const stored = source(name)
      if (stored !== undefined && stored.length >= checksumBytes) {
        const whole = Buffer.from(stored.buffer, stored.byteOffset, stored.length)
        const bytes = whole.subarray(0, -checksumBytes)
        if (whole.readUInt32LE(bytes.length) === crc32(bytes, crc32(name))) return bytes
      }
      throw Object.assign(new Error(`"${name}" of the change buffer is missing, or does not match its checksum`), { code: corrupted })
    },
    directory(source) {
      if (source(this.directoryName) === undefined) return { nextId: 0, partitions: [] }
      return JSON.parse(this.read(source, this.directoryName).toString()) as Directory
    },
  }
}

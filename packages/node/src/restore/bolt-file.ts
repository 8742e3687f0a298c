/**
 * A read-only view of a bbolt file, the format of etcd's snapshots. Numbers are little-endian.
 *
 *     page    u64 id | u16 flags (1 branch, 2 leaf) | u16 elements | u32 overflow pages | elements | their keys and values
 *     branch  u32 offset from the element | u32 key length | u64 child page
 *     leaf    u32 flags | u32 offset from the element | u32 key length | u32 value length
 *     bucket  (a value of the root tree) u64 root page | u64 sequence | if the root is 0: a leaf page
 *     meta    (body of pages 0 and 1) u32 magic | u32 version (2) | u32 page size | u32 flags | bucket | u64 free list | u64 pages |
 *             u64 transaction | u64 FNV-1a of the preceding fields
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs'
import { BalsaError } from '@balsa/raft'

const MAGIC = 0xed0cdaed
/** The size in bytes of a page header, of an element and of a bucket header. */
const HEADER_BYTES = 16
const META_BYTES = 64
const BRANCH = 1
const LEAF = 2
const MAX_DEPTH = 64

export type BoltEntry = readonly [key: Buffer, value: Buffer]

export const isBolt = (start: Buffer): boolean => start.length >= HEADER_BYTES + 4 && start.readUInt32LE(HEADER_BYTES) === MAGIC

const malformed = (reason: string): BalsaError => new BalsaError('MALFORMED', reason)

function slice(bytes: Buffer, from: number, length: number): Buffer {
  if (from + length > bytes.length) throw malformed('an entry extends past the end of its page')
  return bytes.subarray(from, from + length)
}

function isValidMeta(meta: Buffer): boolean {
  let hash = 0xcbf2_9ce4_8422_2325n
  for (const byte of meta.subarray(0, 56)) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100_0000_01b3n)
  return meta.readUInt32LE(0) === MAGIC && meta.readUInt32LE(4) === 2 && meta.readBigUInt64LE(56) === hash
}

/** Reads the buckets of a bbolt file. Throws MALFORMED (refused) if its structure is invalid. */
export class BoltFile {
  readonly #fd: number
  readonly #size: number
  readonly #pageBytes: number
  readonly #buckets = new Map<string, Buffer>()

  constructor(path: string) {
    this.#fd = openSync(path, 'r')
    try {
      this.#size = fstatSync(this.#fd).size
      const first = this.#read(HEADER_BYTES, META_BYTES)
      this.#pageBytes = first.readUInt32LE(8)
      const second = this.#read(this.#pageBytes + HEADER_BYTES, META_BYTES)
      // Require both meta pages to be valid. bbolt would fall back to the other page, which silently drops the last transaction.
      if (!isValidMeta(first) || !isValidMeta(second) || this.#pageBytes < 512) throw malformed('a meta page is invalid')
      const meta = first.readBigUInt64LE(48) >= second.readBigUInt64LE(48) ? first : second
      for (const [name, bucket] of this.#bucket(meta.subarray(16, 32))) this.#buckets.set(name.toString('latin1'), bucket)
    } catch (error) {
      this.close()
      throw error
    }
  }

  has(bucket: string): boolean {
    return this.#buckets.has(bucket)
  }

  /** Returns a bucket's entries in key order. A missing bucket has none. */
  entries(bucket: string): Iterable<BoltEntry> {
    const header = this.#buckets.get(bucket)
    return header === undefined ? [] : this.#bucket(header)
  }

  get(bucket: string, key: string): Buffer | undefined {
    return [...this.entries(bucket)].find(([name]) => name.toString('latin1') === key)?.[1]
  }

  close(): void {
    closeSync(this.#fd)
  }

  #bucket(header: Buffer): Iterable<BoltEntry> {
    const root = Number(slice(header, 0, HEADER_BYTES).readBigUInt64LE(0))
    return this.#walk(root === 0 ? header.subarray(HEADER_BYTES) : this.#page(root), new Set([root]), 0)
  }

  *#walk(page: Buffer, seen: Set<number>, depth: number): Generator<BoltEntry> {
    const flags = slice(page, 0, HEADER_BYTES).readUInt16LE(8)
    if (flags !== BRANCH && flags !== LEAF) throw malformed(`a page of a tree has the flags ${flags}`)
    for (let at = HEADER_BYTES, left = page.readUInt16LE(10); left > 0; left--, at += HEADER_BYTES) {
      const element = slice(page, at, HEADER_BYTES)
      if (flags === LEAF) {
        const [keyAt, keyBytes] = [at + element.readUInt32LE(4), element.readUInt32LE(8)]
        yield [slice(page, keyAt, keyBytes), slice(page, keyAt + keyBytes, element.readUInt32LE(12))]
        continue
      }
      const child = Number(element.readBigUInt64LE(8))
      if (seen.has(child) || depth >= MAX_DEPTH) throw malformed(`page ${child} is referenced twice or nested too deeply`)
      yield* this.#walk(this.#page(child), seen.add(child), depth + 1)
    }
  }

  #page(id: number): Buffer {
    const page = this.#read(id * this.#pageBytes, this.#pageBytes)
    if (Number(page.readBigUInt64LE(0)) !== id) throw malformed(`page ${id} has the wrong id`)
    const overflow = page.readUInt32LE(12)
    return overflow === 0 ? page : this.#read(id * this.#pageBytes, (1 + overflow) * this.#pageBytes)
  }

  #read(position: number, length: number): Buffer {
    if (position + length > this.#size) throw malformed('a page lies past the end of the file')
    const bytes = Buffer.allocUnsafeSlow(length)
    if (readSync(this.#fd, bytes, 0, length, position) !== length) throw malformed('the file was truncated while it was read')
    return bytes
  }
}

import type { ByteString, TableRange } from '@balsa/kv'
import { firstWhere } from '../first-where.js'
import { HashIndex } from '../memtable/hash-index.js'
import type { BufferFormat, Partition, ReadRecord } from './format.js'
import type { Stretch } from './sorted-changes.js'

/** The record `order` of a run (format.ts). */
class RunOrder {
  readonly #record: Buffer
  readonly #firstBlock: number
  /** Of each block. */
  readonly #firstKeys: ByteString[] = []
  readonly #starts: number[] = []

  constructor(record: Buffer, firstBlock: number) {
    this.#record = Buffer.from(record)
    this.#firstBlock = firstBlock
    for (let at = 0; at < record.length; ) {
      const ranks = at + 6 + record.readUInt16LE(at)
      this.#starts.push(at)
      this.#firstKeys.push(record.toString('latin1', at + 6, ranks))
      at = ranks + 4 * record.readUInt16LE(at + 4)
    }
  }

  get nextBlock(): number {
    return this.#firstBlock + this.#starts.length
  }

  /** Those that may have something of the range. */
  blocks(range: TableRange, format: BufferFormat): Stretch {
    const keys = this.#firstKeys
    const to = firstWhere(keys.length, (at) => range.to !== null && (keys[at] as ByteString) >= range.to)
    const begun = firstWhere(to, (at) => (keys[at] as ByteString) >= range.from)
    // A block spans thousands of keys of the table: the one in which a short range begins seldom has anything of it.
    const from = begun > 0 && this.#mayReach(begun - 1, range, format) ? begun - 1 : begun
    return { from: this.#firstBlock + from, to: this.#firstBlock + to }
  }

  /** For a block that begins below the range. */
  #mayReach(block: number, { from, to }: TableRange, format: BufferFormat): boolean {
    const record = this.#record
    const start = this.#starts[block] as number
    const first = this.#firstKeys[block] as ByteString
    const common = first.slice(0, record.readUInt16LE(start + 2))
    if (!from.startsWith(common)) return false
    const lowest = format.rank(from, common.length)
    const ranks = start + 6 + first.length
    const changes = record.readUInt16LE(start + 4)
    const next = firstWhere(changes, (at) => record.readUInt32LE(ranks + 4 * at) >= lowest)
    if (next === changes) return false
    return to === null || !to.startsWith(common) || record.readUInt32LE(ranks + 4 * next) <= format.rank(to, common.length)
  }
}

/**
 * Which blocks of a partition are worth reading, from the records of its runs, each of which is read when it is first needed. It only
 * grows, so readers of different moments share one: each gives the partition as it sees it, and passes over runs that came later.
 */
export class PartitionIndex {
  readonly #format: BufferFormat
  readonly #byHash = new HashIndex()
  #hashedRuns = 0
  #hashedBlocks = 0
  /** The oldest first. */
  readonly #orders: RunOrder[] = []

  constructor(format: BufferFormat) {
    this.#format = format
  }

  /** Numbers of blocks, by the hashes of their keys. Those from `partition.blocks` on are of later moments. */
  blocksByHash(source: ReadRecord, partition: Partition): HashIndex {
    while (this.#hashedRuns < partition.runs)
      this.#addHashes(this.#format.read(source, this.#format.hashesName(partition, this.#hashedRuns)))
    return this.#byHash
  }

  /** Of each run that may have something of the range, the newest first. */
  blocksWithin(source: ReadRecord, partition: Partition, range: TableRange): Stretch[] {
    const format = this.#format
    const orders = this.#orders
    while (orders.length < partition.runs)
      orders.push(new RunOrder(format.read(source, format.orderName(partition, orders.length)), orders.at(-1)?.nextBlock ?? 0))
    const blocks = orders.slice(0, partition.runs).map((order) => order.blocks(range, format))
    return blocks.filter(({ from, to }) => from < to).reverse()
  }

  #addHashes(record: Buffer): void {
    const numbers = new DataView(record.buffer, record.byteOffset, record.length)
    for (let at = 0; at < record.length; this.#hashedBlocks++) {
      const end = at + 2 + 4 * numbers.getUint16(at, true)
      for (at += 2; at < end; at += 4) this.#byHash.add(numbers.getInt32(at, true), this.#hashedBlocks)
    }
    this.#hashedRuns += 1
  }
}

import type { ByteString, TableRange } from '@balsa/kv'
import { crc32 } from '../../runtime/crc32.js'
import { firstWhere } from '../first-where.js'
import { type HashIndex, hashKey } from '../memtable/hash-index.js'
import { findPacked, type PackedChange, readPacked } from '../flush/packed-changes.js'
import { bufferFormat, type Partition, type ReadRecord } from './format.js'
import { PartitionIndex } from './partition-index.js'
import type { Stretch } from './sorted-changes.js'

const format = bufferFormat(crc32)

export type ChangeStream = Iterator<PackedChange, undefined>

/** The change buffer as it is at one moment. Everything throws as LMDB does when it meets damage. */
export class BufferReader {
  readonly #source: ReadRecord
  readonly #partitions: readonly Partition[]
  /** Of each partition. They are filled when somebody asks, so nothing but the directory is read at a start. */
  readonly #indexes: readonly PartitionIndex[]
  /**
   * What a read of one key needs of each partition, side by side. Most keys are in none, and on the way through its objects the processor
   * would wait for the memory at every one.
   */
  readonly #lastKeys: readonly ByteString[]
  readonly #seeds: readonly number[]
  readonly #blocks: readonly number[]
  readonly #byHash: (HashIndex | null)[]

  /** The buffer must not change in `source`. `other`: of another moment of the same file. */
  constructor(source: ReadRecord, other?: BufferReader) {
    this.#source = source
    this.#partitions = format.directory(source).partitions
    const known = new Map(other === undefined ? [] : other.#partitions.map(({ id }, at) => [id, other.#indexes[at]]))
    this.#indexes = this.#partitions.map(({ id }) => known.get(id) ?? new PartitionIndex(format))
    this.#lastKeys = this.#partitions.map(({ last }) => last)
    this.#seeds = this.#partitions.map(({ seed }) => seed)
    this.#blocks = this.#partitions.map(({ blocks }) => blocks)
    this.#byHash = this.#partitions.map(() => null)
  }

  get isEmpty(): boolean {
    return this.#partitions.length === 0
  }

  get changes(): number {
    return this.#partitions.reduce((sum, { changes }) => sum + changes, 0)
  }

  /** Only good until the next read of the file. Null = the key is gone; undefined = it is what the table says. */
  get(key: ByteString): Uint8Array | null | undefined {
    const at = this.#firstFrom(key)
    const partition = this.#partitions[at]
    if (partition === undefined) return undefined
    const byHash = (this.#byHash[at] ??= (this.#indexes[at] as PartitionIndex).blocksByHash(this.#source, partition))
    const hash = hashKey(this.#seeds[at] as number, key)
    for (let block = this.#blocks[at] as number; ; ) {
      block = byHash.highest(hash, block)
      if (block < 0) return undefined
      const value = findPacked(this.#block(partition, block), key)
      if (value !== undefined) return value
    }
  }

  /** The newest change of each key of the range, in its order. Without `withValues` all values are empty. */
  *within(range: TableRange, withValues: boolean): Generator<PackedChange, undefined> {
    const { from, to, reverse = false } = range
    const low = this.#firstFrom(from)
    const high = firstWhere(this.#partitions.length, (at) => to !== null && (this.#partitions[at] as Partition).first >= to)
    for (let step = 0; step < high - low; step++) {
      const at = reverse ? high - 1 - step : low + step
      const partition = this.#partitions[at] as Partition
      const runs = (this.#indexes[at] as PartitionIndex).blocksWithin(this.#source, partition, range)
      const streams = runs.map((blocks) => this.#withinBlocks(partition, blocks, range, withValues))
      yield* merged(streams, reverse)
    }
  }

  *#withinBlocks(partition: Partition, { from, to }: Stretch, range: TableRange, withValues: boolean): ChangeStream {
    const { reverse = false } = range
    for (let step = 0; step < to - from; step++) {
      const changes = readPacked(this.#block(partition, reverse ? to - 1 - step : from + step), range, withValues)
      yield* reverse ? changes.reverse() : changes
    }
  }

  /** The place of the first partition that does not end before the key. */
  #firstFrom(key: ByteString): number {
    const lastKeys = this.#lastKeys
    return firstWhere(lastKeys.length, (at) => (lastKeys[at] as ByteString) >= key)
  }

  #block(partition: Partition, block: number): Buffer {
    return format.read(this.#source, format.blockName(partition, block))
  }
}

/** One stream of several that are in the same order. Of those that have the same key, the first one speaks. */
export function* merged(streams: readonly ChangeStream[], reverse: boolean): Generator<PackedChange, undefined> {
  const heads = streams.map((stream) => stream.next().value)
  for (;;) {
    let next: PackedChange | undefined
    for (const head of heads) {
      if (head !== undefined && (next === undefined || (reverse ? head.key > next.key : head.key < next.key))) next = head
    }
    if (next === undefined) return
    yield next
    for (let at = 0; at < heads.length; at++) if (heads[at]?.key === next.key) heads[at] = streams[at]?.next().value
  }
}

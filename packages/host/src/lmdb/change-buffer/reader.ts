import { crc32 } from 'node:zlib'
import type { ByteString, TableRange } from '@balsa/kv'
import { firstWhere } from '../first-where.js'
import { hashKey } from '../hash-index.js'
import { findPacked, type PackedChange, readPacked } from '../packed-changes.js'
import { bufferFormat, type Partition, type ReadRecord } from './format.js'
import { type IndexedRun, PartitionIndex } from './partition-index.js'

const format = bufferFormat(crc32, hashKey)

export type ChangeStream = Iterator<PackedChange, undefined>

/** The change buffer as it is at one moment. Everything throws as LMDB does when it meets damage. */
export class BufferReader {
  readonly #source: ReadRecord
  readonly #partitions: readonly Partition[]
  /** By the id of their partition. They are filled when somebody asks, so nothing but the directory is read at a start. */
  readonly #indexes: ReadonlyMap<number, PartitionIndex>

  /** The buffer must not change in `source`. `other`: of another moment of the same file. */
  constructor(source: ReadRecord, other?: BufferReader) {
    this.#source = source
    this.#partitions = format.directory(source).partitions
    const known = other === undefined ? null : other.#indexes
    this.#indexes = new Map(this.#partitions.map(({ id }) => [id, known?.get(id) ?? new PartitionIndex()]))
  }

  get isEmpty(): boolean {
    return this.#partitions.length === 0
  }

  get changes(): number {
    return this.#partitions.reduce((sum, { changes }) => sum + changes, 0)
  }

  /** Only good until the next read of the file. Null = the key is gone; undefined = it is what the table says. */
  get(key: ByteString): Uint8Array | null | undefined {
    const partition = this.#partitions[this.#firstFrom(key)]
    if (partition === undefined || key < partition.first) return undefined
    const { blocks } = this.#indexOf(partition)
    const hash = format.hash(partition, key)
    for (let block = blocks.highest(hash, partition.blocks); block >= 0; block = blocks.highest(hash, block)) {
      const value = findPacked(this.#block(partition, block), key)
      if (value !== undefined) return value
    }
    return undefined
  }

  /** The newest change of each key of the range, in its order. Without `withValues` all values are empty. */
  *within(range: TableRange, withValues: boolean): Generator<PackedChange, undefined> {
    const { from, to, reverse = false } = range
    const partitions = this.#partitions.slice(this.#firstFrom(from)).filter(({ first }) => to === null || first < to)
    for (const partition of reverse ? partitions.reverse() : partitions) {
      const newestFirst = this.#indexOf(partition).runs.slice(0, partition.runs).reverse()
      const streams = newestFirst.map((run) => this.#withinRun(partition, run, range, withValues))
      yield* merged(streams, reverse)
    }
  }

  *#withinRun(partition: Partition, { firstBlock, firstKeys }: IndexedRun, range: TableRange, withValues: boolean): ChangeStream {
    const { from, to, reverse = false } = range
    const low = Math.max(0, firstWhere(firstKeys.length, (at) => (firstKeys[at] as ByteString) > from) - 1)
    const high = firstWhere(firstKeys.length, (at) => to !== null && (firstKeys[at] as ByteString) >= to)
    for (let step = 0; step < high - low; step++) {
      const changes = readPacked(this.#block(partition, firstBlock + (reverse ? high - 1 - step : low + step)), range, withValues)
      yield* reverse ? changes.reverse() : changes
    }
  }

  /** The place of the first partition that does not end before the key. */
  #firstFrom(key: ByteString): number {
    return firstWhere(this.#partitions.length, (at) => (this.#partitions[at] as Partition).last >= key)
  }

  #block(partition: Partition, block: number): Buffer {
    return format.read(this.#source, format.blockName(partition, block))
  }

  #indexOf(partition: Partition): PartitionIndex {
    const index = this.#indexes.get(partition.id) as PartitionIndex
    while (index.runs.length < partition.runs) index.add(format.read(this.#source, format.runName(partition, index.runs.length)))
    return index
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

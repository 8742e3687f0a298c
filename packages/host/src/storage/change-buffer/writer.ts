import type { ByteString } from '@balsa/kv'
import type { BufferFormat, Directory, Partition } from './format.js'
import type { Route } from './plan.js'
import type { SortedChanges, Stretch } from './sorted-changes.js'

/** The database of the buffer. */
export interface BufferRecords {
  getBinaryFast(name: string): Uint8Array | undefined
  /** Copies the bytes. */
  put(name: string, stored: Uint8Array): unknown
  remove(name: string): unknown
}

/**
 * It remembers nothing, so a transaction that was given up can be made again. One transaction has one `take` or one `add`: large values
 * must not come and go in it (flush.ts).
 */
export interface BufferWriter {
  directory(): Directory
  /** Removes partitions. Answers the changes of each, packed, the oldest first: they must go to the table in the same transaction. */
  take(partitions: readonly Partition[]): Uint8Array[]
  /**
   * Writes the changes whose routes lead into the buffer, in blocks of at most so many bytes, or one change. Answers the others, which must
   * go to the table in the same transaction.
   */
  add(changes: SortedChanges, routesFor: (partitions: readonly Partition[]) => Route[], blockBytes: number): Stretch[]
}

export function bufferWriter(records: BufferRecords, format: BufferFormat): BufferWriter {
  const source = records.getBinaryFast.bind(records)
  const writer = {
    directory: format.directory.bind(format, source),
    put(name: string, parts: readonly Uint8Array[]): void {
      records.put(name, format.sealed(name, parts))
    },
    save({ nextId, partitions }: Directory): void {
      partitions.sort((a, b) => (a.first < b.first ? -1 : 1))
      writer.put(format.directoryName, [Buffer.from(JSON.stringify({ nextId, partitions }))])
    },
    take(taken: readonly Partition[]): Uint8Array[] {
      const { nextId, partitions } = writer.directory()
      writer.save({ nextId, partitions: partitions.filter(({ id }) => !taken.some((other) => other.id === id)) })
      return taken.map((partition) => {
        const changes = Buffer.alloc(partition.bytes)
        for (let block = 0, at = 0; block < partition.blocks; block++) {
          at += format.read(source, format.blockName(partition, block)).copy(changes, at)
          records.remove(format.blockName(partition, block))
        }
        for (let run = 0; run < partition.runs; run++) {
          records.remove(format.hashesName(partition, run))
          records.remove(format.orderName(partition, run))
        }
        return changes
      })
    },
    addRun(partition: Partition, changes: SortedChanges, run: Stretch, blockBytes: number): void {
      const hashes: Uint8Array[] = []
      const order: Uint8Array[] = []
      for (let from = run.from, to = from; to < run.to; from = to) {
        const keys: ByteString[] = []
        const packed: Uint8Array[] = []
        do {
          packed.push(changes.packedAt(to))
          keys.push(changes.keyAt(to++))
        } while (to < run.to && changes.bytesIn({ from, to: to + 1 }) <= blockBytes)
        writer.put(format.blockName(partition, partition.blocks++), packed)
        hashes.push(format.hashesOf(partition, keys))
        order.push(format.orderOf(keys))
      }
      writer.put(format.hashesName(partition, partition.runs), hashes)
      writer.put(format.orderName(partition, partition.runs++), order)
      partition.changes += run.to - run.from
      partition.deletions += changes.deletionsIn(run)
      partition.bytes += changes.bytesIn(run)
    },
    addPartition(directory: Directory, changes: SortedChanges, { from, to }: Stretch): Partition {
      const [first, last, seed] = [changes.keyAt(from), changes.keyAt(to - 1), Math.floor(Math.random() * 2 ** 30)]
      const partition = { id: directory.nextId++, seed, first, last, runs: 0, blocks: 0, changes: 0, deletions: 0, bytes: 0 }
      directory.partitions.push(partition)
      return partition
    },
    add(changes: SortedChanges, routesFor: (partitions: readonly Partition[]) => Route[], blockBytes: number): Stretch[] {
      const directory = writer.directory()
      const routes = routesFor(directory.partitions)
      const others = routes.filter(({ target }) => target === 'table')
      for (const { target, ...run } of routes) {
        if (target === 'table') continue
        writer.addRun(target === 'new partition' ? writer.addPartition(directory, changes, run) : target, changes, run, blockBytes)
      }
      if (others.length < routes.length) writer.save(directory)
      return others
    },
  }
  return writer
}

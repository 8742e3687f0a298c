import type { ByteString } from '@balsa/kv'
import type { BufferFormat, Directory, Partition } from './format.js'
import type { BufferCourse } from './limits.js'
import type { BufferPlan, SortedChanges, Stretch } from './plan.js'

/** The database of the buffer. */
export interface BufferRecords {
  getBinaryFast(name: string): Uint8Array | undefined
  put(name: string, stored: Uint8Array): unknown
  remove(name: string): unknown
}

/**
 * It remembers nothing, so a transaction that was given up can be made again. One transaction has one `take` or one `add`: large values
 * must not come and go in it (hand-over.ts).
 */
export interface BufferWriter {
  directory(): Directory
  /** Removes partitions. Answers the changes of each, packed, the oldest first: they must go to the table in the same transaction. */
  take(partitions: readonly Partition[]): Uint8Array[]
  /** Writes the changes that belong into the buffer. Answers the others, which must go to the table in the same transaction. */
  add(changes: SortedChanges, course: BufferCourse): Stretch[]
}

/** The writer thread runs this from its text: it knows nothing but its arguments. */
export function bufferWriter(records: BufferRecords, format: BufferFormat, plan: BufferPlan, blockBytes: number): BufferWriter {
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
        for (let run = 0; run < partition.runs; run++) records.remove(format.runName(partition, run))
        return changes
      })
    },
    /** Answers what the record of its run says of it. */
    addBlock(partition: Partition, { keys, packed }: SortedChanges, { from, to }: Stretch): Uint8Array {
      writer.put(format.blockName(partition, partition.blocks++), packed.slice(from, to))
      const first = keys[from] as ByteString
      const summary = Buffer.allocUnsafe(2 + first.length + 2 + 4 * (to - from))
      let at = summary.writeUInt16LE(first.length)
      at = summary.writeUInt16LE(to - from, at + summary.write(first, at, 'latin1'))
      for (const key of keys.slice(from, to)) at = summary.writeInt32LE(format.hash(partition, key), at)
      return summary
    },
    addRun(partition: Partition, changes: SortedChanges, run: Stretch): void {
      const summaries: Uint8Array[] = []
      for (let from = run.from, to = from, bytes = 0; to < run.to; ) {
        bytes += (changes.packed[to++] as Uint8Array).length
        if (to < run.to && bytes + (changes.packed[to] as Uint8Array).length <= blockBytes) continue
        summaries.push(writer.addBlock(partition, changes, { from, to }))
        from = to
        bytes = 0
      }
      writer.put(format.runName(partition, partition.runs++), summaries)
      const { bytes, deletions } = plan.weigh(changes, run)
      partition.changes += run.to - run.from
      partition.deletions += deletions
      partition.bytes += bytes
    },
    addPartition(directory: Directory, { keys }: SortedChanges, { from, to }: Stretch): Partition {
      const [first, last, seed] = [keys[from] as ByteString, keys[to - 1] as ByteString, Math.floor(Math.random() * 2 ** 30)]
      const partition = { id: directory.nextId++, seed, first, last, runs: 0, blocks: 0, changes: 0, deletions: 0, bytes: 0 }
      directory.partitions.push(partition)
      return partition
    },
    add(changes: SortedChanges, course: BufferCourse): Stretch[] {
      const directory = writer.directory()
      const routes = plan.routes(directory.partitions, changes, course)
      const others = routes.filter(({ target }) => target === 'table')
      for (const { target, ...run } of routes) {
        if (target === 'new partition') writer.addRun(writer.addPartition(directory, changes, run), changes, run)
        else if (target !== 'table') writer.addRun(target, changes, run)
      }
      if (others.length < routes.length) writer.save(directory)
      return others
    },
  }
  return writer
}

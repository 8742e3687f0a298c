/** What the writer thread does to a file for one job. It runs these functions from their text: they know nothing but their arguments. */
import type { BufferFormat, Partition } from '../change-buffer/format.js'
import type { BufferCourse, BufferLimits } from '../change-buffer/limits.js'
import type { bufferPlan, PlannedTable, pressing } from '../change-buffer/plan.js'
import type { sortedChanges } from '../change-buffer/sorted-changes.js'
import type { BufferRecords, bufferWriter } from '../change-buffer/writer.js'
import type { murmur3 } from '../lmdb/checksum.js'
import type { firstWhere } from '../first-where.js'
import type { completeChecksums, inOrder, PackedTable, Place, pointTo, unpackChanges } from './packed-changes.js'
import type { radixOrder } from '../memtable/radix-order.js'

/** Changes that become durable together. */
export interface Job {
  readonly pieces: readonly Uint8Array[]
  readonly state: Uint8Array
  /** Of the state. The one in the file is lower by one. */
  readonly number: number
  readonly course: BufferCourse
  readonly limits: BufferLimits
}

interface ThreadTable extends BufferRecords {
  getEntry(key: string): { readonly version: number } | undefined
  getKeys(range: { readonly start: string; readonly end: string; readonly offset: number; readonly limit: number }): Iterable<string>
  getStats(): { readonly entryCount: number }
  put(key: string | Place, value: Uint8Array, version?: number): unknown
  remove(key: string | Place): unknown
}

export interface ThreadRoot {
  openDB(options: object): ThreadTable
  transactionSync(run: () => void): void
  close(): Promise<void>
}

interface ThreadFile {
  readonly root: ThreadRoot
  readonly tables: readonly ThreadTable[]
  /** Which of them has the change buffer. */
  readonly buffered: number
  readonly records: BufferRecords
  readonly format: BufferFormat
  readonly states: ThreadTable
  readonly stateKey: string
}

interface JobTools {
  readonly completeChecksums: typeof completeChecksums
  readonly murmur3: typeof murmur3
  readonly sortedChanges: typeof sortedChanges
  readonly inOrder: typeof inOrder
  readonly radixOrder: typeof radixOrder
  readonly pointTo: typeof pointTo
  readonly unpackChanges: typeof unpackChanges
  readonly tableWriter: typeof tableWriter
  readonly bufferPlan: typeof bufferPlan
  readonly bufferWriter: typeof bufferWriter
  readonly firstWhere: typeof firstWhere
  readonly pressing: typeof pressing
}

/**
 * Of one transaction. LMDB holds 131,070 changed pages in memory, and a change may take three or more when full pages are divided. Beyond
 * that it writes some to the file early, but only those of the innermost transaction: so what has failed is done again without nested
 * ones, which takes longer.
 */
export type Work = (mayNest: boolean) => void

interface TableWriter extends PlannedTable {
  /** `order`: which of them. */
  write(changes: PackedTable, order: Uint32Array, mayNest: boolean): void
}

export function tableWriter(root: ThreadRoot, table: ThreadTable, point: typeof pointTo): TableWriter {
  /** Changes in one nested transaction: see writer-thread.ts. */
  const nestedChanges = 1024
  /** One for all: the library has read it when it returns. */
  const key: Place = { piece: new Uint8Array(0), start: 0, end: 0 }
  const writer = {
    plainly(changes: PackedTable, order: Uint32Array): void {
      for (const change of order) {
        const value = point(key, changes, change)
        if (value === null) table.remove(key)
        else table.put(key, value)
      }
    },
  }
  return {
    keys() {
      return table.getStats().entryCount
    },
    hasMoreKeys(start, end, than) {
      return [...table.getKeys({ start, end, offset: than, limit: 1 })].length > 0
    },
    write(changes, order, mayNest) {
      if (!mayNest) return writer.plainly(changes, order)
      for (let from = 0; from < order.length; from += nestedChanges)
        root.transactionSync(() => writer.plainly(changes, order.subarray(from, from + nestedChanges)))
    },
  }
}

export interface JobWriter {
  /**
   * The work of each transaction, in their order. The last one has all changes of the job. Those before it merge partitions of the change
   * buffer, which changes nothing that anybody reads: the process may end behind any of them.
   */
  transactionsOf(job: Job): Work[]
}

export function jobWriter({ root, buffered, records, format, states, stateKey, ...file }: ThreadFile, tools: JobTools): JobWriter {
  const tables = file.tables.map((table) => tools.tableWriter(root, table, tools.pointTo))
  const table = tables[buffered] as TableWriter
  // One for all jobs: the engine throws compiled code away with the last function that has it.
  const buffer = tools.bufferWriter(records, format)
  const writer = {
    merge(partitions: readonly Partition[], mayNest: boolean): void {
      for (const piece of buffer.take(partitions)) {
        const changes = tools.unpackChanges([piece], tables.length)[buffered] as PackedTable
        table.write(changes, tools.inOrder(changes, tools.radixOrder), mayNest)
      }
    },
    transactionsOf({ pieces, state, number, course, limits }: Job): Work[] {
      const before = states.getEntry(stateKey)?.version ?? 0
      if (before !== number - 1) throw new Error(`what was to be written before has failed (${before} is followed by ${number})`)
      const plan = tools.bufferPlan(limits, table, tools)
      for (const piece of pieces) tools.completeChecksums(piece, tools.murmur3)
      const buffers = pieces.map((piece) => Buffer.from(piece.buffer, piece.byteOffset, piece.length))
      const all = tools.unpackChanges(buffers, tables.length)
      const own = all[buffered] as PackedTable
      const order = tools.inOrder(own, tools.radixOrder)
      const sorted = tools.sortedChanges(own, order)
      return [
        ...plan
          .merges(buffer.directory().partitions, sorted, course)
          .map((partitions) => (mayNest: boolean) => writer.merge(partitions, mayNest)),
        (mayNest) => {
          const others = buffer.add(sorted, (partitions) => plan.routes(partitions, sorted, course), limits.blockBytes)
          const direct = others.flatMap(({ from, to }) => Array.from(order.subarray(from, to)))
          for (const [at, changes] of all.entries()) {
            tables[at]?.write(changes, at === buffered ? Uint32Array.from(direct) : tools.inOrder(changes, tools.radixOrder), mayNest)
          }
          states.put(stateKey, state, number)
        },
      ]
    },
  }
  return writer
}

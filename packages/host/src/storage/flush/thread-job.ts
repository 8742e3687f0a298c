/** The transactions that the writer thread runs for one job. */
import { crc32 } from 'node:zlib'
import { TABLES } from '@balsa/kv'
import { BUFFERED_TABLE, bufferFormat, type Partition } from '../change-buffer/format.js'
import type { BufferCourse, BufferLimits } from '../change-buffer/limits.js'
import { bufferPlan, type PlannedTable } from '../change-buffer/plan.js'
import { sortedChanges } from '../change-buffer/sorted-changes.js'
import { type BufferRecords, type BufferWriter, bufferWriter } from '../change-buffer/writer.js'
import { addTo, checksumOf, DIGESTS_KEY, encodeDigests, readDigests } from '../integrity/digests.js'
import { shiftFreeList } from '../lmdb/abandoned.js'
import { CHANGE_BUFFER, DATABASE_OPTIONS, DATABASES, STATE, STATE_KEY } from '../lmdb/schema.js'
import { completeChecksums, inOrder, type PackedTable, type Place, pointTo, unpackChanges } from './packed-changes.js'

/** Changes in one nested transaction: see writer-thread.ts. */
const NESTED_CHANGES = 1024
const BUFFERED = TABLES.indexOf(BUFFERED_TABLE)

/** Changes that become durable together. */
export interface Job {
  readonly pieces: readonly Uint8Array[]
  readonly state: Uint8Array
  /** Of the state. The one in the file is lower by one. */
  readonly number: number
  readonly course: BufferCourse
  readonly limits: BufferLimits
}

interface ThreadTable {
  getBinaryFast(key: string | Place): Uint8Array | undefined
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

/**
 * Of one transaction. LMDB holds 131,070 changed pages in memory, and a change may take three or more when full pages are divided. Beyond
 * that it writes some to the file early, but only those of the innermost transaction: so what has failed is done again without nested
 * ones, which takes longer.
 */
export type Work = (mayNest: boolean) => void

/** Writes one database and keeps its digest up to date. */
class DatabaseWriter implements PlannedTable, BufferRecords {
  readonly #table: ThreadTable
  readonly #number: number
  readonly #sums: Int32Array
  /** Reused for every change: the library has read it when a call returns. */
  readonly #key: Place = { piece: new Uint8Array(0), start: 0, end: 0 }

  constructor(table: ThreadTable, number: number, sums: Int32Array) {
    this.#table = table
    this.#number = number
    this.#sums = sums
  }

  keys(): number {
    return this.#table.getStats().entryCount
  }

  hasMoreKeys(start: string, end: string, than: number): boolean {
    return [...this.#table.getKeys({ start, end, offset: than, limit: 1 })].length > 0
  }

  getBinaryFast(key: string | Place): Uint8Array | undefined {
    return this.#table.getBinaryFast(key)
  }

  put(key: string | Place, stored: Uint8Array & Partial<Place>): void {
    addTo(this.#sums, this.#number, checksumOf(stored, stored.end) - checksumOf(this.getBinaryFast(key)))
    this.#table.put(key, stored)
  }

  remove(key: string | Place): void {
    addTo(this.#sums, this.#number, -checksumOf(this.getBinaryFast(key)))
    this.#table.remove(key)
  }

  write(changes: PackedTable, order: Uint32Array): void {
    for (const change of order) {
      const value = pointTo(this.#key, changes, change)
      if (value === null) this.remove(this.#key)
      else this.put(this.#key, value)
    }
  }
}

export class JobWriter {
  readonly #root: ThreadRoot
  /** Digests as of the running transaction. */
  readonly #sums = new Int32Array(DATABASES.length)
  readonly #tables: readonly DatabaseWriter[]
  readonly #records: DatabaseWriter
  readonly #state: ThreadTable
  readonly #buffer: BufferWriter

  constructor(root: ThreadRoot, keyEncoder: object) {
    const options = { ...DATABASE_OPTIONS, keyEncoder }
    const open = (name: string): DatabaseWriter =>
      new DatabaseWriter(root.openDB({ ...options, name }), DATABASES.indexOf(name), this.#sums)
    this.#root = root
    this.#tables = TABLES.map(open)
    this.#records = open(CHANGE_BUFFER)
    this.#state = root.openDB({ ...options, name: STATE, useVersions: true })
    this.#buffer = bufferWriter(this.#records, bufferFormat(crc32))
  }

  /**
   * Returns the job's transactions in order. The last one holds all its changes. The earlier ones merge partitions of the change buffer,
   * which readers cannot observe, so the process may stop after any of them.
   */
  transactionsOf({ pieces, state, number, course, limits }: Job): Work[] {
    const before = this.#state.getEntry(STATE_KEY)?.version ?? 0
    if (before !== number - 1) throw new Error(`an earlier write failed (unit ${number} cannot follow unit ${before})`)
    const plan = bufferPlan(limits, this.#tables[BUFFERED] as DatabaseWriter)
    for (const piece of pieces) completeChecksums(piece)
    const buffers = pieces.map((piece) => Buffer.from(piece.buffer, piece.byteOffset, piece.length))
    const all = unpackChanges(buffers, TABLES.length)
    const buffered = all[BUFFERED] as PackedTable
    const order = inOrder(buffered)
    const sorted = sortedChanges(buffered, order)
    const merges = plan.merges(this.#buffer.directory().partitions, sorted, course)
    return [
      ...merges.map((partitions) => this.#withDigests(before, (mayNest) => this.#merge(partitions, mayNest))),
      this.#withDigests(number, (mayNest) => {
        const others = this.#buffer.add(sorted, (partitions) => plan.routes(partitions, sorted, course), limits.blockBytes)
        const direct = Uint32Array.from(others.flatMap(({ from, to }) => Array.from(order.subarray(from, to))))
        for (const [at, changes] of all.entries()) this.#write(at, changes, at === BUFFERED ? direct : inOrder(changes), mayNest)
        this.#state.put(STATE_KEY, state, number)
      }),
    ]
  }

  readonly shiftFreeList = (): void => shiftFreeList(this.#state)

  /** Starts from the stored digests every time, so a failed transaction can be repeated. */
  #withDigests(unit: number, work: Work): Work {
    return (mayNest) => {
      this.#sums.set(readDigests(this.#state).sums)
      work(mayNest)
      this.#state.put(DIGESTS_KEY, encodeDigests({ unit, bufferEntries: this.#records.keys(), sums: this.#sums }), unit)
    }
  }

  #merge(partitions: readonly Partition[], mayNest: boolean): void {
    for (const piece of this.#buffer.take(partitions)) {
      const changes = unpackChanges([piece], TABLES.length)[BUFFERED] as PackedTable
      this.#write(BUFFERED, changes, inOrder(changes), mayNest)
    }
  }

  #write(tableNumber: number, changes: PackedTable, order: Uint32Array, mayNest: boolean): void {
    const table = this.#tables[tableNumber] as DatabaseWriter
    if (!mayNest) return table.write(changes, order)
    for (let from = 0; from < order.length; from += NESTED_CHANGES)
      this.#root.transactionSync(() => table.write(changes, order.subarray(from, from + NESTED_CHANGES)))
  }
}

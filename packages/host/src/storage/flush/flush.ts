import { type ByteString, perTable, type Table } from '@balsa/kv'
import type { BufferCourse } from '../change-buffer/limits.js'
import type { DurabilityLimit } from './durability-limit.js'
import type { Memtable, Unit } from '../memtable/memtable.js'
import type { Buffering, LmdbFile } from '../lmdb/lmdb-file.js'
import type { Thresholds } from '../lmdb-options.js'
import { canPack, packChanges } from './packed-changes.js'
import { breathe, Slice } from '../slice.js'
import { endOfPiece } from './staged-changes.js'

/**
 * In one transaction of the thread. LMDB holds up to 131,072 changed pages of one in memory: with random keys every change has a page of
 * its own, and a few more lead there. One that changes more is done twice (thread-job.ts).
 */
const MOST_TRANSACTION_CHANGES = 65_536

/** A key and its value. LMDB may give a larger value pages of its own, if its pages are the smallest that there are (4 KiB). */
const LARGE_BYTES = 1024
/** See `Thresholds.threadChanges`. */
const BYTES_PER_CHANGE = 2048

export interface FlushOptions {
  readonly file: LmdbFile
  readonly thresholds: Thresholds
  readonly limit: DurabilityLimit
  /** Whether to go on waiting for the limit. */
  readonly isWanted: () => boolean
  /** False = a replacement has come instead, which needs none of it. */
  readonly isLive: () => boolean
  /** Told again and again while more of the change buffer is merged than usual, which may take many seconds. */
  readonly onLongMerge: () => void
}

/**
 * Units on their way to a file, in their order: to LMDB's writer one by one, or to the thread many together. Never to both at the same
 * time.
 *
 * LMDB's writer makes one transaction of all units that it has. A large value must not come and go, or grow, in one: LMDB (3.5.9) then adds
 * the pages of the old one to its list of free pages without noting that the list has changed. Later it takes that for damage and gives up
 * a transaction, or ends the process. What the thread writes has the last value of a key alone.
 */
export class Flush {
  readonly #units: readonly Unit[]
  readonly #options: FlushOptions
  readonly #file: LmdbFile
  readonly #usesThread: boolean
  readonly #bufferedBefore: number
  readonly #slice = new Slice()
  #course: BufferCourse
  #isPacked = false
  #underWay: Promise<void>[] = []
  #pieces: Uint8Array[] = []
  #tables = new Set<Table>()
  #changes = 0
  #appliedIndex = 0
  /** Keys with large values that are on their way to LMDB's writer. */
  #large: Readonly<Record<Table, Set<ByteString>>> | null = null

  constructor({ units, changes, bytes, changesBefore }: Memtable, options: FlushOptions) {
    const { file, thresholds } = options
    this.#units = units
    this.#options = options
    this.#file = file
    this.#bufferedBefore = file.view.bufferedChanges
    const isLarge = Math.max(changes, bytes / BYTES_PER_CHANGE) >= thresholds.threadChanges
    this.#usesThread = isLarge || this.#bufferedBefore > 0 || units.some((unit) => this.#hasManyBytes(unit))
    this.#course = Math.max(changes, ...changesBefore) >= thresholds.buffer.heavyChanges ? 'grow' : 'shrink'
  }

  /**
   * Unit by unit, so that nobody waits for long. Resolves to the index of the last one, when all are durable. When it is not wanted any
   * more, and the rest may not become durable, that is left to the log: then the index is a lower one, and nothing may follow.
   */
  async run(): Promise<number> {
    const { limit, thresholds, isWanted, isLive } = this.#options
    let durableIndex = this.#file.appliedIndex
    for (const unit of this.#units) {
      if (unit.appliedIndex > limit.index) {
        await this.#settle()
        await limit.reach(unit.appliedIndex, isWanted)
      }
      if (unit.appliedIndex > limit.index) break
      if (unit.length > Math.min(unit.keys.length, thresholds.largeUnitChanges) || (this.#hasManyBytes(unit) && !canPack(unit))) {
        await this.#emptyBuffer()
        if (!(await this.#file.appendLarge(unit, unit.appliedIndex, isLive))) break
      } else await this.#add(unit)
      durableIndex = unit.appliedIndex
      if (this.#slice.isOver) await this.#slice.next()
    }
    await this.#settle()
    // Every promise of the library is in: what it does behind its own back in this turn is done, too.
    await breathe()
    return durableIndex
  }

  /** What has failed is told by `#settle`. */
  async #add(unit: Unit): Promise<void> {
    const isPacked = this.#usesThread && canPack(unit)
    if (this.#isPacked !== isPacked) await this.#settle()
    this.#isPacked = isPacked
    if (!isPacked) {
      if (this.#file.view.bufferedChanges > 0) await this.#emptyBuffer()
      if (this.#changesLarge(unit)) await this.#settle()
      this.#noteLarge(unit)
      this.#watch(this.#file.append(unit, unit.appliedIndex))
      return
    }
    if (this.#changes + unit.keys.length > MOST_TRANSACTION_CHANGES) this.#submit()
    if (this.#hasManyBytes(unit)) await this.#packInPieces(unit)
    else this.#pieces.push(packChanges(unit))
    for (const table of unit.tables) this.#tables.add(table)
    this.#changes += unit.keys.length
    this.#appliedIndex = unit.appliedIndex
  }

  #hasManyBytes({ bytes }: Unit): boolean {
    return bytes > this.#options.thresholds.largeUnitBytes
  }

  /** Nothing is submitted meanwhile: all of a unit is in one transaction. */
  async #packInPieces(unit: Unit): Promise<void> {
    for (let from = 0, to = 0; from < unit.keys.length; from = to) {
      to = endOfPiece(unit, from)
      this.#pieces.push(packChanges(unit, from, to))
      if (this.#slice.isOver) await this.#slice.next()
    }
  }

  /** Resolves when all that was added is durable. */
  async #settle(): Promise<void> {
    this.#submit()
    await Promise.all(this.#underWay)
    this.#underWay = []
    this.#large = null
  }

  /** As `#settle`, before something goes to LMDB's writer, which knows nothing of the change buffer. */
  async #emptyBuffer(): Promise<void> {
    await this.#settle()
    // Also for the units behind this one: more of its kind are likely to follow.
    this.#course = 'empty'
    await this.#file.emptyBuffer(this.#buffering)
  }

  get #buffering(): Buffering {
    const limits = this.#options.thresholds.buffer
    const onCommit = (): void => {
      if (this.#bufferedBefore - this.#file.view.bufferedChanges > 2 * limits.mergedChanges) this.#options.onLongMerge()
    }
    return { course: this.#course, limits, onCommit }
  }

  #changesLarge({ tables, keys }: Unit): boolean {
    const large = this.#large
    return large !== null && keys.some((key, at) => large[tables[at] as Table].has(key))
  }

  #noteLarge({ slab, tables, keys, places }: Unit): void {
    for (const [at, key] of keys.entries()) {
      if (key.length + slab.lengthAt(places[at] as number) < LARGE_BYTES) continue
      this.#large ??= perTable(() => new Set<ByteString>())
      this.#large[tables[at] as Table].add(key)
    }
  }

  #submit(): void {
    if (this.#pieces.length === 0) return
    this.#watch(this.#file.appendPacked(this.#pieces, this.#tables, this.#appliedIndex, this.#buffering))
    this.#pieces = []
    this.#tables = new Set()
    this.#changes = 0
  }

  #watch(appended: Promise<void>): void {
    // Waited for in the end; until then a failure must not count as unhandled.
    appended.catch(() => undefined)
    this.#underWay.push(appended)
  }
}

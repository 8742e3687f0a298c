/**
 * One LMDB file: a database per table of the store, one for long keys, one for the change buffer, and one record that says up to which
 * index of the log the rest goes.
 *
 * Writes are handed over as *units*, each with the number of the one before it. LMDB's writer is a thread of its own: it takes what has
 * been handed over, puts as many units as there are into one transaction, and syncs. If a transaction fails, a later one may well succeed
 * (a disk that was full for a moment). So every unit but the first of a file asks whether the one before it is there, in the same
 * transaction, and does nothing when it is not: what is in the file is always the beginning of what was written, whole units only. One of
 * very many changes comes in several steps, each as a unit; see staged-changes.ts.
 */
import { type ByteString, Page, perTable, type Table, TABLES } from '@balsa/kv'
import { BalsaError, invariant } from '@balsa/raft'
import { BufferedView } from '../change-buffer/buffered-view.js'
import { BUFFERED_TABLE } from '../change-buffer/format.js'
import { BUFFER_LIMITS, type BufferCourse, type BufferLimits } from '../change-buffer/limits.js'
import { checkedValue, withChecksum } from './checksum.js'
import { cutShort } from './cut-short.js'
import { type EngineRoot, type EngineTable, openEngine } from './engine.js'
import { readKey, writeKey } from './key-encoder.js'
import { damageIn, lmdbFailure } from './lmdb-errors.js'
import { LmdbView, valueEncoder } from './lmdb-view.js'
import { type KeySpace, markerOf, placesOf, WHOLE_KEY_BYTES } from './long-keys.js'
import { Outcomes } from '../flush/outcomes.js'
import { Scrub } from '../maintenance/scrub.js'
import { NO_MARKER } from '../memtable/slab.js'
import { SinglePages } from './single-pages.js'
import { Slice } from '../slice.js'
import { type Changes, decodeChanges, encodeChanges, endOfPiece, joined, partsOf, pieceOf } from '../flush/staged-changes.js'
import { type JobOwner, type WriterFile, WriterThread } from '../flush/writer-thread.js'

const keyEncoder = { writeKey, readKey }
const IN_TABLES = { encoding: 'binary', cache: false } as const
const LONG_KEYS = 'longKeys'
const CHANGE_BUFFER = 'changeBuffer'
const STATE = 'state'
const STATE_KEY = 'applied'
const STAGED = 'staged'
const NUMBER_BYTES = 8
const NOTHING = new Uint8Array(0)
const MAX_DATABASES = 16
/** Steps of a large unit that may wait for the disk: LMDB's JavaScript side sleeps when it has too many changes in hand. */
const MOST_STEPS_UNDER_WAY = 32
/**
 * How much of the list of free pages LMDB has at hand, in entries. As long as it finds no pages in a row in what it has, it takes in more
 * of the list, and moves much of what it has for each entry; and what it has taken in is written again with every transaction. A block of
 * the history wants pages in a row, and after puts to random keys free pages are single ones. With LMDB's own bounds (50,000 and 75,000)
 * this was 40 % of the CPU of transactions of 8192 puts. What is not found in so much comes from the end of the file, and is in a row when
 * it is free again.
 */
const MOST_FREE_TO_LOAD = 8192
/**
 * None of it is kept for the next transaction. LMDB (3.5.9) writes only those pieces of a list that it has kept which it believes to have
 * changed, and can be wrong: it has ended the process for a piece that was not there. A list that was just loaded is written as a whole.
 */
const MOST_FREE_TO_RETAIN = 0
/** Moments that are looked at at the same time: every long range has one. */
const MAX_READERS = 8192

/** They stay as long as the process: see `close`. */
const unanswering = new Set<EngineRoot>()

export interface LmdbFileOptions {
  readonly path: string
  /** Nothing is durable before somebody syncs the file: for one that is only being built. */
  readonly noSync?: boolean
  /** Bytes of address space to begin with; it grows by itself. For tests. */
  readonly mapBytes?: number | undefined
}

/** What becomes of the change buffer with some changes. */
export interface Buffering extends Partial<JobOwner> {
  readonly course: BufferCourse
  readonly limits: BufferLimits
}

/** Address space, not memory. Large enough that it hardly ever has to grow; on Windows the file would be that large. */
const MAP_BYTES: number = process.platform === 'win32' ? 256 * 1024 * 1024 : 64 * 1024 ** 3

export class LmdbFile {
  readonly path: string
  /** Log index of the newest unit that was in the file when it was opened. */
  readonly appliedIndex: number
  /** Reads what is committed. */
  readonly view: BufferedView
  readonly #root: EngineRoot
  readonly #tables: Readonly<Record<Table, EngineTable>>
  readonly longKeys: EngineTable
  readonly changeBuffer: EngineTable
  readonly #state: EngineTable
  readonly staged: EngineTable
  readonly #options: WriterFile['options']
  readonly #outcomes: Outcomes
  readonly #pages: SinglePages
  #writer: WriterThread | null = null
  /** That the thread has not ended. */
  #jobs = 0
  #scrub: Scrub | null = null
  #onDamage: ((error: unknown) => void) | null = null
  /** Number of the newest unit that was handed over. */
  #unit = 0
  /** Log index of the newest unit that was handed over. */
  #newestIndex: number
  /** What was put aside is valid, and was not carried out to its end before the file was opened. */
  #isStaged: boolean
  #isNew: boolean
  /** Tables that never held anything since the file was opened: some are read all the time and hardly ever used. */
  #untouched: Set<Table> = new Set()
  #closed: Promise<void> | null = null

  private constructor(root: EngineRoot, options: WriterFile['options']) {
    const inTables = { ...IN_TABLES, keyEncoder, encoder: valueEncoder }
    this.path = options.path
    this.#options = options
    this.#outcomes = new Outcomes(options.path)
    this.#pages = new SinglePages(options.path)
    this.#root = root
    this.#tables = perTable((name) => root.openDB({ ...inTables, name }))
    this.longKeys = root.openDB({ ...inTables, name: LONG_KEYS })
    this.#state = root.openDB({ ...inTables, name: STATE, useVersions: true })
    this.staged = root.openDB({ ...inTables, name: STAGED })
    this.changeBuffer = root.openDB({ ...inTables, name: CHANGE_BUFFER })
    const tables = new LmdbView(this, null)
    this.view = new BufferedView(tables)
    this.#untouched = new Set(TABLES.filter((table) => !tables.fill(new Page(1), table, { from: '', to: null }, false).isFull))
    const state = this.#readOwn(this.#state, STATE_KEY)
    this.#isNew = state === undefined
    if (this.view.bufferedChanges === 0 && this.changeBuffer.getStats().entryCount > 1)
      throw damageIn(this.path, 'the change buffer has records that its directory does not know')
    const numbers = state === undefined ? { appliedIndex: 0, unit: 0, isStaged: false } : decodeState(state)
    this.appliedIndex = numbers.appliedIndex
    this.#newestIndex = numbers.appliedIndex
    this.#unit = numbers.unit
    this.#isStaged = numbers.isStaged
  }

  /** Makes the file when it is missing. Throws IO_ERROR, DISK_FULL, CORRUPT (fatal). */
  static open({ path, noSync = false, mapBytes = MAP_BYTES }: LmdbFileOptions): LmdbFile {
    let root: EngineRoot | undefined
    try {
      const options = {
        path,
        noSubdir: true,
        permissionsMode: 0o600,
        maxDbs: MAX_DATABASES,
        maxReaders: MAX_READERS,
        mapSize: mapBytes,
        // A promise of the library then means durable, and the order of transactions on the disk is theirs.
        overlappingSync: false,
        noSync,
        // A random read needs one page; reading ahead only pushes others out.
        noReadAhead: true,
        maxFreeSpaceToLoad: MOST_FREE_TO_LOAD,
        maxFreeSpaceToRetain: MOST_FREE_TO_RETAIN,
        eventTurnBatching: false,
        ...IN_TABLES,
      }
      root = openEngine({ ...options, keyEncoder })
      return new LmdbFile(root, options)
    } catch (error) {
      // Why it cannot be opened says more than why it cannot be closed.
      root?.close().catch(() => undefined)
      throw lmdbFailure('open', path, error)
    }
  }

  isUntouched(table: Table): boolean {
    return this.#untouched.has(table)
  }

  tableOf(table: Table): EngineTable {
    return this.#tables[table]
  }

  databaseOf({ table, tag }: KeySpace): EngineTable {
    return tag === '' ? this.#tables[table] : this.longKeys
  }

  /** One moment, until it is closed. */
  hold(): BufferedView {
    return new BufferedView(this.#moment(), this.view)
  }

  #moment(): LmdbView {
    try {
      return new LmdbView(this, this.#root.useReadTransaction())
    } catch (error) {
      throw this.readFailure(error)
    }
  }

  /** Tells of damage that any read meets, and looks for it where nobody reads, until the file is closed. */
  lookForDamage(onDamage: (error: unknown) => void): void {
    this.#onDamage = onDamage
    this.#scrub = new Scrub(this.view, onDamage)
  }

  /** What a read throws. */
  readFailure(cause: unknown): BalsaError {
    const error = lmdbFailure('read', this.path, cause)
    if (error.code === 'CORRUPT') this.#onDamage?.(error)
    return error
  }

  /** For what is written next. Nothing may be written before it resolves. */
  makeRoom(): Promise<void> {
    return this.#pages.extend(this.sizeBytes)
  }

  /** Into the page cache, meanwhile: it may have been written past that, or the system may have been started since. */
  bringIn(): void {
    this.#pages.bringIn()
  }

  /** Reads that begin from here on see everything that is committed. */
  renew(): void {
    this.#root.resetReadTxn()
  }

  /**
   * Hands over changes that become visible and durable together, with their index. Resolves when they are durable. Only one may fail:
   * nothing that comes later takes effect. The change buffer must be empty.
   */
  append(changes: Changes, appliedIndex: number): Promise<void> {
    return this.#step(appliedIndex, false, () => this.#put(changes))
  }

  /**
   * As `append`, for many thousands of changes that were packed (packed-changes.ts), by a thread of its own. Nothing else is handed over
   * before it is durable. Only this writes to the change buffer, and may be called while that holds something.
   */
  async appendPacked(
    pieces: readonly Uint8Array[],
    tables: ReadonlySet<Table>,
    appliedIndex: number,
    { course, limits, onCommit, isPressing = () => true }: Buffering = { course: 'empty', limits: BUFFER_LIMITS },
  ): Promise<void> {
    const names = { stateName: STATE, stateKey: STATE_KEY, bufferName: CHANGE_BUFFER }
    this.#writer ??= new WriterThread({ options: this.#options, inTables: IN_TABLES, ...names })
    for (const table of tables) this.#untouched.delete(table)
    this.#unit += 1
    this.#newestIndex = appliedIndex
    this.#isNew = false
    const job = { pieces, state: encodeState(appliedIndex, this.#unit), number: this.#unit, course, limits }
    const committed = (): void => {
      this.#follow(0)
      onCommit?.()
    }
    try {
      this.#follow(1)
      await this.#writer.write(job, { onCommit: committed, isPressing })
      this.#follow(-1)
    } catch (error) {
      throw lmdbFailure('write', this.path, error)
    }
  }

  /** Resolves when all of the change buffer is in its table. To be called while nothing is being written. */
  async emptyBuffer(buffering: Omit<Buffering, 'course'>): Promise<void> {
    if (this.view.bufferedChanges > 0) await this.appendPacked([], new Set(), this.#newestIndex, { ...buffering, course: 'empty' })
  }

  /**
   * The library moves on to what is committed whenever it likes, and the view would look for blocks that have been merged since. So while
   * the thread has jobs the view holds a moment: a new one after each transaction, or no page would come free.
   */
  #follow(moreJobs: number): void {
    this.#jobs += moreJobs
    this.renew()
    this.view.moveTo(this.#jobs > 0 ? this.#moment() : new LmdbView(this, null))
  }

  /**
   * As `append`, for very many changes: over many turns of the event loop, between which nothing else is handed over. When `goOn` says no
   * it is left where it is: either nothing of it shows when the file is opened again, or `recover` does the rest. Answers whether all of it
   * is durable.
   */
  async appendLarge(changes: Changes, appliedIndex: number, goOn: () => boolean): Promise<boolean> {
    const work = new Steps(goOn)
    const before = this.#newestIndex
    const pieces: { readonly from: number; readonly to: number; readonly keys: readonly string[] }[] = []
    for (let from = 0; from < changes.keys.length; ) {
      const to = endOfPiece(changes, from)
      const parts = partsOf(pieces.length, encodeChanges(changes, from, to))
      const putAside = (): void => {
        for (const { key, value } of parts) this.staged.put(key, withChecksum(key, value))
      }
      if (!(await work.next(() => this.#step(before, false, putAside)))) return false
      pieces.push({ from, to, keys: parts.map(({ key }) => key) })
      from = to
    }
    if (!(await work.next(() => this.#step(appliedIndex, true, () => undefined)))) return false
    // What is large must not come and go in one transaction: see hand-over.ts.
    await work.end()
    for (const [at, { from, to, keys }] of pieces.entries()) {
      const carryOut = (): void => {
        this.#put(changes, false, from, to)
        for (const key of keys) this.staged.remove(key)
      }
      if (!(await work.next(() => this.#step(appliedIndex, at < pieces.length - 1, carryOut)))) return false
    }
    await work.end()
    return true
  }

  /** Comes before anything else is read or written: ends what a large unit had begun. */
  async recover(): Promise<void> {
    const pieces = new Map<string, string[]>()
    for (const key of this.staged.getKeys({ start: undefined, end: undefined }))
      pieces.set(pieceOf(key), [...(pieces.get(pieceOf(key)) ?? []), key])
    if (pieces.size === 0 && !this.#isStaged) return
    const work = new Steps(() => true)
    let left = pieces.size
    for (const keys of pieces.values()) {
      const changes = this.#isStaged ? this.#readStaged(keys) : null
      const carryOut = (): void => {
        if (changes !== null) this.#put(changes)
        for (const key of keys) this.staged.remove(key)
      }
      left -= 1
      const isStaged = this.#isStaged && left > 0
      await work.next(() => this.#step(this.appliedIndex, isStaged, carryOut))
    }
    await work.end()
    this.#isStaged = false
    this.renew()
  }

  /** A record that is of no table. */
  #readOwn(database: EngineTable, key: string): Uint8Array | undefined {
    const stored = database.getBinary(key)
    const value = stored === undefined ? undefined : checkedValue(key, stored)
    if (value === null) throw damageIn(this.path, 'a record of its own does not match its checksum, or is of a build that wrote none')
    return value
  }

  #readStaged(keys: readonly string[]): Changes {
    try {
      return decodeChanges(joined(keys.map((key) => this.#readOwn(this.staged, key) ?? NOTHING)))
    } catch (cause) {
      throw new BalsaError('CORRUPT', `what was put aside in ${this.path} cannot be read`, { cause })
    }
  }

  #step(appliedIndex: number, isStaged: boolean, change: () => void): Promise<void> {
    const before = this.#unit
    const number = before + 1
    this.#unit = number
    this.#newestIndex = appliedIndex
    const run = (): void => {
      change()
      this.#state.put(STATE_KEY, encodeState(appliedIndex, number, isStaged), number)
    }
    // The very first unit has none before it. (Nothing can come between: it is alone until it is durable.)
    const isFirst = this.#isNew
    this.#isNew = false
    return this.#outcomes.add(() => (isFirst ? this.#state.batch(run) : this.#state.ifVersion(STATE_KEY, before, run)))
  }

  /**
   * Changes for a file that is being built: in any transaction, and if it fails the file is given up. `ascending`: behind everything that
   * is in their tables.
   */
  load(changes: Changes, ascending: boolean): Promise<void> {
    return this.#outcomes.add(() => this.#state.batch(() => this.#put(changes, ascending)), 1)
  }

  #put({ slab, tables, keys, places }: Changes, ascending = false, from = 0, to = keys.length): void {
    const isBuffering = this.view.bufferedChanges > 0
    for (let at = from; at < to; at++) {
      const table = tables[at] as Table
      const key = keys[at] as ByteString
      const place = places[at] as number
      invariant(!isBuffering || table !== BUFFERED_TABLE, 'nothing is written past the change buffer')
      this.#untouched.delete(table)
      const value = slab.view(place)
      const stored = value === undefined ? null : withChecksum(key, value)
      if (place === NO_MARKER) this.#removeMarker(table, key)
      else if (key.length > WHOLE_KEY_BYTES) this.#putLong(table, key, stored)
      else if (stored === null) this.#tables[table].remove(key)
      else if (ascending) this.#append(this.#tables[table], key, stored)
      else this.#tables[table].put(key, stored)
    }
  }

  #append(table: EngineTable, key: ByteString, value: Uint8Array): void {
    // A promise of its own, unlike other puts. What it says is in the one of the whole, too.
    const done = table.put(key, value, { append: true })
    if (done instanceof Promise) done.catch(() => undefined)
  }

  #putLong(table: Table, key: ByteString, value: Uint8Array | null): void {
    const { markers, end } = placesOf(table, key)
    if (value === null) {
      this.databaseOf(end.space).remove(end.key)
      return
    }
    for (const marker of markers) this.databaseOf(marker.space).put(marker.key, NOTHING)
    this.databaseOf(end.space).put(end.key, value)
  }

  #removeMarker(table: Table, prefix: ByteString): void {
    const { space, key } = markerOf(table, prefix)
    this.databaseOf(space).remove(key)
  }

  get pageBytes(): number {
    return this.#state.getStats().pageSize
  }

  /** Log index of the newest unit that is committed. To be asked while nothing is being written. */
  get committedIndex(): number {
    const state = this.#readOwn(this.#state, STATE_KEY)
    return state === undefined ? 0 : decodeState(state).appliedIndex
  }

  /** Writes what is committed to a new file, page behind page, past the page cache. To be called while nothing is being written. */
  async copyTo(path: string): Promise<void> {
    try {
      await this.#root.backup(path, true)
    } catch (error) {
      throw lmdbFailure('copy to', path, error)
    }
  }

  /** Bytes up to the last page, free ones included. */
  get sizeBytes(): number {
    const { pageSize, lastPageNumber } = this.#root.getStats()
    return pageSize * (lastPageNumber + 1)
  }

  /** Bytes of the pages that hold something. */
  get usedBytes(): number {
    let bytes = 0
    for (const database of [...Object.values(this.#tables), this.longKeys, this.changeBuffer, this.#state, this.staged]) {
      const { pageSize, treeBranchPageCount, treeLeafPageCount, overflowPages } = database.getStats()
      bytes += pageSize * (treeBranchPageCount + treeLeafPageCount + overflowPages)
    }
    return bytes
  }

  /** Waits for what was handed over. May be called again. */
  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  /** The same for a file that is to be removed, of which nobody reads anything any more. */
  discard(): Promise<void> {
    this.#closed ??= this.#close(() => cutShort(this.path))
    return this.#closed
  }

  async #close(empty?: () => Promise<void>): Promise<void> {
    this.#scrub?.stop()
    await this.#pages.close()
    await this.#writer?.close()
    this.view.close()
    const isAnswering = this.#isAnswering()
    await empty?.()
    const closed = this.#root.close()
    if (isAnswering) return closed
    // For those answers it would wait for ever; and so would the process, when it ends by itself or collects this as garbage.
    if (unanswering.size === 0) process.once('exit', () => process.exit())
    unanswering.add(this.#root)
  }

  /** When LMDB could not write one of its first pages, nobody can read any more, and it never answers what was handed over behind that. */
  #isAnswering(): boolean {
    try {
      this.renew()
      return this.committedIndex >= 0
    } catch {
      return false
    }
  }
}

/** Steps of one piece of work, in slices, not too many of them on their way to the disk. */
class Steps {
  readonly #goOn: () => boolean
  readonly #slice = new Slice()
  readonly #underWay: Promise<void>[] = []

  constructor(goOn: () => boolean) {
    this.#goOn = goOn
  }

  /** False = no more. */
  async next(step: () => Promise<void>): Promise<boolean> {
    if (!this.#goOn()) {
      await this.end()
      return false
    }
    const done = step()
    // Waited for here or in the end; until then a failure must not count as unhandled.
    done.catch(() => undefined)
    this.#underWay.push(done)
    if (this.#underWay.length > MOST_STEPS_UNDER_WAY) await this.#underWay.shift()
    if (this.#slice.isOver) await this.#slice.next()
    return true
  }

  async end(): Promise<void> {
    await Promise.all(this.#underWay.splice(0))
  }
}

/** The third number is there only when it is not 0: what was put aside is valid. */
function encodeState(appliedIndex: number, unit: number, isStaged = false): Uint8Array {
  const bytes = Buffer.alloc((isStaged ? 3 : 2) * NUMBER_BYTES)
  bytes.writeBigUInt64LE(BigInt(appliedIndex), 0)
  bytes.writeBigUInt64LE(BigInt(unit), NUMBER_BYTES)
  if (isStaged) bytes.writeBigUInt64LE(1n, 2 * NUMBER_BYTES)
  return withChecksum(STATE_KEY, bytes)
}

function decodeState(bytes: Uint8Array): { readonly appliedIndex: number; readonly unit: number; readonly isStaged: boolean } {
  const view = Buffer.from(bytes)
  return {
    appliedIndex: Number(view.readBigUInt64LE(0)),
    unit: Number(view.readBigUInt64LE(NUMBER_BYTES)),
    isStaged: view.length > 2 * NUMBER_BYTES,
  }
}

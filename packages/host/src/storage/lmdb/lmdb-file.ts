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
import { dirname } from 'node:path'
import { type ByteString, Page, perTable, type Table, TABLES } from '@balsa/kv'
import { BalsaError, invariant } from '@balsa/raft'
import { BufferedView } from '../change-buffer/buffered-view.js'
import { BUFFERED_TABLE } from '../change-buffer/format.js'
import { BUFFER_LIMITS, type BufferCourse, type BufferLimits } from '../change-buffer/limits.js'
import { checkedValue, withChecksum } from './checksum.js'
import { cutShort } from './cut-short.js'
import { type EngineRoot, type EngineTable, openEngine } from './engine.js'
import { readKey, writeKey } from './key-encoder.js'
import { shiftFreeList } from './abandoned.js'
import { FsyncCheck } from './fsync-check.js'
import { damageIn, lmdbFailure, type RetryWhenFull } from './lmdb-errors.js'
import { LmdbView, valueEncoder } from './lmdb-view.js'
import { type KeyPlace, type KeySpace, markerOf, placesOf, WHOLE_KEY_BYTES } from './long-keys.js'
import { Outcomes } from '../flush/outcomes.js'
import { NO_MARKER } from '../memtable/slab.js'
import { SinglePages } from './single-pages.js'
import { Slice } from '../slice.js'
import { type Changes, decodeChanges, encodeChanges, joined, keyOfPart, partsOf, pieceOf, piecesOf } from '../flush/staged-changes.js'
import { type EngineOptions, WriterThread } from '../flush/writer-thread.js'
import type { Job } from '../flush/thread-job.js'
import { freeDiskBytes } from '../../fs/disk-space.js'
import { DIGESTS_KEY, type Digests } from '../integrity/digests.js'
import { type Operation, PendingDigests } from '../integrity/pending-digests.js'
import { type Verification, type VerifyOptions, verifyFile } from '../integrity/verify.js'
import { allocateLockFile, engineOptions, requireAddressSpace } from './environment.js'
import { CHANGE_BUFFER, DATABASE_OPTIONS, decodeState, encodeState, LONG_KEYS, STAGED, STATE, STATE_KEY } from './schema.js'
import type { Pin } from '../integrity/raw-file.js'

const keyEncoder = { writeKey, readKey }
const NOTHING = new Uint8Array(0)
/** Steps of a large unit that may wait for the disk: LMDB's JavaScript side sleeps when it has too many changes in hand. */
const MOST_STEPS_UNDER_WAY = 32

/** They stay as long as the process: see `close`. */
const unanswering = new Set<EngineRoot>()

/** What all data files of one backend share. */
export interface FileSettings {
  /** Bytes of address space to begin with; it grows by itself. For tests. */
  readonly mapBytes?: number | undefined
  readonly retryWhenFull?: RetryWhenFull | undefined
}

export interface LmdbFileOptions extends FileSettings {
  readonly path: string
  /** Nothing is durable until the caller syncs the file: for one that is being built. */
  readonly noSync?: boolean
}

export interface LiveVerifyOptions extends VerifyOptions {
  /** Gives up with UNAVAILABLE before concurrent writes, which cannot reuse pages, fill the disk. */
  readonly isOptional?: boolean
  /** If the pin is already set, the caller holds a read transaction at least as old. */
  readonly pin?: Pin
}

/** What becomes of the change buffer with some changes. */
export interface Buffering {
  /** Called after each transaction. */
  readonly onCommit?: () => void
  readonly course: BufferCourse
  readonly limits: BufferLimits
}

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
  readonly #options: EngineOptions
  readonly #outcomes: Outcomes
  readonly #fsync: FsyncCheck
  readonly #pages: SinglePages
  #writer: WriterThread | null = null
  /** That the thread has not ended. */
  #jobs = 0
  #lastJob: Promise<void> = Promise.resolve()
  readonly #retryWhenFull: RetryWhenFull | undefined
  readonly #digests: PendingDigests
  readonly #verifications = new Set<Promise<unknown>>()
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

  private constructor(root: EngineRoot, options: EngineOptions, retryWhenFull: RetryWhenFull | undefined) {
    const inTables = { ...DATABASE_OPTIONS, keyEncoder, encoder: valueEncoder }
    this.path = options.path
    this.#options = options
    this.#outcomes = new Outcomes(options.path, {
      retryWhenFull,
      classify: (error) => this.#fsync.classify(error),
      shiftFreeList: () => this.#state.batch(() => shiftFreeList(this.#state)),
    })
    this.#retryWhenFull = retryWhenFull
    this.#pages = new SinglePages(options.path)
    this.#root = root
    this.#tables = perTable((name) => root.openDB({ ...inTables, name }))
    this.longKeys = root.openDB({ ...inTables, name: LONG_KEYS })
    this.#state = root.openDB({ ...inTables, name: STATE, useVersions: true })
    this.staged = root.openDB({ ...inTables, name: STAGED })
    this.changeBuffer = root.openDB({ ...inTables, name: CHANGE_BUFFER })
    this.#digests = new PendingDigests([...Object.values(this.#tables), this.longKeys, this.staged, this.changeBuffer], this.#state)
    const tables = new LmdbView(this, null)
    this.view = new BufferedView(tables)
    this.#untouched = new Set(TABLES.filter((table) => !tables.fill(new Page(1), table, { from: '', to: null }, false).isFull))
    const state = this.#readOwn(this.#state, STATE_KEY)
    this.#isNew = state === undefined
    if (this.view.bufferedChanges === 0 && this.changeBuffer.getStats().entryCount > 1)
      throw damageIn(this.path, 'the change buffer has records that its directory does not know')
    const numbers = decodeState(state)
    this.appliedIndex = numbers.appliedIndex
    this.#newestIndex = numbers.appliedIndex
    this.#unit = numbers.unit
    this.#isStaged = numbers.isStaged
    this.#fsync = new FsyncCheck(options.path)
  }

  /** Makes the file when it is missing. Throws IO_ERROR, DISK_FULL, CORRUPT (fatal). */
  static open({ path, noSync = false, mapBytes, retryWhenFull }: LmdbFileOptions): LmdbFile {
    let root: EngineRoot | undefined
    try {
      allocateLockFile(path)
      const options = engineOptions(path, noSync, mapBytes)
      root = openEngine({ ...options, keyEncoder })
      return new LmdbFile(root, options, retryWhenFull)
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

  /** Reports corruption found by any read or verification. */
  onDamage(listener: (error: unknown) => void): void {
    this.#onDamage = listener
  }

  /** While true, no page is reused. */
  get isVerifying(): boolean {
    return this.#verifications.size > 0
  }

  /** Verifies what is committed while writes continue. */
  async verify({ isOptional = false, pin = {}, ...options }: LiveVerifyOptions = {}): Promise<Verification> {
    const startBytes = this.sizeBytes
    const onProgress = (bytes: number, totalBytes: number): void => {
      options.onProgress?.(bytes, totalBytes)
      if (this.#closed !== null) throw new BalsaError('STOPPED', 'the data file is closed')
      const grownBytes = isOptional ? this.sizeBytes - startBytes : 0
      if (grownBytes > 0 && grownBytes > (freeDiskBytes(dirname(this.path)) ?? grownBytes))
        throw new BalsaError('UNAVAILABLE', `verification of ${this.path} stopped: the disk is nearly full`)
    }
    const moment = this.#moment()
    const verified = verifyFile(this.path, { live: pin, onProgress }).finally(() => moment.close())
    this.#verifications.add(verified)
    try {
      return await verified
    } catch (error) {
      throw this.readFailure(error)
    } finally {
      this.#verifications.delete(verified)
    }
  }

  /** What a read throws. */
  readFailure(cause: unknown): BalsaError {
    const error = lmdbFailure('read', this.path, cause)
    if (error.code === 'CORRUPT') this.#onDamage?.(error)
    return error
  }

  /** For what is written next. Nothing may be written before it resolves. */
  makeRoom({ changes, bytes }: { readonly changes: number; readonly bytes: number }): Promise<void> {
    const { mapSize, pageSize } = this.#root.getStats()
    requireAddressSpace(this.path, this.sizeBytes + 2 * bytes + Math.min(this.sizeBytes, 2 * changes * pageSize), mapSize)
    return this.#pages.extend(this.sizeBytes)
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
    return this.#step(appliedIndex, false, this.#operations(changes))
  }

  /**
   * As `append`, for many thousands of changes that were packed (packed-changes.ts), by a thread of its own. Nothing else is handed over
   * before it is durable. Only this writes to the change buffer, and may be called while that holds something.
   */
  async appendPacked(
    pieces: readonly Uint8Array[],
    tables: ReadonlySet<Table>,
    appliedIndex: number,
    { course, limits, onCommit }: Buffering = { course: 'empty', limits: BUFFER_LIMITS },
  ): Promise<void> {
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
      this.#lastJob = this.#lastJob.then(() => this.#runJob(job, committed))
      await this.#lastJob
      this.#digests.reset(null)
      this.#follow(-1)
    } catch (error) {
      throw lmdbFailure('write', this.path, error)
    }
  }

  /** One job at a time, so that one interrupted by a full disk can resume. */
  #runJob(job: Job, onCommit: () => void): Promise<void> {
    const writer = (this.#writer ??= new WriterThread(this.#options))
    if (this.#retryWhenFull === undefined) return writer.write(job, onCommit)
    let attempts = 0
    return this.#retryWhenFull(() =>
      writer.write(attempts++ === 0 ? job : 'resume', onCommit).catch(async (error: unknown) => {
        throw await this.#fsync.classify(lmdbFailure('write', this.path, error))
      }),
    )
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
    const partCounts: number[] = []
    for (const piece of piecesOf(changes)) {
      const parts = partsOf(partCounts.length, encodeChanges(...piece))
      const putAside = parts.map(({ key, value }) => ({ database: this.staged, key, stored: withChecksum(key, value) }))
      if (!(await work.next(() => this.#step(before, false, putAside)))) return false
      partCounts.push(parts.length)
    }
    if (!(await work.next(() => this.#step(appliedIndex, true, [])))) return false
    // What is large must not come and go in one transaction: see flush.ts.
    await work.end()
    let at = -1
    for (const piece of piecesOf(changes)) {
      const number = ++at
      const keys = Array.from({ length: partCounts[number] ?? 0 }, (_, part) => keyOfPart(number, part))
      const carryOut = [...this.#operations(...piece), ...this.#unstage(keys)]
      if (!(await work.next(() => this.#step(appliedIndex, number < partCounts.length - 1, carryOut)))) return false
    }
    await work.end()
    return true
  }

  /** Must precede any other read or write. Stores digests that verification has rebuilt, and completes an interrupted large unit. */
  async recover(rebuiltDigests: Digests | null = null): Promise<void> {
    if (rebuiltDigests !== null) {
      this.#digests.reset(rebuiltDigests)
      await this.#step(this.appliedIndex, this.#isStaged, [])
    }
    const pieces = new Map<string, string[]>()
    for (const key of this.staged.getKeys({ start: undefined, end: undefined }))
      pieces.set(pieceOf(key), [...(pieces.get(pieceOf(key)) ?? []), key])
    if (pieces.size === 0 && !this.#isStaged) return
    const work = new Steps(() => true)
    let left = pieces.size
    for (const keys of pieces.values()) {
      const carryOut = [...(this.#isStaged ? this.#operations(this.#readStaged(keys)) : []), ...this.#unstage(keys)]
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
    if (value === null) throw damageIn(this.path, 'an internal record does not match its checksum')
    return value
  }

  #readStaged(keys: readonly string[]): Changes {
    try {
      return decodeChanges(joined(keys.map((key) => this.#readOwn(this.staged, key) ?? NOTHING)))
    } catch (cause) {
      throw new BalsaError('CORRUPT', `${this.path} is damaged: its staged changes cannot be decoded`, { cause })
    }
  }

  #unstage(keys: readonly string[]): Operation[] {
    return keys.map((key) => ({ database: this.staged, key, stored: null }))
  }

  async #step(appliedIndex: number, isStaged: boolean, operations: readonly Operation[], ascending = false): Promise<void> {
    const before = this.#unit
    const number = before + 1
    this.#unit = number
    this.#newestIndex = appliedIndex
    try {
      this.#digests.add(operations, ascending)
    } catch (error) {
      throw this.readFailure(error)
    }
    const digests = this.#digests.encode(number)
    const run = (): void => {
      this.#queue(operations, ascending)
      this.#state.put(DIGESTS_KEY, digests, number)
      this.#state.put(STATE_KEY, encodeState(appliedIndex, number, isStaged), number)
    }
    // The very first unit has none before it. (Nothing can come between: it is alone until it is durable.)
    const isFirst = this.#isNew
    this.#isNew = false
    await this.#outcomes.add(() => (isFirst ? this.#state.batch(run) : this.#state.ifVersion(STATE_KEY, before, run)))
    if (this.#closed === null) this.renew()
    this.#digests.committed(operations)
  }

  /** Adds keys in ascending order to a file that is being built. Each call is a unit, so the order survives a retry on a full disk. */
  load(changes: Changes): Promise<void> {
    return this.#step(0, false, this.#operations(changes), true)
  }

  #operations({ slab, tables, keys, places }: Changes, from = 0, to = keys.length): Operation[] {
    const isBuffering = this.view.bufferedChanges > 0
    const operations: Operation[] = []
    const add = ({ space, key }: KeyPlace, stored: Uint8Array | null): number =>
      operations.push({ database: this.databaseOf(space), key, stored })
    for (let at = from; at < to; at++) {
      const table = tables[at] as Table
      const key = keys[at] as ByteString
      const place = places[at] as number
      invariant(!isBuffering || table !== BUFFERED_TABLE, 'nothing is written past the change buffer')
      this.#untouched.delete(table)
      const value = slab.view(place)
      const stored = value === undefined ? null : withChecksum(key, value)
      if (place === NO_MARKER) add(markerOf(table, key), null)
      else if (key.length <= WHOLE_KEY_BYTES) operations.push({ database: this.#tables[table], key, stored })
      else {
        const { markers, end } = placesOf(table, key)
        if (stored !== null) for (const marker of markers) add(marker, NOTHING)
        add(end, stored)
      }
    }
    return operations
  }

  #queue(operations: readonly Operation[], ascending: boolean): void {
    for (const { database, key, stored } of operations) {
      if (stored === null) database.remove(key)
      else if (!ascending || database === this.longKeys || stored === NOTHING) database.put(key, stored)
      else {
        // Unlike other puts, an append has its own promise. The batch's promise reports the same failure.
        const done = database.put(key, stored, { append: true })
        if (done instanceof Promise) done.catch(() => undefined)
      }
    }
  }

  get pageBytes(): number {
    return this.#state.getStats().pageSize
  }

  /** Log index of the newest unit that is committed. To be asked while nothing is being written. */
  get committedIndex(): number {
    return decodeState(this.#readOwn(this.#state, STATE_KEY)).appliedIndex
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
    await Promise.allSettled([...this.#verifications, this.#lastJob])
    await this.#pages.close()
    await this.#writer?.close()
    await this.#fsync.close()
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

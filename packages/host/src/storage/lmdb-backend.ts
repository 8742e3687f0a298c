/**
 * The tables of the store on disk, in LMDB.
 *
 * A batch changes tables in memory (a {@link Memtable}) and is visible at once. When a memtable has gathered enough, or has waited long
 * enough, it goes to LMDB's thread, batch by batch, while the next one gathers; when all of it is durable it is dropped, and the file shows
 * what it showed. So there are two over the file, or a few more behind a long batch. What reads see is the same whether the file has taken
 * up nothing, a part or all of a memtable that lies over it, because that says of each key wholly what it is.
 *
 * A batch over several turns has a memtable of its own, over which only it looks. When it is committed, that takes the place of the one
 * that gathers, which follows the others to the disk.
 */
import {
  type Backend,
  type BackendReplacement,
  type BackendSnapshot,
  type BackendTransfer,
  type OpenBatch,
  ReaderSnapshot,
  ReadThrough,
  type WriteBatch,
} from '@balsa/kv'
import { BalsaError, type IncomingState, invariant, messageOf, type SharedState } from '@balsa/raft'
import { Backlog } from './memtable/backlog.js'
import { whileShared } from './change-buffer/limits.js'
import { CurrentFile, type StagedFile } from './current-file.js'
import { compactCopy } from './maintenance/defragmentation.js'
import { DurabilityLimit } from './flush/durability-limit.js'
import { Memtable } from './memtable/memtable.js'
import { Growth, type GrowthOptions, isMostlyFree } from './maintenance/growth.js'
import { Flush } from './flush/flush.js'
import { LayeredReader } from './memtable/layered-reader.js'
import { LmdbBatch, LmdbOpenBatch } from './lmdb-batch.js'
import { loadEngine } from './lmdb/engine.js'
import { type FileSettings, type LiveVerifyOptions, LmdbFile } from './lmdb/lmdb-file.js'
import { type LmdbBackendOptions, MAX_DELAY_MS, THRESHOLDS, type Thresholds } from './lmdb-options.js'
import { LmdbReplacement } from './maintenance/lmdb-replacement.js'
import { IncomingFile, shareFile } from './maintenance/lmdb-transfer.js'
import { type CurrentDataFile, openCurrent, openVerified } from './integrity/open-verified.js'
import { Scrub } from './maintenance/scrub.js'

/** A data file and how many look at it. */
interface OpenFile {
  readonly file: LmdbFile
  readonly name: string
  holders: number
  replaced: boolean
}

interface LiveFile extends OpenFile {
  readonly growth: Growth
}

export class LmdbBackend extends ReadThrough implements Backend {
  readonly persistent = true
  /**
   * Resolves with the reason when the disk has failed, so that nobody has to wait for the next write to learn of it; never when it does
   * not. DISK_FULL, IO_ERROR, CORRUPT (fatal).
   */
  readonly failed: Promise<BalsaError>
  #tellFailure: (error: BalsaError) => void = () => undefined
  readonly transfer: BackendTransfer = {
    share: () => this.#copyWhenQuiet(() => this.#shareNow()),
    receive: (appliedIndex) => this.#receive(appliedIndex),
    adopt: (appliedIndex) => this.#adopt(appliedIndex),
  }
  readonly #options: LmdbBackendOptions
  readonly #current: CurrentFile
  readonly #scrub: Scrub
  readonly #settings: FileSettings
  readonly #thresholds: Thresholds
  readonly #growing: GrowthOptions
  #live: LiveFile
  readonly #backlog = new Backlog()
  /** Of a batch that nobody else sees yet. */
  #open: { readonly memtable: Memtable; reader: LayeredReader } | null = null
  #adopting = false
  #reader: LayeredReader
  #appliedIndex: number
  #durableIndex: number
  #writing = false
  /** The disk has failed, or a batch. Nothing more sets out for the disk then. */
  #failure: BalsaError | null = null
  #replacement: LmdbReplacement | null = null
  #timer: NodeJS.Timeout | null = null
  readonly #limit = new DurabilityLimit()
  #waiting: { readonly resolve: () => void; readonly reject: (error: unknown) => void }[] = []
  #closing: Promise<void> | null = null
  #committed: Promise<void> = Promise.resolve()
  #removing: Promise<unknown> = Promise.resolve()
  readonly #snapshots = new Set<ReaderSnapshot>()
  /** Those who wait for a moment when nothing is being written to the file. Until they are done nothing is. */
  #atQuiet: { readonly run: () => Promise<void>; readonly reject: (error: unknown) => void }[] = []
  #quiet: Promise<void> | null = null
  #incoming: IncomingFile | null = null
  readonly #shared = new Set<SharedState>()

  private constructor(
    current: CurrentFile,
    { file, name, verification }: CurrentDataFile,
    settings: FileSettings,
    options: LmdbBackendOptions,
  ) {
    super()
    this.failed = new Promise((resolve) => {
      this.#tellFailure = resolve
    })
    this.#current = current
    this.#options = options
    this.#scrub = new Scrub(() => this.#verify(this.#live, { isOptional: true }), verification?.ms ?? 0)
    this.#settings = settings
    this.#thresholds = { ...THRESHOLDS, ...options }
    this.#growing = { needlessBytes: this.#thresholds.needlessBytes, defragment: () => this.defragment(), onOvergrown: options.onOvergrown }
    this.#live = this.#takeUp(file, name)
    this.#appliedIndex = file.appliedIndex
    this.#durableIndex = file.appliedIndex
    this.#reader = this.#layers()
    this.#goOn()
  }

  /** Verifies and opens the store in the directory, or creates one. Throws IO_ERROR, DISK_FULL, CORRUPT, NEWER_VERSION (fatal). */
  static async open(options: LmdbBackendOptions): Promise<LmdbBackend> {
    await loadEngine()
    const settings = { mapBytes: options.mapBytes, retryWhenFull: options.retryWhenFull }
    const current = new CurrentFile(options.fileSystem, options.directory)
    const opened = await openCurrent(current, settings)
    if (opened.verification !== null) options.onVerified?.({ ...opened.verification, occasion: 'start' })
    return new LmdbBackend(current, opened, settings, options)
  }

  /** Verifies the whole data file while reads and writes continue. Corruption fails the backend and rejects with CORRUPT. */
  verify(onProgress?: LiveVerifyOptions['onProgress']): Promise<void> {
    return this.#verify(this.#live, { onProgress })
  }

  async #verify(open: OpenFile, options: LiveVerifyOptions): Promise<void> {
    this.#usable()
    open.holders += 1
    const verification = await open.file.verify(options).finally(() => this.#release(open))
    this.#options.onVerified?.({ ...verification, occasion: options.isOptional === true ? 'scrub' : 'request' })
  }

  get appliedIndex(): number {
    return this.#appliedIndex
  }

  get durableIndex(): number {
    return this.#durableIndex
  }

  get usedBytes(): number {
    this.#usable()
    return this.#backlog.bytes + this.#live.file.usedBytes
  }

  /** What is free in the data file is used before that grows. */
  get totalBytes(): number {
    this.#usable()
    return this.#backlog.bytes + this.#live.file.sizeBytes
  }

  /** Changes that are durable, and not in the pages of their keys yet: see change-buffer/format.ts. */
  get bufferedChanges(): number {
    return this.#live.file.view.bufferedChanges
  }

  protected reader(): LayeredReader {
    return this.#usable()
  }

  write<Result>(appliedIndex: number, run: (batch: WriteBatch) => Result, reached?: () => number): Result {
    const reader = this.#usable()
    this.#demandNext(appliedIndex)
    this.#writing = true
    try {
      const { active } = this.#backlog
      active.begin(appliedIndex, this.#limit.index)
      const result = run(new LmdbBatch(() => reader, active))
      this.#appliedIndex = reached?.() ?? appliedIndex
      active.end(this.#appliedIndex)
      this.#consider()
      return result
    } catch (error) {
      this.#failure ??= new BalsaError('STATE_MACHINE_FAILED', `a write batch failed: ${messageOf(error)}`, { cause: error })
      this.#settle()
      throw error
    } finally {
      this.#writing = false
    }
  }

  begin(appliedIndex: number): OpenBatch {
    this.#usable()
    this.#demandNext(appliedIndex)
    // An open batch can hold millions of changes.
    const memtable = new Memtable(null, { isPacked: true })
    memtable.begin(appliedIndex, Number.POSITIVE_INFINITY)
    const open = { memtable, reader: this.#layers(memtable) }
    this.#open = open
    const readerNow = (): LayeredReader => {
      this.#usable()
      return open.reader
    }
    return new LmdbOpenBatch(readerNow, memtable, () => {
      this.#usable()
      invariant(this.#open === open, 'an open batch is committed once')
      this.#open = null
      this.#backlog.seal(memtable)
      this.#appliedIndex = appliedIndex
      this.#reader = this.#layers()
      this.#consider()
    })
  }

  ready(): Promise<void> | null {
    this.#usable()
    return this.#backlog.isTooMuch ? this.#wait() : null
  }

  /**
   * Gives the disk back what is free in the data file, by a copy that takes its place. Batches and reads go on; only what is written very
   * fast has to wait. Resolves when it is done, and without having done anything when the whole content was replaced meanwhile. Throws
   * UNAVAILABLE (refused) when there is no room for the copy: then everything is as it was.
   */
  defragment(): Promise<void> {
    return this.#copyWhenQuiet(() => this.#defragmentNow())
  }

  /** Verifies first, so that corruption is never copied. */
  async #copyWhenQuiet<Result>(copy: () => Promise<Result>): Promise<Result> {
    await this.verify()
    this.#usable()
    return new Promise((resolve, reject) => {
      this.#atQuiet.push({ run: () => copy().then(resolve, reject), reject })
      this.#commitSoon(0)
      this.#considerQuiet()
    })
  }

  async #defragmentNow(): Promise<void> {
    const live = this.#live
    const name = this.#current.next()
    // While this waits for the disk another content may come, or the end.
    const isWanted = (): boolean =>
      this.#live === live && this.#replacement === null && !this.#adopting && this.#closing === null && this.#failure === null
    this.#backlog.hold()
    live.holders += 1
    const file = await compactCopy({ current: this.#current, from: live.file, name, settings: this.#settings, isWanted }).finally(() => {
      this.#backlog.release()
      this.#release(live)
    })
    if (file === null) return
    // In the same turn: whoever brings another content from here on comes later.
    if (!isWanted()) return this.#release({ file, name, holders: 1, replaced: true })
    await this.#makeCurrent(file, () => this.#current.point(name))
    this.#live = this.#takeUp(file, name)
    this.#relayer()
    live.replaced = true
    this.#release(live)
  }

  limitDurability(index: number): void {
    this.#usable()
    this.#limit.set(index)
  }

  snapshot(): BackendSnapshot {
    this.#usable()
    invariant(!this.#writing, 'no snapshot in the middle of a batch')
    const overlays = this.#backlog.all.map((memtable) => memtable.cut())
    const live = this.#live
    const view = live.file.hold()
    live.holders += 1
    const snapshot = new ReaderSnapshot(this.#appliedIndex, new LayeredReader(overlays, view), () => {
      view.close()
      this.#snapshots.delete(snapshot)
      this.#release(live)
    })
    this.#snapshots.add(snapshot)
    const pin = {}
    return Object.assign(snapshot, { verify: () => this.#verify(live, { pin }) })
  }

  async flush(): Promise<void> {
    this.#usable()
    const goal = this.#backlog.all.find((memtable) => !memtable.isEmpty)
    if (goal === undefined) return
    this.#commitSoon(0)
    while (this.#backlog.all.includes(goal)) await this.#wait()
  }

  replace(): BackendReplacement {
    this.#usable()
    invariant(this.#replacement === null, 'one replacement at a time')
    const replacement = new LmdbReplacement({
      current: this.#current,
      name: this.#current.next(),
      settings: this.#settings,
      onEnd: (file, name) => this.#replaced(file, name),
      onFail: (error) => this.#failed(error),
    })
    this.#replacement = replacement
    return replacement
  }

  async #shareNow(): Promise<SharedState> {
    const { sizeBytes, usedBytes } = this.#live.file
    // What cannot be copied here goes as it is.
    if (sizeBytes > this.#thresholds.smallFileBytes && isMostlyFree(sizeBytes, usedBytes))
      await this.#defragmentNow().catch(() => undefined)
    this.#usable()
    const live = this.#live
    live.holders += 1
    const shared = await shareFile(this.#options.fileSystem, live.file, () => {
      this.#shared.delete(shared)
      this.#release(live)
    })
    this.#shared.add(shared)
    return shared
  }

  async #receive(appliedIndex: number): Promise<IncomingState> {
    this.#usable()
    await this.#incoming?.abort()
    const { fileSystem } = this.#options
    this.#incoming = await IncomingFile.create(fileSystem, this.#current, appliedIndex, this.#settings, () => (this.#incoming = null))
    return this.#incoming
  }

  async #adopt(appliedIndex: number): Promise<boolean> {
    this.#usable()
    const { staged } = this.#current
    if (staged?.index !== appliedIndex || this.#adopting) return false
    this.#adopting = true
    try {
      await this.#adoptFile(staged)
    } finally {
      this.#adopting = false
    }
    return true
  }

  async #adoptFile({ name, index: appliedIndex, isVerified = false }: StagedFile): Promise<void> {
    const path = this.#current.path(name)
    const file = isVerified ? LmdbFile.open({ path, ...this.#settings }) : (await openVerified(path, this.#settings)).file
    await this.#makeCurrent(file, async () => {
      invariant(file.appliedIndex === appliedIndex, 'what was received is found as it was', { appliedIndex })
      await this.#current.point(name)
      await this.#current.unstage({ keepFile: true })
    })
    await this.#replaced(file, name)
  }

  /** `point` is called in the same turn. When it fails, as in a replacement, what CURRENT names now is not certain any more. */
  async #makeCurrent(file: LmdbFile, point: () => Promise<void>): Promise<void> {
    try {
      await point()
    } catch (error) {
      await file.close()
      this.#failed(error)
      throw error
    }
  }

  /** What was received, and then came from the log after all. */
  #dropStaged(): void {
    const { staged } = this.#current
    // While it is adopted, CURRENT may name it already: the end of an older commit must not remove it.
    if (staged === null || this.#adopting || staged.index > this.#durableIndex) return
    const dropped = this.#current.unstage({ keepFile: false }).catch(() => undefined)
    this.#removing = Promise.all([this.#removing, dropped])
  }

  /** Lets those have their turn who wait for a moment when nothing is being written. */
  #considerQuiet(): void {
    if (this.#quiet !== null || this.#backlog.flushing !== null || this.#atQuiet.length === 0 || this.#failure !== null) return
    this.#quiet = this.#runQuiet()
  }

  async #runQuiet(): Promise<void> {
    for (let work = this.#atQuiet.shift(); work !== undefined; work = this.#atQuiet.shift()) await work.run()
    this.#quiet = null
    this.#goOn()
  }

  /** `flush: false` leaves it as the end of the process would: for tests. */
  close({ flush = true }: { readonly flush?: boolean } = {}): Promise<void> {
    this.#closing ??= this.#close(flush)
    return this.#closing
  }

  async #close(flush: boolean): Promise<void> {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
    this.#scrub.stop()
    const usable = this.#failure === null
    this.#failure ??= new BalsaError('STOPPED', 'the backend is closed')
    this.#limit.wake()
    await this.#replacement?.abort()
    // What is left of it goes with the next start.
    await this.#incoming?.abort().catch(() => undefined)
    await this.#quiet
    await this.#committed
    const { file } = this.#live
    try {
      // What was being written must be there as a whole before something follows.
      if (flush && usable && this.#backlog.flushing === null) await this.#flushRest(file)
    } finally {
      for (const snapshot of [...this.#snapshots, ...this.#shared]) snapshot.close()
      await this.#removing
      await file.close()
      this.#settle()
    }
  }

  /** One after the other, as far as the log has it. */
  async #flushRest(file: LmdbFile): Promise<void> {
    for (const memtable of this.#backlog.all.toReversed()) {
      const last = memtable.units.at(-1)
      if (last === undefined) continue
      this.#durableIndex = await this.#flushOne(memtable, file, () => false)
      if (this.#durableIndex < last.appliedIndex) return
    }
  }

  /** What is next for the disk, when nothing is on its way. */
  #goOn(): void {
    const { isWaiting } = this.#backlog
    if (isWaiting && this.#waiting.length > 0) this.#commitSoon(0)
    else if (isWaiting || this.bufferedChanges > 0) this.#consider()
  }

  /** Whether it is time for the disk. */
  #consider(): void {
    if (this.#backlog.divide()) this.#relayer()
    this.#commitSoon(this.#backlog.isDue ? 0 : (this.#options.maxDelayMs ?? MAX_DELAY_MS))
  }

  #commitSoon(delayMs: number): void {
    if (this.#backlog.flushing !== null) return
    if (delayMs === 0) {
      if (this.#timer !== null) clearTimeout(this.#timer)
      this.#timer = null
      this.#begin()
    } else {
      this.#timer ??= setTimeout(() => {
        this.#timer = null
        // Where nobody writes, batches without changes empty the change buffer.
        const isIdle = !this.#backlog.isWaiting && this.#appliedIndex <= this.#limit.index
        if (isIdle && this.bufferedChanges > 0) this.#backlog.active.begin(this.#appliedIndex, this.#limit.index)
        this.#begin()
      }, delayMs).unref()
    }
  }

  #begin(): void {
    if (this.#backlog.flushing !== null || this.#quiet !== null) return
    if (this.#closing !== null || this.#failure !== null) return
    const memtable = this.#backlog.take()
    if (memtable === null) return
    this.#relayer()
    this.#committed = this.#commit(memtable)
  }

  async #commit(memtable: Memtable): Promise<void> {
    const { file } = this.#live
    try {
      const startMs = performance.now()
      await file.makeRoom(memtable)
      const durableIndex = await this.#flushOne(memtable, file, () => this.#closing === null && this.#backlog.flushing === memtable)
      // A replacement has come instead: what was written before it counts for nothing.
      if (this.#backlog.flushing !== memtable) return
      file.renew()
      this.#durableIndex = durableIndex
      if (durableIndex < (memtable.units.at(-1)?.appliedIndex ?? 0)) return
      this.#options.onCommit?.(performance.now() - startMs)
      this.#backlog.taken()
      this.#relayer()
      this.#dropStaged()
      this.#live.growth.look(this.#isPinned)
      this.#considerQuiet()
      this.#goOn()
    } catch (error) {
      this.#failed(error)
      return
    }
    this.#settle()
  }

  #failed(error: unknown): void {
    this.#failure ??= error instanceof BalsaError ? error : new BalsaError('IO_ERROR', String(error), { cause: error })
    if (this.#closing === null) this.#tellFailure(this.#failure)
    this.#settle()
  }

  async #flushOne(memtable: Memtable, file: LmdbFile, isWanted: () => boolean): Promise<number> {
    const isLive = (): boolean => file === this.#live.file
    const onLongMerge = (): void => {
      if (!isWanted()) return
      this.#backlog.hold()
      this.#settle()
    }
    const thresholds = !this.#isPinned ? this.#thresholds : { ...this.#thresholds, buffer: whileShared(this.#thresholds.buffer) }
    try {
      return await new Flush(memtable, { file, thresholds, limit: this.#limit, isWanted, isLive, onLongMerge }).run()
    } finally {
      this.#backlog.release()
    }
  }

  /** Whether a long read transaction keeps pages from being reused. */
  get #isPinned(): boolean {
    return this.#shared.size > 0 || this.#live.file.isVerifying
  }

  #wait(): Promise<void> {
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }))
  }

  /** Something has changed for those who wait. */
  #settle(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const { resolve, reject } of waiting) {
      if (this.#failure === null) resolve()
      else reject(this.#failure)
    }
    if (this.#failure !== null) for (const { reject } of this.#atQuiet.splice(0)) reject(this.#failure)
  }

  #layers(...above: readonly Memtable[]): LayeredReader {
    return new LayeredReader([...above, ...this.#backlog.all], this.#live.file.view)
  }

  #relayer(): void {
    this.#reader = this.#layers()
    if (this.#open !== null) this.#open.reader = this.#layers(this.#open.memtable)
  }

  async #replaced(file: LmdbFile | null, name: string): Promise<void> {
    this.#replacement = null
    if (file === null) return
    if (this.#closing !== null) return file.close()
    invariant(!this.#writing && this.#open === null, 'no replacement in the middle of a batch')
    const old = this.#live
    const committed = this.#committed
    this.#live = this.#takeUp(file, name)
    this.#backlog.clear()
    this.#limit.wake()
    this.#reader = this.#layers()
    this.#appliedIndex = file.appliedIndex
    this.#durableIndex = file.appliedIndex
    old.replaced = true
    this.#removing = Promise.all([this.#removing, committed.then(() => this.#release(old))])
    this.#considerQuiet()
    this.#settle()
    this.#goOn()
  }

  /** Damage ends the backend, whoever finds it: what else is damaged nobody knows. */
  #takeUp(file: LmdbFile, name: string): LiveFile {
    const open = { file, name, holders: 1, replaced: false, growth: new Growth(file, this.#growing) }
    file.onDamage((error) => {
      if (!open.replaced) this.#failed(error)
    })
    return open
  }

  /** The last one who looks at a replaced file closes and removes it. If that fails, the next start does. */
  #release(open: OpenFile): void {
    open.holders -= 1
    if (open.holders > 0 || !open.replaced) return
    const removed = open.file
      .discard()
      .then(() => this.#current.remove(open.name))
      .catch(() => undefined)
    this.#removing = Promise.all([this.#removing, removed])
  }

  #demandNext(appliedIndex: number): void {
    invariant(!this.#writing && this.#open === null, 'one batch at a time')
    invariant(appliedIndex >= this.#appliedIndex, 'the applied index never goes down', { appliedIndex, from: this.#appliedIndex })
  }

  #usable(): LayeredReader {
    if (this.#closing !== null) throw new BalsaError('STOPPED', 'the backend is closed')
    if (this.#failure !== null) throw this.#failure
    return this.#reader
  }
}

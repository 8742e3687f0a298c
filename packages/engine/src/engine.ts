/**
 * The tables of the store on disk. Each is a B+ tree in append-only files, called segments. Branches count the keys below them, so
 * counting a range takes two lookups. A long read, a backup or a transfer keeps a tree's root and pins the files under it.
 *
 * A batch changes copy-on-write trees in memory and appends its larger values to a segment. A checkpoint appends the changed nodes and
 * replaces the manifest. Nothing that a manifest refers to is ever overwritten, so a crash leaves the last checkpoint, and the replica
 * replays the log from there.
 *
 * Why an engine of our own: the state machine needs synchronous range reads, an error instead of a signal when a disk fails, and a checksum
 * behind every result, "absent" included. It must install without a native binary and run on the simulator's disk. LMDB has no checksums
 * and reports read errors as SIGBUS. The LevelDB bindings read ranges asynchronously, and SQLite cannot use the simulator's disk.
 *
 * The index is a B+ tree and not a set of sorted runs, because every put reads the previous version anyway. One tree needs no filters,
 * tombstones or merging reads, and knows exactly how much of each file is live.
 */
import {
  type Backend,
  type BackendReplacement,
  type BackendSnapshot,
  type BackendTransfer,
  type ByteString,
  type OpenBatch,
  ReaderSnapshot,
  ReadThrough,
  type Table,
  type TableReader,
  type WriteBatch,
} from '@balsa/machine/internal'
import { BalsaError, type IncomingState, type SharedState } from '@balsa/raft'
import { invariant, messageOf } from '@balsa/util/internal'
import { EngineContext, type EngineFiles, hasCode, type OnScanProgress, stopped } from './context.js'
import { createDirectory, findManifest, removeLeftovers, segmentNames, stagedName } from './files/directory.js'
import { emptyManifest, MANIFEST, type Manifest } from './files/manifest.js'
import type { SegmentSet } from './files/segment-set.js'
import { Checkpointer } from './maintenance/checkpointer.js'
import { Reclaimer } from './maintenance/reclaimer.js'
import { scrub } from './maintenance/scrub.js'
import { Replacement } from './replacement.js'
import { State } from './state.js'
import { IncomingFiles, OutgoingFiles } from './transfer.js'
import { ForkedTables } from './tree/forked-tables.js'
import { TablesReader } from './tree/tables-reader.js'

export interface EngineOptions extends EngineFiles {
  /** Returns the free bytes on the disk, or null if unknown. Reclaiming space temporarily uses at most half of them. */
  readonly freeBytes?: (() => Promise<number | null>) | undefined
  /** Opens a state whose segments may be missing or short. The caller must do nothing with it but `replace` it. */
  readonly toleratesDamage?: boolean | undefined
  /** Called with the duration of each checkpoint, once it is durable. */
  readonly onCheckpoint?: ((ms: number) => void) | undefined
  /** Called after each reclamation pass that has emptied segments. */
  readonly onReclaimed?: (() => void) | undefined
}

/** The current state with its background work. */
interface Live {
  readonly state: State
  readonly checkpointer: Checkpointer
  readonly reclaimer: Reclaimer
}

/** The longest that back-pressure delays a batch while the disk makes progress. A longer wait could make the member count as stalled. */
const MAX_WAIT_MS = 500

const batchFailure = (cause: unknown): BalsaError =>
  new BalsaError('STATE_MACHINE_FAILED', `a write batch failed: ${messageOf(cause)}`, { cause })

export class Engine extends ReadThrough implements Backend {
  readonly persistent = true
  /** Resolves when a read or write has failed: CORRUPT, IO_ERROR or DISK_FULL. Every call throws that error afterwards. */
  readonly failed: Promise<BalsaError>
  readonly transfer: BackendTransfer = {
    share: () => this.#share(),
    receive: (appliedIndex) => this.#receive(appliedIndex),
    adopt: (appliedIndex) => this.#adopt(appliedIndex),
  }
  readonly #options: EngineOptions
  readonly #context: EngineContext
  #live: Live
  /** States that were received from a peer but not adopted yet. Each is kept until a checkpoint reaches its index, as Raft may need it. */
  #staged: readonly Manifest[]
  /** The files of replaced states that snapshots may still read. */
  #replaced: readonly SegmentSet[] = []
  #lastGeneration: number
  #replacement: Replacement | null = null
  #incoming: IncomingFiles | null = null
  /** Serializes the installation and removal of whole states. Never rejects. */
  #switching: Promise<unknown> = Promise.resolve()
  #limit = Number.POSITIVE_INFINITY
  #isWriting = false
  #scrubAfterTransfer: Promise<void> | null = null
  #failure: BalsaError | null = null
  readonly #failed = Promise.withResolvers<BalsaError>()
  #closing: Promise<void> | null = null

  private constructor(options: EngineOptions, state: State, staged: readonly Manifest[]) {
    super()
    this.failed = this.#failed.promise
    this.#options = options
    this.#context = state.context
    this.#staged = staged
    this.#lastGeneration = Math.max(state.manifest.generation, ...staged.map(({ generation }) => generation))
    this.#live = this.#run(state)
  }

  /** Opens or creates the state in the directory. Reads only manifests. @throws CORRUPT, NEWER_VERSION, IO_ERROR or DISK_FULL. */
  static async open(options: EngineOptions): Promise<Engine> {
    let engine: Engine | null = null
    const context = new EngineContext(options, (error) => {
      if (engine !== null) engine.#fail(error)
    })
    const found = await findManifest(context)
    const state = await State.open(
      context,
      found ?? (await createDirectory(context)),
      options.toleratesDamage === true ? 'salvage' : 'write',
    )
    try {
      engine = new Engine(options, state, found === null ? [] : await removeLeftovers(context, found))
      return engine
    } catch (error) {
      await state.segments.close()
      throw error
    }
  }

  #run(state: State): Live {
    const { freeBytes, onCheckpoint, onReclaimed } = this.#options
    const check = (): void => this.#throwIfFailed()
    const checkpointer = new Checkpointer(state, {
      check,
      limit: () => this.#limit,
      onCheckpoint: (ms) => {
        onCheckpoint?.(ms)
        this.#dropStaged()
        reclaimer.consider()
      },
    })
    const reclaimer: Reclaimer = new Reclaimer(state, checkpointer, {
      check,
      freeBytes: async () => freeBytes?.() ?? null,
      onReclaimed: () => onReclaimed?.(),
    })
    return { state, checkpointer, reclaimer }
  }

  get appliedIndex(): number {
    return this.#live.state.appliedIndex
  }

  get durableIndex(): number {
    return this.#live.state.manifest.appliedIndex
  }

  get usedBytes(): number {
    return this.#live.state.tables.usedBytes
  }

  get totalBytes(): number {
    return Math.max(this.usedBytes, this.#live.state.segments.fileBytes)
  }

  protected reader(): TableReader {
    return this.#usable().state.tables
  }

  /** The length of a value, without reading it; 0 if there is none. */
  lengthOf(table: Table, key: ByteString): number {
    return this.#usable().state.tables.lengthOf(table, key)
  }

  write<Result>(appliedIndex: number, run: (batch: WriteBatch) => Result, reached?: () => number): Result {
    const { tables } = this.#beforeBatch(appliedIndex)
    const bytesBefore = tables.changes.bytes
    this.#isWriting = true
    try {
      const result = run(tables)
      this.#afterBatch(reached?.() ?? appliedIndex, bytesBefore)
      return result
    } catch (error) {
      this.#failure ??= batchFailure(error)
      this.#context.notify()
      throw error
    } finally {
      this.#isWriting = false
    }
  }

  deferWrites(run: (batch: WriteBatch) => void): void {
    invariant(this.#isWriting, 'writes are deferred inside a batch')
    this.#live.state.tables.deferred = (batch) => {
      try {
        run(batch)
      } catch (error) {
        // The tables now hold a part of a batch, so they must not become durable.
        this.#fail(batchFailure(error))
        throw error
      }
    }
  }

  begin(appliedIndex: number): OpenBatch {
    const state = this.#beforeBatch(appliedIndex)
    const fork = new ForkedTables(state.tables)
    const time = state.segments.tick()
    state.openBatchTime = time
    const commit = (): void => {
      invariant(this.#usable().state === state && state.openBatchTime === time, 'an open batch is committed once')
      const bytesBefore = state.tables.changes.bytes
      state.openBatchTime = null
      state.tables.merge(fork)
      this.#afterBatch(appliedIndex, bytesBefore)
      this.#context.notify()
    }
    return Object.assign(fork, { commit })
  }

  #beforeBatch(appliedIndex: number): State {
    const { state, checkpointer } = this.#usable()
    invariant(!this.#isWriting && state.openBatchTime === null, 'one batch at a time')
    invariant(appliedIndex >= state.appliedIndex, 'the applied index never goes down')
    checkpointer.beforeBatch(appliedIndex)
    return state
  }

  #afterBatch(appliedIndex: number, bytesBefore: number): void {
    const { state, checkpointer, reclaimer } = this.#live
    invariant(appliedIndex >= state.appliedIndex, 'a batch does not end before it began')
    state.appliedIndex = appliedIndex
    reclaimer.wrote(state.tables.changes.bytes - bytesBefore)
    checkpointer.changed()
  }

  ready(): Promise<void> | null {
    if (this.#hasBufferSpace()) return null
    const { clock } = this.#context
    const untilMs = clock.now() + MAX_WAIT_MS
    return this.#context.until(() => this.#hasBufferSpace() || clock.now() > untilMs)
  }

  #hasBufferSpace(): boolean {
    const { state, checkpointer, reclaimer } = this.#usable()
    // A read or a snapshot makes the deferred writes. They can exceed the limit between batches, when nothing requests a checkpoint.
    if (checkpointer.isBehind) checkpointer.request()
    return state.segments.hasBufferSpace && !checkpointer.isBehind && !reclaimer.isBehind
  }

  limitDurability(index: number): void {
    this.#limit = index
    this.#usable().checkpointer.advance()
  }

  snapshot(): BackendSnapshot {
    const { appliedIndex, nodes, tables, segments } = this.#usable().state
    invariant(!this.#isWriting, 'no snapshot in the middle of a batch')
    return new ReaderSnapshot(appliedIndex, new TablesReader(nodes, tables.freeze()), segments.pin())
  }

  async flush(): Promise<void> {
    const live = this.#usable()
    const { appliedIndex } = live.state
    const isDurable = live.checkpointer.request()
    await this.#context.until(() => isDurable() || this.#usable() !== live)
    invariant(this.#live !== live || this.durableIndex >= appliedIndex, 'a flush ends when its index is durable', { appliedIndex })
  }

  /** Reclaims all garbage while writes continue. @throws UNAVAILABLE if the disk has too little free space for the copies. */
  defragment(): Promise<void> {
    return this.#maintain(({ reclaimer }) => reclaimer.defragment())
  }

  /** Checks all files while batches continue. @throws CORRUPT or IO_ERROR, which fail the engine, or what `onProgress` throws. */
  verify(onProgress?: OnScanProgress): Promise<void> {
    return this.#maintain(({ state, reclaimer }) => scrub(state, reclaimer, () => this.#usable(), onProgress))
  }

  async #maintain(work: (live: Live) => Promise<void>): Promise<void> {
    const live = this.#usable()
    try {
      await work(live)
    } catch (error) {
      await this.#switching
      // Ignore the error if the state has been replaced in the meantime.
      if (this.#usable() !== live) return
      if (hasCode(error, 'CORRUPT')) this.#fail(error)
      throw error
    }
  }

  replace(): BackendReplacement {
    this.#usable()
    invariant(this.#replacement?.isBuilding !== true, 'one replacement at a time')
    const state = new State(this.#context, emptyManifest(++this.#lastGeneration))
    this.#replacement = new Replacement(state, {
      check: () => this.#usable(),
      install: (activate) => this.#install(async () => state, activate),
    })
    return this.#replacement
  }

  /**
   * A transfer verifies the files as it reads them, and even corrupt garbage fails it. That starts a scrub, which repairs such files or
   * fails the engine, and the next transfer waits for it. A scrub before every transfer would read the whole state twice.
   */
  async #share(): Promise<SharedState> {
    const isScrubbed = this.#scrubAfterTransfer !== null
    await this.#scrubAfterTransfer?.finally(() => (this.#scrubAfterTransfer = null))
    await this.flush()
    return new OutgoingFiles(this.#usable().state, (error) => {
      if (!isScrubbed) {
        // If a full disk prevents the repair, the next transfer reports the damage.
        this.#scrubAfterTransfer ??= this.verify().catch((failure: unknown) => {
          if (!hasCode(failure, 'UNAVAILABLE')) throw failure
        })
        this.#scrubAfterTransfer.catch(() => undefined)
        throw new BalsaError('UNAVAILABLE', `cannot send the state before a scrub: ${error.message}`, { cause: error })
      }
      if (error.code === 'CORRUPT') this.#fail(error)
      throw error
    })
  }

  async #receive(appliedIndex: number): Promise<IncomingState> {
    await this.#incoming?.abort()
    this.#usable()
    this.#incoming = new IncomingFiles(this.#context, ++this.#lastGeneration, appliedIndex, (manifest) => {
      this.#staged = [...this.#staged, manifest]
    })
    return this.#incoming
  }

  async #adopt(appliedIndex: number): Promise<boolean> {
    this.#usable()
    const manifest = this.#staged.findLast((each) => each.appliedIndex === appliedIndex)
    if (manifest === undefined) return false
    this.#staged = this.#staged.filter((each) => each !== manifest)
    const context = this.#context
    const activate = async (): Promise<void> => {
      await context.retry(() => context.fileSystem.rename(context.path(stagedName(manifest.generation)), context.path(MANIFEST)))
      await context.fileSystem.syncDirectory(context.directory)
    }
    await this.#install(() => State.open(context, manifest), activate)
    return true
  }

  /** Replaces the whole state with the one that `open` returns. `activate` makes the new state's manifest the current one. */
  #install(open: () => Promise<State>, activate: () => Promise<void>): Promise<void> {
    const installed = this.#switching.then(async () => {
      const state = await open()
      const old = this.#live
      try {
        // Stop the old state's background work first, because a late checkpoint would overwrite the new manifest.
        await Promise.all([old.reclaimer.stop(), old.checkpointer.stop()])
        this.#usable()
        await activate()
      } catch (error) {
        await state.segments.close()
        throw error
      }
      this.#live = this.#run(state)
      this.#replacement = null
      this.#replaced = [...this.#replaced.filter(({ isGone }) => !isGone), old.state.segments]
      old.state.segments.discard()
      this.#dropStaged()
      this.#context.notify()
    })
    this.#switching = installed.catch((error: unknown) => this.#fail(error))
    return installed
  }

  #dropStaged(): void {
    const obsolete = this.#staged.filter(({ appliedIndex }) => appliedIndex <= this.durableIndex)
    this.#staged = this.#staged.filter((manifest) => !obsolete.includes(manifest))
    for (const name of obsolete.flatMap((manifest) => [stagedName(manifest.generation), ...segmentNames(manifest)])) {
      // Errors are ignored, because the next startup removes leftover files.
      this.#switching = this.#switching.then(() => this.#context.fileSystem.remove(this.#context.path(name))).catch(() => undefined)
    }
  }

  /** Writes a last checkpoint and closes the files. With `flush: false`, it leaves the files as a crash would. */
  close({ flush = true }: { readonly flush?: boolean } = {}): Promise<void> {
    this.#closing ??= this.#close(flush)
    this.#context.notify()
    return this.#closing
  }

  async #close(flush: boolean): Promise<void> {
    if (!flush) this.#failure ??= stopped()
    await this.#replacement?.abort()
    await this.#incoming?.abort().catch(() => undefined)
    await this.#switching
    const { state, checkpointer, reclaimer } = this.#live
    try {
      await Promise.all([reclaimer.stop(), checkpointer.stop()])
      if (this.#failure === null) await checkpointer.writeLast()
    } finally {
      await this.#switching
      for (const segments of [state.segments, ...this.#replaced]) await segments.close()
    }
  }

  #fail(error: unknown): void {
    this.#failure ??= error instanceof BalsaError ? error : new BalsaError('IO_ERROR', messageOf(error), { cause: error })
    if (this.#closing === null) this.#failed.resolve(this.#failure)
    this.#context.notify()
  }

  #throwIfFailed(): void {
    if (this.#failure !== null) throw this.#failure
  }

  #usable(): Live {
    if (this.#closing !== null) throw stopped()
    this.#throwIfFailed()
    return this.#live
  }
}

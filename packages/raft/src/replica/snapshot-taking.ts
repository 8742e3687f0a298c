import type { Input } from '../core/effects.js'
import { BalsaError } from '../base/errors.js'
import type { Storage } from '../log/storage.js'
import type { DurableState, StateMachine } from '../ports/state-machine.js'
import { isDiskFull } from '../space/disk-space.js'
import type { LogIndex, SnapshotMeta } from '../base/types.js'
import { asIndex, ZERO_INDEX } from '../base/types.js'
import type { ApplyLoop, SnapshotPoint } from './apply-loop.js'
import { machineFailure } from './apply-loop.js'
import { isBytes, stopped } from './calls.js'
import type { ConsensusCore } from './consensus-core.js'
import type { LogSpace } from '../space/log-space.js'

/** Controls when the replica takes snapshots automatically. The service can also request one at any time. */
export interface SnapshotPolicy {
  /** A snapshot is taken when it would free more than this many log bytes. -1: never. */
  readonly maxLogBytes: number
  /**
   * How many entries are kept below a snapshot, so that a slightly lagging follower needs no snapshot. Large entries are limited to half of
   * `maxLogBytes` in total.
   */
  readonly trailingEntries: number
}

export interface TakingHooks {
  input(input: Input): void
  taken(meta: SnapshotMeta): void
  failed(error: unknown): void
  track(work: Promise<unknown>): void
}

/** While a peer is being sent a snapshot, the log may grow to this multiple of its limit before the next one is taken. */
const TRANSFER_LOG_FACTOR = 3

/** At least this many entries are kept below a snapshot, whatever their size. */
const MIN_TRAILING_ENTRIES = 16

interface Waiter {
  /** The snapshot must cover at least this index. */
  readonly index: LogIndex
  readonly resolve: (meta: SnapshotMeta) => void
  readonly reject: (error: unknown) => void
}

/** A snapshot either refers to the durable state machine's own files, or contains the whole state. */
type Kind = 'reference' | 'whole'

/** Replaying the log is about this many times slower than receiving the same amount of state. */
const LOG_COST = 4

/**
 * Takes local snapshots, one at a time. The state is captured synchronously between two batches, then streamed to storage while later
 * commands are applied. The log is compacted only when the file is durable.
 *
 * A durable state machine is flushed instead of copied, and the snapshot only refers to its files. A whole snapshot (a full copy) is
 * written only when a peer or the service needs one, or while `needsWholeSnapshots` is set. A reference is placed one entry below the
 * applied index, so that a whole snapshot can always be taken at the applied index.
 */
export class SnapshotTaker<Result> {
  readonly #core: ConsensusCore
  readonly #storage: Storage
  readonly #machine: StateMachine<Result>
  readonly #applyLoop: ApplyLoop<Result>
  readonly #policy: SnapshotPolicy
  readonly #hooks: TakingHooks
  readonly #space: LogSpace | undefined
  #waiters: Waiter[] = []
  #requested: Kind | null = null
  #writing = false
  #stopped = false
  /** Index of the newest snapshot, taken or installed. */
  #snapshotIndex: LogIndex
  /** The estimated bytes applied since the newest snapshot. A long log triggers a snapshot only if enough of it has been applied. */
  #bytesSince = 0
  /** The checksums, by index, of the snapshots that are known to contain the whole state rather than a reference. */
  readonly #whole = new Map<LogIndex, number>()
  /** The next whole snapshot may replace a reference at the same index. */
  #mayReplace = false
  /** The captured state, until the storage starts to read it. */
  #unread: AsyncIterator<Uint8Array> | null = null

  constructor(options: {
    readonly core: ConsensusCore
    readonly storage: Storage
    readonly machine: StateMachine<Result>
    readonly applyLoop: ApplyLoop<Result>
    readonly policy: SnapshotPolicy
    readonly hooks: TakingHooks
    readonly space?: LogSpace | undefined
  }) {
    this.#core = options.core
    this.#storage = options.storage
    this.#machine = options.machine
    this.#applyLoop = options.applyLoop
    this.#policy = options.policy
    this.#hooks = options.hooks
    this.#space = options.space
    this.#snapshotIndex = options.storage.snapshots.latest?.index ?? ZERO_INDEX
    this.#bytesSince = this.#bytesAppliedBeforeStart()
  }

  /** Called after each batch. Starts a snapshot if one is due. */
  applied(bytes: number): void {
    this.#bytesSince += bytes
    this.#space?.applied(bytes, this.#storage.snapshots.latest?.sizeBytes ?? 0)
    if (this.#writing || this.#requested !== null || this.#applyLoop.appliedIndex <= this.#snapshotIndex) return
    if (!this.#hasConfigurationAt(this.#applyLoop.appliedIndex)) return
    if (this.#logTooLong() || (!this.#core.isWitness && this.#machine.wantsSnapshot?.() === true)) {
      this.#request(this.#refers ? 'reference' : 'whole')
    }
  }

  /**
   * Estimates how many log bytes a durable state machine applied before this startup, from its share of the entries. Without this
   * estimate, a member that restarts often would never take a snapshot.
   */
  #bytesAppliedBeforeStart(): number {
    const { firstIndex, lastIndex } = this.#storage.recovered
    const entries = this.#applyLoop.appliedIndex - Math.max(firstIndex - 1, this.#snapshotIndex)
    return entries <= 0 ? 0 : (this.#storage.logBytes * entries) / (lastIndex + 1 - firstIndex)
  }

  get #refers(): boolean {
    return !this.#core.isWitness && this.#durable !== null && this.#durable.needsWholeSnapshots !== true
  }

  get #durable(): DurableState | null {
    return this.#machine.durable ?? null
  }

  /** Returns null if `meta` contains the whole state. Otherwise resolves to a snapshot that does, or rejects like `take`. */
  wholeInsteadOf(meta: SnapshotMeta): Promise<SnapshotMeta> | null {
    if (this.#durable === null || this.#isWhole(meta)) return null
    return this.take().then((latest) => {
      if (this.#isWhole(latest)) return latest
      // Overwrite the reference with a whole snapshot at the same index. A later index may not commit until the peer has caught up.
      this.#mayReplace = true
      return this.#awaitWhole(latest.index)
    })
  }

  #isWhole({ index, checksum }: SnapshotMeta): boolean {
    return this.#whole.get(index) === checksum
  }

  /** Called after a snapshot from the leader has replaced the state. */
  restored(meta: SnapshotMeta): void {
    this.#covered(meta, meta.form === 'state' ? 'reference' : 'whole')
    // Resolve pending snapshot requests even if this is only a reference. No other snapshot can be taken until another entry is applied.
    this.#serve(meta)
    this.#bytesSince = 0
  }

  /**
   * Takes a snapshot on request. Resolves to a durable snapshot at or above the applied index, which may be the existing one. Rejects with
   * INVALID (refused) if nothing was ever applied.
   */
  take(): Promise<SnapshotMeta> {
    const index = this.#applyLoop.appliedIndex
    const latest = this.#storage.snapshots.latest
    if (this.#storage.snapshots.isLatestLost === true) this.#mayReplace = true
    else if (latest !== null && latest.index >= index) {
      // A snapshot at the applied index contains the whole state, unless it is a reference to a directly transferred state.
      if (this.#durable?.transfer === undefined) this.#whole.set(latest.index, latest.checksum)
      return Promise.resolve(latest)
    }
    if (index === ZERO_INDEX) return Promise.reject(new BalsaError('INVALID', 'nothing is applied yet: there is nothing to snapshot'))
    if (!this.#hasConfigurationAt(index)) {
      return Promise.reject(
        new BalsaError('UNAVAILABLE', 'cannot take a snapshot: this member has not applied a cluster configuration yet'),
      )
    }
    return this.#awaitWhole(index)
  }

  #awaitWhole(index: LogIndex): Promise<SnapshotMeta> {
    if (this.#stopped) return Promise.reject(stopped())
    return new Promise((resolve, reject) => {
      this.#waiters.push({ index, resolve, reject })
      if (!this.#writing) this.#request('whole')
    })
  }

  stop(cause?: unknown): void {
    this.#stopped = true
    this.#space?.stop()
    for (const waiter of this.#waiters) waiter.reject(stopped(cause))
    this.#waiters = []
  }

  /** Whether a configuration is known at `index`. A joining member has none at first, and its snapshot would list no members. */
  #hasConfigurationAt(index: LogIndex): boolean {
    return this.#core.configurationAt(index).voters.length > 0
  }

  /** The policy's limit, or less when the disk is short of space. */
  get #maxLogBytes(): number {
    return Math.min(this.#policy.maxLogBytes, this.#space?.limitBytes ?? Number.POSITIVE_INFINITY)
  }

  get #isSpaceShort(): boolean {
    return this.#maxLogBytes < this.#policy.maxLogBytes
  }

  #logTooLong(): boolean {
    const maxLogBytes = this.#maxLogBytes
    if (maxLogBytes < 0) return false
    const { logBytes } = this.#storage
    // Also require that half of `maxLogBytes` was newly applied: a snapshot frees neither uncommitted entries nor those kept for followers.
    if (logBytes <= maxLogBytes || this.#bytesSince < maxLogBytes / 2) return false
    // A durable state can be far larger than `maxLogBytes`. Wait until as many bytes were applied, or the total I/O would be quadratic.
    if (this.#durable?.needsWholeSnapshots === true && this.#bytesSince < (this.#storage.snapshots.latest?.sizeBytes ?? 0)) return false
    const sending = this.#core.peers().some((peer) => peer.state === 'snapshot')
    return !sending || logBytes > TRANSFER_LOG_FACTOR * this.#policy.maxLogBytes
  }

  #request(kind: Kind): void {
    if (this.#stopped) return
    if (this.#requested !== null) {
      if (kind === 'whole') this.#requested = kind
      return
    }
    this.#requested = kind
    this.#applyLoop.whenIdle((point) => {
      const requested = this.#requested
      this.#requested = null
      if (requested === 'reference' && this.#durable !== null) this.#refer(point, this.#durable)
      else this.#write(point)
    })
  }

  #refer({ index, before }: SnapshotPoint, durable: DurableState): void {
    if (this.#stopped || before === null || before.index <= this.#snapshotIndex || !this.#hasConfigurationAt(before.index)) return
    this.#writing = true
    this.#bytesSince = 0
    const description = { ...before, configuration: this.#core.configurationAt(before.index) }
    // `close` must not wait for the flush: after a log failure, the state may never become durable.
    durable.flush(index).then(
      () => {
        if (!this.#stopped)
          this.#finish('reference', this.#storage.snapshots.write(description, durable.reference(before.index)), before.index)
      },
      (error: unknown) => this.#failed(error),
    )
  }

  #write({ index, term, timeMs }: SnapshotPoint): void {
    const replace = this.#mayReplace && index === this.#snapshotIndex
    this.#mayReplace = false
    if (this.#stopped || (index <= this.#snapshotIndex && !replace)) return this.#space?.clear()
    this.#writing = true
    this.#bytesSince = 0
    this.#space?.snapshotStarted()
    const configuration = this.#core.configurationAt(index)
    let chunks: AsyncIterable<Uint8Array> | null
    try {
      chunks = this.#core.isWitness ? null : this.#captureChunks()
    } catch (error) {
      this.#hooks.failed(machineFailure('snapshot', error))
      return
    }
    this.#finish('whole', this.#storage.snapshots.write({ index, term, timeMs, configuration }, chunks, replace), index)
  }

  #finish(kind: Kind, writing: Promise<SnapshotMeta>, index: LogIndex): void {
    const written = writing.then(
      // If a received snapshot overtook this write, `meta` is that snapshot, which may be a reference.
      (meta) => this.#written(meta, meta.index === index ? kind : 'reference'),
      (error: unknown) => this.#failed(error),
    )
    this.#hooks.track(written)
  }

  #failed(error: unknown): void {
    const space = this.#durable === null && !this.#stopped ? this.#space : undefined
    if (space !== undefined && isDiskFull(error)) return space.snapshotDidNotFit(error, () => this.#retry())
    this.#writing = false
    if (!this.#stopped) this.#hooks.failed(error)
  }

  #retry(): void {
    // Release the failed attempt's capture, or the state machine would keep one for each attempt.
    this.#unread?.return?.().catch(() => undefined)
    this.#unread = null
    this.#writing = false
    this.#mayReplace ||= this.#storage.snapshots.isLatestLost === true
    this.#request('whole')
  }

  /** Captures the state by requesting the first chunk now. A generator runs only on that request, and would otherwise see a later state. */
  #captureChunks(): AsyncIterable<Uint8Array> {
    const isStopped = (): boolean => this.#stopped
    const iterator = this.#machine.snapshot()[Symbol.asyncIterator]()
    const first = iterator.next()
    // The consumer handles a failure later. Avoid an unhandled rejection until then.
    first.catch(() => undefined)
    this.#unread = iterator
    const onRead = (): void => void (this.#unread = null)
    async function* chunks(): AsyncGenerator<Uint8Array> {
      onRead()
      let exhausted = false
      try {
        for (let result = await first; ; result = await iterator.next()) {
          exhausted = result.done === true
          if (result.done === true) return
          if (isStopped()) throw stopped()
          if (!isBytes(result.value)) throw new TypeError('a chunk of a snapshot must be a Uint8Array')
          yield result.value
        }
      } catch (error) {
        throw isStopped() ? error : machineFailure('snapshot', error)
      } finally {
        if (!exhausted) await iterator.return?.()
      }
    }
    return chunks()
  }

  #written(meta: SnapshotMeta, kind: Kind): void {
    this.#writing = false
    if (this.#stopped) return
    this.#covered(meta, kind)
    this.#space?.sample(meta.sizeBytes)
    const firstIndexToKeep = asIndex(Math.max(1, meta.index + 1 - this.#trailingEntries))
    const stateBytes = this.#durable?.sizeBytes ?? meta.sizeBytes
    const isLogCostly = this.#isSpaceShort || this.#storage.logBytes > Math.max(0, this.#policy.maxLogBytes) + stateBytes / LOG_COST
    this.#hooks.input({ type: 'snapshotTaken', meta, firstIndexToKeep, isLogCostly })
    this.#hooks.taken(meta)
    if (this.#waiters.length > 0) this.#request('whole')
  }

  /** How many entries to keep below a snapshot, estimated from the average entry size. */
  get #trailingEntries(): number {
    const { maxLogBytes, trailingEntries } = this.#policy
    if (maxLogBytes < 0) return trailingEntries
    const entryBytes = this.#storage.logBytes / Math.max(1, this.#core.lastIndex + 1 - this.#core.firstIndex)
    const fitting = Math.floor(this.#maxLogBytes / 2 / Math.max(1, entryBytes))
    if (!this.#isSpaceShort) return Math.min(trailingEntries, Math.max(MIN_TRAILING_ENTRIES, fitting))
    // Keep some entries if possible. A lagging follower's disk is probably short of space too, and a snapshot would need more.
    return this.#space?.isExhausted === true ? 0 : Math.min(trailingEntries, fitting)
  }

  #covered(meta: SnapshotMeta, kind: Kind): void {
    this.#space?.clear()
    if (meta.index > this.#snapshotIndex) this.#snapshotIndex = meta.index
    if (kind === 'reference') return
    this.#whole.set(meta.index, meta.checksum)
    this.#serve(meta)
  }

  #serve(meta: SnapshotMeta): void {
    const served = this.#waiters.filter((waiter) => waiter.index <= meta.index)
    if (served.length === 0) return
    this.#waiters = this.#waiters.filter((waiter) => waiter.index > meta.index)
    for (const waiter of served) waiter.resolve(meta)
  }
}

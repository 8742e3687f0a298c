/** Keeps the contents of one mirror current: loads them, follows the watch, reloads after compaction, and measures their age. */
import { isKeyLease, type KeyRange } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { toKeyRange } from '../../api/calls/selection.js'
import type { WatchCall } from '../../api/calls/watch-call.js'
import { Waiting } from '../../api/calls/waiting.js'
import { Budget, hasCode } from '../../api/calls/budget.js'
import type { KeyPrefix } from '../../api/views/key-prefix.js'
import type { CallOptions, KeyValue, Selection, WatchEvent } from '../../api/store-types.js'
import { forLibrary } from '../../api/calls/watch-limit.js'
import { CatchUp } from './catch-up.js'
import { bytesOf, Contents, tooLarge, type MirroredVersion, type Write } from './contents.js'
import type { MirrorEnvironment } from './environment.js'
import { KeyTtl, KeyTtls } from './key-ttls.js'
import { entriesOf, pageOf } from '../../api/calls/ranges.js'

const HEARTBEAT_MS = 1000
/** The minimum number of heartbeats per `maxStaleMs`, so that one slow heartbeat does not cause TOO_STALE. */
const HEARTBEATS_PER_STALE_LIMIT = 4
const RETRY_MS = 200
/** The maximum number of events in a batch. The leases of a batch's events are looked up together. */
const MAX_BATCH_EVENTS = 8192
const MIN_PAGE_BYTES = 64 * 1024
/** How long one page of a load should occupy the connection. The store's other responses, such as lease renewals, wait behind it. */
const PAGE_TRANSFER_MS = 200
const FINAL_CODES = ['STOPPED', 'CLUSTER_MISMATCH', 'PERMISSION_DENIED', 'UNAUTHENTICATED', 'INVALID', 'TOO_LARGE'] as const

export interface FollowerSettings {
  /** The mirrored keys, including the namespace's prefix. */
  readonly selection: Selection
  /** The namespace's prefix, which is stripped from the keys that the mirror shows. */
  readonly prefix: KeyPrefix | null
  readonly maxStaleMs: number
  readonly maxBytes: number
}

interface Transaction {
  readonly revision: number
  readonly writes: readonly Write[]
}

export class Follower {
  readonly settings: FollowerSettings
  readonly range: KeyRange
  readonly contents: Contents
  readonly ttls: KeyTtls
  readonly closed: Promise<BalsaError | null>
  /** The error that reads throw once the mirror has closed. Null while it is open. */
  error: BalsaError | null = null
  /** The contents hold every write that was acknowledged before this time. */
  currentAtMs = Number.NEGATIVE_INFINITY
  /** Reads throw until the mirror reaches this revision. It is set when a write of this store resolves before the mirror shows it. */
  requiredRevision = 0
  readonly #environment: MirrorEnvironment
  readonly #catchUp: CatchUp
  readonly #stop = new AbortController()
  /** The options for background calls. They have no deadline, so the calls wait out any outage. */
  readonly #noDeadline = { signal: this.#stop.signal, deadlineMs: Number.POSITIVE_INFINITY }
  /** Maps each lease that this store has revoked to the revision of the revocation, until the mirror reaches that revision. */
  readonly #revoked = new Map<bigint, number>()
  /** The most entries and leases that one load has read. A load that keeps starting again does not raise it. */
  #loadSteps = 0
  #watch: WatchCall | null = null
  readonly #closed = Promise.withResolvers<BalsaError | null>()

  constructor(environment: MirrorEnvironment, settings: FollowerSettings) {
    const { signal } = this.#stop
    this.#environment = environment
    this.settings = settings
    this.range = toKeyRange(settings.selection)
    this.ttls = new KeyTtls(environment, signal)
    this.contents = new Contents(environment.mirrorClock, this.ttls, settings.maxBytes)
    const requestProgress = (): void => this.#watch?.requestProgress()
    this.#catchUp = new CatchUp(environment, { selection: settings.selection, contents: this.contents, signal, requestProgress })
    this.closed = this.#closed.promise
    const stopListening = environment.suspensions.onResume(() => {
      this.ttls.resume()
      // Ignore a failure: the next heartbeat follows, and reports permanent errors.
      this.#confirm().catch(() => undefined)
    })
    signal.addEventListener('abort', stopListening)
  }

  /** Starts following the store, and resolves after the first load. */
  async start(options: CallOptions): Promise<void> {
    let budget = new Budget(this.#environment, 'mirror', options)
    let isLoaded = false
    void this.#repeat(async () => {
      if (!isLoaded) await this.#load()
      isLoaded = true
      await this.#follow().catch((error: unknown) => {
        if (!hasCode(error, 'COMPACTED')) throw error
        isLoaded = false
      })
    })
    const hasOwnDeadline = options.deadlineMs !== undefined
    // A load can take any number of requests, so the default deadline only ends one that has stopped making progress.
    do {
      const stepsBefore = this.#loadSteps
      await this.reach(1, 'mirror', budget.remaining()).catch((error: unknown) => {
        if (hasOwnDeadline || !hasCode(error, 'DEADLINE') || this.#loadSteps === stepsBefore) throw error
      })
      if (!hasOwnDeadline) budget = new Budget(this.#environment, 'mirror', options)
    } while (this.contents.revision === 0)
    // Sync after a long load. Otherwise the mirror could already be too stale for its first read.
    if (this.#untilHeartbeatMs <= 0) await this.sync(budget.remaining())
    void this.#repeat(() => this.#heartbeat())
  }

  async sync(options: CallOptions): Promise<void> {
    if (this.error !== null) throw this.error
    const startMs = this.#environment.mirrorClock.now()
    const budget = new Budget(this.#environment, 'sync', options)
    const catchUp = async (): Promise<void> => this.reach(await this.#storeRevision(budget.remaining()), 'sync', budget.remaining())
    await catchUp()
    // Confirm expiries with the cluster. If a key's lease is gone and catching up brings no newer version, the key has expired.
    const missing = await budget.wait(() => this.ttls.confirm())
    if (missing.length > 0) await catchUp()
    for (const ttl of missing) this.ttls.hide(ttl)
    this.currentAtMs = Math.max(this.currentAtMs, startMs)
    const endMs = this.#environment.mirrorClock.now()
    if (endMs - this.currentAtMs <= this.settings.maxStaleMs / 2) return
    // After a long wait, the mirror would be too stale for the read that follows.
    try {
      await catchUp()
      this.currentAtMs = Math.max(this.currentAtMs, endMs)
    } catch {
      // The sync itself has succeeded. A read reports the mirror's age or its error.
    }
  }

  /** Waits until the mirror has reached `revision`. Throws DEADLINE, ABORTED or the error that closed the mirror. */
  async reach(revision: number, call: 'mirror' | 'sync' | 'write', options: CallOptions): Promise<void> {
    if (this.error === null && this.contents.revision >= revision) return
    const waiting = new Waiting(this.#environment.clock, call, options)
    waiting.endWith(this.#stop.signal)
    try {
      await this.#catchUp.reach(revision, waiting.signal, call === 'write' ? 'write' : 'read')
    } catch {
      throw this.error ?? waiting.error
    } finally {
      waiting.close()
    }
  }

  /** Records that this store revoked `lease`. Put events for that lease may still arrive from before `revision`; their keys are hidden. */
  hideLease(lease: bigint, revision: number): void {
    this.#revoked.set(lease, revision)
  }

  /** Closes the mirror. `error` is null if the application closed it. */
  close(error: BalsaError | null): void {
    if (this.error !== null) return
    this.error = error ?? new BalsaError('STOPPED', 'the mirror is closed')
    this.#stop.abort(this.error)
    this.contents.clear()
    this.#closed.resolve(error)
  }

  /** Runs `work` until the mirror closes, with a pause after each transient failure. */
  async #repeat(work: () => Promise<void>): Promise<void> {
    while (this.error === null) {
      try {
        await work()
      } catch (cause) {
        const error = cause instanceof BalsaError ? cause : new BalsaError('INVARIANT', `the mirror failed: ${messageOf(cause)}`, { cause })
        if (error.family === 'fatal' || hasCode(error, ...FINAL_CODES)) this.close(error)
        await this.#pause(RETRY_MS)
      }
    }
  }

  async #pause(delayMs: number): Promise<void> {
    const waiting = new Waiting(this.#environment.mirrorClock, 'mirror', { signal: this.#stop.signal })
    await waiting.pause(delayMs)
    waiting.close()
  }

  get #untilHeartbeatMs(): number {
    const intervalMs = Math.min(HEARTBEAT_MS, this.settings.maxStaleMs / HEARTBEATS_PER_STALE_LIMIT)
    return this.currentAtMs + intervalMs - this.#environment.mirrorClock.now()
  }

  async #heartbeat(): Promise<void> {
    await this.#pause(Math.max(1, this.#untilHeartbeatMs))
    await this.#confirm()
  }

  async #confirm(): Promise<void> {
    const startMs = this.#environment.mirrorClock.now()
    await this.reach(await this.#storeRevision(this.#noDeadline), 'sync', this.#noDeadline)
    this.currentAtMs = Math.max(this.currentAtMs, startMs)
  }

  /** Gets the store's revision with a linearizable read. It reads the selection's first key, which the user has permission to read. */
  async #storeRevision(options: CallOptions): Promise<number> {
    return (await this.#environment.store.range(this.range.key, { ...options, keysOnly: true })).revision
  }

  async #load(): Promise<void> {
    const { mirrorClock } = this.#environment
    const { maxBytes } = this.settings
    const startMs = mirrorClock.now()
    const revision = await this.#storeRevision(this.#noDeadline)
    const versions: MirroredVersion[] = []
    let [bytes, steps] = [0, 0]
    const step = (): void => {
      this.#loadSteps = Math.max(this.#loadSteps, ++steps)
    }
    for await (const entry of this.#entriesAt(revision, mirrorClock.now() - startMs)) {
      const version = this.#versionOf(entry)
      bytes += bytesOf(version.entry)
      if (bytes > maxBytes) throw tooLarge(maxBytes)
      versions.push(version)
      step()
    }
    const ttls = versions.flatMap(({ ttl }) => ttl ?? [])
    await this.ttls.measure(ttls, step)
    if (this.error !== null) return
    this.currentAtMs = Math.max(this.currentAtMs, startMs)
    if (revision > this.contents.revision)
      this.contents.replace(
        revision,
        versions.map((version) => this.#hiddenIfRevoked(version)),
      )
    this.#advanced()
  }

  /** Reads the selection in pages whose size follows the speed of the link. */
  #entriesAt(revision: number, firstRoundTripMs: number): AsyncIterable<KeyValue> {
    const clock = this.#environment.mirrorClock
    let [maxBytes, roundTripMs] = [MIN_PAGE_BYTES, firstRoundTripMs]
    return entriesOf(this.settings.selection, { revision }, async (query) => {
      const sentMs = clock.now()
      const answer = await this.#environment.query({ ...query, maxBytes }, this.#noDeadline)
      const tookMs = clock.now() - sentMs
      roundTripMs = Math.min(roundTripMs, tookMs)
      const factor = Math.min(4, PAGE_TRANSFER_MS / (tookMs - roundTripMs))
      maxBytes = Math.min(query.maxBytes, Math.max(MIN_PAGE_BYTES, Math.floor(maxBytes * factor)))
      return pageOf(answer, 0)
    })
  }

  /** Applies watch events to the contents. It never returns normally: it ends by throwing. */
  async #follow(): Promise<void> {
    const options = forLibrary({ fromRevision: this.contents.revision + 1, progress: true, signal: this.#stop.signal })
    const watch = this.#environment.watch(this.settings.selection, options)
    this.#watch = watch
    try {
      for (;;) {
        const batch = await this.#readBatch(watch)
        await this.ttls.measure(batch.flatMap(({ writes }) => writes.flatMap(({ version }) => version?.ttl ?? [])))
        for (const { revision, writes } of batch) {
          if (this.error === null && revision > this.contents.revision) this.#apply(revision, writes)
        }
        this.#advanced()
      }
    } finally {
      this.#watch = null
      watch.end(null)
    }
  }

  /** Waits for one whole transaction, and returns it together with any further transactions that are already queued. */
  async #readBatch(watch: WatchCall): Promise<Transaction[]> {
    const batch: Transaction[] = []
    let writes: Write[] = []
    for (let events = 0; batch.length === 0 || writes.length > 0 || (watch.hasQueued && events < MAX_BATCH_EVENTS); events++) {
      const { value: event } = await watch.next()
      if (event === undefined) throw new BalsaError('STOPPED', 'the store is closed')
      if (event.type !== 'progress') writes.push(this.#writeOf(event))
      if (event.type !== 'progress' && event.more) continue
      batch.push({ revision: event.revision, writes })
      writes = []
    }
    return batch
  }

  #writeOf(event: Exclude<WatchEvent, { readonly type: 'progress' }>): Write {
    if (event.type === 'delete') return { key: this.settings.prefix?.strip(event.key) ?? event.key, version: null }
    const version = this.#versionOf(event.entry)
    return { key: version.entry.key, version }
  }

  #versionOf(entry: KeyValue): MirroredVersion {
    return { entry: this.settings.prefix?.entry(entry) ?? entry, ttl: isKeyLease(entry.lease) ? new KeyTtl(entry.lease) : null }
  }

  #apply(revision: number, writes: readonly Write[]): void {
    this.contents.apply(
      revision,
      writes.map(({ key, version }) => ({ key, version: version === null ? null : this.#hiddenIfRevoked(version) })),
    )
  }

  #hiddenIfRevoked(version: MirroredVersion): MirroredVersion {
    const { entry } = version
    if (entry.modRevision > (this.#revoked.get(entry.lease) ?? 0)) return version
    return { entry, ttl: Object.assign(new KeyTtl(entry.lease), { latestMs: Number.NEGATIVE_INFINITY }) }
  }

  #advanced(): void {
    this.#catchUp.advanced()
    for (const [lease, revision] of this.#revoked) if (revision <= this.contents.revision) this.#revoked.delete(lease)
  }
}

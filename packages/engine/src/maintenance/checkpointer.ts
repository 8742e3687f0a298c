/**
 * Decides when the tables become durable. It freezes them (a "cut") and writes that version as a checkpoint.
 *
 * Safety: the Raft log is the only write-ahead log, and the state must never be ahead of it. So a cut is written only once `limit()`, the
 * highest index that may become durable, has reached it. Values may reach the disk earlier, but no manifest refers to them.
 */
import type { Timer } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import { MANIFEST, writeManifest } from '../files/manifest.js'
import type { Cut, State } from '../state.js'

/** A checkpoint is cheap if it has at most this many bytes of nodes for each log entry. Scattered writes change a leaf each. */
const CHEAP_BYTES_PER_ENTRY = 1024

export interface CheckpointHooks {
  /** The highest applied index that may become durable. */
  limit(): number
  /** Throws once the engine has failed. */
  check(): void
  onCheckpoint(ms: number): void
}

/** A frozen version of the tables, with the sequence number of the last change that it contains. */
type NumberedCut = Cut & { readonly change: number }

export class Checkpointer {
  readonly #state: State
  readonly #hooks: CheckpointHooks
  /** The frozen versions that wait to be written, oldest first. */
  readonly #cuts: NumberedCut[] = []
  #lastChange = 0
  #cutChange = 0
  #wantedChange = 0
  #durableChange = 0
  /** The applied index at the last request. */
  #wantedIndex: number
  #timer: Timer | null = null
  #running: Promise<void> | null = null
  #isStopped = false

  constructor(state: State, hooks: CheckpointHooks) {
    this.#state = state
    this.#hooks = hooks
    this.#wantedIndex = state.appliedIndex
  }

  /** Whether the changed nodes that await a checkpoint have reached `dirtyBytes`, so that writers should wait. */
  get isBehind(): boolean {
    return this.#state.tables.changes.nodeBytes >= this.#state.context.limits.dirtyBytes
  }

  /** Freezes the tables before a batch takes them past `limit()`. Otherwise a shutdown would have no version that may become durable. */
  beforeBatch(appliedIndex: number): void {
    const limit = this.#hooks.limit()
    if (appliedIndex > limit && this.#state.appliedIndex <= limit && this.#cuts.length === 0) this.#cut()
  }

  changed(): void {
    this.#lastChange += 1
    const { tables, context } = this.#state
    let { nodeBytes, valueBytes } = tables.changes
    for (const { changes } of this.#cuts) {
      nodeBytes += changes.nodeBytes
      valueBytes += changes.valueBytes
    }
    const entries = this.#state.appliedIndex - this.#wantedIndex
    const savesReplay = entries >= Math.max(context.limits.replayEntries, nodeBytes / CHEAP_BYTES_PER_ENTRY)
    if (savesReplay || nodeBytes >= context.limits.dirtyBytes || valueBytes >= context.limits.slackBytes) this.request()
    else if (!this.#isStopped) this.#timer ??= context.clock.setTimer(context.limits.maxDelayMs, () => void this.request())
  }

  /** Asks for a checkpoint of all changes so far. The returned function tells whether they are durable. */
  request(): () => boolean {
    const change = this.#lastChange
    this.#wantedChange = change
    this.#wantedIndex = this.#state.appliedIndex
    this.#cancelTimer()
    this.advance()
    return () => this.#durableChange >= change
  }

  /** Starts the requested checkpoint, if `limit()` allows its index to become durable. */
  advance(): void {
    if (this.#running !== null || this.#isStopped || this.#wantedChange <= this.#durableChange) return
    // While a frozen version waits for `limit()` to reach it, freeze no newer one. Otherwise the checkpoint might be postponed forever.
    if ((this.#cuts.at(-1)?.appliedIndex ?? 0) <= this.#hooks.limit() && this.#cutChange < this.#wantedChange) this.#cut()
    const cut = this.#takeAllowed()
    if (cut === null) return
    this.#running = this.#write(cut).then(() => {
      this.#running = null
      this.advance()
      this.#state.context.notify()
    }, this.#state.context.fail)
  }

  #cut(): void {
    if (this.#cutChange === this.#lastChange) return
    this.#cutChange = this.#lastChange
    try {
      this.#cuts.push({ ...this.#state.cut(), change: this.#lastChange })
    } catch (error) {
      // A deferred write has failed. Do not throw, because the caller may be a timer.
      this.#state.context.fail(error)
    }
  }

  /** Dequeues the frozen versions that may become durable. Returns the newest, merged with the changes of the older ones. */
  #takeAllowed(): NumberedCut | null {
    const allowed = this.#cuts.splice(0, this.#cuts.findLastIndex(({ appliedIndex }) => appliedIndex <= this.#hooks.limit()) + 1)
    const newest = allowed.pop() ?? null
    for (const { changes } of allowed) newest?.changes.absorb(changes)
    return newest
  }

  async #write(cut: NumberedCut): Promise<void> {
    const { context } = this.#state
    const startMs = context.clock.now()
    // Let the caller's synchronous batch finish first.
    await Promise.resolve()
    const manifest = await this.#state.prepare(cut, () => this.#hooks.check())
    this.#hooks.check()
    invariant(cut.change > this.#durableChange, 'a checkpoint has changes that are not durable yet')
    await writeManifest(context, MANIFEST, manifest)
    await this.#state.checkpointed(manifest, cut)
    this.#durableChange = cut.change
    this.#hooks.onCheckpoint(context.clock.now() - startMs)
  }

  #cancelTimer(): void {
    this.#timer?.cancel()
    this.#timer = null
  }

  /** Resolves when no checkpoint is in flight. None starts afterwards. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#cancelTimer()
    await this.#running
  }

  /** Writes a final checkpoint of the newest version that may become durable. Call it after `stop`. */
  async writeLast(): Promise<void> {
    invariant(this.#isStopped && this.#running === null, 'no other checkpoint can overwrite the last one')
    this.#cut()
    this.#hooks.check()
    const cut = this.#takeAllowed()
    if (cut !== null) await this.#write(cut)
  }
}

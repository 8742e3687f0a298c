import { BalsaError } from '@balsa/util/internal'
import type { SnapshotMeta } from '../../base/types.js'
import type { Clock } from '../../ports/clock.js'
import { isDiskFull } from '../../space/disk-space.js'
import type { SpaceKeeper } from '../../space/space-keeper.js'
import { MILLISECONDS } from '../../core/timers.js'

const MIB = 1024 * 1024

interface CopyParts {
  readonly space: Pick<SpaceKeeper, 'freeBytes' | 'leastBytes'> | undefined
  readonly clock: Clock
  readonly applyLoop: { readonly appliedIndex: number }
  readonly storage: { readonly logBytes: number }
  /** Reads a snapshot of the state without storing it, and resolves to its size. */
  measure(): Promise<number>
  readonly warn: (error: BalsaError) => void
}

interface Failure {
  copyBytes: number
  /** The room for the log that grows during the transfer. */
  readonly marginBytes: number
  /** Whether the reported free bytes show the shortage. Under a quota, or without inodes, they may not. */
  readonly isReported: boolean
  /** The failed write's error. */
  readonly cause?: BalsaError
  pauseMs: number
  atMs: number
}

/**
 * Decides whether to write a copy of a durable state for a peer. A copy that does not fit fills the disk for a moment, and so does one that
 * leaves too little room for the writes during its transfer. So it is written again only once it may succeed. The first attempt is always
 * made, because the reported free bytes can be too low.
 */
export class CopySpace {
  readonly #parts: CopyParts
  /** Null unless the last attempt ran out of space. */
  #failure: Failure | null = null
  /** The size of the last copy, the free space that it left, and the size of the log at that time. */
  #written = { copyBytes: 0, spareBytes: 0, logBytes: 0 }
  #fills = 0
  #applied = { index: 0, atMs: 0 }

  constructor(parts: CopyParts) {
    this.#parts = parts
  }

  /** The free bytes that a copy needs, as the last attempt has shown. */
  get neededBytes(): number {
    return this.#failure === null ? this.#written.copyBytes : this.#neededBytes(this.#failure)
  }

  /** The free bytes to report to a leader. They count as 0 while a copy is known not to fit. Infinity if unknown. */
  get usableBytes(): number {
    const failure = this.#failure
    if (failure === null || this.#parts.clock.now() >= failure.atMs + failure.pauseMs) return this.#freeBytes
    return failure.isReported && this.#freeBytes >= this.neededBytes ? this.#freeBytes : 0
  }

  /** Calls `write`, or throws NO_SPACE (refused) with the bytes that the copy needs. */
  async attempt(write: () => Promise<SnapshotMeta>): Promise<SnapshotMeta> {
    const previous = this.#failure
    if (previous !== null && !(await this.#mayFit(previous))) throw this.#errorOf(previous)
    const freeBytes = this.#freeBytes
    try {
      const meta = await write()
      this.#failure = null
      this.#written = { copyBytes: meta.sizeBytes, spareBytes: this.#freeBytes, logBytes: this.#parts.storage.logBytes }
      return meta
    } catch (cause) {
      if (this.#parts.space === undefined || !isDiskFull(cause)) throw cause
      const copyBytes = await this.#parts.measure()
      const isReported = Math.min(freeBytes, this.#freeBytes) < copyBytes + this.#parts.space.leastBytes
      throw this.#fail({ copyBytes, marginBytes: 0, isReported, cause })
    }
  }

  /**
   * Called if the disk fills while a copy is being sent. The margin follows the log's growth since the copy was written, because another
   * program may have filled the disk. It doubles with each fill, because the state machine's files grow too.
   */
  filled(): void {
    const { copyBytes, spareBytes, logBytes } = this.#written
    if (copyBytes === 0) return
    const grownBytes = Math.max(this.#parts.space?.leastBytes ?? 0, this.#parts.storage.logBytes - logBytes)
    this.#fail({ copyBytes, marginBytes: 2 * Math.min(spareBytes, grownBytes * 2 ** ++this.#fills), isReported: true })
  }

  #fail(facts: Omit<Failure, 'pauseMs' | 'atMs'>): BalsaError {
    const { clock, applyLoop, warn } = this.#parts
    const { atMs, pauseMs } = this.#failure ?? { atMs: -Infinity, pauseMs: 0 }
    // The copies for two peers can fail together. Only a pause that has passed was too short.
    this.#failure = { ...facts, pauseMs: clock.now() >= atMs + pauseMs ? longer(pauseMs) : pauseMs, atMs: clock.now() }
    this.#applied = { index: applyLoop.appliedIndex, atMs: clock.now() }
    const error = this.#errorOf(this.#failure)
    warn(error)
    return error
  }

  #errorOf(failure: Failure): BalsaError {
    const { isReported, cause } = failure
    const mib = Math.ceil(this.#neededBytes(failure) / MIB)
    const [problem, remedy] =
      isReported || cause === undefined
        ? [`its copy needs ${mib} MiB of free space on this disk`, 'Free that much in the data directory, or delete data.']
        : [`the disk refused its copy: ${cause.message}`, `The copy needs one inode and ${mib} MiB, within any quota.`]
    const hint = `${remedy} This member keeps running, and the peer catches up afterwards.`
    return new BalsaError('NO_SPACE', `cannot send the state to a peer: ${problem}`, { hint, cause })
  }

  async #mayFit(failure: Failure): Promise<boolean> {
    const { clock, applyLoop } = this.#parts
    const nowMs = clock.now()
    if (applyLoop.appliedIndex !== this.#applied.index) this.#applied = { index: applyLoop.appliedIndex, atMs: nowMs }
    const isDue = nowMs >= failure.atMs + failure.pauseMs
    if (!failure.isReported) return isDue
    if (isDue) {
      failure.atMs = nowMs
      failure.pauseMs = longer(failure.pauseMs)
      // Deleting data is one remedy.
      failure.copyBytes = await this.#parts.measure()
    }
    return this.#freeBytes >= this.#neededBytes(failure)
  }

  #neededBytes({ copyBytes, marginBytes }: Failure): number {
    const { clock, space } = this.#parts
    return copyBytes + Math.max(space?.leastBytes ?? 0, clock.now() - this.#applied.atMs < MILLISECONDS.copyQuiet ? marginBytes : 0)
  }

  get #freeBytes(): number {
    return this.#parts.space?.freeBytes ?? Infinity
  }
}

const longer = (pauseMs: number): number => Math.min(MILLISECONDS.copyRetry.max, Math.max(MILLISECONDS.copyRetry.min, 2 * pauseMs))

/**
 * Keeps a member's disk from filling with data that nobody needs, and keeps a full member able to free space.
 *
 *  - When the free space falls below the size of the history, the member compacts the older half of the revisions.
 *  - When it falls below the garbage in the data files, the member defragments them.
 *  - When a write finds no space, the member releases its reserve. It counts as full until it has the reserve back, and meanwhile accepts
 *    only commands that add no data.
 *
 * Every member decides for its own disk. A compaction is an ordinary command, so it needs no cluster version and applies everywhere.
 */
import { decodeCommand, type KvStateMachine } from '@balsa/kv'
import { addsData } from '@balsa/kv/internal'
import { BalsaError, type Clock, type DiskSpace, type Timer } from '@balsa/raft'
import type { Logger } from '../ports/logger.js'
import type { DiskReserve } from './disk-reserve.js'

export interface DiskKeeperOptions {
  readonly clock: Clock
  readonly logger: Pick<Logger, 'warn'>
  readonly machine: Pick<KvStateMachine, 'disk' | 'query' | 'advanceAtMs'>
  readonly space: DiskSpace
  readonly reserve: DiskReserve
  /** Null if the file system does not say. */
  readonly freeBytes: () => number | null
  readonly compact: (revision: number) => Promise<unknown>
}

const MIB = 1024 * 1024
/** With this much free space, plus a sixteenth of the store, a disk is not short. */
const AMPLE_FREE_BYTES = 1024 * MIB
/** Less history or garbage is not worth removing. */
const MIN_GAIN_BYTES = 4 * MIB
/** A larger store keeps a reserve on any disk, because a user's quota does not show in the free space. */
const LARGE_STORE_BYTES = 128 * MIB
/** The polls are timed for a disk that fills at this rate. */
const FILL_BYTES_PER_MS = 2 * MIB
const MIN_POLL_MS = 50
const MAX_POLL_MS = 1000
/** Blocked writes have noticed a released reserve after this long. */
const RELEASE_MS = 1000
const RETRY_MS = 2000
const LOG_INTERVAL_MS = 60_000

export const COMPACTED_EARLY = 'the disk is nearly full: compacted the history early'

/** Enough for a log segment, the changes in flight and the live part of a data file. A small store has little to free. */
const reserveFor = (storeBytes: number): number => Math.max(MIB, Math.min(storeBytes / 2, 24 * MIB + storeBytes / 8, 96 * MIB))

function mayAddData(encoded: Uint8Array): boolean {
  try {
    return addsData(decodeCommand(encoded))
  } catch {
    return true
  }
}

/** Background work of one kind: one run at a time, and a pause after a failure. */
class Task {
  running: Promise<void> | null = null
  readonly #clock: Clock
  #notBeforeMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  start(work: () => Promise<unknown>): void {
    if (this.running !== null || this.#clock.now() < this.#notBeforeMs) return
    this.running = work()
      .catch(() => (this.#notBeforeMs = this.#clock.now() + RETRY_MS))
      .then(() => void (this.running = null))
  }
}

export class DiskKeeper {
  readonly #options: DiskKeeperOptions
  readonly #reserving: Task
  readonly #compacting: Task
  readonly #defragmenting: Task
  #timer: Timer | null = null
  #stopping: Promise<void> | null = null
  /** Set while the reserve is spent. */
  #endShortage: (() => void) | null = null
  #releasedAtMs = Number.NEGATIVE_INFINITY
  #loggedAtMs = Number.NEGATIVE_INFINITY
  /** The part of the files that the last defragmentation could not return. */
  #overheadBytes = 0

  constructor(options: DiskKeeperOptions) {
    this.#options = options
    this.#reserving = new Task(options.clock)
    this.#compacting = new Task(options.clock)
    this.#defragmenting = new Task(options.clock)
    options.space.admits = (command) => !this.isStuck && !mayAddData(command)
    this.#poll()
  }

  /** Whether writes are blocked, and the reserve cannot help. */
  get isStuck(): boolean {
    const { space, reserve, clock } = this.#options
    const isHeld = reserve.bytes > 0 || this.#reserving.running !== null
    return space.isBlocked && !isHeld && clock.now() - this.#releasedAtMs >= RELEASE_MS
  }

  /** Idempotent. It releases the reserve, because the last checkpoint may need the space. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop()
    return this.#stopping
  }

  async #stop(): Promise<void> {
    this.#timer?.cancel()
    await this.#reserving.running
    await this.#options.reserve.release()
    this.#endShortage?.()
  }

  get #fileBytes(): number {
    const { totalBytes, usedBytes } = this.#options.machine.disk
    return totalBytes ?? usedBytes
  }

  #poll(): void {
    const { clock, freeBytes, space } = this.#options
    const reported = freeBytes()
    const free = space.isFull ? 0 : (reported ?? Number.POSITIVE_INFINITY)
    const delayMs = Math.max(MIN_POLL_MS, Math.min(MAX_POLL_MS, free / FILL_BYTES_PER_MS))
    this.#timer = clock.setTimer(delayMs, () => this.#poll())
    const totalBytes = this.#fileBytes
    const isShort = free < AMPLE_FREE_BYTES + totalBytes / 16
    if (isShort || reported === null || totalBytes >= LARGE_STORE_BYTES || this.#endShortage !== null) this.#keepReserve(reported)
    if (!isShort || this.isStuck) return
    this.#compacting.start(() => this.#dropHistory(free))
    this.#defragmenting.start(() => this.#dropGarbage(free))
  }

  #keepReserve(free: number | null): void {
    const { space, reserve, clock } = this.#options
    if (space.isBlocked) {
      if (reserve.bytes === 0 || this.#reserving.running !== null) return
      this.#beginShortage()
      this.#releasedAtMs = clock.now()
      this.#reserving.running = reserve.release().then(() => void (this.#reserving.running = null))
      return
    }
    const wanted = reserveFor(this.#fileBytes)
    if (reserve.bytes >= 0.75 * wanted || this.#reserving.running !== null) return
    // Without the margin, the first write would spend the reserve again.
    if (free === null || free >= 1.25 * wanted - reserve.bytes) this.#reserving.start(() => this.#grow(wanted))
    else if (reserve.bytes === 0) this.#beginShortage()
  }

  async #grow(bytes: number): Promise<void> {
    const { reserve, clock } = this.#options
    const error = await reserve.growTo(bytes, () => this.#stopping !== null)
    if (error instanceof BalsaError && error.code === 'DISK_FULL') {
      this.#releasedAtMs = clock.now()
      if (reserve.bytes === 0) this.#beginShortage()
    } else {
      this.#endShortage?.()
      this.#endShortage = null
    }
    if (error !== null) throw new BalsaError('IO_ERROR', 'cannot reserve disk space', { cause: error })
  }

  #beginShortage(): void {
    this.#endShortage ??= this.#options.space.declare(
      new BalsaError('DISK_FULL', 'the remaining space is kept for deleting and compacting'),
    )
  }

  async #dropHistory(freeBytes: number): Promise<void> {
    const { machine, compact, logger, clock } = this.#options
    const { historyBytes, revision, compactedRevision } = machine.query({ type: 'stats' })
    if (historyBytes <= Math.max(freeBytes, MIN_GAIN_BYTES) || compactedRevision >= revision) return
    // The history still counts the blocks that an earlier compaction is removing.
    if (machine.advanceAtMs === 0) return
    const target = compactedRevision + Math.ceil((revision - compactedRevision) / 2)
    await compact(target)
    if (clock.now() - this.#loggedAtMs < LOG_INTERVAL_MS) return
    this.#loggedAtMs = clock.now()
    logger.warn({ compactedRevision: target, historyBytes, freeBytes }, COMPACTED_EARLY)
  }

  async #dropGarbage(freeBytes: number): Promise<void> {
    const { disk } = this.#options.machine
    const garbage = (): number => this.#fileBytes - disk.usedBytes
    this.#overheadBytes = Math.min(this.#overheadBytes, garbage())
    if (garbage() - this.#overheadBytes <= Math.max(freeBytes, MIN_GAIN_BYTES)) return
    await disk.defragment?.()
    // Garbage beyond this share was written meanwhile.
    this.#overheadBytes = Math.min(garbage(), disk.usedBytes / 4)
  }
}

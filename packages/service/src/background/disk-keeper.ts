/**
 * Keeps a member's disk from filling with history and garbage, and lets a full member still free space.
 *
 * - When the free space falls below the size of the history, the member compacts the older half of the revisions.
 * - When the free space falls below the size of the garbage in the data files, the member defragments them.
 * - When a write finds no space, the member deletes its reserve file. Until it has recreated the reserve, it counts as full and accepts
 *   only commands that add no data.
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
  /** Returns the disk's free bytes, or null if the file system does not report them. */
  readonly freeBytes: () => number | null
  readonly compact: (revision: number) => Promise<unknown>
}

const MIB = 1024 * 1024
/** A disk counts as low on space when it has less than this free, plus a sixteenth of the store's size. */
const AMPLE_FREE_BYTES = 1024 * MIB
/** The minimum amount of history or garbage that is worth removing. */
const MIN_GAIN_BYTES = 4 * MIB
/** A store of this size always keeps a reserve file. A per-user disk quota may run out although the disk reports free space. */
const LARGE_STORE_BYTES = 128 * MIB
/** The assumed fastest fill rate. The poll interval is the time that the free space would last at this rate. */
const FILL_BYTES_PER_MS = 2 * MIB
const MIN_POLL_MS = 50
const MAX_POLL_MS = 1000
/** The time that blocked writes need to notice that the reserve was released. */
const RELEASE_MS = 1000
const RETRY_MS = 2000
const LOG_INTERVAL_MS = 60_000

export const COMPACTED_EARLY = 'the disk is nearly full: compacted the history early'

/** Returns the reserve size: enough for a log segment, pending changes and the live part of a data file, but less for a small store. */
const reserveFor = (storeBytes: number): number => Math.max(MIB, Math.min(storeBytes / 2, 24 * MIB + storeBytes / 8, 96 * MIB))

function mayAddData(encoded: Uint8Array): boolean {
  try {
    return addsData(decodeCommand(encoded))
  } catch {
    return true
  }
}

/** Runs one kind of background work, one run at a time, with a pause after a failure. */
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
  /** Ends the state in which the disk counts as full. Set while the reserve file is missing for lack of space. */
  #endShortage: (() => void) | null = null
  #releasedAtMs = Number.NEGATIVE_INFINITY
  #loggedAtMs = Number.NEGATIVE_INFINITY
  /** The bytes of garbage that the last defragmentation could not reclaim. */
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

  /** Stops the keeper and releases the reserve, because the final checkpoint may need the space. Idempotent. */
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
    // Grow the reserve file only if 125% of its new size is available. Otherwise the next write would force the member to delete it again.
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
    // Wait while an earlier compaction is still deleting blocks, because `historyBytes` still includes them.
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
    // Record what is left as overhead, up to a quarter of the live data. Anything more is new garbage, written during the defragmentation.
    this.#overheadBytes = Math.min(garbage(), disk.usedBytes / 4)
  }
}

/**
 * Owns a member's disk space: it samples the disk, holds the reserve, and knows what a full member still accepts. space-decision.ts
 * decides what a sample means.
 *
 *  - Only a failed write makes a disk `full`. The reported free bytes may be wrong or missing, so they can only make a disk `low`.
 *  - On a low disk the log shrinks, and a store holds a reserve file. A write that finds no space releases the reserve. Until the member
 *    has it back, it stays full and accepts only commands that free space.
 */
import { BalsaError, invariant } from '@balsa/util/internal'
import type { Clock, Timer } from '../ports/clock.js'
import { LASTING_MS } from '../ports/passing-errors.js'
import type { StateMachine } from '../ports/state-machine.js'
import { type ReservePorts, resizeReserve } from './disk-reserve.js'
import { DiskSpace, isDiskFull } from './disk-space.js'
import {
  credible,
  decideSpace,
  isAmple,
  MIB,
  NO_MEMORY,
  pollDelayMs,
  type ReportedBytes,
  RESERVE_MARGIN,
  reserveBytes,
  type SpaceNeed,
  type SpaceSample,
  upperBound,
  wantsReserve,
} from './space-decision.js'

/** The option that gives a log and a replica their keeper. It is a symbol so that it stays out of the public API. */
export const LOG_SPACE: unique symbol = Symbol('log space')

/** The log may use 1/4 of the free space. It needs the margin because it grows during a snapshot, and is freed only in whole segments. */
const LOG_SHARE = 1 / 4
/** The time that blocked writes need to notice free space. */
const RELEASE_MS = 1000

export type { SpaceNeed }

export interface SpacePorts extends ReservePorts {
  /** Returns a directory's free disk space, or null if it is unknown. Without it, the member only waits when its disk is full. */
  readonly freeBytes?: ((directory: string) => number | null) | undefined
  readonly storage?: { readonly walDirectory?: string | undefined }
  readonly repair?: { readonly stateDirectory?: string }
  /** What the thresholds count as one MiB. A simulation lowers it, so that small disks suffice. */
  readonly mibBytes?: number | undefined
}

/** A state on disk that can give up data. */
export interface SpaceUser {
  /** `historyBytes` is the part of `fileBytes` that it can give up. */
  sizes(): { readonly fileBytes: number; readonly logBytes: number; readonly historyBytes: number }
  freesSpace(command: Uint8Array): boolean
  /** Called after each sample. */
  onSample(need: SpaceNeed): void
}

export class SpaceKeeper extends DiskSpace {
  readonly clock: Clock
  /** Whether a snapshot or spare segment that does not fit is deleted. A state in memory has no reserve, and needs that space to shrink. */
  givesWay = true
  /** The log's file system, but failing on a full disk. */
  nonWaiting: SpacePorts['fileSystem'] | undefined
  /** Set by the running replica. */
  replica: { readonly machine: Pick<StateMachine, 'freesSpace'>; onFull(): void } | null = null
  #ports: SpacePorts | null = null
  #user: SpaceUser | null = null
  #timer: Timer | null = null
  #storeBytes = 0
  #unpolledBytes = 0
  #log: { readonly free: ReportedBytes; appliedBytes: number } = { free: 'unknown', appliedBytes: 0 }
  #memory = NO_MEMORY
  /** `releasedAtMs`: when it last gave space back, which it also does if it fails to grow. */
  readonly #reserve = { bytes: 0, releasedAtMs: -Infinity }
  #reserving: Promise<unknown> | null = null
  readonly #endShortage: Record<string, (() => void) | undefined> = {}

  constructor(clock: Clock, onChange: (error: BalsaError | null) => void) {
    super(clock, (error) => {
      onChange(error)
      if (error !== null && this.replica !== null) clock.defer(() => this.replica?.onFull())
    })
    this.clock = clock
  }

  /** Counts the disk as full because the reserve or a snapshot does not fit, until it is called with null. */
  setShortage(cause: 'reserve' | 'snapshot', error: BalsaError | null): void {
    if (error === null) this.#endShortage[cause]?.()
    this.#endShortage[cause] = error === null ? undefined : (this.#endShortage[cause] ?? this.declare(error))
  }

  override admits = (command: Uint8Array): boolean => {
    try {
      // A copy, because a state machine may decode its commands in place.
      return !this.isStuck && (this.#user ?? this.replica?.machine)?.freesSpace?.(new Uint8Array(command)) === true
    } catch {
      // Do not throw, because the core calls this in the middle of a step.
      return false
    }
  }

  /** Also releases the reserve that a crash has left, because recovery may need the space. */
  open(ports: SpacePorts): Promise<void> {
    this.#ports = ports
    return this.release()
  }

  get mibBytes(): number {
    return this.#ports?.mibBytes ?? 1024 * 1024
  }

  get leastBytes(): number {
    return MIB.least * this.mibBytes
  }

  /** Whether writes are blocked, and the reserve cannot help. */
  get isStuck(): boolean {
    const { bytes, releasedAtMs } = this.#reserve
    return this.isBlocked && bytes === 0 && this.#reserving === null && this.clock.now() - releasedAtMs >= RELEASE_MS
  }

  /** Whether the log's volume is neither low nor full. */
  get isLogAmple(): boolean {
    return !this.isFull && isAmple(this.#reported(this.#ports?.storage?.walDirectory), this.#store)
  }

  /** How much log fits beside a second snapshot of `snapshotBytes`. It samples when the calls' `appliedBytes` add up to a MiB. */
  logLimit(snapshotBytes: number, appliedBytes = Infinity): number {
    this.#log.appliedBytes += appliedBytes
    // Poll by bytes too. With too high a report, the disk could fill before the next poll has taken a reserve.
    if (this.#user !== null && this.#unpolledBytes < this.leastBytes && (this.#unpolledBytes += appliedBytes) >= this.leastBytes)
      this.#pollIn(0, this.#user)
    if (this.#log.appliedBytes >= this.mibBytes) this.#log = { free: this.#reported(this.#ports?.storage?.walDirectory), appliedBytes: 0 }
    const free = this.isFull ? 0 : upperBound(this.#log.free)
    return Math.max(this.leastBytes, LOG_SHARE * (free - snapshotBytes))
  }

  /** The reported free bytes of the data directory. Infinity if unknown. */
  get freeBytes(): number {
    return upperBound(credible(this.#reported()))
  }

  /** The space in `directory` for work that frees space only at its end. Null if unknown. */
  workingBytes(directory: string): number | null {
    const free = credible(this.#reported(directory))
    if (this.isFull) return Math.min(upperBound(free), RESERVE_MARGIN * reserveBytes(this.#store))
    return free === 'unknown' ? null : free
  }

  #reported(directory = this.#ports?.directory ?? ''): ReportedBytes {
    return this.#ports?.freeBytes?.(directory) ?? 'unknown'
  }

  get #store(): Pick<SpaceSample, 'fileBytes' | 'mibBytes'> {
    return { fileBytes: this.#storeBytes, mibBytes: this.mibBytes }
  }

  /** Samples the disk and holds a reserve for a store, until `release`. */
  keep(user: SpaceUser): void {
    const isStart = this.#memory === NO_MEMORY
    this.#user = user
    this.#poll(user)
    // If not even the reserve fits, the disk was full from the start, whatever the first reports promised. They miss a quota, for example.
    void this.#reserving?.then(() => {
      if (isStart && this.isFull) this.#memory = NO_MEMORY
    })
  }

  /** Ends `keep`, and releases the reserve because the final checkpoint may need the space. */
  async release(): Promise<void> {
    this.#user = null
    this.#timer?.cancel()
    await this.#reserving
    await this.#resize(0)
  }

  #pollIn(delayMs: number, user: SpaceUser): void {
    this.#timer?.cancel()
    this.#timer = this.clock.setTimer(delayMs, () => this.#poll(user))
  }

  #poll(user: SpaceUser): void {
    const sample = this.#sampleOf(user)
    this.#pollIn(pollDelayMs(sample), user)
    this.#unpolledBytes = 0
    this.#storeBytes = sample.fileBytes
    if (wantsReserve(sample)) this.#keepReserve(sample.free.data)
    const { need, memory } = decideSpace(this.#memory, sample)
    this.#memory = memory
    user.onSample(need)
  }

  #sampleOf(user: SpaceUser): SpaceSample {
    const { repair, storage } = this.#ports ?? {}
    const free = { data: this.#reported(), state: this.#reported(repair?.stateDirectory), log: this.#reported(storage?.walDirectory) }
    const disk = this.isStuck ? 'stuck' : this.isFull ? 'full' : 'writable'
    return { ...user.sizes(), atMs: this.clock.now(), disk, free, heldBytes: this.#reserve.bytes, mibBytes: this.mibBytes }
  }

  #keepReserve(free: ReportedBytes): void {
    const { bytes, releasedAtMs } = this.#reserve
    const [wanted, sinceMs] = [reserveBytes(this.#store), this.clock.now() - releasedAtMs]
    if (this.#reserving !== null) return
    // Without any reserve, try now and then even against the report, because only a write can tell.
    const mayFit = upperBound(credible(free)) >= RESERVE_MARGIN * wanted - bytes || (bytes === 0 && sinceMs >= LASTING_MS)
    if (this.isBlocked) {
      if (bytes > 0) this.#reserving = this.#resize(0, true)
    } else if (bytes < 0.75 * wanted && mayFit && sinceMs >= RELEASE_MS) this.#reserving = this.#resize(wanted)
  }

  /** `isSpent`: a blocked write needs the space. Never rejects, because a failure to write the reserve must not stop the member. */
  async #resize(bytes: number, isSpent = false): Promise<void> {
    const reserve = this.#reserve
    invariant(!isSpent || (bytes === 0 && reserve.bytes > 0), 'only a reserve that is held is spent, and all of it')
    if (isSpent) this.setShortage('reserve', reserveMissing())
    const resizing = this.#ports && resizeReserve(this.#ports, bytes, () => this.#user === null, reserve.bytes)
    const error = await resizing?.catch((cause: unknown) => cause)
    if (!error || bytes === 0) reserve.bytes = bytes
    if (error || isSpent) reserve.releasedAtMs = this.clock.now()
    this.setShortage('reserve', reserve.bytes === 0 && (isSpent || isDiskFull(error)) ? reserveMissing(error) : null)
    this.#reserving = null
  }
}

/** `cause` is the failure to write the reserve, which may name a quota. */
const reserveMissing = (cause?: unknown): BalsaError =>
  new BalsaError('DISK_FULL', `the remaining space is kept for deleting and compacting${isDiskFull(cause) ? `: ${cause.message}` : ''}`)

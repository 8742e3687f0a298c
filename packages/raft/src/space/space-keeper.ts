/**
 * Owns a member's disk space: every sample, every threshold, and what a full member still accepts.
 *
 *  - Only a failed write makes a disk `full`. The file system's figure may be wrong or missing, so it can only make a disk `low`.
 *  - On a low disk the log shrinks, and a store holds a reserve file. A write that finds no space releases the reserve. Until the member
 *    has it back, it stays full and accepts only commands that free space.
 *  - What cannot be undone goes by the lasting free space. The member's own growth lowers that at once, and anything else after LASTING_MS.
 *    A lasting shortage that returns within LASTING_MS has not ended.
 */
import { BalsaError } from '../base/errors.js'
import type { Clock, Timer } from '../ports/clock.js'
import { LASTING_MS } from '../ports/passing-errors.js'
import type { StateMachine } from '../ports/state-machine.js'
import { type ReservePorts, resizeReserve } from './disk-reserve.js'
import { DiskSpace, isDiskFull } from './disk-space.js'

/** The option that gives a log and a replica their keeper. It is a symbol so that it stays out of the public API. */
export const LOG_SPACE: unique symbol = Symbol('log space')

/** The thresholds, in MiB. */
const MIB = {
  /** A disk is low with less than this free, plus a sixteenth of the store's size. */
  ample: 1024,
  /** The lowest log size limit, a store's segment size on a low disk, and the least that is worth freeing. */
  least: 4,
  /** A store of this size always holds a reserve. The figure may be too high, or miss a per-user quota. */
  largeStore: 16,
  /** The assumed fastest fill rate. The poll interval is the time that the free space would last at this rate. */
  filledPerMs: 2,
}
/** The log may use 1/4 of the free space. It needs the margin because it grows during a snapshot, and is freed only in whole segments. */
const LOG_SHARE = 1 / 4
/** The free space that the reserve needs, as a multiple of its size. With less, the next write would release it again. */
const RESERVE_MARGIN = 1.25
const POLL_MS = { min: 50, unknown: 200, max: 1000 }
/** The time that blocked writes need to notice free space. */
const RELEASE_MS = 1000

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

export interface SpaceNeed {
  /** More garbage than this should be removed. */
  readonly garbageBytes: number
  /** Whether the history exceeds the free space, for a lasting cause. */
  readonly lacksRoom: boolean
  /** Whether giving up history would help. */
  readonly helps: boolean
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
  #log: { readonly figure: number | null; appliedBytes: number } = { figure: null, appliedBytes: 0 }
  /** The free space plus the member's own bytes, at each recent sample. */
  #rooms: { atMs: number; readonly bytes: number }[] = []
  /** When the member last ran out of space for a lasting cause. */
  #lackedAtMs = -Infinity
  /** Whether the member is full because of a volume that holds no history. */
  #isOtherVolume = false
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
      return !this.isStuck && (this.#user ?? this.replica?.machine)?.freesSpace?.(command) === true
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
    return !this.isFull && this.#isAmple(this.#sample(this.#ports?.storage?.walDirectory))
  }

  readonly #isAmple = (figure: number | null): boolean => (figure ?? 0) >= MIB.ample * this.mibBytes + this.#storeBytes / 16

  /** How much log fits beside a second snapshot of `snapshotBytes`. It samples when the calls' `appliedBytes` add up to a MiB. */
  logLimit(snapshotBytes: number, appliedBytes = Infinity): number {
    this.#log.appliedBytes += appliedBytes
    // Poll by bytes too. With too high a figure, the disk could fill before the next poll has taken a reserve.
    if (this.#user !== null && this.#unpolledBytes < this.leastBytes && (this.#unpolledBytes += appliedBytes) >= this.leastBytes)
      this.#pollIn(0, this.#user)
    if (this.#log.appliedBytes >= this.mibBytes) this.#log = { figure: this.#sample(this.#ports?.storage?.walDirectory), appliedBytes: 0 }
    const free = this.isFull ? 0 : (this.#log.figure ?? Infinity)
    return Math.max(this.leastBytes, LOG_SHARE * (free - snapshotBytes))
  }

  /** The space in `directory` for work that frees space only at its end. Null if unknown. */
  workingBytes(directory: string): number | null {
    const figure = this.#sample(directory)
    // A figure of 0 says nothing: root can write beyond it.
    return this.isFull ? Math.min(figure || Infinity, RESERVE_MARGIN * this.#reserveBytes) : figure || null
  }

  #sample(directory = this.#ports?.directory ?? ''): number | null {
    return this.#ports?.freeBytes?.(directory) ?? null
  }

  /** Enough for a log segment, pending changes and the live part of a data file, but less for a small store. */
  get #reserveBytes(): number {
    const [mib, store] = [this.mibBytes, this.#storeBytes]
    return Math.ceil(Math.max(mib, Math.min(store / 2, 24 * mib + store / 8, 96 * mib)))
  }

  /** Samples the disk and holds a reserve for a store, until `release`. */
  keep(user: SpaceUser): void {
    const { fileBytes, logBytes, historyBytes } = user.sizes()
    this.#user = user
    this.#storeBytes = fileBytes
    // Assume that there was room until now, because a member may start during a passing fault.
    this.#rooms = [{ atMs: this.clock.now(), bytes: fileBytes + logBytes + this.#reserveBytes + 2 * historyBytes }]
    this.#poll(user)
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
    // The reserve is in the data directory. The state, and so the history, may be on a volume of its own.
    const reserveFigure = this.#sample()
    const figure = this.#sample(this.#ports?.repair?.stateDirectory)
    const { fileBytes, logBytes, historyBytes } = user.sizes()
    const lower = Math.min(figure ?? 0, reserveFigure ?? 0)
    const delayMs = this.isFull ? 0 : lower ? lower / (MIB.filledPerMs * this.mibBytes) : POLL_MS.unknown
    this.#pollIn(Math.max(POLL_MS.min, Math.min(POLL_MS.max, delayMs)), user)
    this.#unpolledBytes = 0
    this.#storeBytes = fileBytes
    const isAmple = !this.isFull && this.#isAmple(figure)
    if (this.isFull || !this.#isAmple(lower) || fileBytes >= MIB.largeStore * this.mibBytes) this.#keepReserve(reserveFigure)
    const free = this.isFull ? 0 : figure || Infinity
    // When the figure falls to 0, a write is about to fail. If none has after a while, the figure is wrong.
    const isUndecided = figure === 0 && !this.isFull && this.clock.now() - (this.#rooms.at(-1)?.atMs ?? 0) < 2 * POLL_MS.max
    const lasting = isUndecided ? Infinity : this.#lastingBytes(free, fileBytes + logBytes)
    // A full member gains something only if it gets its reserve back, or if the history outweighs the space that it still has.
    const missing = this.isFull ? Math.min(lower, RESERVE_MARGIN * this.#reserveBytes - lower) : 0
    const other = this.isFull ? Math.min(reserveFigure ?? Infinity, this.#sample(this.#ports?.storage?.walDirectory) ?? Infinity) : Infinity
    const hasRoom = this.#isAmple(figure) || (figure ?? 0) > RESERVE_MARGIN * this.#reserveBytes + historyBytes
    this.#isOtherVolume = this.isFull && hasRoom && (this.#isOtherVolume || other < RESERVE_MARGIN * this.#reserveBytes)
    const hasReturned = this.isFull && this.clock.now() - this.#lackedAtMs < LASTING_MS
    const lacksRoom = hasReturned || (!isAmple && historyBytes > Math.max(free, lasting))
    if (lacksRoom && this.isFull) this.#lackedAtMs = this.clock.now()
    user.onSample({
      garbageBytes: isAmple || this.isStuck ? Infinity : Math.max(free, this.leastBytes),
      lacksRoom,
      helps: !this.isStuck && !this.#isOtherVolume && historyBytes > Math.max(missing, this.leastBytes),
    })
  }

  /** Records a sample, and returns the free space that the member would have with the most room of the last LASTING_MS. */
  #lastingBytes(free: number, ownBytes: number): number {
    const nowMs = this.clock.now()
    const bytes = free + ownBytes + this.#reserve.bytes
    // A sample holds until the next one, or a suspended process would decide from a single sample.
    const previous = this.#rooms.at(-1)
    if (previous !== undefined) previous.atMs = nowMs
    this.#rooms = [...this.#rooms.filter((room) => room.bytes > bytes && nowMs - room.atMs < LASTING_MS), { atMs: nowMs, bytes }]
    return (this.#rooms[0]?.bytes ?? bytes) - ownBytes - this.#reserveBytes
  }

  #keepReserve(figure: number | null): void {
    const { bytes, releasedAtMs } = this.#reserve
    const [wanted, sinceMs] = [this.#reserveBytes, this.clock.now() - releasedAtMs]
    if (this.#reserving !== null) return
    // Without any reserve, try now and then even against the figure, because only a write can tell.
    const mayFit = (figure || Infinity) >= RESERVE_MARGIN * wanted - bytes || (bytes === 0 && sinceMs >= LASTING_MS)
    if (this.isBlocked) {
      if (bytes > 0) this.#reserving = this.#resize(0, true)
    } else if (bytes < 0.75 * wanted && mayFit && sinceMs >= RELEASE_MS) this.#reserving = this.#resize(wanted)
  }

  /** `isSpent`: a blocked write needs the space. Never rejects, because a failure to write the reserve must not stop the member. */
  async #resize(bytes: number, isSpent = false): Promise<void> {
    const reserve = this.#reserve
    if (isSpent) this.setShortage('reserve', reserveMissing())
    const error = await (this.#ports && resizeReserve(this.#ports, bytes, () => this.#user === null).catch((cause: unknown) => cause))
    if (!error || bytes === 0) reserve.bytes = bytes
    if (error || isSpent) reserve.releasedAtMs = this.clock.now()
    this.setShortage('reserve', reserve.bytes === 0 && (isSpent || isDiskFull(error)) ? reserveMissing() : null)
    this.#reserving = null
  }
}

const reserveMissing = (): BalsaError => new BalsaError('DISK_FULL', 'the remaining space is kept for deleting and compacting')

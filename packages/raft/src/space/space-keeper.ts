/**
 * Owns a member's disk space: every sample, every threshold, and what a full member still accepts.
 *
 *  - Only a failed write makes a disk `full`. The file system's figure may be wrong or missing, so it can only make a disk `low`.
 *  - On a low disk the log shrinks, and a store holds a reserve file. A write that finds no space releases the reserve. Until the member
 *    has it back, it stays full and accepts only commands that free space.
 *  - What cannot be undone needs a shortage that has lasted for LASTING_MS, or a figure that fell low with the member's own growth. A
 *    shortage that returns within LASTING_MS has not ended.
 *  - If the figure does not explain a failed write, half of the reserve carries writes through that wait.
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
  #log: { readonly figure: number | null; appliedBytes: number } = { figure: null, appliedBytes: 0 }
  /** The samples of the last LASTING_MS. `isShort`: the history exceeded the free space. */
  #samples: { readonly atMs: number; readonly figure: number; readonly ownBytes: number; readonly isShort: boolean }[] = []
  /** The lowest figure of the member's volumes when a write last failed. A poll could miss a short fault. */
  #failedFigure = 0
  /** When the member last ran out of space for a lasting cause. */
  #lackedAtMs = -Infinity
  /** `isSpent`: writes have needed it. `releasedAtMs`: when it last gave space back, which it also does if it fails to grow. */
  readonly #reserve = { bytes: 0, isSpent: false, releasedAtMs: -Infinity }
  #reserving: Promise<unknown> | null = null
  readonly #endShortage: Record<string, (() => void) | undefined> = {}

  constructor(clock: Clock, onChange: (error: BalsaError | null) => void) {
    super(clock, (error) => {
      onChange(error)
      if (error === null) return
      const { directory, storage, repair } = this.#ports ?? {}
      this.#failedFigure = Math.min(...[directory, storage?.walDirectory, repair?.stateDirectory].map((each) => this.#sample(each) ?? 0))
      if (this.replica !== null) clock.defer(() => this.replica?.onFull())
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
    if (this.#log.appliedBytes >= this.mibBytes) this.#log = { figure: this.#sample(this.#ports?.storage?.walDirectory), appliedBytes: 0 }
    const free = this.isFull ? 0 : (this.#log.figure ?? Infinity)
    return Math.max(this.leastBytes, LOG_SHARE * (free - snapshotBytes))
  }

  /** The space in `directory` for work that frees space only at its end. Null if unknown. */
  workingBytes(directory: string): number | null {
    const figure = this.#sample(directory)
    // A figure of 0 says nothing: root can write beyond it.
    return this.isFull || this.#reserve.isSpent ? Math.min(figure || Infinity, RESERVE_MARGIN * this.#reserveBytes) : figure || null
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
    this.#user = user
    // Assume that there was room until now, because a member may start during a passing fault.
    this.#samples = [{ atMs: this.clock.now(), figure: 2 * user.sizes().historyBytes, ownBytes: Infinity, isShort: false }]
    this.#poll(user)
  }

  /** Ends `keep`, and releases the reserve because the final checkpoint may need the space. */
  async release(): Promise<void> {
    this.#user = null
    this.#timer?.cancel()
    await this.#reserving
    await this.#resize(0)
  }

  #poll(user: SpaceUser): void {
    const [figure, nowMs] = [this.#sample(), this.clock.now()]
    const { fileBytes, logBytes, historyBytes } = user.sizes()
    const hasRunOut = this.isFull || this.#reserve.isSpent
    const delayMs = hasRunOut ? 0 : figure ? figure / (MIB.filledPerMs * this.mibBytes) : POLL_MS.unknown
    this.#timer = this.clock.setTimer(Math.max(POLL_MS.min, Math.min(POLL_MS.max, delayMs)), () => this.#poll(user))
    this.#storeBytes = fileBytes
    const isAmple = !hasRunOut && this.#isAmple(figure)
    const free = hasRunOut ? 0 : figure || Infinity
    const [ownBytes, isShort] = [fileBytes + logBytes + this.#reserveBytes, !isAmple && historyBytes > free]
    this.#samples.push({ atMs: nowMs, figure: figure ?? 0, ownBytes, isShort })
    // A sample holds until the next one, or a suspended process would decide from a single sample.
    while (nowMs - (this.#samples[1]?.atMs ?? nowMs) >= LASTING_MS) this.#samples.shift()
    const grown = ownBytes - Math.min(...this.#samples.map((sample) => sample.ownBytes))
    const lowest = hasRunOut ? this.#failedFigure : (figure ?? 0)
    const haveOthersTaken = this.#samples.some((sample) => sample.figure - lowest > 2 * Math.max(grown, this.leastBytes))
    const hasTaken = this.#samples.some((sample) => sample.figure > lowest && ownBytes - sample.ownBytes > this.leastBytes)
    const isLasting = this.#samples.every((sample) => sample.isShort) || (hasRunOut && nowMs - this.#lackedAtMs < LASTING_MS)
    const lacksRoom = isShort && (isLasting || (lowest < historyBytes && hasTaken && !haveOthersTaken))
    if (lacksRoom && hasRunOut) this.#lackedAtMs = nowMs
    // A full member gains something only if it gets its reserve back, or if the history outweighs the space that it still has.
    const missing = hasRunOut && figure !== null ? Math.min(figure, RESERVE_MARGIN * this.#reserveBytes - figure) : 0
    const helps = !this.isStuck && historyBytes > Math.max(missing, this.leastBytes)
    if (!isAmple || fileBytes >= MIB.largeStore * this.mibBytes) this.#keepReserve(figure, helps && !lacksRoom && !haveOthersTaken)
    user.onSample({ garbageBytes: isAmple || this.isStuck ? Infinity : Math.max(free, this.leastBytes), lacksRoom, helps })
  }

  #keepReserve(figure: number | null, carriesWrites: boolean): void {
    const { bytes, isSpent, releasedAtMs } = this.#reserve
    const [wanted, sinceMs] = [this.#reserveBytes, this.clock.now() - releasedAtMs]
    if (this.#reserving !== null || (isSpent && sinceMs < RELEASE_MS)) return
    // Without any reserve, try now and then even against the figure, because only a write can tell.
    const mayFit = (figure || Infinity) >= RESERVE_MARGIN * wanted - bytes || (bytes === 0 && sinceMs >= LASTING_MS)
    if (this.isBlocked) {
      if (bytes > 0) this.#reserving = this.#resize(carriesWrites && !isSpent ? Math.floor(bytes / 2) : 0, true)
    } else if ((isSpent || bytes < 0.75 * wanted) && mayFit && sinceMs >= RELEASE_MS) this.#reserving = this.#resize(wanted)
  }

  /** Never rejects, because a failure to write the reserve must not stop the member. */
  async #resize(bytes: number, isSpent = false): Promise<void> {
    const reserve = this.#reserve
    try {
      if (isSpent && bytes === 0) this.setShortage('reserve', reserveMissing())
      await (this.#ports && resizeReserve(this.#ports, bytes, () => this.#user === null))
      Object.assign(reserve, { bytes, isSpent }, isSpent && { releasedAtMs: this.clock.now() })
    } catch (error) {
      reserve.isSpent = isSpent || (isDiskFull(error) && (reserve.isSpent || reserve.bytes === 0))
      reserve.releasedAtMs = this.clock.now()
    }
    this.setShortage('reserve', reserve.isSpent && reserve.bytes === 0 ? reserveMissing() : null)
    this.#reserving = null
  }
}

const reserveMissing = (): BalsaError => new BalsaError('DISK_FULL', 'the remaining space is kept for deleting and compacting')

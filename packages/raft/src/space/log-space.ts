/**
 * Keeps the log from filling the disk, and keeps a full member able to shrink its state.
 *
 *  - When space is short, a snapshot is due early, and the log keeps fewer trailing entries and spare segments.
 *  - A snapshot of an in-memory state that does not fit is deleted and taken again later, from the state of that time. Meanwhile the member
 *    counts as full, and keeps the rest of its preallocated log for commands that free space.
 */
import type { BalsaError } from '../base/errors.js'
import type { Clock, Timer } from '../ports/clock.js'
import type { StateMachine } from '../ports/state-machine.js'
import type { DiskSpace } from './disk-space.js'

export const LOG_SPACE: unique symbol = Symbol('log space')

const MIB = 1024 * 1024
/** The lowest log size limit. It is a quarter of a segment, so that a snapshot finds the disk full while the log still has room. */
const MIN_LOG_BYTES = 4 * MIB
/** The log may use 1/4 of the free space. It needs the margin because it grows during a snapshot, and is freed only in whole segments. */
const FREE_SPACE_DIVISOR = 4
/** With less free space, spare segments of the default size would take a large share of it. */
const LOW_FREE_BYTES = 256 * MIB
/** The segment size of a durable state machine that opens on such a disk. */
export const SMALL_SEGMENT_BYTES = 4 * MIB
const MIN_RETRY_MS = 250
/** The pause after a failed snapshot, as a multiple of the failed attempt's duration. */
const RETRY_FACTOR = 4

export class LogSpace {
  readonly #clock: Clock
  readonly #space: DiskSpace
  readonly #freeBytes: () => number | null
  #limitBytes = Number.POSITIVE_INFINITY
  #bytesSinceSample = 0
  #attemptStartMs = 0
  #timer: Timer | null = null
  #endShortage: (() => void) | null = null

  /** `freeBytes` returns the free disk space, or null if it is unknown. */
  constructor(clock: Clock, space: DiskSpace, freeBytes: () => number | null) {
    this.#clock = clock
    this.#space = space
    this.#freeBytes = freeBytes
  }

  /** Lets a leader with a full disk accept the commands for which `machine.freesSpace` returns true. */
  admitFor(machine: Pick<StateMachine, 'freesSpace'>): void {
    if (machine.freesSpace === undefined) return
    this.#space.admits = (command) => {
      try {
        return !this.#space.isBlocked && machine.freesSpace?.(command) === true
      } catch {
        // Do not throw, because the core calls this in the middle of a step.
        return false
      }
    }
  }

  /** How much log the disk has room for between two snapshots. */
  get limitBytes(): number {
    return this.#limitBytes
  }

  /** Whether the limit is at its minimum, so that the disk has no room for trailing entries. */
  get isExhausted(): boolean {
    return this.#limitBytes === MIN_LOG_BYTES
  }

  isLow(): boolean {
    return (this.#freeBytes() ?? Number.POSITIVE_INFINITY) < LOW_FREE_BYTES
  }

  /** Updates `limitBytes` after a batch. It reserves `snapshotBytes` for the next snapshot, which coexists with the current one. */
  applied(bytes: number, snapshotBytes: number): void {
    this.#bytesSinceSample += bytes
    if (this.#bytesSinceSample >= MIB) this.sample(snapshotBytes)
  }

  /** Recomputes the log size limit. Also called after each snapshot, because the snapshot's partial file lowered earlier results. */
  sample(snapshotBytes: number): void {
    this.#bytesSinceSample = 0
    const freeBytes = this.#freeBytes() ?? Number.POSITIVE_INFINITY
    this.#limitBytes = Math.max(MIN_LOG_BYTES, (freeBytes - snapshotBytes) / FREE_SPACE_DIVISOR)
  }

  snapshotStarted(): void {
    this.#attemptStartMs = this.#clock.now()
  }

  /** Counts the disk as full until `clear`, and calls `retry` after a pause. */
  snapshotDidNotFit(error: BalsaError, retry: () => void): void {
    this.#endShortage ??= this.#space.declare(error)
    this.#timer = this.#clock.setTimer(Math.max(MIN_RETRY_MS, RETRY_FACTOR * (this.#clock.now() - this.#attemptStartMs)), retry)
  }

  /** Called when a snapshot is durable. */
  clear(): void {
    this.#endShortage?.()
    this.#endShortage = null
  }

  stop(): void {
    this.#timer?.cancel()
    this.clear()
  }
}

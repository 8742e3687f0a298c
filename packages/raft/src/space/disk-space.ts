/**
 * Treats a full disk as a slow disk: a write that finds no space is repeated until it succeeds.
 *
 * Safety: Raft assumes nothing about how long a write takes, and nothing is acknowledged before its sync. A write that failed with ENOSPC
 * is repeated whole at the same position. A failed sync is never repeated, because the kernel may have dropped the pages.
 */
import { BalsaError, codeOf } from '@balsa/util/internal'
import type { Clock } from '../ports/clock.js'

const RETRY_MS = 250

export const isDiskFull = (error: unknown): error is BalsaError => error instanceof BalsaError && error.code === 'DISK_FULL'

/**
 * For a file that is discarded if its sync fails. A file system such as NFS reports a full disk only at the sync. Returns the DISK_FULL
 * that caused such a failure, or else `error`. The caller may try again with a new file, but never with this one.
 */
export function diskFullBehind(error: unknown): unknown {
  let cause = error
  while (cause instanceof BalsaError && (cause.code === 'SYNC_FAILED' || cause.code === 'IO_ERROR')) cause = cause.cause
  return isDiskFull(cause) ? cause : error
}

export const diskFullRefusal = (): BalsaError =>
  new BalsaError('NO_SPACE', 'write refused: the disk of the data directory is full, on this member or on one that the quorum needs', {
    hint: 'Free space on that disk or raise its quota, or delete keys; balsactl doctor names the member. Writes resume automatically.',
  })

/** The process or the system is out of file descriptors. The failed call has had no effect. */
export function isOutOfDescriptors(error: unknown): error is BalsaError {
  if (!(error instanceof BalsaError)) return false
  const code = codeOf(error.cause)
  return code === 'EMFILE' || code === 'ENFILE' || isOutOfDescriptors(error.cause)
}

export const isShortage = (error: unknown): error is BalsaError => isDiskFull(error) || isOutOfDescriptors(error)

/** Repeats operations that fail because a resource is exhausted. */
export class Shortage {
  readonly #clock: Clock
  readonly #matches: (error: unknown) => error is BalsaError
  readonly #onChange: (error: BalsaError | null) => void
  readonly #sleepers = new Set<() => void>()
  #blocked = 0
  #declared = 0
  #waits = false

  /** `onChange` is called with the error when the first operation blocks, and with null when no operation is blocked any more. */
  constructor(clock: Clock, onChange: (error: BalsaError | null) => void, matches: (error: unknown) => error is BalsaError) {
    this.#clock = clock
    this.#matches = matches
    this.#onChange = onChange
  }

  get isFull(): boolean {
    return this.#blocked > 0
  }

  /** Whether an operation is waiting for the resource. Unlike `isFull`, this ignores shortages reported with `declare`. */
  get isBlocked(): boolean {
    return this.#blocked > this.#declared
  }

  /** Treats the resource as exhausted until the returned function is called. Call that function only once. */
  declare(error: BalsaError): () => void {
    this.#declared++
    if (this.#blocked++ === 0) this.#onChange(error)
    return () => {
      this.#declared--
      if (--this.#blocked === 0 && this.#waits) this.#onChange(null)
    }
  }

  /** Whether failed operations are retried: true between `start` and `close`. Otherwise they throw, so startup and shutdown never hang. */
  get waits(): boolean {
    return this.#waits
  }

  start(): void {
    this.#waits = true
  }

  close(): void {
    this.#waits = false
    for (const wake of this.#sleepers) wake()
  }

  /** Runs `attempt` until it stops failing for lack of the resource. */
  readonly retry = async <Result>(attempt: () => Result | Promise<Result>): Promise<Result> => {
    let isBlocked = false
    try {
      for (;;) {
        try {
          return await attempt()
        } catch (error) {
          if (!this.#matches(error) || !this.#waits) throw error
          if (!isBlocked && this.#blocked++ === 0) this.#onChange(error)
          isBlocked = true
        }
        await this.#sleep()
      }
    } finally {
      if (isBlocked && --this.#blocked === 0 && this.#waits) this.#onChange(null)
    }
  }

  #sleep(): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel()
        this.#sleepers.delete(wake)
        resolve()
      }
      const timer = this.#clock.setTimer(RETRY_MS, wake)
      this.#sleepers.add(wake)
    })
  }
}

export class DiskSpace extends Shortage {
  /** Whether a leader accepts this command although a disk is full. Set by a state machine that can free space. */
  admits: (command: Uint8Array) => boolean = () => false

  constructor(clock: Clock, onChange: (error: BalsaError | null) => void) {
    super(clock, onChange, isDiskFull)
  }
}

/**
 * Treats a full disk as a slow disk: a write that finds no space is repeated until it succeeds.
 *
 * Safety: Raft assumes nothing about how long a write takes, and nothing is acknowledged before its sync. A write that failed with ENOSPC
 * is repeated whole at the same position. A failed sync is never repeated, because the kernel may have dropped the pages.
 */
import { BalsaError } from '../errors.js'
import type { Clock } from '../ports/clock.js'

const RETRY_MS = 250

export const isDiskFull = (error: unknown): error is BalsaError => error instanceof BalsaError && error.code === 'DISK_FULL'

/** What a client is told while the disk is full. */
export const diskFullRefusal = (): BalsaError =>
  new BalsaError('NO_SPACE', 'write refused: the disk of the data directory is full, on this member or on one that the quorum needs', {
    hint: 'Free space on that disk; balsactl doctor names the member. Writes resume automatically.',
  })

export class DiskSpace {
  readonly #clock: Clock
  readonly #onChange: (error: BalsaError | null) => void
  readonly #sleepers = new Set<() => void>()
  #blocked = 0
  #waits = false

  /** `onChange` gets the error when the first write is blocked, and null when the last one has succeeded. */
  constructor(clock: Clock, onChange: (error: BalsaError | null) => void) {
    this.#clock = clock
    this.#onChange = onChange
  }

  get isFull(): boolean {
    return this.#blocked > 0
  }

  /** True between `start` and `close`. At other times DISK_FULL reaches the caller, so that neither a start nor a stop hangs. */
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

  /** Runs `attempt` until it stops failing with DISK_FULL. */
  readonly retry = async <Result>(attempt: () => Result | Promise<Result>): Promise<Result> => {
    let isBlocked = false
    try {
      for (;;) {
        try {
          return await attempt()
        } catch (error) {
          if (!isDiskFull(error) || !this.#waits) throw error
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

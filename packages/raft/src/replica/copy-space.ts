import { BalsaError } from '../base/errors.js'
import type { Clock } from '../ports/clock.js'
import { isDiskFull } from '../space/disk-space.js'
import type { SpaceKeeper } from '../space/space-keeper.js'

/**
 * If the reported free bytes do not explain a failure, as under a quota, the pause before the next attempt doubles between these bounds.
 */
const MIN_PAUSE_MS = 30_000
const MAX_PAUSE_MS = 600_000

const MIB = 1024 * 1024

interface CopyParts {
  readonly space: Pick<SpaceKeeper, 'freeBytes' | 'leastBytes'> | undefined
  readonly clock: Clock
  /** Reads a snapshot of the state without storing it, and resolves to its size. */
  measure(): Promise<number>
  readonly warn: (error: BalsaError) => void
}

/**
 * Decides whether to write a copy of a durable state for a peer. An attempt that does not fit fills the disk for a moment, so it is
 * repeated only once it may succeed. The first is always made, because the reported free bytes can be too low.
 */
export class CopySpace {
  readonly #parts: CopyParts
  /** Null unless the last attempt ran out of space. */
  #failure: { readonly isExplained: boolean; readonly pauseMs: number; readonly atMs: number } | null = null

  constructor(parts: CopyParts) {
    this.#parts = parts
  }

  /** Calls `write`, or throws NO_SPACE (refused) with the bytes that the copy needs. */
  async attempt<Result>(write: () => Promise<Result>): Promise<Result> {
    const { clock, space, warn } = this.#parts
    const failure = this.#failure
    if (failure !== null) {
      const neededBytes = await this.#neededBytes()
      const mayFit = failure.isExplained ? !this.#isReportedShort(neededBytes) : clock.now() >= failure.atMs + failure.pauseMs
      if (!mayFit) throw noSpace(neededBytes)
    }
    try {
      const result = await write()
      this.#failure = null
      return result
    } catch (cause) {
      if (space === undefined || !isDiskFull(cause)) throw cause
      const neededBytes = await this.#neededBytes()
      const pauseMs = Math.min(MAX_PAUSE_MS, 2 * (failure?.pauseMs ?? MIN_PAUSE_MS / 2))
      this.#failure = { isExplained: this.#isReportedShort(neededBytes), pauseMs, atMs: clock.now() }
      const error = noSpace(neededBytes, cause)
      warn(error)
      throw error
    }
  }

  /** The state is measured each time, because deleting data is one remedy. The log needs some room beside the copy. */
  async #neededBytes(): Promise<number> {
    return (await this.#parts.measure()) + (this.#parts.space?.leastBytes ?? 0)
  }

  #isReportedShort(neededBytes: number): boolean {
    return (this.#parts.space?.freeBytes ?? Infinity) < neededBytes
  }
}

const noSpace = (bytes: number, cause?: unknown): BalsaError =>
  new BalsaError('NO_SPACE', `cannot send the state to a peer: its copy needs ${Math.ceil(bytes / MIB)} MiB of free space on this disk`, {
    hint: 'Free that much in the data directory, or delete data. This member keeps running, and the peer catches up afterwards.',
    cause,
  })

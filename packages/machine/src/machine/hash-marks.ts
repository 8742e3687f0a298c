/** A checkpoint of the state hash at a log index. Members whose hashes differ at the same index have diverged. */
export interface HashMark {
  /** Log index of a command. */
  readonly index: number
  /** 16 hexadecimal digits; see {@link KvStats.stateHash}. */
  readonly hash: string
}

/** The smallest spacing between hash checkpoints, in log entries. Each further level of checkpoints is spaced FACTOR times wider. */
const FINEST_SPACING = 64
/** The ratio between the spacings of consecutive levels. */
const FACTOR = 16
const LEVELS = 5
/** The number of hash checkpoints kept per level. */
const KEPT = 8

/**
 * Records checkpoints of the state hash at log indexes that all members agree on: the first command at or past each multiple of a spacing.
 * It uses several spacings (levels), so a few dozen checkpoints give two members a common index even if one lags far behind.
 */
export class HashMarks {
  readonly #levels: HashMark[][] = Array.from({ length: LEVELS }, () => [])

  /** Call after applying the command at `index`. `previous` is the preceding command's index. `hash` runs only if a checkpoint is due. */
  applied(previous: number, index: number, hash: () => string): void {
    if (Math.floor(index / FINEST_SPACING) === Math.floor(previous / FINEST_SPACING)) return
    const mark = { index, hash: hash() }
    let spacing = FINEST_SPACING
    for (const level of this.#levels) {
      if (Math.floor(index / spacing) === Math.floor(previous / spacing)) return
      level.push(mark)
      if (level.length > KEPT) level.shift()
      spacing *= FACTOR
    }
  }

  clear(): void {
    for (const level of this.#levels) level.length = 0
  }

  /** All marks in ascending order, without duplicates. */
  get all(): readonly HashMark[] {
    const byIndex = new Map(this.#levels.flat().map((mark) => [mark.index, mark]))
    return [...byIndex.values()].sort((a, b) => a.index - b.index)
  }
}

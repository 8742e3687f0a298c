/** A message that arrives this many sequence numbers late may be dropped as a duplicate. */
const WINDOW = 1024
/** How many streams are remembered. A sender starts a new stream each time it restarts. */
const MAX_STREAMS = 16

/** Identifies a message among all that one peer sends. `sequence` begins at 1 in each stream. */
export interface MessageId {
  readonly stream: number
  readonly sequence: number
}

/** Detects the second copy of one peer's message, because a transport may deliver a message twice. */
export class DuplicateFilter {
  /** For each stream, a ring of `WINDOW` slots that holds the latest sequence numbers. */
  readonly #seen = new Map<number, number[]>()

  isFirstCopy({ stream, sequence }: MessageId): boolean {
    const seen = this.#seen
    const slots = seen.getOrInsert(stream, [])
    for (const oldest of seen.keys()) if (seen.size > MAX_STREAMS) seen.delete(oldest)
    if (sequence <= (slots[sequence % WINDOW] ?? 0)) return false
    slots[sequence % WINDOW] = sequence
    return true
  }
}

/** Of a message that arrives this many sequence numbers late, it may be unknown whether it is a copy. */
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
  readonly #acceptsLate: boolean

  /** `late` says what becomes of such a message. Accept it if the sender reorders its messages that far. */
  constructor({ late }: { readonly late: 'accept' | 'drop' }) {
    this.#acceptsLate = late === 'accept'
  }

  isFirstCopy({ stream, sequence }: MessageId): boolean {
    const seen = this.#seen
    const slots = seen.getOrInsert(stream, [])
    for (const oldest of seen.keys()) if (seen.size > MAX_STREAMS) seen.delete(oldest)
    const latest = slots[sequence % WINDOW] ?? 0
    if (sequence <= latest) return sequence < latest && this.#acceptsLate
    slots[sequence % WINDOW] = sequence
    return true
  }
}

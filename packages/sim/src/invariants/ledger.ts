import { EntryType } from '@balsa/raft/internal'

/** An entry that some member has written. The ledger records all such entries by index, and which of them were committed. */
export interface KnownEntry {
  readonly term: number
  /** The payload's hash. Null while only witnesses, which store no payloads, have written the entry. */
  hash: number | null
  /** The hash of the entry's type and time. */
  readonly headHash: number
  /** The previous entry's term, or null if the member that wrote this one did not know it. */
  previousTerm: number | null
}

export class Ledger {
  /** Every distinct entry seen at each index, one per term. */
  readonly #entries: KnownEntry[][] = []
  /** Term of the committed entry at each index; index 0 is "before the log". */
  readonly committed: number[] = [0]
  /** Term of the leader that committed each index. */
  readonly committedIn: number[] = [0]
  /** Virtual time at which each index was first committed. */
  readonly committedMs: number[] = [0]

  get committedIndex(): number {
    return this.committed.length - 1
  }

  /** Returns the highest index that was committed by `timeMs`. */
  committedBy(timeMs: number): number {
    let low = 0
    let high = this.committedIndex
    while (low < high) {
      const middle = (low + high + 1) >>> 1
      if ((this.committedMs[middle] ?? 0) <= timeMs) low = middle
      else high = middle - 1
    }
    return low
  }

  /** The highest index that leaders of terms below this one have committed. */
  committedBelow(term: number): number {
    let index = this.committedIndex
    while (index > 0 && (this.committedIn[index] ?? 0) >= term) index--
    return index
  }

  at(index: number): readonly KnownEntry[] {
    return this.#entries[index] ?? []
  }

  find(index: number, term: number): KnownEntry | undefined {
    const entries = this.#entries[index]
    if (entries === undefined) return undefined
    for (const entry of entries) if (entry.term === term) return entry
    return undefined
  }

  add(index: number, entry: KnownEntry): void {
    const entries = this.#entries[index]
    if (entries === undefined) this.#entries[index] = [entry]
    else entries.push(entry)
  }
}

interface EntryLike {
  readonly type: number
  readonly timeMs: number
  readonly payload: Uint8Array
}

/** Whether `entry` equals the known entry with the same index and term. A witness stores commands without their payloads. */
export function isSame(known: KnownEntry, entry: EntryLike): boolean {
  if (known.headHash !== hashHead(entry)) return false
  return entry.type === EntryType.stripped || known.hash === null || known.hash === hashBytes(entry)
}

/** Returns the payload's hash, or null for an entry without a payload. */
export const bytesOf = (entry: EntryLike): number | null => (entry.type === EntryType.stripped ? null : hashBytes(entry))

/** Hashes an entry's type and time with FNV-1a. */
export function hashHead({ type, timeMs }: EntryLike): number {
  const hash = Math.imul(0x811c9dc5 ^ (type === EntryType.stripped ? EntryType.command : type), 0x01000193)
  return Math.imul(Math.imul(hash ^ (timeMs | 0), 0x01000193) ^ Math.floor(timeMs / 0x1_0000_0000), 0x01000193) >>> 0
}

export function hashBytes({ payload }: Pick<EntryLike, 'payload'>): number {
  let hash = 0x811c9dc5
  for (let at = 0; at < payload.length; at++) hash = Math.imul(hash ^ (payload[at] ?? 0), 0x01000193)
  return hash >>> 0
}

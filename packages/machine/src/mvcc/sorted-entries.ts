import type { KeyEntry } from '../model/key-record.js'

/** The maximum number of entries in one run. A run is sorted in a single call, which takes some tens of microseconds. */
const RUN_ENTRIES = 256
/** The maximum size of one run in bytes, because comparing two large values with a common prefix takes milliseconds. */
const RUN_BYTES = 256 * 1024
/** Merging an entry counts as one unit of work per this many bytes, because large values are slow to compare. */
const BYTES_PER_MOVE = 1024
/** If the range has a limit, surplus entries are dropped once the buffer holds twice the limit plus this many. */
const SLACK_ENTRIES = 4096
/** Like SLACK_ENTRIES, but in bytes, because a few thousand large values would take gigabytes. */
const SLACK_BYTES = 32 * 1024 * 1024
/** The approximate memory overhead of an entry, besides its key and value. */
export const HELD_ENTRY_BYTES = 160

interface SortedRun {
  entries: KeyEntry[]
  bytes: number
}

interface Merge {
  readonly a: SortedRun
  readonly b: SortedRun
  readonly into: SortedRun
  atA: number
  atB: number
}

const bytesOf = ({ key, value }: KeyEntry): number => key.length + value.length + HELD_ENTRY_BYTES

/**
 * An incremental merge sort: incoming entries are sorted in short runs, which `order` merges pairwise in steps of bounded work. With a
 * limit, it drops entries that cannot be among the first. No two entries compare equal, so the result does not depend on the steps.
 */
export class SortedEntries {
  readonly #compare: (a: KeyEntry, b: KeyEntry) => number
  readonly #limit: number
  #newest: SortedRun = { entries: [], bytes: 0 }
  #runs: SortedRun[] = []
  #merge: Merge | null = null
  #kept = 0
  #isFull = false
  #heldBytes = 0
  /** When the buffer holds this many bytes, it is full and must be merged to drop surplus entries. */
  #fullBytes: number
  /** Entries that sort after this one are past the limit. */
  #bound: KeyEntry | null = null
  #cutOff = false

  /** `limit` is the number of entries to keep; Infinity for all. */
  constructor(compare: (a: KeyEntry, b: KeyEntry) => number, limit: number) {
    this.#compare = compare
    this.#limit = limit
    this.#fullBytes = limit === Number.POSITIVE_INFINITY ? limit : SLACK_BYTES
  }

  get heldBytes(): number {
    return this.#heldBytes
  }

  /** If true, `order` must finish before more entries are added. */
  get isFull(): boolean {
    return this.#isFull
  }

  /** Whether the limit has dropped entries. */
  get isCut(): boolean {
    return this.#cutOff
  }

  /** The sorted entries, once `order` has finished. */
  get entries(): KeyEntry[] {
    return this.#runs[0]?.entries ?? []
  }

  add(entry: KeyEntry): void {
    if (this.#bound !== null && this.#compare(entry, this.#bound) > 0) {
      this.#cutOff = true
      return
    }
    const bytes = bytesOf(entry)
    this.#newest.entries.push(entry)
    this.#newest.bytes += bytes
    this.#kept += 1
    this.#heldBytes += bytes
    if (this.#newest.entries.length === RUN_ENTRIES || this.#newest.bytes >= RUN_BYTES) this.#endRun()
    this.#isFull = this.#kept >= 2 * this.#limit + SLACK_ENTRIES || this.#heldBytes >= this.#fullBytes
  }

  /** Merges about `limit` entries, fewer if they are large. Returns the work done, which is 0 once everything is sorted. */
  order(limit: number): number {
    if (this.#newest.entries.length > 0) this.#endRun()
    let moved = 0
    while (moved < limit) {
      this.#merge ??= this.#beginMerge()
      if (this.#merge === null) {
        this.#isFull = false
        this.#fullBytes = Math.max(this.#fullBytes, 2 * this.#heldBytes + SLACK_BYTES)
        return moved
      }
      moved += this.#moveSome(this.#merge, limit - moved)
    }
    return moved
  }

  #endRun(): void {
    const run = this.#newest
    this.#newest = { entries: [], bytes: 0 }
    run.entries.sort(this.#compare)
    if (run.entries.length > this.#limit) {
      for (const entry of run.entries.splice(this.#limit)) {
        run.bytes -= bytesOf(entry)
        this.#heldBytes -= bytesOf(entry)
        this.#kept -= 1
      }
      this.#cutOff = true
    }
    this.#add(run)
  }

  #add(run: SortedRun): void {
    this.#runs.push(run)
    const last = run.entries.at(-1)
    if (last === undefined || run.entries.length < this.#limit) return
    if (this.#bound === null || this.#compare(last, this.#bound) < 0) this.#bound = last
  }

  #beginMerge(): Merge | null {
    if (this.#runs.length < 2) return null
    const [a, b] = this.#runs.splice(0, 2) as [SortedRun, SortedRun]
    return { a, b, into: { entries: [], bytes: 0 }, atA: 0, atB: 0 }
  }

  #moveSome(merge: Merge, limit: number): number {
    const { a, b, into } = merge
    const all = a.entries.length + b.entries.length
    const wanted = Math.min(all, this.#limit)
    let moved = 0
    while (into.entries.length < wanted && moved < limit) {
      const entry = this.#next(merge)
      const bytes = bytesOf(entry)
      into.entries.push(entry)
      into.bytes += bytes
      moved += Math.ceil(bytes / BYTES_PER_MOVE)
    }
    if (into.entries.length < wanted) return moved
    this.#merge = null
    this.#kept -= all - wanted
    this.#heldBytes -= a.bytes + b.bytes - into.bytes
    if (all > wanted) this.#cutOff = true
    this.#add(into)
    return Math.max(1, moved)
  }

  #next(merge: Merge): KeyEntry {
    const a = merge.a.entries[merge.atA]
    const b = merge.b.entries[merge.atB]
    if (b === undefined || (a !== undefined && this.#compare(a, b) < 0)) {
      merge.atA += 1
      return a as KeyEntry
    }
    merge.atB += 1
    return b
  }
}

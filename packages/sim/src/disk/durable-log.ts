import { type HardState, ZERO_TERM } from '@balsa/raft/internal'
import type { SimFile } from './sim-file.js'

const CONTINUED = 2

/** One member's durable log, rebuilt from its segments in order. Updates are incremental while the log only grows. */
export class DurableLog {
  hardState: HardState = { term: ZERO_TERM, votedFor: null }
  lastIndex = 0
  /** Index and term of the newest durable snapshot; 0 when there is none. */
  snapshotIndex = 0
  snapshotTerm = 0
  /** The index and term just before the log's first entry, taken from the head record that started the log. */
  baseIndex = 0
  baseTerm = 0
  /** Term of each entry by its index. */
  readonly #entries = new Map<number, number>()
  #files: SimFile[] = []
  #generations: number[] = []
  #folded: number[] = []
  #names = -1

  /** Entries that were durable, but have been overwritten or lost since a check last emptied this list. */
  readonly cut: { readonly index: number; readonly term: number }[] = []

  /** Reads the changes since the last call. `durable` holds the files with durable directory entries. */
  refresh(durable: ReadonlyMap<string, SimFile>, namesGeneration: number): void {
    if (namesGeneration !== this.#names) this.#rename(durable, namesGeneration)
    for (let i = 0; i < this.#files.length; i++) {
      const file = this.#files[i]
      if (file === undefined || file.generation !== this.#generations[i]) {
        this.#refold()
        return
      }
    }
    for (let i = 0; i < this.#files.length; i++) {
      if (this.#hasReadSupersededBatch(i)) {
        this.#refold()
        return
      }
      this.#fold(i)
    }
  }

  /**
   * Whether a batch already read was superseded. A failed batch is rewritten at the start of the next segment, which voids the old copy.
   */
  #hasReadSupersededBatch(position: number): boolean {
    const first = this.#files[position + 1]?.batches[0]
    const last = this.#files[position]?.batches[(this.#folded[position] ?? 0) - 1]
    return first !== undefined && last !== undefined && last.number >= first.number
  }

  #rename(durable: ReadonlyMap<string, SimFile>, namesGeneration: number): void {
    this.#names = namesGeneration
    const segments: [number, SimFile][] = []
    this.snapshotIndex = 0
    this.snapshotTerm = 0
    for (const [name, file] of durable) {
      if (/^wal-\d+\.(?:log|wal)$/.test(name)) segments.push([Number(name.slice(4, 20)), file])
      else if (/\.snap(?:shot)?$/.test(name)) {
        const index = Number(name.slice(9, 25))
        if (index > this.snapshotIndex) {
          this.snapshotIndex = index
          this.snapshotTerm = Number(name.slice(26, 42))
        }
      }
    }
    segments.sort(([a], [b]) => a - b)
    // Use only the consecutively numbered segments that end with the newest one.
    let start = segments.length - 1
    while (start > 0 && (segments[start - 1]?.[0] ?? 0) === (segments[start]?.[0] ?? 0) - 1) start--
    const files = segments.slice(Math.max(0, start)).map(([, file]) => file)
    const grown = this.#files.length > 0 && files[0] === this.#files[0] && this.#files.every((file, i) => files[i] === file)
    this.#files = files
    if (!grown) {
      this.#refold()
      return
    }
    while (this.#generations.length < files.length) {
      this.#generations.push(files[this.#generations.length]?.generation ?? 0)
      this.#folded.push(0)
    }
  }

  #refold(): void {
    const before = new Map(this.#entries)
    const cut = [...this.cut]
    this.#entries.clear()
    this.hardState = { term: ZERO_TERM, votedFor: null }
    this.lastIndex = 0
    this.baseIndex = 0
    this.baseTerm = 0
    this.#generations = this.#files.map((file) => file.generation)
    this.#folded = this.#files.map(() => 0)
    for (let i = 0; i < this.#files.length; i++) this.#fold(i)
    // A full rescan also replays truncations that were already reported, so report only entries that were present before the rescan.
    for (const [index, term] of before) if (this.#entries.get(index) !== term) cut.push({ index, term })
    this.cut.splice(0, Infinity, ...cut)
  }

  #fold(position: number): void {
    const file = this.#files[position]
    const from = this.#folded[position] ?? 0
    if (file === undefined || file.batches.length === from) return
    const behind = this.#files[position + 1]?.batches[0]?.number ?? Infinity
    for (let i = from; i < file.batches.length; i++) {
      const batch = file.batches[i]
      // Stop at a sync marker (a placeholder that the next batch overwrites), and at batches that were rewritten in the next segment.
      if (batch === undefined || batch.kind !== 1 || batch.number >= behind) return
      this.#folded[position] = i + 1
      for (const record of batch.records) {
        if (record.type === 'entry') this.#entry(record.index, record.term)
        else if (record.type === 'hardState') this.#setHardState(record.hardState)
        else this.#head(record)
      }
    }
  }

  #head(head: { readonly origin: number; readonly lastIndex: number; readonly lastTerm: number; readonly hardState: HardState }): void {
    this.#setHardState(head.hardState)
    if (head.origin === CONTINUED && head.lastIndex === this.lastIndex && this.#entries.size > 0) return
    this.#entries.clear()
    this.lastIndex = head.lastIndex
    this.baseIndex = head.lastIndex
    this.baseTerm = head.lastTerm
  }

  #setHardState(hardState: HardState): void {
    this.hardState = hardState
  }

  #entry(newIndex: number, term: number): void {
    for (let index = this.lastIndex; index >= newIndex; index--) {
      const old = this.#entries.get(index)
      this.#entries.delete(index)
      if (old !== undefined && (index > newIndex || old !== term)) this.cut.push({ index, term: old })
    }
    this.#entries.set(newIndex, term)
    this.lastIndex = newIndex
  }

  /** Whether this entry is durable, in the log or in a snapshot. */
  holds(index: number, term: number): boolean {
    if (index <= this.snapshotIndex || (index === this.baseIndex && term === this.baseTerm && index > 0)) return true
    return this.#entries.get(index) === term && index <= this.lastIndex
  }

  termAt(index: number): number | null {
    return this.#entries.get(index) ?? (index === this.baseIndex ? this.baseTerm : null)
  }

  /** Summarizes the log for failure messages. */
  describe(): string {
    return `term ${this.hardState.term} vote ${this.hardState.votedFor ?? '-'} last ${this.lastIndex} snapshot ${this.snapshotIndex}`
  }
}

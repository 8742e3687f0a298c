import type { CrashMode, Random } from '@balsa/raft'
import { type FileWrite, MemoryFile } from '@balsa/raft/internal'
import { readBatch, SECTOR_BYTES, segmentOf, type WalBatch } from './wal-reader.js'

function isWrittenOver(chunk: FileWrite, next: FileWrite | undefined): boolean {
  if (next === undefined || 'size' in chunk || 'size' in next || chunk.misdirectedTo !== null || next.misdirectedTo !== null) return false
  return chunk.position === next.position && chunk.data.length <= next.data.length
}

/** The value of `misdirectedTo` for a lost write. */
export const DROPPED = -1

/** Incremented whenever the durable contents of a disk's files change. */
export interface DiskVersion {
  value: number
}

/** A file that can lose or misdirect writes. Each sync updates the file's parsed log batches, so that invariants can cheaply read them. */
export class SimFile extends MemoryFile {
  readonly #version: DiskVersion
  #misplaced: { readonly position: number; readonly data: Uint8Array }[] = []
  /** The number of the log segment that the file durably holds, or null if it is not a segment. */
  segment: number | null = null
  /** The durable batches, by offset. */
  batches: WalBatch[] = []
  /** Incremented whenever the durable contents change other than by appending batches. */
  generation = 0

  constructor(version: DiskVersion = { value: 0 }) {
    super()
    this.#version = version
  }

  override sync(upTo: number): void {
    const pieces = this.take(upTo)
    for (let at = 0; at < pieces.length; at++) {
      const chunk = pieces[at]
      // Skip a write that the next write overwrites completely. That usually happens to the marker that the log writes after an fsync.
      if (chunk !== undefined && !isWrittenOver(chunk, pieces[at + 1])) this.#settle(chunk)
    }
  }

  #settle(chunk: FileWrite): void {
    if ('size' in chunk) {
      this.durable.resize(chunk.size)
      return
    }
    // This write replaces earlier lost writes in its range, so they must never be restored.
    const end = chunk.position + chunk.data.length
    if (this.#misplaced.length > 0)
      this.#misplaced = this.#misplaced.filter(({ position, data }) => position >= end || position + data.length <= chunk.position)
    if (chunk.misdirectedTo !== null) this.#misplaced.push(chunk)
    if (chunk.misdirectedTo !== DROPPED) this.durable.write(chunk.misdirectedTo ?? chunk.position, chunk.data)
    this.#record(chunk.position, chunk.data)
  }

  /**
   * Undoes each injected lost or misdirected write unless a durable batch follows it. The log can detect such a write only through later
   * data, so the fault model excludes losing the last acknowledged write.
   */
  #restoreLostWrites(): void {
    for (const { position, data } of this.#misplaced) {
      if (!this.batches.some((batch) => batch.offset > position)) this.durable.write(position, data)
    }
    this.#misplaced = []
  }

  /** Updates the parsed batches with what the member believes it has made durable. Injected corruption affects only the raw bytes. */
  #record(position: number, data: Uint8Array): void {
    this.#version.value++
    if (position === 0) {
      const segment = segmentOf(data)
      // Only a repair writes more than the header at position 0. It writes the whole segment at once, so parse the whole file again.
      if (segment !== null && data.length > SECTOR_BYTES) return this.rescan()
      if (segment !== null || this.segment !== null) {
        this.segment = segment
        this.batches = []
        // The file now holds another segment, so earlier misplaced writes no longer apply.
        this.#misplaced = []
        this.generation++
      }
      return
    }
    if (this.segment === null || position % SECTOR_BYTES !== 0) return
    const batch = readBatch(data, 0, position)
    if (batch === null || batch.segment !== this.segment) return
    const last = this.batches.at(-1)
    if (last !== undefined && last.offset >= position) {
      let kept = this.batches.length
      while (kept > 0 && (this.batches[kept - 1]?.offset ?? 0) >= position) kept--
      // Overwriting a final sync marker is normal. Overwriting a durable data batch forces a full rescan of the log.
      if (kept !== this.batches.length - 1 || last.kind === 1) this.generation++
      this.batches.length = kept
    }
    this.batches.push(batch)
  }

  override crash(mode: CrashMode, random: Random): void {
    const hasChanged = this.#misplaced.length + this.pending.length > 0
    this.#restoreLostWrites()
    super.crash(mode, random)
    if (hasChanged) this.rescan()
  }

  /** Rereads the durable bytes, because a crash may have left any mix of old and new content. */
  rescan(): void {
    const bytes = this.durable.view()
    this.#version.value++
    this.generation++
    this.segment = segmentOf(bytes.subarray(0, SECTOR_BYTES))
    this.batches = []
    if (this.segment === null) return
    for (let at = SECTOR_BYTES; at < bytes.length;) {
      const batch = readBatch(bytes, at, at)
      const before = this.batches.at(-1)
      if (batch === null || batch.segment !== this.segment || (before !== undefined && batch.number !== before.number + 1)) return
      this.batches.push(batch)
      if (batch.kind !== 1) return
      at += batch.sizeBytes
    }
  }
}

import type { CrashMode, Random } from '@balsa/raft'
import { type FileWrite, MemoryFile } from '@balsa/raft/internal'
import { readBatch, SECTOR_BYTES, segmentOf, type WalBatch } from './wal-reader.js'

function isWrittenOver(piece: FileWrite, next: FileWrite | undefined): boolean {
  if (next === undefined || 'size' in piece || 'size' in next || piece.misdirectedTo !== null || next.misdirectedTo !== null) return false
  return piece.position === next.position && piece.data.length <= next.data.length
}

/** The `misdirectedTo` of a write that never arrives. */
export const NOWHERE = -1

/** Grows whenever anything that invariants read has become durable on one disk, or is there no longer. */
export interface DiskVersion {
  value: number
}

/** A file that can lose or misdirect writes. Each sync updates its parsed log batches, so that invariants can read disks at every event. */
export class SimFile extends MemoryFile {
  readonly #version: DiskVersion
  #misplaced: { readonly position: number; readonly data: Uint8Array }[] = []
  /** Number of the segment that the file holds durably; null when it is no segment. */
  segment: number | null = null
  /** Durable batches in the order of their place. */
  batches: WalBatch[] = []
  /** Grows whenever what is durable changed in another way than by more batches at the end. */
  generation = 0

  constructor(version: DiskVersion = { value: 0 }) {
    super()
    this.#version = version
  }

  override sync(upTo: number): void {
    const pieces = this.take(upTo)
    for (let at = 0; at < pieces.length; at++) {
      const piece = pieces[at]
      // A mark is most often written over before anybody has synced it: then it is as if it had never been.
      if (piece !== undefined && !isWrittenOver(piece, pieces[at + 1])) this.#settle(piece)
    }
  }

  #settle(piece: FileWrite): void {
    if ('size' in piece) {
      this.durable.resize(piece.size)
      return
    }
    // What stood there is replaced: nothing of it is ever to be given back.
    const end = piece.position + piece.data.length
    if (this.#misplaced.length > 0)
      this.#misplaced = this.#misplaced.filter(({ position, data }) => position >= end || position + data.length <= piece.position)
    if (piece.misdirectedTo !== null) this.#misplaced.push(piece)
    if (piece.misdirectedTo !== NOWHERE) this.durable.write(piece.misdirectedTo ?? piece.position, piece.data)
    this.#note(piece.position, piece.data)
  }

  /**
   * A write that the disk lost or put elsewhere can be found only by what stands behind it. Where nothing durable does, it is given
   * back: losing an acknowledged last write without a trace is outside of what any log can notice.
   */
  #giveBack(): void {
    for (const { position, data } of this.#misplaced) {
      if (!this.batches.some((batch) => batch.offset > position)) this.durable.write(position, data)
    }
    this.#misplaced = []
  }

  /** What the member believes to have made durable here. Damage shows only to those who read the bytes. */
  #note(position: number, data: Uint8Array): void {
    this.#version.value++
    if (position === 0) {
      const segment = segmentOf(data)
      // A repair writes a whole segment at once.
      if (segment !== null && data.length > SECTOR_BYTES) return this.rescan()
      if (segment !== null || this.segment !== null) {
        this.segment = segment
        this.batches = []
        // A file that begins anew as another segment: no write that went astray before belongs to it.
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
      // A mark may be written over at any time; a batch of records never after it was durable.
      if (kept !== this.batches.length - 1 || last.kind === 1) this.generation++
      this.batches.length = kept
    }
    this.batches.push(batch)
  }

  override crash(mode: CrashMode, random: Random): void {
    const hasChanged = this.#misplaced.length + this.pending.length > 0
    this.#giveBack()
    super.crash(mode, random)
    if (hasChanged) this.rescan()
  }

  /** Reads the platter anew: after a crash anything between the old and the new content may be there. */
  rescan(): void {
    const bytes = this.durable.view()
    this.#version.value++
    this.generation++
    this.segment = segmentOf(bytes.subarray(0, SECTOR_BYTES))
    this.batches = []
    if (this.segment === null) return
    for (let at = SECTOR_BYTES; at < bytes.length; ) {
      const batch = readBatch(bytes, at, at)
      const before = this.batches.at(-1)
      if (batch === null || batch.segment !== this.segment || (before !== undefined && batch.number !== before.number + 1)) return
      this.batches.push(batch)
      if (batch.kind !== 1) return
      at += batch.sizeBytes
    }
  }
}

/** Walks through the batches of one segment file, one batch in memory at a time. */
import { BalsaError } from '@balsa/util/internal'
import type { Crc32 } from '../ports/checksum.js'
import type { FileHandle } from '../ports/file-system.js'
import { newerVersion } from '../base/format-version.js'
import { alignToSector, BATCH_HEADER_BYTES, BatchKind, type BatchHeader, decodeBatchHeader, SECTOR_BYTES } from './record.js'
import { FIRST_BATCH_OFFSET, type SegmentHeader } from './segment.js'

const WINDOW_BYTES = 1024 * 1024
/** Reads begin at this size and grow with the position, because a host opens hundreds of nearly empty logs at once. */
const FIRST_WINDOW_BYTES = 16 * 1024

export interface ScannedBatch {
  readonly header: BatchHeader
  /** A buffer that contains the batch. Its records begin at `bodyStart`. */
  readonly bytes: Uint8Array
  readonly bodyStart: number
  /** Position in the file of `bytes[0]`. */
  readonly fileOffset: number
}

/** Why the scan ended: at a marker, at invalid bytes (torn, corrupt or unused), or at the end of the file. */
export type ScanEnd = 'synced' | 'closed' | 'invalid' | 'end'

const belongs = (header: BatchHeader, { segment, salt }: SegmentHeader, offset: number): boolean =>
  header.segment === segment && header.salt === salt && header.offset === offset

export class SegmentScanner {
  readonly #handle: FileHandle
  readonly #segment: SegmentHeader
  readonly #crc32: Crc32
  readonly #endBatch: number
  #window: Uint8Array = new Uint8Array(0)
  #windowAt = 0
  /** The expected offset of the next batch. */
  offset = FIRST_BATCH_OFFSET
  nextBatch: number
  nextSequence: number
  stoppedAt: ScanEnd | null = null
  /** The offset from which to search for later batches. It skips the incomplete batch, whose payloads could be mistaken for a batch. */
  resumeSearchAt = FIRST_BATCH_OFFSET

  /** `endBatch` is the next segment's first batch. Batches from that number on were rewritten there, and are ignored here. */
  constructor(handle: FileHandle, segment: SegmentHeader, crc32: Crc32, endBatch = Number.POSITIVE_INFINITY) {
    this.#handle = handle
    this.#segment = segment
    this.#crc32 = crc32
    this.#endBatch = endBatch
    this.nextBatch = segment.firstBatch
    this.nextSequence = segment.firstSequence
  }

  /** The next valid batch, or null at the end; then `stoppedAt` says why. Throws CORRUPT, NEWER_VERSION (fatal). */
  async next(): Promise<ScannedBatch | null> {
    const { offset } = this
    this.resumeSearchAt = offset + SECTOR_BYTES
    if (this.nextBatch >= this.#endBatch || offset + SECTOR_BYTES > this.#segment.capacity) return this.#stop('end')
    let at = await this.#load(offset, SECTOR_BYTES)
    const header = decodeBatchHeader(this.#window, at, this.#crc32)
    if (header === null || !belongs(header, this.#segment, offset) || header.number !== this.nextBatch) return this.#stop('invalid')
    if (header.kind === BatchKind.synced) return this.#stop('synced')
    if (header.kind === BatchKind.closed) return this.#stop('closed')
    const total = alignToSector(BATCH_HEADER_BYTES + header.bodyBytes)
    if (header.kind !== BatchKind.data) throw newerVersion(this.#handle.path, `unknown batch kind ${header.kind} (byte ${offset})`)
    if (header.firstSequence !== this.nextSequence || offset + total > this.#segment.capacity) {
      throw new BalsaError('CORRUPT', `${this.#handle.path}: batch ${header.number} has an invalid sequence or length (byte ${offset})`)
    }
    this.resumeSearchAt = offset + total
    at = await this.#load(offset, total)
    const bodyStart = at + BATCH_HEADER_BYTES
    if (this.#crc32(this.#window.subarray(bodyStart, bodyStart + header.bodyBytes)) !== header.bodyCrc) return this.#stop('invalid')
    this.offset = offset + total
    this.nextBatch += 1
    this.nextSequence += header.records
    return { header, bytes: this.#window, bodyStart, fileOffset: this.#windowAt }
  }

  #stop(end: ScanEnd): null {
    this.stoppedAt = end
    return null
  }

  /** Loads `length` bytes at `position` into the window, or fewer at the end of the file. Returns their offset in the window. */
  async #load(position: number, length: number): Promise<number> {
    const at = position - this.#windowAt
    if (at >= 0 && at + length <= this.#window.length) return at
    this.#window = await this.#handle.read(position, Math.max(length, FIRST_WINDOW_BYTES, Math.min(4 * position, WINDOW_BYTES)))
    this.#windowAt = position
    return 0
  }
}

/**
 * Searches from the offset `from` for a batch or marker of this segment numbered `number` or higher. Finding one proves that everything
 * before it was synced. Null if there is none.
 */
export async function findLaterBatch(
  handle: FileHandle,
  segment: SegmentHeader,
  number: number,
  from: number,
  crc32: Crc32,
): Promise<BatchHeader | null> {
  for (let position = from; position < segment.capacity; position += WINDOW_BYTES) {
    const window = await handle.read(position, Math.min(WINDOW_BYTES, segment.capacity - position))
    for (let at = 0; at + SECTOR_BYTES <= window.length; at += SECTOR_BYTES) {
      const header = decodeBatchHeader(window, at, crc32)
      if (header !== null && belongs(header, segment, position + at) && header.number >= number) return header
    }
  }
  return null
}

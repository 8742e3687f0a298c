import { crc32, asMemberId, asTerm } from '@balsa/raft'
import type { HardState } from '@balsa/raft/internal'

/**
 * An independent parser of the log's disk format, which the engine's record.ts and segment.ts define. Invariants use it to read the
 * simulated disks instead of trusting a member's memory.
 */
export type WalRecord =
  /** A log entry without its payload, which would otherwise stay in memory as long as the file. */
  | { readonly type: 'entry'; readonly index: number; readonly term: number }
  | { readonly type: 'hardState'; readonly hardState: HardState }
  | { readonly type: 'head'; readonly origin: number; readonly lastIndex: number; readonly lastTerm: number; readonly hardState: HardState }

export interface WalBatch {
  readonly offset: number
  readonly sizeBytes: number
  /** The batch's sequence number in the log. */
  readonly number: number
  readonly segment: number
  /** The kind of batch: 1 for data, 2 for a sync marker, 3 for a close marker. */
  readonly kind: number
  readonly records: readonly WalRecord[]
}

export const SECTOR_BYTES = 512
const BATCH_HEADER_BYTES = 56
const BATCH_MAGIC = 0x424c4142
const SEGMENT_MAGIC = 0x574c4142
const TWO_32 = 0x1_0000_0000

const u64 = (view: DataView, at: number): number => view.getUint32(at + 4, true) * TWO_32 + view.getUint32(at, true)

let newestView: DataView = new DataView(new ArrayBuffer(0))

/** Returns a view of the whole underlying buffer. It is cached, because consecutive writes usually share a buffer. */
function wholeView({ buffer }: Uint8Array): DataView {
  if (newestView.buffer !== buffer) newestView = new DataView(buffer)
  return newestView
}

/** Returns the segment number if these bytes are a valid segment header, and null otherwise. */
export function segmentOf(bytes: Uint8Array): number | null {
  if (bytes.length < 64) return null
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  if (view.getUint32(4, true) !== SEGMENT_MAGIC || view.getUint32(0, true) !== crc32(bytes.subarray(4, 64))) return null
  return u64(view, 32)
}

/** Returns the batch at `at`, or null if it is incomplete or invalid. */
export function readBatch(bytes: Uint8Array, at: number, fileOffset: number): WalBatch | null {
  if (at + BATCH_HEADER_BYTES > bytes.length) return null
  const view = wholeView(bytes)
  const start = bytes.byteOffset + at
  if (view.getUint32(start + 4, true) !== BATCH_MAGIC) return null
  if (view.getUint32(start, true) !== crc32(bytes.subarray(at + 4, at + BATCH_HEADER_BYTES))) return null
  const kind = view.getUint32(start + 28, true)
  const bodyBytes = view.getUint32(start + 32, true)
  const bodyAt = at + BATCH_HEADER_BYTES
  if (view.getUint32(start + 24, true) !== fileOffset || bodyAt + bodyBytes > bytes.length) return null
  if (kind === 1 && view.getUint32(start + 48, true) !== crc32(bytes.subarray(bodyAt, bodyAt + bodyBytes))) return null
  const body = start + BATCH_HEADER_BYTES
  return {
    offset: fileOffset,
    sizeBytes: Math.ceil((BATCH_HEADER_BYTES + bodyBytes) / SECTOR_BYTES) * SECTOR_BYTES,
    number: u64(view, start + 16),
    segment: u64(view, start + 8),
    kind,
    records: kind === 1 ? readRecords(view, body, body + bodyBytes) : NONE,
  }
}

const NONE: readonly WalRecord[] = []

function readRecords(view: DataView, from: number, to: number): readonly WalRecord[] {
  if (from >= to) return NONE
  // Most batches have one record, and all are retained. An array literal takes a tenth of the memory of an array grown by `push`.
  const records = [recordAt(view, from)]
  for (let at = nextRecord(view, from); at < to; at = nextRecord(view, at)) records.push(recordAt(view, at))
  return records
}

const RECORD_HEADER_BYTES = 16

const nextRecord = (view: DataView, at: number): number => at + RECORD_HEADER_BYTES + view.getUint32(at + 4, true)

function recordAt(view: DataView, at: number): WalRecord {
  const type = view.getUint8(at + 8)
  const body = at + RECORD_HEADER_BYTES
  if (type === 3) return { type: 'entry', index: u64(view, body), term: u64(view, body + 8) }
  if (type === 2) return { type: 'hardState', hardState: hardStateAt(view, body) }
  return {
    type: 'head',
    origin: view.getUint8(body),
    lastIndex: u64(view, body + 1),
    lastTerm: u64(view, body + 9),
    hardState: hardStateAt(view, body + 25),
  }
}

function hardStateAt(view: DataView, at: number): HardState {
  const votedFor = u64(view, at + 8)
  return { term: asTerm(u64(view, at)), votedFor: votedFor === 0 ? null : asMemberId(votedFor) }
}

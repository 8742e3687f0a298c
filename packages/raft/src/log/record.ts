/**
 * Batches and records: the bytes inside a segment. Everything is little-endian; a u64 holds a safe integer.
 *
 * One write to the log is one batch. A batch begins at a sector (512 bytes) and fills whole sectors, so that no later write ever
 * touches a sector that was acknowledged. The last batch is followed by a marker: a batch header without records.
 *
 *   batch header (56 bytes)
 *     0  u32 crc            over bytes 4..55
 *     4  u32 magic          "BALB"
 *     8  u64 segment        number of the segment: old bytes in a recycled file carry an old number
 *    16  u64 number         of the batch, counted through all segments without a gap
 *    24  u32 offset         in the file: a write that landed elsewhere is not valid there
 *    28  u32 kind           1 data | 2 synced: all before it was durable when this was written | 3 closed: and the next segment exists
 *    32  u32 bodyBytes      length of all records (0 for a marker)
 *    36  u32 records        how many (0 for a marker)
 *    40  u64 firstSequence  of its first record (for a marker: of the next record)
 *    48  u32 bodyCrc        over all records: a mixture of two attempts at the same place is not valid
 *    52  u32 salt           of the segment: a value that imitates a batch header lacks it
 *   records, back to back, then zeros up to the sector's end
 *     0  u32 crc            over bytes 4..end of the record
 *     4  u32 bodyBytes      after these 16 bytes
 *     8  u8 type            1 head | 2 hard state | 3 entry
 *     9  u8 flags           1 = last record of its batch
 *    10  u48 sequence       of the record, counted through all segments without a gap
 *    16  body
 *   body of an entry:      u64 index | u64 term | f64 timeMs | u8 entry type | payload
 *   body of a hard state:  u64 term | u64 votedFor (0 = no vote)
 *   body of a head:        u8 origin | u64 lastIndex | u64 lastTerm | f64 timeMs | u64 term | u64 votedFor | configuration
 *
 * The head is the first record of every segment: what a reader must know when all segments before are gone. Origins: 1 initial (an
 * empty log, with the initial configuration), 2 continued (the log continues after lastIndex), 3 installed (a snapshot replaced the
 * log; nothing before counts). The configuration is the one below everything in the log: the snapshot's or the initial one.
 */
import { BalsaError, invariant } from '@balsa/util/internal'
import type { Crc32 } from '../ports/checksum.js'
import { checksumForLog, joinChecksums, LONG_COMMAND_BYTES } from './command-checksum.js'
import {
  asIndex,
  asMemberId,
  asTerm,
  type Configuration,
  type Entry,
  EntryType,
  type HardState,
  type LogIndex,
  type Term,
} from '../base/types.js'
import { encodeConfiguration } from '../base/configuration-codec.js'
import { newerVersion } from '../base/format-version.js'
import { configurationAt } from '../base/stored-configuration.js'

export const SECTOR_BYTES = 512
export const BATCH_HEADER_BYTES = 56
export const RECORD_HEADER_BYTES = 16
export const ENTRY_HEADER_BYTES = 25
const HARD_STATE_BYTES = 16
const HEAD_FIXED_BYTES = 41
const BATCH_MAGIC = 0x424c4142
const LAST_IN_BATCH = 1
const TWO_32 = 0x1_0000_0000

export const RecordType = { head: 1, hardState: 2, entry: 3 } as const
export type RecordType = (typeof RecordType)[keyof typeof RecordType]

export const BatchKind = { data: 1, synced: 2, closed: 3 } as const
export type BatchKind = (typeof BatchKind)[keyof typeof BatchKind]

export const HeadOrigin = { initial: 1, continued: 2, installed: 3 } as const
export type HeadOrigin = (typeof HeadOrigin)[keyof typeof HeadOrigin]

/** The position of a batch. A copy anywhere else is invalid. */
export interface BatchPlace {
  readonly segment: number
  readonly salt: number
  readonly number: number
  readonly offset: number
}

export interface BatchHeader extends BatchPlace {
  /** The {@link BatchKind}. It is a plain number because a newer format may have more kinds. */
  readonly kind: number
  readonly bodyBytes: number
  readonly records: number
  readonly firstSequence: number
  readonly bodyCrc: number
}

export interface LogHead {
  readonly origin: HeadOrigin
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
  readonly timeMs: number
  readonly hardState: HardState
  readonly configuration: Configuration
}

export type LogRecord =
  | { readonly type: 'head'; readonly head: LogHead }
  | { readonly type: 'hardState'; readonly hardState: HardState }
  | { readonly type: 'entry'; readonly entry: Entry }

/** A decoded record. An entry's `payload` is a view of the input bytes, not a copy. */
export interface DecodedRecord {
  readonly sequence: number
  readonly lastInBatch: boolean
  /** Bytes of header and body. */
  readonly size: number
  readonly record: LogRecord
}

export const alignToSector = (bytes: number): number => Math.ceil(bytes / SECTOR_BYTES) * SECTOR_BYTES

/** Bytes of the record of an entry. */
export const entryRecordBytes = (entry: Entry): number => RECORD_HEADER_BYTES + ENTRY_HEADER_BYTES + entry.payload.length

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

export function setU64(view: DataView, at: number, value: number): void {
  view.setUint32(at, value >>> 0, true)
  view.setUint32(at + 4, Math.floor(value / TWO_32), true)
}

/** Reads a u64. Returns NaN for a value above 2^53 - 1, so that every comparison with it fails. */
export function getU64(view: DataView, at: number): number {
  const high = view.getUint32(at + 4, true)
  // Skip the multiplication: V8 would represent its result as a double, along with every index and term derived from it.
  if (high === 0) return view.getUint32(at, true)
  const value = high * TWO_32 + view.getUint32(at, true)
  return Number.isSafeInteger(value) ? value : Number.NaN
}

/** Encodes records into one batch. The buffer is reused, so the result of `finish` is valid only until the next `begin`. */
export class BatchEncoder {
  readonly #crc32: Crc32
  #bytes: Uint8Array
  #view: DataView
  #end = BATCH_HEADER_BYTES
  #records = 0
  #firstSequence = 0
  /** The offset of the newest record. Its checksum is computed only once it is known whether the record is the last. */
  #newest = 0
  /** The long payloads in the batch, whose checksums are known. */
  #hashed: { readonly start: number; readonly length: number; readonly crc: number }[] = []

  constructor(crc32: Crc32, capacity: number) {
    this.#crc32 = crc32
    this.#bytes = new Uint8Array(alignToSector(capacity))
    this.#view = viewOf(this.#bytes)
  }

  get records(): number {
    return this.#records
  }

  /** The size of the batch so far, which is also the offset of the next record within it. */
  get usedBytes(): number {
    return this.#end
  }

  get nextSequence(): number {
    return this.#firstSequence + this.#records
  }

  begin(firstSequence: number): void {
    this.#end = BATCH_HEADER_BYTES
    this.#records = 0
    this.#firstSequence = firstSequence
    this.#newest = 0
    this.#hashed = []
  }

  addEntry(entry: Entry): void {
    const { payload } = entry
    const body = this.#addRecord(RecordType.entry, ENTRY_HEADER_BYTES + payload.length)
    const view = this.#view
    setU64(view, body, entry.index)
    setU64(view, body + 8, entry.term)
    view.setFloat64(body + 16, entry.timeMs, true)
    this.#bytes[body + 24] = entry.type
    this.#bytes.set(payload, body + ENTRY_HEADER_BYTES)
    if (payload.length < LONG_COMMAND_BYTES) return
    this.#hashed.push({ start: body + ENTRY_HEADER_BYTES, length: payload.length, crc: checksumForLog(this.#crc32, payload) })
  }

  addHardState(hardState: HardState): void {
    const body = this.#addRecord(RecordType.hardState, HARD_STATE_BYTES)
    setU64(this.#view, body, hardState.term)
    setU64(this.#view, body + 8, hardState.votedFor ?? 0)
  }

  addHead(head: LogHead): void {
    const configuration = encodeConfiguration(head.configuration)
    const body = this.#addRecord(RecordType.head, HEAD_FIXED_BYTES + configuration.length)
    const view = this.#view
    this.#bytes[body] = head.origin
    setU64(view, body + 1, head.lastIndex)
    setU64(view, body + 9, head.lastTerm)
    view.setFloat64(body + 17, head.timeMs, true)
    setU64(view, body + 25, head.hardState.term)
    setU64(view, body + 33, head.hardState.votedFor ?? 0)
    this.#bytes.set(configuration, body + HEAD_FIXED_BYTES)
  }

  #addRecord(type: RecordType, bodyBytes: number): number {
    this.#sealNewest(false)
    const start = this.#end
    const size = RECORD_HEADER_BYTES + bodyBytes
    if (alignToSector(start + size) > this.#bytes.length) this.#grow(start + size)
    const view = this.#view
    const sequence = this.#firstSequence + this.#records
    view.setUint32(start + 4, bodyBytes, true)
    view.setUint8(start + 8, type)
    view.setUint8(start + 9, 0)
    view.setUint16(start + 10, sequence & 0xffff, true)
    view.setUint32(start + 12, Math.floor(sequence / 0x1_0000), true)
    this.#newest = start
    this.#end = start + size
    this.#records += 1
    return start + RECORD_HEADER_BYTES
  }

  #grow(needed: number): void {
    const larger = new Uint8Array(alignToSector(Math.max(needed, this.#bytes.length * 2)))
    larger.set(this.#bytes.subarray(0, this.#end))
    this.#bytes = larger
    this.#view = viewOf(larger)
  }

  #sealNewest(last: boolean): void {
    if (this.#records === 0) return
    if (last) this.#bytes[this.#newest + 9] = LAST_IN_BATCH
    this.#view.setUint32(this.#newest, this.#checksumFrom(this.#newest + 4), true)
  }

  /** The checksum of the bytes from `from` to the end of the last record. */
  #checksumFrom(from: number): number {
    let at = from
    let checksum = 0
    for (const { start, length, crc } of this.#hashed) {
      if (start < at) continue
      checksum = joinChecksums(this.#crc32(this.#bytes.subarray(at, start), checksum), crc, length)
      at = start + length
    }
    return at === this.#end ? checksum : this.#crc32(this.#bytes.subarray(at, this.#end), checksum)
  }

  /** The whole batch, padded to a sector boundary. */
  finish({ segment, salt, number, offset }: BatchPlace): Uint8Array {
    invariant(this.#records > 0, 'a batch has a record')
    this.#sealNewest(true)
    const total = alignToSector(this.#end)
    this.#bytes.fill(0, this.#end, total)
    const header = encodeBatchHeader(this.#crc32, {
      segment,
      salt,
      number,
      offset,
      kind: BatchKind.data,
      bodyBytes: this.#end - BATCH_HEADER_BYTES,
      records: this.#records,
      firstSequence: this.#firstSequence,
      bodyCrc: this.#checksumFrom(BATCH_HEADER_BYTES),
    })
    this.#bytes.set(header)
    return this.#bytes.subarray(0, total)
  }
}

const headerBytes = new Uint8Array(BATCH_HEADER_BYTES)
const headerView = viewOf(headerBytes)
const headerAfterCrc = headerBytes.subarray(4)

/** The bytes are valid until the next call. Copying them is cheaper than new views of the batch's memory. */
function encodeBatchHeader(crc32: Crc32, header: BatchHeader): Uint8Array {
  const view = headerView
  view.setUint32(4, BATCH_MAGIC, true)
  setU64(view, 8, header.segment)
  setU64(view, 16, header.number)
  view.setUint32(24, header.offset, true)
  view.setUint32(28, header.kind, true)
  view.setUint32(32, header.bodyBytes, true)
  view.setUint32(36, header.records, true)
  setU64(view, 40, header.firstSequence)
  view.setUint32(48, header.bodyCrc, true)
  view.setUint32(52, header.salt, true)
  view.setUint32(0, crc32(headerAfterCrc), true)
  return headerBytes
}

/** The buffer for all markers. Sharing it is safe because a write copies it immediately. The bytes after the header stay zero. */
const markSector = new Uint8Array(SECTOR_BYTES)

/** A marker: one sector that records that all earlier batches were durable. The bytes are valid until the next call. */
export function encodeMark(crc32: Crc32, kind: BatchKind, place: BatchPlace & { readonly nextSequence: number }): Uint8Array {
  const { segment, salt, number, offset, nextSequence } = place
  const header = { segment, salt, number, offset, kind, bodyBytes: 0, records: 0, firstSequence: nextSequence, bodyCrc: 0 }
  markSector.set(encodeBatchHeader(crc32, header))
  return markSector
}

/** The batch header at `at`, or null. The caller must check its segment, number and offset. */
export function decodeBatchHeader(bytes: Uint8Array, at: number, crc32: Crc32): BatchHeader | null {
  if (at + BATCH_HEADER_BYTES > bytes.length) return null
  const view = viewOf(bytes)
  if (view.getUint32(at + 4, true) !== BATCH_MAGIC) return null
  if (view.getUint32(at, true) !== crc32(bytes.subarray(at + 4, at + BATCH_HEADER_BYTES))) return null
  return {
    segment: getU64(view, at + 8),
    salt: view.getUint32(at + 52, true),
    number: getU64(view, at + 16),
    offset: view.getUint32(at + 24, true),
    kind: view.getUint32(at + 28, true),
    bodyBytes: view.getUint32(at + 32, true),
    records: view.getUint32(at + 36, true),
    firstSequence: getU64(view, at + 40),
    bodyCrc: view.getUint32(at + 48, true),
  }
}

/** Returns the unverified length of the record at `at`, or null if its 16-byte header is incomplete. */
export function peekRecordBytes(bytes: Uint8Array, at: number, view: DataView = viewOf(bytes)): number | null {
  if (at + RECORD_HEADER_BYTES > bytes.length) return null
  return RECORD_HEADER_BYTES + view.getUint32(at + 4, true)
}

/**
 * Decodes the record at `at`. Throws CORRUPT, naming `where(at)`, for a wrong checksum or invalid content, and NEWER_VERSION for an unknown
 * type or flag (both fatal). If `crc32` is null, the checksum is not verified. Many calls can share one `view` of `bytes`.
 */
export function decodeRecord(
  bytes: Uint8Array,
  at: number,
  crc32: Crc32 | null,
  where: (at: number) => string,
  view: DataView = viewOf(bytes),
): DecodedRecord {
  const size = peekRecordBytes(bytes, at, view)
  if (size === null || at + size > bytes.length) return corrupt('record is longer than the space it is in', where(at))
  if (crc32 !== null && view.getUint32(at, true) !== crc32(bytes.subarray(at + 4, at + size)))
    return corrupt('record has a wrong checksum', where(at))
  const type = view.getUint8(at + 8)
  const flags = view.getUint8(at + 9)
  if (flags > LAST_IN_BATCH) throw newerVersion(where(at), `record has unknown flags ${flags}`)
  return {
    sequence: view.getUint32(at + 12, true) * 0x1_0000 + view.getUint16(at + 10, true),
    lastInBatch: flags === LAST_IN_BATCH,
    size,
    record: decodeBody(view, bytes, type, at + RECORD_HEADER_BYTES, size - RECORD_HEADER_BYTES, () => where(at)),
  }
}

function decodeBody(view: DataView, bytes: Uint8Array, type: number, at: number, length: number, where: () => string): LogRecord {
  if (type === RecordType.entry) return { type: 'entry', entry: decodeEntry(view, bytes, at, length, where) }
  if (type === RecordType.hardState) {
    if (length !== HARD_STATE_BYTES) return corrupt(`hard state of ${length} bytes`, where())
    return { type: 'hardState', hardState: decodeHardState(view, at, where()) }
  }
  if (type === RecordType.head) return { type: 'head', head: decodeHead(view, bytes, at, length, where()) }
  throw newerVersion(where(), `unknown record type ${type}`)
}

function decodeEntry(view: DataView, bytes: Uint8Array, at: number, length: number, where: () => string): Entry {
  if (length < ENTRY_HEADER_BYTES) return corrupt(`entry of ${length} bytes`, where())
  const index = getU64(view, at)
  const term = getU64(view, at + 8)
  const type = view.getUint8(at + 24)
  if (!(index > 0) || !(term >= 0)) return corrupt('entry with an impossible index or term', where())
  if (type !== EntryType.noop && type !== EntryType.command && type !== EntryType.configuration && type !== EntryType.stripped) {
    throw newerVersion(where(), `unknown entry type ${type}`)
  }
  return {
    index: asIndex(index),
    term: asTerm(term),
    type,
    timeMs: view.getFloat64(at + 16, true),
    payload: bytes.subarray(at + ENTRY_HEADER_BYTES, at + length),
  }
}

function decodeHardState(view: DataView, at: number, where: string): HardState {
  const term = getU64(view, at)
  const votedFor = getU64(view, at + 8)
  if (!(term >= 0) || !(votedFor >= 0)) return corrupt('hard state with an impossible term or vote', where)
  return { term: asTerm(term), votedFor: votedFor === 0 ? null : asMemberId(votedFor) }
}

function decodeHead(view: DataView, bytes: Uint8Array, at: number, length: number, where: string): LogHead {
  if (length < HEAD_FIXED_BYTES) return corrupt(`head of ${length} bytes`, where)
  const origin = view.getUint8(at)
  const lastIndex = getU64(view, at + 1)
  const lastTerm = getU64(view, at + 9)
  if (origin !== HeadOrigin.initial && origin !== HeadOrigin.continued && origin !== HeadOrigin.installed) {
    throw newerVersion(where, `unknown origin ${origin} of a head`)
  }
  if (!(lastIndex >= 0) || !(lastTerm >= 0)) return corrupt('head with an impossible index or term', where)
  return {
    origin,
    lastIndex: asIndex(lastIndex),
    lastTerm: asTerm(lastTerm),
    timeMs: view.getFloat64(at + 17, true),
    hardState: decodeHardState(view, at + 25, where),
    configuration: configurationAt(bytes.subarray(at + HEAD_FIXED_BYTES, at + length), where),
  }
}

function corrupt(what: string, where: string): never {
  throw new BalsaError('CORRUPT', `${what} in ${where}`)
}

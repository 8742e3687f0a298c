/**
 * The history is an undo log: for each revision, the keys that it changed, in order, with their previous versions. An old version is found
 * by going back from the current one. Writes append to the end, and compaction removes blocks from the start:
 *
 *     history  u64be revision | u32be place of its first event     a sequence of events (history-block.ts)
 *
 * A block ends before the event that would make it too long. Block boundaries depend only on the events, so all members agree on them.
 */
import { type ByteReader, varintLength } from '@balsa/util/internal'
import type { TableReader, WriteBatch } from '../backend/backend.js'
import type { ByteString } from '../backend/byte-string.js'
import { isSharing } from '../backend/sharing-batch.js'
import { MAX_KEY_BYTES } from '../model/limits.js'
import { EventFlag, HistoryBlock, KNOWN_FLAGS } from './history-block.js'
import { BlockSummaries } from './block-summaries.js'
import { checkRecord, putVarint } from './record.js'
import { HISTORY_KEY_BYTES, historyKey, placeOf, revisionOf } from './table-keys.js'

/** The size limit of a block with several events. Block boundaries are replicated state, so it cannot change within a cluster version. */
const MAX_BLOCK_BYTES = 4064
/** The maximum number of events per block. A history with a small revision limit uses fewer, because it is compacted in whole blocks. */
const FULL_BLOCK_EVENTS = 32
const BLOCKS_OF_SHORT_HISTORY = 8
/** A reusable buffer that encodes one event for a SharingBatch: a key, a few numbers, and at most a record without its value. */
const eventBytes = new Uint8Array(MAX_KEY_BYTES + 256)

/** Returns the last block that starts at or before this event, if any. */
function blockAt(tables: TableReader, revision: number, place: number): HistoryBlock | undefined {
  const [entry] = tables.page('history', { from: '', to: `${historyKey(revision, place)}\0`, reverse: true }, 1)
  return entry === undefined ? undefined : new HistoryBlock(entry.key, entry.value)
}

/** The limits of an `EventFinder`'s block cache. The newest block is kept even if it exceeds them. */
const REMEMBERED_BLOCKS = 32
const REMEMBERED_BYTES = 512 * 1024

interface Remembered {
  readonly block: HistoryBlock
  /** The position of an event that was searched for and found to lie after this block, as a history key. Null if none is known. */
  endsBefore: ByteString | null
}

/**
 * Looks up single events, with a small block cache. Neighbouring keys are often changed together, so finding their old versions visits the
 * same blocks.
 */
export class EventFinder {
  readonly #tables: TableReader
  /** The cached blocks, oldest first. */
  readonly #remembered = new Map<ByteString, Remembered>()
  #bytes = 0

  constructor(tables: TableReader) {
    this.#tables = tables
  }

  /** Returns a cursor at the event, or undefined if there is no such event. The cursor is valid only until the next call. */
  find(revision: number, place: number): HistoryBlock | undefined {
    const key = historyKey(revision, place)
    const known = this.#nearest(key)
    if (known !== undefined && (known.endsBefore === null || key < known.endsBefore)) {
      if (seek(known.block, revision, place)) return known.block
      known.endsBefore = key
    }
    const block = blockAt(this.#tables, revision, place)
    if (block === undefined) return undefined
    this.#remember(block)
    return seek(block, revision, place) ? block : undefined
  }

  /** Returns the last cached block that starts at or before `key`. */
  #nearest(key: ByteString): Remembered | undefined {
    let nearest: Remembered | undefined
    for (const each of this.#remembered.values())
      if (each.block.key <= key && (nearest === undefined || each.block.key > nearest.block.key)) nearest = each
    return nearest
  }

  /** Caches a block, replacing an earlier, shorter copy of it. */
  #remember(block: HistoryBlock): void {
    this.#drop(block.key)
    this.#remembered.set(block.key, { block, endsBefore: null })
    this.#bytes += block.length
    for (const key of this.#remembered.keys()) {
      if (key === block.key || (this.#remembered.size <= REMEMBERED_BLOCKS && this.#bytes <= REMEMBERED_BYTES)) return
      this.#drop(key)
    }
  }

  #drop(key: ByteString): void {
    this.#bytes -= this.#remembered.get(key)?.block.length ?? 0
    this.#remembered.delete(key)
  }
}

function seek(block: HistoryBlock, revision: number, place: number): boolean {
  block.rewind()
  while (block.next()) if (block.revision === revision && block.place === place) return true
  return false
}

const PAGE_BLOCKS = 2

/** Calls `visit` for each event from this position on, until it returns false. */
export function walkHistory(tables: TableReader, revision: number, place: number, visit: (event: HistoryBlock) => boolean): void {
  const first = blockAt(tables, revision, place)
  if (first !== undefined) {
    while (first.next()) {
      const isBefore = first.revision < revision || (first.revision === revision && first.place < place)
      if (!isBefore && !visit(first)) return
    }
  }
  for (let from = first === undefined ? '' : `${first.key}\0`; ;) {
    const blocks = tables.page('history', { from, to: null }, PAGE_BLOCKS)
    for (const { key, value } of blocks) {
      const block = new HistoryBlock(key, value)
      while (block.next()) if (!visit(block)) return
    }
    const last = blocks.at(-1)
    if (last === undefined || blocks.length < PAGE_BLOCKS) return
    from = `${last.key}\0`
  }
}

/** Writes a key after its length, and returns the position that follows it. */
function putName(bytes: Uint8Array, start: number, name: ByteString): number {
  let at = putVarint(bytes, start, name.length)
  for (let next = 0; next < name.length; next++) bytes[at++] = name.charCodeAt(next)
  return at
}

/**
 * The open block at the end of the history. Events reach the table only on `flush`, so call that before reading the history inside a batch.
 */
export class HistoryEnd {
  #key: ByteString = ''
  #firstRevision = 0
  /** A buffer whose first `#length` bytes are the block. */
  #bytes: Uint8Array
  #length: number
  readonly #fullEvents: number
  readonly summaries: BlockSummaries
  #events = 0
  #isNew = false

  /** `revisions` is the number of revisions that the history keeps. */
  constructor(tables: TableReader, revisions: number = Number.POSITIVE_INFINITY) {
    this.#fullEvents = Math.max(1, Math.min(FULL_BLOCK_EVENTS, Math.floor(revisions / BLOCKS_OF_SHORT_HISTORY)))
    const [last] = tables.page('history', { from: '', to: null, reverse: true }, 1)
    this.#bytes = last?.value ?? new Uint8Array(0)
    this.#length = this.#bytes.length
    this.summaries = new BlockSummaries(last?.key ?? '')
    if (last === undefined) return
    this.#key = last.key
    this.#firstRevision = revisionOf(last.key)
    const block = new HistoryBlock(last.key, last.value)
    while (block.next()) this.#events += 1
  }

  /** The key of the open block, or '' if there is none. */
  get key(): ByteString {
    return this.#key
  }

  /**
   * Appends an event, and returns the bytes added to the history. If `currentBytes` is given, the superseded record is still in `current`
   * with that length. A SharingBatch then takes the record from there, so `superseded` may be only its head.
   */
  add(
    batch: WriteBatch,
    revision: number,
    place: number,
    flags: number,
    name: ByteString,
    superseded: Uint8Array | undefined,
    currentBytes?: number,
  ): number {
    const supersededBytes = currentBytes ?? superseded?.length ?? 0
    const recordBytes = superseded === undefined ? 0 : varintLength(supersededBytes) + supersededBytes
    const rest = varintLength(place) + 1 + varintLength(name.length) + name.length + recordBytes
    const sinceBegin = revision - this.#firstRevision
    const isFirst = this.#needsNewBlock(varintLength(sinceBegin) + rest)
    if (isFirst) this.#begin(batch, historyKey(revision, place))
    const delta = isFirst ? 0 : sinceBegin
    const length = varintLength(delta) + rest
    const sharing = isSharing(batch) ? batch : null
    const isShared = sharing !== null && currentBytes !== undefined
    if (sharing === null) this.#reserve(length)
    const bytes = sharing === null ? this.#bytes : eventBytes
    let at = putVarint(bytes, sharing === null ? this.#length : 0, delta)
    at = putVarint(bytes, at, place)
    bytes[at++] = superseded === undefined ? flags : flags | EventFlag.superseding
    at = putName(bytes, at, name)
    if (superseded !== undefined) at = putVarint(bytes, at, supersededBytes)
    if (superseded !== undefined && !isShared) bytes.set(superseded, at)
    sharing?.extendHistory(this.#key, bytes, isShared ? at : length, isShared ? name : null)
    this.#length += length
    this.#events += 1
    this.#isNew = sharing === null
    this.summaries.add(revision, flags, name, superseded)
    return isFirst ? length + HISTORY_KEY_BYTES : length
  }

  flush(batch: WriteBatch): void {
    if (!this.#isNew) return
    this.#isNew = false
    // Later events are written after this view, so its bytes never change.
    batch.put('history', this.#key, this.#bytes.subarray(0, this.#length))
  }

  /** Removes the records superseded at or before `revision`. Returns the bytes freed. */
  shorten(batch: WriteBatch, revision: number): number {
    if (this.#key === '' || this.#firstRevision > revision) return 0
    this.flush(batch)
    const freed = this.summaries.shorten(batch, this, revision)
    if (freed > 0) this.#bytes = batch.get('history', this.#key) ?? this.#bytes
    this.#length -= freed
    return freed
  }

  /** Whether an event that would take `length` bytes in the open block must start a new one. */
  #needsNewBlock(length: number): boolean {
    return this.#length + length > MAX_BLOCK_BYTES || this.#events === 0 || this.#events >= this.#fullEvents
  }

  #begin(batch: WriteBatch, key: ByteString): void {
    this.flush(batch)
    this.summaries.begin(key, this.#length)
    this.#key = key
    this.#firstRevision = revisionOf(key)
    this.#bytes = this.#bytes.subarray(this.#length)
    this.#length = 0
    this.#events = 0
  }

  #reserve(bytes: number): void {
    const needed = this.#length + bytes
    if (needed <= this.#bytes.length) return
    const larger = new Uint8Array(Math.max(needed, MAX_BLOCK_BYTES))
    larger.set(this.#bytes.subarray(0, this.#length))
    this.#bytes = larger
  }
}

/** Throws MALFORMED unless a block from a snapshot is well formed. */
export function checkBlock(key: ByteString, reader: ByteReader, newest: number): void {
  let [revision, place] = [revisionOf(key), placeOf(key)]
  for (let isFirst = true; isFirst || reader.remaining > 0; isFirst = false) {
    const nextRevision = revisionOf(key) + reader.varint('revision')
    const nextPlace = reader.varint('place')
    const follows = isFirst
      ? nextRevision === revision && nextPlace === place
      : nextRevision > revision || (nextRevision === revision && nextPlace > place)
    if (!follows || nextRevision > newest) reader.fail('revision', 'events are out of order')
    ;[revision, place] = [nextRevision, nextPlace]
    const flags = reader.u8('flags')
    if (flags > KNOWN_FLAGS) reader.fail('flags', `${flags} is unknown`)
    const { length } = reader.bytes('key')
    if (length === 0 || length > MAX_KEY_BYTES) reader.fail('key', `${length} bytes`)
    if ((flags & EventFlag.superseding) !== 0) checkRecord(reader.bytes('record'), true, nextRevision - 1)
    else if ((flags & EventFlag.inChains) !== 0 || ((flags & EventFlag.deletion) !== 0 && (flags & EventFlag.forgotten) === 0))
      reader.fail('flags', 'an invalid combination of flags')
  }
}

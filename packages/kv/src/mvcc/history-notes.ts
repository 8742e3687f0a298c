import { invariant } from '@balsa/raft'
import type { TableReader, WriteBatch } from '../backend/backend.js'
import type { ByteString } from '../backend/byte-string.js'
import { OrderedMap } from '../backend/ordered-map.js'
import type { OutlineReader } from '../backend/sharing-batch.js'
import { EventFlag, HistoryBlock } from './history-block.js'
import { decodeHead } from './record.js'
import { pastKey } from './table-keys.js'

/** Names that are remembered, in bytes, of all blocks together. Those of others are looked up in their block. */
const MOST_NAME_BYTES = 4 * 1024 * 1024
/** Older blocks are read when they are compacted, so that memory does not grow with the history. */
const MAX_NOTES = 16_384

/** Other tables' keys that name events of a block, and go with it. */
interface BlockNames {
  readonly past: ByteString[]
  readonly chains: ByteString[]
}

/** What somebody has to know of a block who forgets it. */
export interface BlockNote {
  readonly key: ByteString
  /** Of its value. */
  bytes: number
  lastRevision: number
  /** Null = they are to be looked up. */
  names: BlockNames | null
}

const nameBytes = ({ names }: BlockNote): number =>
  names === null ? 0 : [...names.past, ...names.chains].reduce((bytes, { length }) => bytes + length, 0)

function addNames(
  { past, chains }: BlockNames,
  revision: number,
  flags: number,
  name: ByteString,
  superseded: Uint8Array | undefined,
): void {
  if ((flags & EventFlag.inPast) !== 0) past.push(pastKey(name, revision))
  if ((flags & EventFlag.inChains) !== 0 && superseded !== undefined) chains.push(pastKey(name, decodeHead(superseded).chain))
}

/** Of the events that are left in the block, up to this revision. */
function namesIn(block: HistoryBlock, revision: number): BlockNames {
  const names: BlockNames = { past: [], chains: [] }
  while (block.next() && block.revision <= revision) {
    const isNamed = (block.flags & (EventFlag.inPast | EventFlag.inChains)) !== 0
    if (isNamed) addNames(names, block.revision, block.flags, block.name, block.superseded)
  }
  return names
}

/**
 * The blocks of the history that were written since the process began, so that they are forgotten without being read: each has gone to
 * the disk long ago, and reading them was a tenth of what a busy follower did. What is older is read. Both ways change the tables in the
 * same way.
 */
export class HistoryNotes {
  readonly #finished = new OrderedMap<BlockNote>()
  #growing: BlockNote | null = null
  #nameBytes = 0
  /** The newest block without a note; '' = there is none left. */
  #unnoted: ByteString

  constructor(newest: ByteString) {
    this.#unnoted = newest
  }

  /** A block begins, and the one before it has ended with so many bytes. */
  begin(key: ByteString, bytesBefore: number): void {
    const ended = this.#growing
    if (ended !== null) {
      ended.bytes = bytesBefore
      this.#nameBytes += nameBytes(ended)
      if (this.#nameBytes > MOST_NAME_BYTES) this.#dropNames(ended)
      this.#finished.set(ended.key, ended)
      if (this.#finished.size > MAX_NOTES) this.#evictOldest()
    }
    this.#growing = { key, bytes: 0, lastRevision: 0, names: { past: [], chains: [] } }
  }

  #evictOldest(): void {
    for (const { key, value } of this.#finished.page('', null, false, 1)) {
      this.#dropNames(value)
      this.#finished.delete(key)
      this.#unnoted = key
    }
  }

  #dropNames(note: BlockNote): void {
    this.#nameBytes -= nameBytes(note)
    note.names = null
  }

  /** An event was added to the block that grows. */
  add(revision: number, flags: number, name: ByteString, superseded: Uint8Array | undefined): void {
    const growing = this.#growing
    if (growing === null) return
    growing.lastRevision = revision
    if (growing.names !== null && flags !== 0) addNames(growing.names, revision, flags, name, superseded)
  }

  /** The first block from this key on, unless it is the one that grows. */
  firstFrom(tables: TableReader, from: ByteString): BlockNote | undefined {
    if (this.#unnoted === '' || from > this.#unnoted) return this.#finished.page(from, null, false, 1)[0]?.value
    const [key] = tables.keys('history', { from, to: null }, 1)
    if (key === undefined) return undefined
    const block = blockForNames(tables, key)
    const names = namesIn(block, Number.POSITIVE_INFINITY)
    return { key, bytes: block.length, lastRevision: block.revision, names }
  }

  /** Removes a block, with what names its events. Those before it have gone already. */
  remove(batch: WriteBatch, block: BlockNote): void {
    const { key } = block
    const { past, chains } = block.names ?? namesIn(blockForNames(batch, key), Number.POSITIVE_INFINITY)
    for (const name of past) batch.delete('past', name)
    // The others of a run of appends were older, and have gone before.
    for (const name of chains) batch.delete('chains', name)
    batch.delete('history', key)
    if (key === this.#unnoted) this.#unnoted = ''
    const note = this.#finished.delete(key)
    if (note !== undefined) this.#nameBytes -= nameBytes(note)
  }

  /** Removes what the events up to this revision superseded. Answers how many bytes it was. */
  shorten(batch: WriteBatch, { key }: BlockNote, revision: number): number {
    const value = valueOf(batch, key)
    const block = new HistoryBlock(key, value)
    const left = block.without(revision)
    if (left === value) return 0
    block.rewind()
    for (const name of namesIn(block, revision).chains) batch.delete('chains', name)
    batch.put('history', key, left)
    const note = this.#finished.get(key)
    if (note !== undefined) {
      this.#dropNames(note)
      note.bytes = left.length
    }
    return value.length - left.length
  }
}

/** Leaves out the superseded values if it can: only an event that ends a run of appends needs its record to be named. */
function blockForNames(tables: TableReader & Partial<OutlineReader>, key: ByteString): HistoryBlock {
  const outline = tables.historyOutline?.(key)
  let needsRecords = false
  if (outline !== undefined)
    for (const block = new HistoryBlock(key, outline); block.next(); ) needsRecords ||= (block.flags & EventFlag.inChains) !== 0
  return new HistoryBlock(key, outline === undefined || needsRecords ? valueOf(tables, key) : outline)
}

function valueOf(batch: TableReader, key: ByteString): Uint8Array {
  const value = batch.get('history', key)
  invariant(value !== undefined, 'a block of the history is there until it is forgotten')
  return value
}

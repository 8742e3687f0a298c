import { invariant } from '@balsa/util/internal'
import type { TableReader, WriteBatch } from '../backend/backend.js'
import type { ByteString } from '../backend/byte-string.js'
import type { OutlineReader } from '../backend/sharing-batch.js'
import { EventFlag, HistoryBlock } from './history-block.js'
import { decodeHead } from './record.js'
import { pastKey } from './table-keys.js'

/** The maximum bytes of index keys cached for all blocks. Beyond it, compaction reads the index keys from the block itself. */
const MAX_NAME_BYTES = 4 * 1024 * 1024
/** The maximum number of cached summaries, so that memory does not grow with the history. Compaction reads older blocks from disk. */
const MAX_SUMMARIES = 16_384

/** The keys in `past` and `chains` that index a block's events, and are deleted with it. */
interface BlockNames {
  readonly past: ByteString[]
  readonly chains: ByteString[]
}

/** What compaction needs to delete a history block. */
export interface BlockSummary {
  readonly key: ByteString
  /** The length of the block. */
  bytes: number
  lastRevision: number
  /** The block's index keys, or null if they are not cached. */
  names: BlockNames | null
}

const bytesOf = (keys: readonly ByteString[]): number => keys.reduce((bytes, { length }) => bytes + length, 0)
const nameBytes = ({ names }: BlockSummary): number => (names === null ? 0 : bytesOf(names.past) + bytesOf(names.chains))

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

/** Collects the keys in the `past` and `chains` tables that index the block's events, from the cursor's position up to `revision`. */
function namesIn(block: HistoryBlock, revision: number): BlockNames {
  const names: BlockNames = { past: [], chains: [] }
  while (block.next() && block.revision <= revision) {
    const isNamed = (block.flags & (EventFlag.inPast | EventFlag.inChains)) !== 0
    if (isNamed) addNames(names, block.revision, block.flags, block.name, block.superseded)
  }
  return names
}

/**
 * Caches summaries of the history blocks that this process has written, so that compaction can delete them without reading them from disk.
 * Those reads were a tenth of a busy follower's work. Blocks without a summary are read; the tables end up the same either way.
 */
export class BlockSummaries {
  /** Numbered consecutively from `#oldest`. Blocks are added in key order and removed oldest first, so they need no sorting. */
  readonly #finished = new Map<number, BlockSummary>()
  #oldest = 0
  #growing: BlockSummary | null = null
  #nameBytes = 0
  /** The newest block without a summary, or '' if there is none. */
  #newestUnsummarized: ByteString

  constructor(newest: ByteString) {
    this.#newestUnsummarized = newest
  }

  /** Starts the summary of a new block. `bytesBefore` is the final length of the previous one. */
  begin(key: ByteString, bytesBefore: number): void {
    const ended = this.#growing
    if (ended !== null) {
      ended.bytes = bytesBefore
      this.#nameBytes += nameBytes(ended)
      if (this.#nameBytes > MAX_NAME_BYTES) this.#dropNames(ended)
      this.#finished.set(this.#oldest + this.#finished.size, ended)
      if (this.#finished.size > MAX_SUMMARIES) this.#newestUnsummarized = this.#takeOldest().key
    }
    this.#growing = { key, bytes: 0, lastRevision: 0, names: { past: [], chains: [] } }
  }

  #takeOldest(): BlockSummary {
    const oldest = this.#finished.get(this.#oldest) as BlockSummary
    this.#finished.delete(this.#oldest++)
    this.#dropNames(oldest)
    return oldest
  }

  /** Returns the first cached summary at or after `from`. Compaction usually asks for the oldest, so the search starts there. */
  #cachedFrom(from: ByteString): BlockSummary | undefined {
    let [low, high] = [this.#oldest, this.#oldest + this.#finished.size]
    for (let next = low; low < high; next = Math.floor((low + high) / 2)) {
      if ((this.#finished.get(next) as BlockSummary).key < from) low = next + 1
      else high = next
    }
    return this.#finished.get(low)
  }

  #dropNames(summary: BlockSummary): void {
    this.#nameBytes -= nameBytes(summary)
    summary.names = null
  }

  /** Records an event of the open block. */
  add(revision: number, flags: number, name: ByteString, superseded: Uint8Array | undefined): void {
    const growing = this.#growing
    if (growing === null) return
    growing.lastRevision = revision
    if (growing.names !== null && flags !== 0) addNames(growing.names, revision, flags, name, superseded)
  }

  /** Returns the first block at or after `from`. The open block may be left out. */
  firstFrom(tables: TableReader, from: ByteString): BlockSummary | undefined {
    if (this.#newestUnsummarized === '' || from > this.#newestUnsummarized) return this.#cachedFrom(from)
    const [key] = tables.keys('history', { from, to: null }, 1)
    if (key === undefined) return undefined
    const block = blockForNames(tables, key)
    const names = namesIn(block, Number.POSITIVE_INFINITY)
    return { key, bytes: block.length, lastRevision: block.revision, names }
  }

  /** Deletes a block and its index entries. All earlier blocks must be gone already. */
  remove(batch: WriteBatch, block: BlockSummary): void {
    const { key } = block
    const { past, chains } = block.names ?? namesIn(blockForNames(batch, key), Number.POSITIVE_INFINITY)
    for (const name of past) batch.delete('past', name)
    // No version in these append chains still needs the entry: all are older than this block's event, so they are already deleted.
    for (const name of chains) batch.delete('chains', name)
    batch.delete('history', key)
    if (key === this.#newestUnsummarized) this.#newestUnsummarized = ''
    if (this.#cachedFrom(key)?.key === key) invariant(this.#takeOldest().key === key, 'history blocks are removed in order')
  }

  /** Removes the records superseded at or before `revision`. Returns the bytes freed. */
  shorten(batch: WriteBatch, { key }: Pick<BlockSummary, 'key'>, revision: number): number {
    const value = valueOf(batch, key)
    const block = new HistoryBlock(key, value)
    const left = block.without(revision)
    if (left === value) return 0
    block.rewind()
    for (const name of namesIn(block, revision).chains) batch.delete('chains', name)
    batch.put('history', key, left)
    if (this.#growing?.key === key) this.#growing.names = null
    const summary = this.#cachedFrom(key)
    if (summary?.key === key) {
      this.#dropNames(summary)
      summary.bytes = left.length
    }
    return value.length - left.length
  }
}

/** Reads a block to collect its index keys. Old values are left out, unless an event is indexed in `chains`: that key needs the value. */
function blockForNames(tables: TableReader & Partial<OutlineReader>, key: ByteString): HistoryBlock {
  const outline = tables.historyOutline?.(key)
  let needsRecords = false
  if (outline !== undefined)
    for (const block = new HistoryBlock(key, outline); block.next();) needsRecords ||= (block.flags & EventFlag.inChains) !== 0
  return new HistoryBlock(key, outline === undefined || needsRecords ? valueOf(tables, key) : outline)
}

function valueOf(batch: TableReader, key: ByteString): Uint8Array {
  const value = batch.get('history', key)
  invariant(value !== undefined, 'a history block exists until it is compacted')
  return value
}

import { invariant } from '@balsa/util/internal'
import { type ByteString, compareBytes, keyToString } from '../backend/byte-string.js'
import { ENTRY_HEAP_BYTES, SEEN_KEY_BYTES } from '../model/limits.js'
import type { Expiry } from './expiry.js'
import { NO_VALUES, type ValueFilter, type VersionReader } from './reader.js'
import type { KeyEntry } from '../model/key-record.js'
import { SortedEntries } from './sorted-entries.js'
import { CurrentWalk, type Demand, PAGE_KEYS, PastWalk, SingleKey, UnexpiredWalk, type Walk, type WalkedEntry } from './walks.js'
import { boundsOf, ENTRY_BYTES, isFiltered, type RangeRequest, type RangeResult } from '../model/key-range.js'

/** Returns the revision to scan at, or null to scan the current keys, which is faster. `present` is the store's revision. */
export const revisionToScan = (requested: number, present: number): number | null =>
  requested === 0 || requested === present ? null : requested

const EMPTY = new Uint8Array(0)
const COUNT_STEP = 4096

export interface ScanOptions {
  readonly knownCount?: number | null
  /** Which keys to leave out. Default: none. */
  readonly expiry?: Expiry | null
  /** Ends pages at the same keys on all members, so that all agree whether `maxHeldBytes` is exceeded. The reader must have no timer. */
  readonly hasFixedPages?: boolean
}

/**
 * Reads one range in steps of bounded work. The tables must not change between steps, so use a snapshot, and the revision must be readable.
 */
export class RangeScan {
  readonly #reader: VersionReader
  readonly #request: RangeRequest
  readonly #walk: Walk
  /** Collects and sorts the entries, or null for a range in key order. */
  readonly #sorted: SortedEntries | null
  readonly #filtered: boolean
  /** The values that the result, or its order, depends on. */
  readonly #values: ValueFilter
  readonly #maxBytes: number
  readonly #maxHeldBytes: number
  readonly #entries: KeyEntry[] = []
  /** The number of entries found, including those that `takeFound` has removed. */
  #found = 0
  #lastKey: ByteString | null = null
  #bytes = 0
  /** The size of the keys and values in `#entries`. */
  #entryBytes = 0
  #seenBytes = 0
  /** The response size of all entries that have passed the filters. */
  #collectedBytes = 0
  #count = 0
  readonly #knownCount: number | null
  #more = false
  #counting = false
  /** Whether a sorted scan has read all keys. */
  #walked = false
  #finished = false
  #tooLarge = false

  /**
   * A null `revision` reads the current keys. In key order, the result ends with `more` at the entry that reaches `maxBytes`. In any other
   * order, the scan is too large if it exceeds `maxBytes` or needs more than `maxHeldBytes` of memory.
   */
  constructor(
    reader: VersionReader,
    request: RangeRequest,
    revision: number | null,
    maxBytes: number = Number.POSITIVE_INFINITY,
    maxHeldBytes: number = Number.POSITIVE_INFINITY,
    { knownCount = null, expiry = null, hasFixedPages = false }: ScanOptions = {},
  ) {
    this.#reader = reader
    this.#request = request
    this.#knownCount = knownCount
    const isSorted = request.sortTarget !== 'key'
    this.#sorted = isSorted ? new SortedEntries(orderOf(request), request.limit === 0 ? Number.POSITIVE_INFINITY : request.limit) : null
    this.#filtered = isFiltered(request)
    const passes: ValueFilter = this.#filtered ? (head) => this.#passes(head) : null
    this.#values = request.keysOnly && request.sortTarget !== 'value' ? NO_VALUES : passes
    this.#maxBytes = maxBytes
    this.#maxHeldBytes = maxHeldBytes
    const walk = this.#walkOf(reader, revision, hasFixedPages)
    const showsAll = expiry === null || isHistoryCheck(reader, request)
    this.#walk = showsAll ? walk : new UnexpiredWalk(walk, expiry, revision, reader)
    if (request.countOnly) this.#countRest(0)
  }

  #walkOf(reader: VersionReader, revision: number | null, hasFixedPages: boolean): Walk {
    const request = this.#request
    if (request.rangeEnd.length === 0) return new SingleKey(reader, keyToString(request.key), revision)
    const isSorted = this.#sorted !== null
    const reverse = request.descending && !isSorted && !request.countOnly
    const { from, to } = boundsOf(request)
    if (revision !== null) return new PastWalk(reader, { from, to, reverse }, revision, hasFixedPages)
    return new CurrentWalk(reader, from, to, reverse)
  }

  /** Whether a sorted scan exceeded its size limits. It then has no result. */
  get isTooLarge(): boolean {
    return this.#tooLarge
  }

  /** Whether the same scan at the same revision may count fewer keys later, because some expire. */
  get dependsOnTime(): boolean {
    return this.#walk instanceof UnexpiredWalk && this.#walk.dependsOnTime
  }

  /** The response size of the entries so far. */
  get bytes(): number {
    return this.#bytes
  }

  /** An estimate of the memory that the entries held now take, with their values. */
  get memoryBytes(): number {
    // `heldBytes` counts only half of ENTRY_HEAP_BYTES per entry, so double it. That also doubles the values, which overestimates.
    const sorted = 2 * (this.#sorted?.heldBytes ?? 0)
    return Math.max(sorted, this.#entries.length * ENTRY_HEAP_BYTES + this.#entryBytes)
  }

  /** The number of entries and the last key, including those that `takeFound` has removed. */
  get extent(): { readonly keys: number; readonly lastKey: ByteString | null } {
    return { keys: this.#found, lastKey: this.#lastKey }
  }

  /**
   * The read cost so far: each value, plus SEEN_KEY_BYTES. It excludes keys that are only counted. It can refuse a transaction, so it
   * depends neither on step sizes nor on which values the backend has skipped.
   */
  get seenBytes(): number {
    return this.#seenBytes
  }

  /** Reads about `keys` keys, fewer if their values are large. Returns whether the scan is finished. */
  step(keys: number): boolean {
    for (let left = keys; left > 0 && !this.#finished;) {
      left -= this.#advance(left)
      if (this.#reader.endsStep()) break
    }
    return this.#finished
  }

  /** Removes the entries found since the last call from the result, and returns them. */
  takeFound(): readonly KeyEntry[] {
    this.#entryBytes = 0
    return this.#entries.splice(0)
  }

  run(): RangeResult {
    while (!this.step(PAGE_KEYS)) continue
    return this.result()
  }

  result(): RangeResult {
    const { counted, countOnly } = this.#request
    const more = this.#sorted === null ? this.#more : this.#sorted.isCut
    return { entries: this.#entries, more: more && !countOnly, count: counted || countOnly ? this.#count : null }
  }

  #advance(limit: number): number {
    if (this.#counting) return this.#countSome(limit)
    if (this.#sorted === null) return this.#takeSome()
    if (!this.#walked && !this.#sorted.isFull) return this.#collectSome(this.#sorted)
    return this.#sorted.order(limit) || this.#emitSome(this.#sorted, limit)
  }

  #countSome(limit: number): number {
    const counted = this.#walk.count(Math.max(limit, COUNT_STEP))
    this.#count += counted ?? 0
    if (counted === null) this.#finished = true
    // Report the step as used up, even if the count covered fewer keys.
    return limit
  }

  get #isFull(): boolean {
    const { limit } = this.#request
    return (limit > 0 && this.#found >= limit) || this.#bytes >= this.#maxBytes
  }

  #demand(): Demand {
    const { limit, keysOnly } = this.#request
    const found = this.#found
    // A sorted scan has the same pages in every release: see `hasFixedPages`.
    if (this.#sorted !== null) return { values: this.#values, keys: Infinity, bytes: Infinity, found }
    // A full result reads on only to learn whether there are more keys.
    if (this.#isFull) return { values: NO_VALUES, keys: 1, bytes: Infinity, found }
    if (keysOnly) return { values: NO_VALUES, keys: limit > 0 ? limit - found + 1 : Infinity, bytes: Infinity, found }
    return { values: this.#values, keys: limit > 0 ? limit - found : Infinity, bytes: this.#maxBytes - this.#bytes, found }
  }

  #takeSome(): number {
    const entries = this.#walk.next(this.#demand())
    if (entries === null) {
      this.#finished = true
      return 1
    }
    for (let at = 0; at < entries.length; at++) {
      const entry = entries[at] as WalkedEntry
      this.#seenBytes += seenBytesOf(entry)
      if (!this.#filtered || this.#passes(entry)) {
        if (this.#isFull) {
          this.#cutOff(entries.length - at)
          break
        }
        this.#answer(entry)
      }
      this.#count += 1
    }
    return PAGE_KEYS
  }

  #answer(entry: WalkedEntry): void {
    const { keysOnly } = this.#request
    invariant(keysOnly || entry.skippedBytes === undefined, 'a value that is returned has been read')
    this.#entries.push(keysOnly ? withoutValue(entry) : entry)
    this.#found += 1
    this.#entryBytes += entry.key.length + (keysOnly ? 0 : entry.value.length)
    this.#lastKey = entry.key
    this.#bytes += answerBytes(entry, keysOnly)
  }

  #cutOff(unseen: number): void {
    this.#more = true
    if (this.#request.counted) this.#countRest(unseen)
    else this.#finished = true
  }

  #countRest(unseen: number): void {
    this.#count = this.#knownCount ?? this.#count + unseen
    if (this.#knownCount === null) this.#counting = true
    else this.#finished = true
  }

  /** Reads the next page of a sorted scan into `sorted`. */
  #collectSome(sorted: SortedEntries): number {
    const entries = this.#walk.next(this.#demand())
    const { limit, keysOnly, sortTarget } = this.#request
    for (const entry of entries ?? []) {
      this.#count += 1
      this.#seenBytes += seenBytesOf(entry)
      if (this.#filtered && !this.#passes(entry)) continue
      sorted.add(keysOnly && sortTarget !== 'value' ? withoutValue(entry) : entry)
      this.#collectedBytes += answerBytes(entry, keysOnly)
    }
    // Without a limit, every entry will be in the response, so an oversized response can be refused early.
    if ((limit === 0 && this.#collectedBytes > this.#maxBytes) || sorted.heldBytes > this.#maxHeldBytes) this.#giveUp()
    this.#walked = entries === null
    return PAGE_KEYS
  }

  /** Moves sorted entries to the result, once all keys have been read. */
  #emitSome({ entries }: SortedEntries, limit: number): number {
    if (!this.#walked) return 1
    const from = this.#found
    const to = Math.min(entries.length, from + limit)
    for (let at = from; at < to; at++) this.#answer(entries[at] as KeyEntry)
    if (this.#bytes > this.#maxBytes) this.#giveUp()
    if (to === entries.length) this.#finished = true
    return Math.max(1, to - from)
  }

  #giveUp(): void {
    this.#tooLarge = true
    this.#finished = true
  }

  #passes({ modRevision, createRevision }: Pick<KeyEntry, 'modRevision' | 'createRevision'>): boolean {
    const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = this.#request
    return (
      modRevision >= minModRevision &&
      (maxModRevision === 0 || modRevision <= maxModRevision) &&
      createRevision >= minCreateRevision &&
      (maxCreateRevision === 0 || createRevision <= maxCreateRevision)
    )
  }
}

/**
 * Whether the request looks like a client's check that the cluster was not replaced; such a read must see expired keys. A client without
 * epochs reads a key that it wrote, keys only, at the write's revision. It takes an empty result to mean a different cluster.
 */
function isHistoryCheck(reader: VersionReader, { key, rangeEnd, revision, keysOnly, countOnly }: RangeRequest): boolean {
  if (rangeEnd.length > 0 || revision === 0 || !keysOnly || countOnly) return false
  return reader.at(keyToString(key), revision, NO_VALUES)?.modRevision === revision
}

const withoutValue = ({ key, createRevision, modRevision, version, lease }: KeyEntry): KeyEntry => ({
  key,
  createRevision,
  modRevision,
  version,
  lease,
  value: EMPTY,
})

const seenBytesOf = ({ value, skippedBytes = value.length }: WalkedEntry): number => SEEN_KEY_BYTES + skippedBytes

const answerBytes = ({ key, value }: KeyEntry, keysOnly: boolean): number => key.length + (keysOnly ? 0 : value.length) + ENTRY_BYTES

/** Returns the request's comparator. Ties are ordered by key, so that all members return the same result. */
function orderOf({ sortTarget, descending }: RangeRequest): (a: KeyEntry, b: KeyEntry) => number {
  const sign = descending ? -1 : 1
  const byKey = (a: KeyEntry, b: KeyEntry): number => (a.key < b.key ? -1 : 1)
  if (sortTarget === 'key') return byKey
  if (sortTarget === 'value') return (a, b) => sign * compareBytes(a.value, b.value) || byKey(a, b)
  return (a, b) => sign * (a[sortTarget] - b[sortTarget]) || byKey(a, b)
}

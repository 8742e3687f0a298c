/** The iterators with which a range scan reads the tables. */
import type { TableEntry, TableRange } from '../backend/backend.js'
import type { ByteString } from '../backend/byte-string.js'
import { PAGE_BYTES } from '../backend/page.js'
import { isKeyLease } from '../model/lease-ids.js'
import { DeletedKeys } from './deleted-keys.js'
import type { Expiry } from './expiry.js'
import { NO_VALUES, type ValueFilter, type VersionReader } from './reader.js'
import { decodeEntry, type StoredRecord } from './record.js'
import type { KeyEntry, KeyRecord } from '../model/key-record.js'

export const PAGE_KEYS = 64

/** An entry of a walk. Its value may be empty if the scan did not need it. */
export interface WalkedEntry extends KeyEntry {
  /** Set only if the value was skipped: its length. */
  readonly skippedBytes?: number
}

/** What a scan needs of the next page. A value that it once does not need, it never needs later. */
export interface Demand {
  readonly values: ValueFilter
  /** The entries and bytes that the result still has room for. */
  readonly keys: number
  readonly bytes: number
  /** The entries that the result has so far. */
  readonly found: number
}

const COUNT_DEMAND: Demand = { values: NO_VALUES, keys: PAGE_KEYS, bytes: PAGE_BYTES, found: 0 }

/**
 * Reads a page that ends where the result is full, so that no value beyond it is read. Once keys have been left out, a page may also be as
 * long as their number, because a run of expired or filtered keys would otherwise take a page for each.
 */
function pageFor(reader: VersionReader, range: TableRange, demand: Demand, walked: number, values: ValueFilter): readonly TableEntry[] {
  const leftOut = walked - demand.found
  const keys = Math.min(PAGE_KEYS, Math.max(1, demand.keys, leftOut))
  return reader.page(range, keys, values, leftOut > 0 ? PAGE_BYTES : Math.min(PAGE_BYTES, Math.max(1, demand.bytes)))
}

/** Iterates once over the keys of a range, in order. */
export interface Walk {
  /** Returns up to PAGE_KEYS further entries, possibly none, or null at the end. */
  next(demand: Demand): readonly WalkedEntry[] | null
  /** Counts about `limit` further keys. Returns null at the end. */
  count(limit: number): number | null
}

function entryOf(key: ByteString, record: KeyRecord & { readonly valueBytes?: number }): WalkedEntry {
  const { createRevision, modRevision, version, lease, value, valueBytes = value.length } = record
  if (valueBytes === value.length) return { key, createRevision, modRevision, version, lease, value }
  return { key, createRevision, modRevision, version, lease, value, skippedBytes: valueBytes }
}

/** Walks a range of one key, the most common case, with a point read. That is much cheaper than a range seek. */
export class SingleKey implements Walk {
  readonly #reader: VersionReader
  readonly #key: ByteString
  readonly #revision: number | null
  #isOver = false

  constructor(reader: VersionReader, key: ByteString, revision: number | null) {
    this.#reader = reader
    this.#key = key
    this.#revision = revision
  }

  next({ values }: Demand): readonly WalkedEntry[] | null {
    if (this.#isOver) return null
    this.#isOver = true
    const record = this.#revision === null ? this.#reader.current(this.#key, values) : this.#reader.at(this.#key, this.#revision, values)
    return record === undefined ? [] : [entryOf(this.#key, record)]
  }

  count(): number | null {
    return this.next(COUNT_DEMAND)?.length ?? null
  }
}

export class CurrentWalk implements Walk {
  readonly #reader: VersionReader
  readonly #reverse: boolean
  #walked = 0
  #from: ByteString
  #to: ByteString | null
  #isCounted = false

  constructor(reader: VersionReader, from: ByteString, to: ByteString | null, reverse: boolean) {
    this.#reader = reader
    this.#from = from
    this.#to = to
    this.#reverse = reverse
  }

  next(demand: Demand): readonly WalkedEntry[] | null {
    const page = pageFor(this.#reader, this.#range(), demand, this.#walked, demand.values)
    this.#walked += page.length
    const last = page.at(-1)
    if (last === undefined) return null
    this.#passed(last.key)
    return page.map((entry) => entryOf(entry.key, decodeEntry(entry)))
  }

  /** Counts upwards even in a reverse walk, which is safe because `next` is never called afterwards. */
  count(limit: number): number | null {
    if (this.#isCounted) return null
    const { keys, rest } = this.#reader.tables.countSome('current', this.#range(), limit)
    if (rest === null) this.#isCounted = true
    else this.#from = rest
    return keys
  }

  #range(): TableRange {
    return { from: this.#from, to: this.#to, reverse: this.#reverse }
  }

  #passed(key: ByteString): void {
    if (this.#reverse) this.#to = key
    else this.#from = `${key}\0`
  }
}

/** Walks a range at an old revision, by merging the current keys with those deleted since. */
export class PastWalk implements Walk {
  /** Current keys that have been read but not yet visited. */
  readonly #ahead: TableEntry[] = []
  readonly #reader: VersionReader
  readonly #reverse: boolean
  readonly #revision: number
  readonly #deleted: DeletedKeys | null
  #walked = 0
  #from: ByteString
  #to: ByteString | null

  /** With `hasFixedPages`, the walk visits every key in the `past` table, so that its pages end at the same keys in every release. */
  constructor(reader: VersionReader, { from, to, reverse = false }: TableRange, revision: number, hasFixedPages: boolean) {
    this.#deleted = hasFixedPages ? null : new DeletedKeys(reader, revision)
    this.#reader = reader
    this.#from = from
    this.#to = to
    this.#reverse = reverse
    this.#revision = revision
  }

  /**
   * Returns the next page, which may be empty because many consecutive keys may not have existed at the revision. A page is also limited in
   * bytes, because an old value can be large although the current one is small or deleted.
   */
  next(demand: Demand): readonly WalkedEntry[] | null {
    const ahead = this.#ahead
    if (ahead.length === 0) this.#readAhead(demand)
    const areAllPassed = ahead.length === 0
    let past = this.#nextPast()
    if (areAllPassed && past === undefined) return null
    const found: WalkedEntry[] = []
    let mayHaveWaited = false
    for (let visited = 0, pastBytes = 0; visited < PAGE_KEYS && pastBytes < PAGE_BYTES; visited++) {
      if (mayHaveWaited && this.#reader.timer.isUp()) break
      mayHaveWaited = true
      const [living] = ahead
      if (past !== undefined && (living === undefined ? areAllPassed : this.#isBefore(past, living.key))) {
        pastBytes += this.#take(found, past)
        past = this.#nextPast()
        continue
      }
      if (living === undefined) break
      ahead.shift()
      const record = decodeEntry(living)
      mayHaveWaited = record.modRevision > this.#revision || past === living.key
      if (record.modRevision <= this.#revision) found.push(entryOf(living.key, record))
      else pastBytes += this.#take(found, living.key, record)
      this.#passed(living.key)
      if (past === living.key) past = this.#nextPast()
    }
    return found
  }

  count(): number | null {
    return this.next(COUNT_DEMAND)?.length ?? null
  }

  /** A version that is newer than the revision only leads to the older one, so its value is not needed. */
  #readAhead(demand: Demand): void {
    const values: ValueFilter = (head) => head.modRevision <= this.#revision && (demand.values?.(head) ?? true)
    const range = { from: this.#from, to: this.#to, reverse: this.#reverse }
    this.#walked += this.#ahead.push(...pageFor(this.#reader, range, demand, this.#walked, values))
  }

  #isBefore(a: ByteString, b: ByteString): boolean {
    return this.#reverse ? a > b : a < b
  }

  #nextPast(): ByteString | undefined {
    if (this.#deleted === null) return this.#reader.nextPast(this.#from, this.#to, this.#reverse)
    return this.#deleted.first({ from: this.#from, to: this.#to, reverse: this.#reverse })
  }

  /** Adds the key's old version to `found`, if it had one, and returns the size of its value. */
  #take(found: KeyEntry[], key: ByteString, current?: StoredRecord): number {
    const record = this.#reader.pastAt(key, this.#revision, current)
    if (record !== undefined) found.push(entryOf(key, record))
    this.#passed(key)
    return record?.value.length ?? 0
  }

  #passed(key: ByteString): void {
    if (this.#reverse) this.#to = key
    else this.#from = `${key}\0`
  }
}

/** Wraps another walk, and filters out the expired keys. */
export class UnexpiredWalk implements Walk {
  /** Whether the walk may have met an expiring key. If not, the same walk would find the same keys at any later time. */
  dependsOnTime = false
  readonly #walk: Walk
  readonly #expiry: Expiry
  /** Null for the current keys. */
  readonly #revision: number | null
  readonly #reader: VersionReader
  /** The entries of the last page that were not checked for expiry before the step ran out of time. */
  #unchecked: readonly WalkedEntry[] | null = null

  constructor(walk: Walk, expiry: Expiry, revision: number | null, reader: VersionReader) {
    this.#walk = walk
    this.#expiry = expiry
    this.#revision = revision
    this.#reader = reader
  }

  next(demand: Demand): readonly WalkedEntry[] | null {
    const entries = this.#unchecked ?? this.#walk.next(demand)
    this.#unchecked = null
    if (entries === null || !entries.some(({ lease }) => isKeyLease(lease))) return entries
    this.dependsOnTime = true
    if (this.#revision === null && entries.length > 1 && !this.#expiry.hasBacklog) return entries
    const shown: WalkedEntry[] = []
    for (const [at, entry] of entries.entries()) {
      const isHidden =
        this.#revision === null ? this.#expiry.hides(entry.lease) : this.#expiry.hidesVersion(entry, this.#revision, this.#reader)
      if (!isHidden) shown.push(entry)
      if (at + 1 === entries.length || !this.#reader.timer.isUp()) continue
      this.#unchecked = entries.slice(at + 1)
      break
    }
    return shown
  }

  count(limit: number): number | null {
    if (this.#revision !== null || this.#unchecked !== null || this.#expiry.hasBacklog) return this.next(COUNT_DEMAND)?.length ?? null
    this.dependsOnTime ||= this.#expiry.hasExpiringKeys
    return this.#walk.count(limit)
  }
}

/** The iterators with which a range scan reads the tables. */
import type { TableEntry, TableRange } from '../backend/backend.js'
import type { ByteString } from '../backend/byte-string.js'
import { PAGE_BYTES } from '../backend/page.js'
import { isKeyLease } from '../model/lease-ids.js'
import { DeletedKeys } from './deleted-keys.js'
import type { Expiry } from './expiry.js'
import type { VersionReader } from './reader.js'
import { decodeRecord, type StoredRecord } from './record.js'
import type { KeyEntry, KeyRecord } from '../model/key-record.js'

export const PAGE_KEYS = 64

/** Iterates once over the keys of a range, in order. */
export interface Walk {
  /** Returns up to PAGE_KEYS further entries, possibly none, or null at the end. */
  next(): readonly KeyEntry[] | null
  /** Counts about `limit` further keys. Returns null at the end. */
  count(limit: number): number | null
}

const entryOf = (key: ByteString, record: KeyRecord): KeyEntry => ({
  key,
  createRevision: record.createRevision,
  modRevision: record.modRevision,
  version: record.version,
  lease: record.lease,
  value: record.value,
})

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

  next(): readonly KeyEntry[] | null {
    if (this.#isOver) return null
    this.#isOver = true
    const record = this.#revision === null ? this.#reader.current(this.#key) : this.#reader.at(this.#key, this.#revision)
    return record === undefined ? [] : [entryOf(this.#key, record)]
  }

  count(): number | null {
    return this.next()?.length ?? null
  }
}

export class CurrentWalk implements Walk {
  readonly #reader: VersionReader
  readonly #reverse: boolean
  #pageKeys: number
  #from: ByteString
  #to: ByteString | null
  #isCounted = false

  constructor(reader: VersionReader, from: ByteString, to: ByteString | null, reverse: boolean, pageKeys: number) {
    this.#reader = reader
    this.#from = from
    this.#to = to
    this.#reverse = reverse
    this.#pageKeys = pageKeys
  }

  next(): readonly KeyEntry[] | null {
    const page = this.#reader.page(this.#range(), this.#pageKeys)
    // Only the first page is small. A read with a small limit gets here again only if it is skipping expired keys, so use full pages.
    this.#pageKeys = PAGE_KEYS
    const last = page.at(-1)
    if (last === undefined) return null
    this.#passed(last.key)
    return page.map(({ key, value }) => entryOf(key, decodeRecord(value)))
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
  next(): readonly KeyEntry[] | null {
    const ahead = this.#ahead
    if (ahead.length === 0) ahead.push(...this.#reader.page({ from: this.#from, to: this.#to, reverse: this.#reverse }, PAGE_KEYS))
    const areAllPassed = ahead.length === 0
    let past = this.#nextPast()
    if (areAllPassed && past === undefined) return null
    const found: KeyEntry[] = []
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
      const record = decodeRecord(living.value)
      mayHaveWaited = record.modRevision > this.#revision || past === living.key
      if (record.modRevision <= this.#revision) found.push(entryOf(living.key, record))
      else pastBytes += this.#take(found, living.key, record)
      this.#passed(living.key)
      if (past === living.key) past = this.#nextPast()
    }
    return found
  }

  count(): number | null {
    return this.next()?.length ?? null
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
  #unchecked: readonly KeyEntry[] | null = null

  constructor(walk: Walk, expiry: Expiry, revision: number | null, reader: VersionReader) {
    this.#walk = walk
    this.#expiry = expiry
    this.#revision = revision
    this.#reader = reader
  }

  next(): readonly KeyEntry[] | null {
    const entries = this.#unchecked ?? this.#walk.next()
    this.#unchecked = null
    if (entries === null || !entries.some(({ lease }) => isKeyLease(lease))) return entries
    this.dependsOnTime = true
    if (this.#revision === null && entries.length > 1 && !this.#expiry.hasBacklog) return entries
    const shown: KeyEntry[] = []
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
    if (this.#revision !== null || this.#unchecked !== null || this.#expiry.hasBacklog) return this.next()?.length ?? null
    this.dependsOnTime ||= this.#expiry.hasExpiringKeys
    return this.#walk.count(limit)
  }
}

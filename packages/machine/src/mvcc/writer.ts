import { hasRule } from '@balsa/raft/internal'
import { invariant } from '@balsa/util/internal'
import type { WriteBatch } from '../backend/backend.js'
import { type ByteString, keyFromString } from '../backend/byte-string.js'
import { isSharing } from '../backend/sharing-batch.js'
import type { Counters } from './counters.js'
import type { HistoryEnd } from './history.js'
import { EventFlag } from './history-block.js'
import type { KeyChanges } from './key-changes.js'
import { VersionReader } from './reader.js'
import { decodeHead, decodeRecord, encodePrefix, encodeRecord, holdsHead, type RecordHead, sharedHead, type StoredHead } from './record.js'
import { historyKey, leaseKey, pastKey, u32Key } from './table-keys.js'
import { type ChangedKeys, EventJournal } from './event-journal.js'
import { isKeyLease } from '../model/lease-ids.js'

const EMPTY = new Uint8Array(0)
/** One in this many versions of a key gets an entry in the `past` table. That bounds the search for an old version. */
const NAMED_VERSIONS = 16

/** The append chain that a write continues. A version without one begins it. */
const chainOf = ({ chain, modRevision }: StoredHead): number => (chain === 0 ? modRevision : chain)

type Imported = Pick<RecordHead, 'createRevision' | 'version'>

export interface Written {
  readonly record: RecordHead
  readonly valueBytes: number
  readonly previous: StoredHead | undefined
  /** The encoded record of `previous`, if it was requested. */
  readonly stored: Uint8Array | undefined
}

/** A version that is deleted or superseded. */
export interface Removed {
  readonly previous: StoredHead
  /** The encoded record if `withStored` was set. Otherwise it may hold only the metadata, and is valid only until the next change. */
  readonly stored: Uint8Array
  /** The length of the whole record. */
  readonly length: number
}

/**
 * Writes keys inside one batch. The changes between two calls of `finish` form one revision, in which no key may change twice. Without
 * changes, no revision is taken.
 */
export class VersionWriter {
  readonly reader: VersionReader
  readonly #batch: WriteBatch
  readonly #counters: Counters
  readonly #history: HistoryEnd
  readonly #journal: EventJournal | ChangedKeys | null
  readonly #changes: KeyChanges | null
  #place = 0

  constructor(batch: WriteBatch, counters: Counters, history: HistoryEnd, journal: EventJournal | ChangedKeys | null = null) {
    this.#batch = batch
    this.#counters = counters
    this.#history = history
    this.#journal = journal?.isOpen === true ? journal : null
    this.#changes = journal instanceof EventJournal ? journal.changes : null
    this.reader = new VersionReader(batch)
  }

  /** Ends the revision, and returns the store's revision. */
  finish(): number {
    if (this.#place > 0) this.#counters.revision += 1
    this.#place = 0
    return this.#counters.revision
  }

  /** Call this before reading at an old revision inside the batch. */
  flushHistory(): void {
    this.#history.flush(this.#batch)
  }

  /** Writes a new version of the key. `imported` overrides the create revision and version that would follow from the previous one. */
  put(key: ByteString, value: Uint8Array, lease: bigint, withStored = false, imported?: Imported): Written {
    return this.replace(key, this.find(key, withStored), value, lease, withStored, imported)
  }

  /** Like `find`, but the first `length` bytes of `stored` are the whole record. */
  findWhole(key: ByteString): Removed | undefined {
    const old = this.find(key)
    return old?.stored === sharedHead.bytes && sharedHead.length < old.length ? this.find(key, true) : old
  }

  /** Like `put`, for a caller that has the result of `find`. No other key may have been read or changed since. */
  replace(key: ByteString, old: Removed | undefined, value: Uint8Array, lease: bigint, withStored = false, imported?: Imported): Written {
    const previous = old?.previous
    const stored = old?.stored
    const next = this.#head(previous, lease, 0)
    const head = imported === undefined ? next : { ...next, createRevision: imported.createRevision, version: imported.version }
    // Move the old version to the history first, because a SharingBatch takes it from `current`.
    this.#supersede(key, head, old)
    const bytes = this.#encode(head, value, EMPTY)
    this.#write(key, bytes, value.length, lease, previous)
    this.#journal?.record(head.modRevision, key, bytes, stored)
    return { record: head, valueBytes: value.length, previous, stored: withStored ? stored : undefined }
  }

  /** Appends to the value, and keeps the key's lease. A missing key is created without one. */
  append(key: ByteString, more: Uint8Array): Written {
    const stored = this.#batch.get('current', key)
    if (stored === undefined) return this.put(key, more, 0n)
    this.reader.recordRead(stored.length, key)
    const previous = decodeRecord(stored)
    const head = this.#head(previous, previous.lease, chainOf(previous))
    const bytes = this.#encode(head, previous.value, more)
    const valueBytes = previous.valueBytes + more.length
    this.#write(key, bytes, valueBytes, previous.lease, previous)
    this.#journal?.record(head.modRevision, key, bytes, stored)
    this.#extendChain(key, head, previous)
    return { record: head, valueBytes, previous, stored: undefined }
  }

  /** Writes a new version of a stored key, with the value that it has. */
  keepValue(key: ByteString, lease: bigint, withStored: boolean): Written {
    if (!this.#hasKeptValues) return this.put(key, this.reader.current(key)?.value ?? EMPTY, lease, withStored)
    const batch = this.#batch
    const old = this.find(key, withStored || !isSharing(batch))
    invariant(old !== undefined, 'a key whose value is kept exists')
    const { previous, stored, length } = old
    const head = this.#head(previous, lease, chainOf(previous))
    const oldHeadBytes = length - previous.valueBytes
    const whole = (): Uint8Array => encodeRecord(head, stored.subarray(oldHeadBytes))
    if (isSharing(batch)) batch.replaceHead(key, oldHeadBytes, encodeRecord(head, EMPTY))
    else batch.put('current', key, whole())
    // The backend may have read the value.
    this.reader.recordRead(length, key)
    this.#account(key, previous.valueBytes, lease, previous)
    if (this.#journal instanceof EventJournal) this.#journal.record(head.modRevision, key, whole(), stored)
    else this.#journal?.record(head.modRevision, key)
    this.#extendChain(key, head, previous)
    return { record: head, valueBytes: previous.valueBytes, previous, stored: withStored ? stored : undefined }
  }

  get #hasKeptValues(): boolean {
    return hasRule(this.#counters.cluster.version, 'keptValues')
  }

  /** Returns the deleted version, or undefined if the key did not exist. Pass `expiry` unless the key is deleted because it has expired. */
  remove(key: ByteString, withStored = false, expiry: { hides(lease: bigint): boolean } | null = null): Removed | undefined {
    const old = this.find(key, withStored)
    if (old === undefined) return undefined
    const { previous, stored, length } = old
    const mayBeUnexpired = expiry !== null && isKeyLease(previous.lease) && hasRule(this.#counters.cluster.version, 'unexpiredDeletions')
    const cause = mayBeUnexpired && !expiry.hides(previous.lease) ? EventFlag.unexpired : 0
    const revision = this.#counters.revision + 1
    invariant(previous.modRevision < revision, 'no key changes twice in a revision')
    this.#journal?.record(revision, key, null, stored)
    const flags = EventFlag.deletion | EventFlag.inPast | cause | this.#endRun(key, revision, previous)
    this.#event(key, revision, flags, stored, length)
    this.#batch.delete('current', key)
    if (previous.lease !== 0n) this.#batch.delete('leaseKeys', leaseKey(previous.lease) + key)
    this.#counters.keys -= 1
    this.#counters.dataBytes -= key.length + previous.valueBytes
    return old
  }

  /** The lease of a key that is about to change, or 0n. Avoids reading the value. */
  leaseOf(key: ByteString): bigint {
    return this.find(key, false, false)?.previous.lease ?? 0n
  }

  /** Reads the version that is about to be superseded. The value is read only if the caller, a watcher or the backend needs it. */
  find(key: ByteString, withStored = false, isJournaled = this.#journal instanceof EventJournal): Removed | undefined {
    const batch = this.#batch
    // The journal keeps the bytes, so they must not be a temporary view.
    if (!withStored && !isJournaled && isSharing(batch)) {
      const length = batch.seekHead(key, sharedHead)
      if (length === undefined) return undefined
      const { bytes } = sharedHead
      if (holdsHead(bytes, sharedHead.length)) return { previous: decodeHead(bytes, length), stored: bytes, length }
    }
    const stored = batch.get('current', key)
    return stored === undefined ? undefined : { previous: decodeHead(stored), stored, length: stored.length }
  }

  #head(previous: StoredHead | undefined, lease: bigint, chain: number): RecordHead {
    const modRevision = this.#counters.revision + 1
    const place = this.#place
    if (previous === undefined) return { createRevision: modRevision, modRevision, version: 1, lease, chain, place }
    invariant(previous.modRevision < modRevision, 'no key changes twice in a revision')
    return { createRevision: previous.createRevision, modRevision, version: previous.version + 1, lease, chain, place }
  }

  #encode(head: RecordHead, value: Uint8Array, more: Uint8Array): Uint8Array {
    // The journal keeps the bytes, so they cannot be in the scratch buffer.
    return encodeRecord(head, value, more, this.#journal === null ? this.#batch : null)
  }

  #write(key: ByteString, bytes: Uint8Array, valueBytes: number, lease: bigint, previous: StoredHead | undefined): void {
    const batch = this.#batch
    // An expiring key is likely to be touched.
    if (isKeyLease(lease) && isSharing(batch) && this.#hasKeptValues) batch.putSplit(key, bytes, bytes.length - valueBytes)
    else batch.put('current', key, bytes)
    this.#account(key, valueBytes, lease, previous)
  }

  /** Updates the index of leased keys and the counters for a new version. */
  #account(key: ByteString, valueBytes: number, lease: bigint, previous: StoredHead | undefined): void {
    const before = previous === undefined ? 0n : previous.lease
    if (before !== lease) {
      if (before !== 0n) this.#batch.delete('leaseKeys', leaseKey(before) + key)
      if (lease !== 0n) this.#batch.put('leaseKeys', leaseKey(lease) + key, EMPTY)
    }
    if (previous === undefined) this.#counters.keys += 1
    this.#counters.dataBytes += valueBytes - (previous === undefined ? -key.length : previous.valueBytes)
  }

  /** Moves the current version to the history unchanged, which ends its append chain. */
  #supersede(key: ByteString, head: RecordHead, old: Removed | undefined): void {
    const flags = this.#flagsOf(head) | (old === undefined ? 0 : this.#endRun(key, head.modRevision, old.previous))
    this.#event(key, head.modRevision, flags, old?.stored, old?.length)
  }

  /** Moves the previous version to the history without its value, which is the start of the new one. */
  #extendChain(key: ByteString, head: RecordHead, previous: StoredHead): void {
    const prefix = encodePrefix(previous.chain === 0 ? { ...previous, chain: head.chain } : previous, previous.valueBytes)
    this.#event(key, head.modRevision, this.#flagsOf(head), prefix)
  }

  #flagsOf({ version }: RecordHead): number {
    return version % NAMED_VERSIONS === 0 ? EventFlag.inPast : 0
  }

  #endRun(key: ByteString, revision: number, { chain }: StoredHead): number {
    if (chain === 0) return 0
    this.#batch.put('chains', pastKey(key, chain), keyFromString(historyKey(revision, this.#place)))
    return EventFlag.inChains
  }

  #event(key: ByteString, revision: number, flags: number, superseded: Uint8Array | undefined, currentBytes?: number): void {
    this.reader.recordRead(currentBytes ?? superseded?.length ?? 0, key)
    if ((flags & EventFlag.inPast) !== 0) this.#batch.put('past', pastKey(key, revision), keyFromString(u32Key(this.#place)))
    this.#counters.historyBytes += this.#history.add(this.#batch, revision, this.#place, flags, key, superseded, currentBytes)
    this.#place += 1
    this.#changes?.changed(key)
  }
}

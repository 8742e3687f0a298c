/** Reads a state as a list of changes in revision order, the shape that `importState` takes and that etcd stores. */
import { invariant } from '@balsa/util/internal'
import { readAuth } from '../model/auth-codec.js'
import type { AuthState } from '../model/auth-state.js'
import { allOf } from '../backend/all-of.js'
import type { Backend, TableReader } from '../backend/backend.js'
import type { ByteString } from '../backend/byte-string.js'
import { PAGE_BYTES } from '../backend/page.js'
import { wallOffsetOf } from '../mvcc/cluster-state.js'
import type { ImportedLease } from './import-state.js'
import { type Counters, readCounters } from '../mvcc/counters.js'
import { HistoryBlock } from '../mvcc/history-block.js'
import { decodeLease, dueMs } from '../mvcc/leases.js'
import { VersionReader } from '../mvcc/reader.js'
import { decodeRecord } from '../mvcc/record.js'
import type { KeyRecord } from '../model/key-record.js'
import { HISTORY_KEY_BYTES, historyKey, leaseAt } from '../mvcc/table-keys.js'
import { storedTimeMs } from './machine-tables.js'
import { isKeyLease } from '../model/lease-ids.js'

interface ExportedChange {
  readonly revision: number
  readonly key: ByteString
  /** Undefined for a deletion. */
  readonly record: KeyRecord | undefined
}

const PAGE_ENTRIES = 64
const EMPTY = new Uint8Array(0)

export class StateExport {
  readonly counters: Readonly<Counters>
  readonly auth: AuthState
  readonly #tables: TableReader
  readonly #sorted: Backend

  /** `tables` must not change. `scratch` is an empty backend, in which keys are sorted so that they need not fit into memory. */
  constructor(tables: TableReader, scratch: Backend) {
    this.#tables = tables
    this.#sorted = scratch
    this.counters = readCounters(tables)
    this.auth = readAuth(tables)
  }

  /** Sorts, by revision, the versions that are still readable but older than the compacted revision. Call it once, before `changes`. */
  async prepare(pause: () => Promise<void> | null): Promise<void> {
    const { compactedRevision } = this.counters
    const add = (key: ByteString, stored: Uint8Array | undefined): Promise<void> | null => {
      const record = stored === undefined ? undefined : decodeRecord(stored)
      if (record !== undefined && record.modRevision < compactedRevision)
        this.#sorted.write(this.#sorted.appliedIndex + 1, (batch) =>
          batch.put('current', historyKey(record.modRevision, record.place) + key, EMPTY),
        )
      return this.#sorted.ready() ?? pause()
    }
    if (compactedRevision === 0) return
    for (const { key, value } of allOf(this.#tables, 'current', PAGE_ENTRIES)) await add(key, value)
    for (const { name, superseded } of this.#events(compactedRevision + 1)) await add(name, superseded)
  }

  /** Yields the older versions that were still current at the compacted revision, then every change from that revision on. */
  *changes(): Generator<ExportedChange> {
    const { compactedRevision } = this.counters
    const reader = new VersionReader(this.#tables)
    for (const entry of allOf(this.#sorted, 'current', PAGE_ENTRIES)) {
      const key = entry.key.slice(HISTORY_KEY_BYTES)
      const record = reader.at(key, compactedRevision)
      invariant(record !== undefined, 'a sorted version exists at the compacted revision')
      yield { revision: record.modRevision, key, record }
    }
    for (const event of this.#events(compactedRevision))
      yield { revision: event.revision, key: event.name, record: reader.writtenBy(event) }
  }

  /** Yields the leases by unsigned id. etcd restarts each TTL, so the lease of an expiring key gets its remaining time as its TTL. */
  *leases(): Generator<ImportedLease> {
    const timeMs = storedTimeMs(this.#tables) ?? 0
    const offsetMs = wallOffsetOf(this.counters.cluster)
    for (const { key, value } of allOf(this.#tables, 'leases', PAGE_ENTRIES)) {
      const lease = decodeLease(leaseAt(key, 0), value)
      const { id, ttlMs } = lease
      const endMs = dueMs(lease, this.counters.cluster)
      const endsAtMs = offsetMs === null ? null : endMs + offsetMs
      yield isKeyLease(id) ? { id, ttlMs: Math.min(ttlMs, Math.max(0, endMs - timeMs)), endsAtMs } : { id, ttlMs, endsAtMs: null }
    }
  }

  *#events(fromRevision: number): Generator<HistoryBlock> {
    let [from = ''] = this.#tables.keys('history', { from: '', to: historyKey(fromRevision, 0), reverse: true }, 1)
    for (;;) {
      const blocks = this.#tables.page('history', { from, to: null }, PAGE_ENTRIES, PAGE_BYTES)
      if (blocks.length === 0) return
      for (const { key, value } of blocks) {
        for (const block = new HistoryBlock(key, value); block.next();) if (block.revision >= fromRevision) yield block
        from = `${key}\0`
      }
    }
  }
}

/** Builds a state from the contents of another store, keeping its revision numbers. */
import { BalsaError } from '@balsa/raft'
import { encodeAuth, writeAuth } from '../model/auth-codec.js'
import type { AuthState } from '../model/auth-state.js'
import { MAX_AUTH_BYTES } from '../auth/guard.js'
import type { Backend, WriteBatch } from '../backend/backend.js'
import { type ByteString, keyFromString } from '../backend/byte-string.js'
import { MAX_KEY_BYTES, MAX_LEASE_TTL_MS, LARGE_REQUEST_BYTES } from '../model/limits.js'
import { isKeyLease } from '../model/lease-ids.js'
import { newCounters, writeCounters } from '../mvcc/counters.js'
import { HistoryEnd } from '../mvcc/history.js'
import { KEY_TIME, setLease } from '../mvcc/leases.js'
import type { KeyRecord } from '../model/key-record.js'
import { VersionWriter } from '../mvcc/writer.js'
import { SessionTable } from './sessions.js'
import { encodeSnapshot } from './snapshot-codec.js'
import { StateHash } from '../model/state-hash.js'
import { INITIAL_CLUSTER, writeCluster } from '../mvcc/cluster-state.js'

export interface ImportedChange {
  readonly revision: number
  readonly key: ByteString
  /** Null for a deletion. Deleting the empty key only advances the revision. */
  readonly record: Omit<KeyRecord, 'modRevision'> | null
}

export interface ImportedLease {
  readonly id: bigint
  readonly ttlMs: number
  /** For the lease of an expiring key, the Unix time at which it ends, if that is known. Any other lease starts with its full TTL. */
  readonly endsAtMs: number | null
}

export interface ImportedState {
  /** In revision order: at least the version of each key at `compactedRevision`, and all later changes. */
  readonly changes: Iterable<ImportedChange>
  readonly compactedRevision: number
  readonly leases: Iterable<ImportedLease>
  readonly auth: AuthState
}

/**
 * Yields a snapshot stream that holds `state`, at log index 1 and cluster version 2. `scratch` must be an empty, disposable backend.
 *
 * @throws TOO_LARGE (refused) if a live key, or the users and roles, exceed the limits of this store.
 */
export async function* importState(state: ImportedState, scratch: Backend): AsyncGenerator<Uint8Array> {
  const authBytes = encodeAuth(state.auth).length
  if (authBytes > MAX_AUTH_BYTES)
    throw new BalsaError('TOO_LARGE', `cannot import users and roles: they take ${authBytes} bytes, the limit is ${MAX_AUTH_BYTES}`)
  const write = (run: (batch: WriteBatch) => unknown): Promise<void> | null => {
    scratch.write(scratch.appliedIndex + 1, run)
    return scratch.ready()
  }
  const keys = new KeyImport(scratch, state.compactedRevision)
  for (const changes of byRevision(state.changes)) await write((batch) => keys.add(batch, changes))
  keys.requireComplete()
  // The wall time at which the state was saved, to within the rounding of a TTL. The first leader counts the time since as downtime.
  let savedAtMs: number | null = null
  for (const { id, ttlMs: wantedMs, endsAtMs } of state.leases) {
    const ttlMs = Math.min(wantedMs, MAX_LEASE_TTL_MS)
    let deadlineMs = ttlMs
    if (endsAtMs !== null && isKeyLease(id)) {
      savedAtMs ??= endsAtMs - ttlMs
      deadlineMs = KEY_TIME + Math.min(MAX_LEASE_TTL_MS, Math.max(0, endsAtMs - savedAtMs))
    }
    await write((batch) => setLease(batch, { id, ttlMs, deadlineMs }))
  }
  await write((batch) => keys.finish(batch, savedAtMs))
  await write((batch) => writeAuth(batch, state.auth))
  yield* encodeSnapshot({ appliedIndex: 1, stateHash: keys.hash, tables: scratch.snapshot(), sessions: new SessionTable().cut() })
}

/** Keeps only the last change of a key in each revision: etcd allows several, this store does not. */
function* byRevision(changes: Iterable<ImportedChange>): Generator<Iterable<ImportedChange>> {
  let [revision, group] = [0, new Map<ByteString, ImportedChange>()]
  for (const change of changes) {
    if (change.revision < revision) throw new BalsaError('MALFORMED', `revision ${change.revision} follows revision ${revision}`)
    if (change.revision > revision && group.size > 0) {
      yield group.values()
      group = new Map()
    }
    revision = change.revision
    group.set(change.key, change)
  }
  yield group.values()
}

/** Writes the imported changes to the tables. If an old version cannot be represented, the history is compacted past that version. */
class KeyImport {
  /** A hash of the imported data, so that members restored from different data are detected as diverged. */
  readonly hash = new StateHash()
  readonly #counters = newCounters()
  readonly #history: HistoryEnd
  /** Keys whose latest version exceeds the limits, with the size of its value. */
  readonly #tooLarge = new Map<ByteString, number>()

  constructor(scratch: Backend, compactedRevision: number) {
    this.#history = new HistoryEnd(scratch)
    this.#counters.compactedRevision = compactedRevision
  }

  add(batch: WriteBatch, changes: Iterable<ImportedChange>): void {
    const counters = this.#counters
    const versions = new VersionWriter(batch, counters, this.#history)
    for (const { revision, key, record } of changes) {
      counters.revision = revision - 1
      let hasGap = this.#tooLarge.delete(key)
      if (key === '' || key.length > MAX_KEY_BYTES || (record?.value.length ?? 0) > LARGE_REQUEST_BYTES) {
        if (record !== null) this.#tooLarge.set(key, record.value.length)
      } else if (record === null) versions.remove(key)
      else {
        const { previous } = versions.put(key, record.value, record.lease, false, record)
        hasGap ||= previous !== undefined && previous.createRevision !== record.createRevision
        this.hash.bytes(record.value)
      }
      if (hasGap) counters.compactedRevision = Math.max(counters.compactedRevision, revision)
      counters.revision = revision
      this.hash.number(revision)
    }
    this.#history.flush(batch)
  }

  requireComplete(): void {
    const [first] = this.#tooLarge
    if (first === undefined) return
    const [key, valueBytes] = first
    const name = JSON.stringify(new TextDecoder().decode(keyFromString(key.slice(0, 100))))
    const sizes = `key and value have ${key.length} and ${valueBytes} bytes, the limits are ${MAX_KEY_BYTES} and ${LARGE_REQUEST_BYTES}`
    throw new BalsaError('TOO_LARGE', `cannot import the key ${name}: ${sizes}`, {
      hint: 'Shrink or delete it in the source, and save a new snapshot.',
    })
  }

  finish(batch: WriteBatch, savedAtMs: number | null): void {
    const { revision, compactedRevision } = this.#counters
    // The state starts at version 2, which has only the old clock. The first epoch converts it.
    const clock = savedAtMs === null ? {} : { oldClock: { epoch: 0, downtimeMs: 0, offsetMs: savedAtMs, previousOffsetMs: savedAtMs } }
    writeCluster(batch, { ...INITIAL_CLUSTER, version: 2, ...clock })
    writeCounters(batch, {
      ...this.#counters,
      revision: Math.max(revision, compactedRevision),
      sweepFrom: compactedRevision > 0 ? '' : null,
    })
  }
}

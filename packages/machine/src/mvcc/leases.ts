/**
 * Leases: ids with a deadline in cluster time, whose keys are deleted when they expire.
 *
 * The deadline is the cluster time of the grant or latest renewal, plus the TTL. Renewals go through the log, so all members agree on
 * deadlines, and a leader change does not move them. Cluster time follows the leader's monotonic clock and stands still without a leader,
 * so it can lag behind real time but never run ahead. A lease may therefore expire late, but never sooner than its TTL after the grant or
 * renewal was *sent*, which is when its owner must start counting. It expires in the first command whose cluster time is past the deadline;
 * an idle leader proposes empty commands for that. It cannot be renewed or used afterwards.
 *
 * From cluster version 2, all keys of a lease are deleted in one revision (up to MAX_DELETED_KEYS and MAX_DELETED_BYTES), and no result
 * reports the lease as gone before that. After a restart of the whole cluster, leases get a grace period. At version 1, a large lease loses
 * a fixed number of keys with each command.
 *
 * From version 3, a key lease (model/lease-ids.ts) gets no grace period, and its deadline is in key time (key-clock.ts). It is stored with
 * KEY_TIME added, which gives such deadlines their own half of the index. Until an epoch's clock command, key leases get deadlines in
 * cluster time, and that command converts them: downtime from before a key was written must not count against it.
 */
import { BalsaError } from '@balsa/raft'
import { ByteReader, ByteWriter, hasRule } from '@balsa/raft/internal'
import type { TableReader, WriteBatch } from '../backend/backend.js'
import type { ByteString } from '../backend/byte-string.js'
import {
  LEASE_BYTES_ENDED_PER_COMMAND,
  LEASE_GRACE_MS,
  LEASE_KEYS_ENDED_PER_COMMAND,
  MAX_DELETED_BYTES,
  MAX_DELETED_KEYS,
} from '../model/limits.js'
import { behindPrefix, LEASE_BYTES, leaseAt, leaseKey, u64At, u64Key } from './table-keys.js'
import type { VersionWriter } from './writer.js'
import { PAGE_BYTES } from '../backend/page.js'
import type { Steps } from '../scheduling/steps.js'
import { type ClusterState, downtimeOf } from './cluster-state.js'
import { FIRST_KEY_LEASE, isKeyLease } from '../model/lease-ids.js'

export interface StoredLease {
  readonly id: bigint
  readonly ttlMs: number
  /** The lease expires after this cluster time. An expiring key's lease may hold KEY_TIME plus a time that counts downtime instead. */
  readonly deadlineMs: number
}

export const KEY_TIME: number = 2 ** 52
const EMPTY = new Uint8Array(0)
const DEADLINE_BYTES = 8
const writer = new ByteWriter(32)

function encodeLease(lease: StoredLease): Uint8Array {
  writer.reset()
  writer.varint(lease.ttlMs)
  writer.varint(lease.deadlineMs)
  return writer.take()
}

/** Throws MALFORMED for invalid bytes. */
export function decodeLease(id: bigint, bytes: Uint8Array): StoredLease {
  const reader = new ByteReader(bytes, 'lease')
  const lease = { id, ttlMs: reader.varint('ttlMs'), deadlineMs: reader.varint('deadlineMs') }
  reader.end()
  return lease
}

const deadlineKey = ({ id, deadlineMs }: StoredLease): string => u64Key(deadlineMs) + leaseKey(id)

/** Returns the stored lease even if it is overdue, or undefined if there is none. */
export function leaseOf(tables: TableReader, id: bigint): StoredLease | undefined {
  const bytes = tables.get('leases', leaseKey(id))
  if (bytes === undefined) return undefined
  try {
    return decodeLease(id, bytes)
  } catch (cause) {
    throw new BalsaError('CORRUPT', 'a lease of the key/value state cannot be read', { cause })
  }
}

/** The deadline in cluster time. */
export const dueMs = ({ deadlineMs }: StoredLease, cluster: ClusterState): number =>
  deadlineMs < KEY_TIME ? deadlineMs : deadlineMs - KEY_TIME - downtimeOf(cluster)

export const livingLease = (tables: TableReader, id: bigint, timeMs: number, cluster: ClusterState): StoredLease | undefined => {
  const lease = leaseOf(tables, id)
  return lease === undefined || timeMs > dueMs(lease, cluster) ? undefined : lease
}

/** The deadline in cluster time, extended by the grace period if the lease was live when the cluster restarted. */
export function expiryMs(lease: StoredLease, cluster: ClusterState): number {
  const [deadlineMs, { restartedAtMs, version }] = [dueMs(lease, cluster), cluster]
  if (restartedAtMs === null || deadlineMs < restartedAtMs || (hasRule(version, 'keyExpiry') && isKeyLease(lease.id))) return deadlineMs
  return Math.max(deadlineMs, restartedAtMs + Math.min(lease.ttlMs, LEASE_GRACE_MS))
}

export const hasKeyLeases = (tables: TableReader): boolean => leasesFrom(tables, FIRST_KEY_LEASE, 1).some(isKeyLease)

/** Yields pages of the leases whose deadlines are in cluster time, earliest first. The caller may change leases between pages. */
export function* leasesInClusterTime(tables: TableReader, pageSize: number): Generator<bigint[], void> {
  for (let from = ''; ; ) {
    const keys = tables.keys('leaseDeadlines', { from, to: u64Key(KEY_TIME) }, pageSize)
    if (keys.length === 0) return
    yield keys.map((key) => leaseAt(key, DEADLINE_BYTES))
    from = `${keys.at(-1)}\0`
  }
}

/** Returns up to `limit` lease ids from `from` on, in unsigned order. */
export const leasesFrom = (tables: TableReader, from: bigint, limit: number): bigint[] =>
  tables.keys('leases', { from: leaseKey(from), to: null }, limit).map((key) => leaseAt(key, 0))

/** Returns up to `limit` of the lease's keys from `from` on, in key order. */
export function keysOfLease(tables: TableReader, id: bigint, from: ByteString, limit: number, maxBytes?: number): string[] {
  const prefix = leaseKey(id)
  return tables
    .page('leaseKeys', { from: prefix + from, to: behindPrefix(prefix) }, limit, maxBytes)
    .map(({ key }) => key.slice(LEASE_BYTES))
}

/** Returns the earliest deadline of any lease, or null if there are none. */
function earliestDeadlineMs(tables: TableReader, downtimeMs: number): number | null {
  const firstFrom = (fromMs: number): number => {
    const [first] = tables.keys('leaseDeadlines', { from: u64Key(fromMs), to: null }, 1)
    return first === undefined ? Infinity : u64At(first, 0)
  }
  const firstMs = firstFrom(0)
  return firstMs === Infinity ? null : Math.min(firstMs, firstFrom(KEY_TIME) - KEY_TIME - downtimeMs)
}

/**
 * Caches the earliest lease deadline, so that most commands need not read the tables. A renewal can move that deadline, but renewals are
 * too frequent to look it up each time. The cached value then serves as a lower bound, and is refreshed once that time has passed.
 */
export class LeaseClock {
  /** No lease expires before this time. Null if there are no leases, and undefined if unknown. */
  #boundMs: number | null | undefined = undefined
  #isExact = false

  earliestMs(tables: TableReader, downtimeMs = 0): number | null {
    if (this.#boundMs === undefined || !this.#isExact) this.#boundMs = earliestDeadlineMs(tables, downtimeMs)
    this.#isExact = true
    return this.#boundMs
  }

  /** A quick check that does not read the tables. False means that no lease is overdue; true means that one may be. */
  mayHaveEnded(timeMs: number): boolean {
    return this.#boundMs === undefined || (this.#boundMs !== null && timeMs > this.#boundMs)
  }

  hasEnded(tables: TableReader, timeMs: number, downtimeMs = 0): boolean {
    return this.mayHaveEnded(timeMs) && timeMs > (this.earliestMs(tables, downtimeMs) ?? timeMs)
  }

  /** Records a grant or renewal with this deadline. */
  set(deadlineMs: number): void {
    this.#isExact = false
    if (this.#boundMs !== undefined) this.#boundMs = Math.min(this.#boundMs ?? deadlineMs, deadlineMs)
  }

  /** Records that a lease was removed. The cached deadline remains a valid lower bound. */
  removed(): void {
    this.#isExact = false
  }

  /** Invalidates the cache after any other change. */
  changed(): void {
    this.#boundMs = undefined
  }
}

/** Returns up to `limit` overdue leases, earliest first. Those of expiring keys come last, so that a mass expiry cannot delay a lock's. */
export const overdueLeases = (tables: TableReader, timeMs: number, limit: number, downtimeMs = 0): bigint[] =>
  leasesDue(tables, Number.NEGATIVE_INFINITY, timeMs, limit, downtimeMs)

/** Up to `limit` leases whose deadline in cluster time is `fromMs` or later, and before `toMs`. */
export function leasesDue(tables: TableReader, fromMs: number, toMs: number, limit: number, downtimeMs: number): bigint[] {
  const keyOf = (baseMs: number, timeMs: number): ByteString => u64Key(baseMs + Math.min(KEY_TIME - 1, Math.max(0, Math.ceil(timeMs))))
  const keys = tables.keys('leaseDeadlines', { from: keyOf(0, fromMs), to: keyOf(0, toMs) }, limit)
  const inKeyTime = { from: keyOf(KEY_TIME, fromMs + downtimeMs), to: keyOf(KEY_TIME, toMs + downtimeMs) }
  const more = keys.length < limit ? tables.keys('leaseDeadlines', inKeyTime, limit - keys.length) : []
  return [...keys, ...more].map((key) => leaseAt(key, DEADLINE_BYTES))
}

/** Grants or renews a lease, with its TTL counted from `timeMs`. `before` is the stored lease. */
export function setLease(
  batch: WriteBatch,
  id: bigint,
  ttlMs: number,
  timeMs: number,
  before: StoredLease | undefined = leaseOf(batch, id),
): StoredLease {
  if (before !== undefined) batch.delete('leaseDeadlines', deadlineKey(before))
  const lease = { id, ttlMs, deadlineMs: timeMs + ttlMs }
  batch.put('leases', leaseKey(id), encodeLease(lease))
  batch.put('leaseDeadlines', deadlineKey(lease), EMPTY)
  return lease
}

/** Counts the keys that were deleted when leases ended. */
export interface Deleted {
  keys: number
  /** The size of their keys and values. */
  bytes: number
}

/** Whether the per-command deletion limit is reached. `endLease` then stops deleting keys, and the command expires no further lease. */
export const isEnough = ({ keys, bytes }: Deleted): boolean =>
  keys >= LEASE_KEYS_ENDED_PER_COMMAND || bytes >= LEASE_BYTES_ENDED_PER_COMMAND

/**
 * Ends a lease at cluster version 1: deletes its keys in order until {@link isEnough}. The caller finishes the revision. The limit counts
 * only this lease's keys, so that a small lease loses all its keys at once. A larger lease remains stored, as overdue, until later commands
 * have deleted its other keys, which keeps every command short.
 */
export function endLease(batch: WriteBatch, versions: VersionWriter, lease: StoredLease, timeMs: number): Deleted {
  const keys = keysOfLease(batch, lease.id, '', LEASE_KEYS_ENDED_PER_COMMAND + 1)
  const deleted = { keys: 0, bytes: 0 }
  for (const key of keys) {
    if (isEnough(deleted)) break
    deleted.bytes += key.length + (versions.remove(key)?.previous.valueBytes ?? 0)
    deleted.keys += 1
  }
  close(batch, lease, deleted.keys < keys.length, timeMs)
  return deleted
}

export function deleteLease(batch: WriteBatch, lease: StoredLease): void {
  batch.delete('leaseDeadlines', deadlineKey(lease))
  batch.delete('leases', leaseKey(lease.id))
}

function close(batch: WriteBatch, lease: StoredLease, hasKeysLeft: boolean, timeMs: number): void {
  deleteLease(batch, lease)
  if (!hasKeysLeft) return
  // The lease still has keys. Put it behind the other overdue leases, so that an expired lock does not wait for a million deletions.
  const over = { ...lease, deadlineMs: Math.max(0, timeMs - 1) }
  batch.put('leases', leaseKey(lease.id), encodeLease(over))
  batch.put('leaseDeadlines', deadlineKey(over), EMPTY)
}

export const fillsRevision = ({ keys, bytes }: Deleted): boolean => keys >= MAX_DELETED_KEYS || bytes >= MAX_DELETED_BYTES

/**
 * Ends a lease and deletes all its keys, in steps of `stepKeys`. The caller finishes the revision. An expiry cannot be refused, so keys
 * beyond what any revision may delete are left to the following commands.
 */
export function* endWholeLease(
  batch: WriteBatch,
  versions: VersionWriter,
  lease: StoredLease,
  timeMs: number,
  stepKeys: number,
  expiry: Parameters<VersionWriter['remove']>[2],
): Steps<Deleted> {
  const deleted = { keys: 0, bytes: 0 }
  let from = ''
  let keys = keysOfLease(batch, lease.id, from, stepKeys, PAGE_BYTES)
  while (keys.length > 0 && !fillsRevision(deleted)) {
    const start = from
    for (const key of keys) {
      if (fillsRevision(deleted)) break
      deleted.bytes += key.length + (versions.remove(key, false, expiry)?.previous.valueBytes ?? 0)
      deleted.keys += 1
      from = `${key}\0`
      if (versions.reader.endsStep()) yield
    }
    // Report an emptied key range to the backend, so that readers can skip it at once.
    if (start !== '' && batch.keys('current', { from: start, to: from }, 1).length === 0) versions.emptied(start, from)
    yield
    keys = keysOfLease(batch, lease.id, from, stepKeys, PAGE_BYTES)
  }
  const prefix = leaseKey(lease.id)
  if (deleted.keys >= stepKeys) batch.emptied?.('leaseKeys', { from: prefix, to: prefix + from })
  // Set the TTL to 0, so that no grace period can revive a lease that still has keys.
  close(batch, { ...lease, ttlMs: 0 }, keys.length > 0, timeMs)
  return deleted
}

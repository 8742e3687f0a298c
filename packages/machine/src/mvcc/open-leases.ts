/**
 * An open lease has no deadline, so the leader can confirm its renewals without the log (service/store/lease-keeper.ts has that rule, and
 * why it is safe). From cluster version 8, the command `leaseRenewals` opens a lease that it renews soon after the previous renewal. The
 * leader's command `closeLeases` gives it a deadline again. Expiry thus depends on the log alone.
 *
 * In place of a deadline, an open lease is stored and listed at OPEN_TIME plus the cluster time of its last logged renewal.
 */
import type { TableReader } from '../backend/backend.js'
import type { ClusterState } from './cluster-state.js'
import { expiryMs, isOpen, KEY_TIME, leaseOf, OPEN_TIME, type StoredLease } from './leases.js'
import { leaseAt, u64At, u64Key } from './table-keys.js'

/** The longest pause between two renewals of an open lease. */
export const MAX_OPEN_PAUSE_MS = 1500
const TIME_BYTES = 8

/** A lease is open while its renewals are at most this far apart. Half of the TTL leaves time to close it before it is due. */
export const openPauseMs = (ttlMs: number): number => Math.min(MAX_OPEN_PAUSE_MS, ttlMs / 2)

/** The time until a lease ends. Only the leader knows that of an open lease, so this takes the longest pause for it. */
export const timeLeftMs = (lease: StoredLease, cluster: ClusterState, timeMs: number): number =>
  isOpen(lease) ? Math.floor(lease.ttlMs - openPauseMs(lease.ttlMs)) : Math.max(0, expiryMs(lease, cluster) - timeMs)

/** The key of the state machine's {@link OpenLeases}. It is a symbol so that it stays out of the public API. */
export const OPEN_LEASES: unique symbol = Symbol('openLeases')

interface OpenLease {
  readonly ttlMs: number
  /** The cluster time of the last renewal in the log. */
  readonly loggedAtMs: number
}

/** Reads the open leases of the applied state. */
export class OpenLeases {
  readonly tables: TableReader

  constructor(tables: TableReader) {
    this.tables = tables
  }

  /** Returns null if the lease is missing or has a deadline. */
  get(id: bigint): OpenLease | null {
    const lease = leaseOf(this.tables, id)
    return lease !== undefined && isOpen(lease) ? { ttlMs: lease.ttlMs, loggedAtMs: lease.deadlineMs - OPEN_TIME } : null
  }

  /** Returns the cluster time after which a lease expires: Infinity if it is open, and null if it is missing. Not for key leases. */
  deadlineOf(id: bigint): number | null {
    const lease = leaseOf(this.tables, id)
    if (lease === undefined) return null
    return isOpen(lease) ? Number.POSITIVE_INFINITY : lease.deadlineMs
  }

  /** Returns the open leases whose last logged renewal was at the cluster time `fromMs` or later. */
  loggedSince(fromMs: number): bigint[] {
    const keys = this.tables.keys('leaseDeadlines', { from: u64Key(OPEN_TIME + fromMs), to: u64Key(KEY_TIME) }, Number.MAX_SAFE_INTEGER)
    return keys.map((key) => leaseAt(key, TIME_BYTES))
  }

  /** Whether any lease has a deadline in cluster time. */
  get hasDeadlines(): boolean {
    const [first] = this.tables.keys('leaseDeadlines', { from: '', to: null }, 1)
    return first !== undefined && u64At(first, 0) < OPEN_TIME
  }
}

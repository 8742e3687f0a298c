import type { Random } from '@balsa/raft'
import { keyFromString, keyToString } from '../backend/byte-string.js'

/**
 * A key lease is the lease of a key that was written with `ttlMs`. The top 24 bits of its id spell "ttl", so that the id alone identifies
 * it, even if a client granted the lease or the data was exported to etcd and imported again.
 */
export const FIRST_KEY_LEASE: bigint = 0x74746cn << 40n
const LAST_KEY_LEASE = FIRST_KEY_LEASE + 0xff_ffff_ffffn

export const isKeyLease = (id: bigint): boolean => id >= FIRST_KEY_LEASE && id <= LAST_KEY_LEASE

/** The gap between the lease ids that one command creates: 2^40 over the golden ratio, so that its multiples modulo 2^40 stay far apart. */
const STRIDE = 0x9e_3779_b97fn

/** The id for the `nth` key lease of a command. Consecutive seeds give consecutive ids, which are cheap to insert into the tables. */
export const keyLeaseId = (seed: number, nth = 0): bigint => FIRST_KEY_LEASE + BigInt.asUintN(40, BigInt(seed) + BigInt(nth) * STRIDE)

/** The key of a lease's owner in the queue of a lock or an election, in etcd's layout. */
export const queueKey = (prefix: Uint8Array, lease: bigint): Uint8Array => keyFromString(keyToString(prefix) + lease.toString(16))

/** The leases of this client's locks and elections share their top 20 bits. They lie below the store's own ids and those of key leases. */
const LOCK_LEASE_MARK = 0x2ba15n

/** The lowest id whose top 20 bits are `mark`. */
export const firstMarkedLease = (mark: bigint): bigint => mark << 44n

/** Draws an id whose top 20 bits are `mark`. */
export function drawMarkedLease(mark: bigint, random: Random): bigint {
  const bits = (): bigint => BigInt(Math.floor(random.next() * 2 ** 22))
  return firstMarkedLease(mark) | (bits() << 22n) | bits()
}

export const hasMark = (id: bigint, mark: bigint): boolean => id >> 44n === mark

export const drawLockLease = (random: Random): bigint => drawMarkedLease(LOCK_LEASE_MARK, random)

export const isLockLease = (id: bigint): boolean => hasMark(id, LOCK_LEASE_MARK)

/** Records outside the store which lock leases a process has, for the case that it dies. */
export interface LockLedger {
  /** Returns the id for a lock lease that is about to be requested. */
  nextLease(): bigint
}

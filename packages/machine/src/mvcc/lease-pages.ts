/** Reads lease ids and a lease's keys in pages, because a full list could exceed a frame or block the event loop. */
import type { TableReader } from '../backend/backend.js'
import type { ByteString } from '../backend/byte-string.js'
import { MAX_LEASE_PAGE, MAX_PAGE_BYTES } from '../model/limits.js'
import { keysOfLease, leasesFrom } from './leases.js'

export function pageOfLeases(tables: TableReader, from: bigint): { readonly leases: readonly bigint[]; readonly more: boolean } {
  const found = leasesFrom(tables, from, MAX_LEASE_PAGE + 1)
  return { leases: found.slice(0, MAX_LEASE_PAGE), more: found.length > MAX_LEASE_PAGE }
}

/** Returns one page of a lease's keys. The page ends with the key that reaches the count or size limit. */
export function pageOfLeaseKeys(
  tables: TableReader,
  id: bigint,
  from: ByteString,
): { readonly keys: readonly ByteString[]; readonly more: boolean } {
  const keys = keysOfLease(tables, id, from, MAX_LEASE_PAGE, MAX_PAGE_BYTES)
  return { keys, more: keys.length > 0 && keysOfLease(tables, id, behindKey(keys), 1).length > 0 }
}

/** `behindLease` and `behindKey` return the position at which the next page starts. */
export const behindLease = (leases: readonly bigint[]): bigint => BigInt.asIntN(64, (leases.at(-1) ?? 0n) + 1n)
export const behindKey = (keys: readonly ByteString[]): ByteString => `${keys.at(-1) ?? ''}\0`

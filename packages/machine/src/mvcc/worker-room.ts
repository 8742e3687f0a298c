/**
 * Bounds the number of keys and leases that a full store accepts from workers (model/worker-writes.ts). A stored token may be overwritten
 * or moved, and may get a line, but no token is added. Workers' leases, and the keys on them, have a fixed limit.
 */
import { hasRule } from '@balsa/raft/internal'
import type { TableReader } from '../backend/backend.js'
import { type ByteString, keyToString } from '../backend/byte-string.js'
import { valueLengthIn } from '../backend/sharing-batch.js'
import { firstMarkedLease } from '../model/lease-ids.js'
import { unmarkedQueueBytes } from '../model/unmarked-puts.js'
import type { TxnOperation } from '../model/txn.js'
import { isWorkerLease, WORKER_LEASE_MARK, workerKeyIn, workerKeyOf } from '../model/worker-writes.js'
import { decodeHead } from './record.js'
import { leaseKey } from './table-keys.js'

/** A process has a lease for each TTL that its workers use. */
export const MAX_WORKER_LEASES = 4096
/** A worker has two. */
export const MAX_REGISTRATION_KEYS = 16_384

const WORKER_LEASES = { from: leaseKey(firstMarkedLease(WORKER_LEASE_MARK)), to: leaseKey(firstMarkedLease(WORKER_LEASE_MARK + 1n)) }

export const hasRoomForWorkerLease = (tables: TableReader): boolean =>
  tables.keys('leases', WORKER_LEASES, MAX_WORKER_LEASES).length < MAX_WORKER_LEASES

const isStored = (tables: TableReader, key: Uint8Array): boolean => valueLengthIn(tables, 'current', keyToString(key)) > 0

/** The names of the stored tokens that the operations delete. A delete has no mark, so it is read with the marks of the puts. */
function deletedTokensOf(tables: TableReader, operations: readonly TxnOperation[], version: number): Set<ByteString> {
  const marks = new Set(operations.map((operation) => (operation.type === 'put' ? operation.queueBytes : undefined)))
  const names = new Set<ByteString>()
  for (const operation of operations) {
    if (operation.type !== 'delete' || operation.rangeEnd.length > 0) continue
    for (const queueBytes of hasRule(version, 'markedWorkerPuts') ? marks : [unmarkedQueueBytes(operation.key)]) {
      const deleted = workerKeyOf(operation.key, queueBytes)
      if (deleted?.kind === 'token' && isStored(tables, operation.key)) names.add(deleted.name)
    }
  }
  return names
}

/** `operations` are all that a transaction will run. Each put among them has passed `isWorkerPut`. */
export function hasRoomForWorkerPuts(tables: TableReader, operations: readonly TxnOperation[], version: number): boolean {
  const deletedTokens = deletedTokensOf(tables, operations, version)
  const writtenTokens = new Set<ByteString>()
  const lines: ByteString[] = []
  let registrations = 0
  for (const operation of operations) {
    if (operation.type !== 'put') continue
    const written = workerKeyIn(operation, version)
    if (written?.kind === 'token') {
      if (!isStored(tables, operation.key) && !deletedTokens.delete(written.name)) return false
      writtenTokens.add(written.name)
    } else if (written?.kind === 'line') {
      lines.push(written.name)
    } else if (operation.lease !== null) {
      const stored = tables.get('current', keyToString(operation.key))
      // A worker of 0.10.0 has an ordinary lease, and can only repeat a registration that it has.
      if (stored !== undefined && decodeHead(stored).lease === operation.lease) continue
      if (!isWorkerLease(operation.lease)) return false
      registrations += 1
    }
  }
  if (!lines.every((name) => writtenTokens.has(name))) return false
  return (
    registrations === 0 || tables.keys('leaseKeys', WORKER_LEASES, MAX_REGISTRATION_KEYS).length + registrations <= MAX_REGISTRATION_KEYS
  )
}

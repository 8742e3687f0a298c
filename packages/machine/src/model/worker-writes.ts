/**
 * The writes with which a queue's worker registers, and claims and releases jobs. A full store accepts them as it accepts deletes, because
 * workers free its space, and without claims two of them would run the same job. Such a put is marked with `queueBytes`, and a lease by
 * its id. This file bounds their size, and mvcc/worker-room.ts their number. kv/libraries/jobs/layout.ts describes the keys.
 */
import type { Random } from '@balsa/raft'
import { hasRule } from '@balsa/raft/internal'
import { type ByteString, keyToString } from '../backend/byte-string.js'
import { drawMarkedLease, hasMark } from './lease-ids.js'
import { unmarkedQueueBytes } from './unmarked-puts.js'
import type { PutOperation } from './txn.js'

export const WORKER_LEASE_MARK = 0x2ba16n

/** Fits the longest error that a worker records, even if JSON escapes every character. */
export const MAX_TOKEN_BYTES: number = 48 * 1024
/** The other keys hold a time, a number or a job's id. */
const MAX_OTHER_BYTES = 1024

export interface WorkerKey {
  readonly kind: 'token' | 'line' | 'registration'
  /** The queue's prefix and the key's name. A token keeps it when it moves, and its line has the same. */
  readonly name: ByteString
}

const FOLDERS = [
  ['todo/', 'token'],
  ['working/', 'token'],
  ['line/', 'line'],
  ['worker/', 'registration'],
  ['session/worker/', 'registration'],
] as const

/** `queueBytes` is the length of the queue's prefix. Returns null without one, and for a key that workers do not write. */
export function workerKeyOf(bytes: Uint8Array, queueBytes: number | undefined): WorkerKey | null {
  if (queueBytes === undefined) return null
  const key = keyToString(bytes)
  const found = FOLDERS.find(([folder]) => key.startsWith(folder, queueBytes))
  if (found === undefined) return null
  const [folder, kind] = found
  const nameAt = kind === 'token' ? key.lastIndexOf('/') + 1 : queueBytes + folder.length
  return { kind, name: key.slice(0, queueBytes) + key.slice(nameAt) }
}

/** Returns null unless the put is a worker's at this cluster version. */
export function workerKeyIn({ key, queueBytes }: PutOperation, version: number): WorkerKey | null {
  if (hasRule(version, 'markedWorkerPuts')) return workerKeyOf(key, queueBytes)
  return hasRule(version, 'workerWrites') ? workerKeyOf(key, unmarkedQueueBytes(key)) : null
}

/** Whether the put is a worker's, and has the size of one. */
export function isWorkerPut(put: PutOperation, version: number): boolean {
  const kind = workerKeyIn(put, version)?.kind
  if (kind === undefined || put.value === null || put.ttlMs !== undefined) return false
  return put.value.length <= (kind === 'token' ? MAX_TOKEN_BYTES : MAX_OTHER_BYTES)
}

export const drawWorkerLease = (random: Random): bigint => drawMarkedLease(WORKER_LEASE_MARK, random)

export const isWorkerLease = (id: bigint): boolean => hasMark(id, WORKER_LEASE_MARK)
